//! Which statuses checks have after a restart.

use std::sync::Arc;
use std::time::Duration;

use quorate_agent::machine::{Machine, RunResult, TtlState};
use quorate_agent::{Agent, CheckSettings, Settings};
use quorate_base::{Host, WallClock};
use quorate_state::CheckStatus::{self, Critical, Passing};

use crate::agent::disk;
use crate::support::{Memory, TIMEOUT, check};

struct Stopped(u64);

impl WallClock for Stopped {
    fn now_ms(&self) -> u64 {
        self.0
    }
}

const FIRST_START_S: u64 = 1_800_000_000;

/// Runs an agent on a runtime of its own, which ends as a killed process does.
fn run<T>(host: &Host, second: u64, boot_id: &str, work: impl AsyncFnOnce(&Agent) -> T) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let host = Host { wall: Arc::new(Stopped(second * 1_000)), ..host.clone() };
        let settings = Settings {
            directory: Some("/data/agent".into()),
            boot_id: Some(boot_id.to_owned()),
            checks: CheckSettings { enable_scripts: true, ..CheckSettings::default() },
            interval_min: Duration::from_millis(20),
            ..Settings::default()
        };
        let catalog = Arc::new(Memory::default());
        let agent = Agent::start(settings, host.clone(), host, catalog, Vec::new(), Vec::new()).unwrap();
        let result = work(&agent).await;
        agent.settle().await;
        result
    })
}

fn statuses(agent: &Agent) -> [CheckStatus; 2] {
    agent.look(|machine| ["script", "ttl"].map(|id| machine.checks()[id].status))
}

/// A machine whose agent was killed while both checks passed.
fn killed_while_passing() -> Host {
    let host = Host { disk: disk(), ..Host::real() };
    run(&host, FIRST_START_S, "first", async |agent| {
        agent.register_check(check(r#"{"Name":"ttl","TTL":"20s","Status":"passing"}"#)).await.unwrap();
        agent.register_check(check(r#"{"Name":"script","Args":["true"],"Interval":"20ms"}"#)).await.unwrap();
        let passing = async {
            while statuses(agent) != [Passing; 2] {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(TIMEOUT, passing).await.expect("the script passes");
    });
    host
}

#[test]
fn statuses_outlast_only_a_quick_restart() {
    for (second, boot_id, expected) in [
        (FIRST_START_S + 5, "first", [Passing, Passing]),
        (FIRST_START_S + 25, "first", [Passing, Critical]),
        (FIRST_START_S + 31, "first", [Critical, Critical]),
        (FIRST_START_S + 5, "second", [Critical, Critical]),
        (FIRST_START_S - 5, "first", [Critical, Critical]),
    ] {
        let found = run(&killed_while_passing(), second, boot_id, async |agent| statuses(agent));
        assert_eq!(found, expected, "at {second} in the {boot_id} boot");
    }
}

#[test]
fn an_outdated_status_does_not_return_with_the_next_restart() {
    let host = killed_while_passing();
    run(&host, FIRST_START_S + 1, "second", async |agent| {
        agent.freeze_checks();
        // This starts a new heartbeat.
        agent.register_check(check(r#"{"Name":"other","TTL":"1h","Status":"passing"}"#)).await.unwrap();
    });
    assert_eq!(run(&host, FIRST_START_S + 2, "second", async |agent| statuses(agent)), [Critical; 2]);
}

#[test]
fn a_report_outlasts_a_slow_restart_even_if_its_check_was_registered_again() {
    let host = Host { disk: disk(), ..Host::real() };
    run(&host, FIRST_START_S, "first", async |agent| {
        let definition = || check(r#"{"Name":"ttl","TTL":"30m","Status":"passing"}"#);
        agent.register_check(definition()).await.unwrap();
        agent.update_ttl("ttl", Passing, String::new()).await.unwrap();
        agent.register_check(definition()).await.unwrap();
    });
    let status = run(&host, FIRST_START_S + 60, "second", async |agent| agent.look(|it| it.checks()["ttl"].status));
    assert_eq!(status, Passing);
}

#[test]
fn registering_again_renews_a_report() {
    let host = Host { disk: disk(), ..Host::real() };
    let definition = || check(r#"{"Name":"ttl","TTL":"30m","Status":"passing"}"#);
    run(&host, FIRST_START_S, "first", async |agent| {
        agent.register_check(definition()).await.unwrap();
        agent.update_ttl("ttl", Passing, "fine".to_owned()).await.unwrap();
    });
    run(&host, FIRST_START_S + 20 * 60, "first", async |agent| agent.register_check(definition()).await.unwrap());
    let status = run(&host, FIRST_START_S + 40 * 60, "first", async |agent| agent.look(|it| it.checks()["ttl"].status));
    assert_eq!(status, Passing);
}

#[test]
fn a_critical_check_stays_critical_when_it_fails_after_a_quick_restart() {
    let mut machine = Machine::new(Arc::new(Settings { boot_id: Some("boot".into()), ..Settings::default() }), 1);
    let thresholds = r#""FailuresBeforeWarning":1,"FailuresBeforeCritical":4"#;
    let definition = check(&format!(r#"{{"Name":"tcp","TCP":"127.0.0.1:1","Interval":"2s",{thresholds}}}"#));
    machine.restore_check(0, definition.try_into().unwrap(), false).unwrap();
    let stored = |status, output: &str| TtlState { status, output: output.to_owned(), left_ms: 1_000 };
    machine.resume(0, vec![(String::new(), stored(Passing, "boot")), ("tcp".to_owned(), stored(Critical, "refused"))]);
    machine.handle_timeout(0);
    machine.start_runs(0);
    machine.run_ended(1, 1, "tcp", Some(RunResult { status: Critical, output: "refused again".to_owned() }));
    let entry = &machine.checks()["tcp"];
    assert_eq!((entry.status, entry.output.as_str()), (Critical, "refused again"));
}
