//! What the machine writes first, when it continues the checks of a different agent.

use std::sync::Arc;

use quorate_agent::machine::{Machine, NodeView, RunResult, Step};
use quorate_agent::{CheckDefinition, Settings};
use quorate_api::{AgentCheckDefinition, go_json};
use quorate_state::CheckStatus::{self, Critical, Passing, Warning};

const TCP: &str = r#""TCP":"a:1","Interval":"1h","SuccessBeforePassing":3"#;
const TTL: &str = r#""TTL":"1h""#;

fn machine_with(check: &str) -> Machine {
    let mut machine = Machine::new(Arc::new(Settings { inherits_statuses: true, ..Settings::default() }), 7);
    let body: AgentCheckDefinition = go_json::from_slice(format!(r#"{{"Name":"c",{check}}}"#).as_bytes()).unwrap();
    machine.restore_check(0, CheckDefinition::try_from(body).unwrap(), false).unwrap();
    machine
}

fn catalog(status: Option<CheckStatus>) -> NodeView {
    let check = status.map(|status| Arc::new(quorate_state::Check { id: "c".into(), status, ..Default::default() }));
    NodeView { node: Some(Arc::default()), checks: check.into_iter().collect(), ..NodeView::default() }
}

fn written(machine: &mut Machine) -> Option<CheckStatus> {
    match machine.take_steps(1).pop()? {
        Step::Register(registration) => Some(registration.checks[0].status),
        Step::Deregister(what) => panic!("{what:?}"),
    }
}

#[test]
fn nothing_is_written_before_the_catalog_is_read() {
    for (there, first) in [(Some(Warning), Warning), (None, Critical)] {
        let mut machine = machine_with(TCP);
        assert_eq!(written(&mut machine), None);
        machine.inherit(0, &catalog(there));
        machine.inherit(0, &catalog(Some(Passing)));
        assert_eq!(written(&mut machine), Some(first));
    }
}

#[test]
fn a_report_or_an_expired_ttl_is_newer_than_the_catalog() {
    let mut reported = machine_with(TTL);
    let mut expired = machine_with(TTL);
    reported.update_ttl(0, "c", Critical, String::new()).unwrap();
    expired.forget_state("c");
    for mut machine in [reported, expired] {
        machine.inherit(0, &catalog(Some(Passing)));
        assert_eq!(written(&mut machine), Some(Critical));
    }
}

#[test]
fn a_check_that_acls_hide_runs_before_it_is_written() {
    let mut machine = machine_with(TCP);
    machine.inherit(0, &NodeView::default());
    machine.handle_timeout(0);
    assert_eq!(written(&mut machine), None);
    machine.run_ended(1, 1, "c", Some(RunResult { status: Passing, output: String::new() }));
    assert_eq!(written(&mut machine), Some(Passing));
}

#[test]
fn writes_wait_ten_seconds_at_most() {
    let mut machine = machine_with(TTL);
    machine.inherit(0, &NodeView::default());
    for (now, status) in [(9_999, None), (10_000, Some(Critical))] {
        machine.handle_timeout(now);
        assert_eq!(written(&mut machine), status);
    }
}
