//! An updated answer equals a fresh one, whatever has happened to the catalog in between.

use std::hash::{DefaultHasher, Hasher as _};
use std::sync::Arc;

use quorate_acl::Authorizer;
use quorate_mesh::parts;
use quorate_state::{
    Changes, Check, CheckStatus, Command, Deregistration, Node, Operation, Registration, Response, RestoreStep,
    Service, State, upgrade,
};
use uuid::Uuid;

use super::{EXTERNAL_SOURCE, PROXY_KIND};
use crate::{
    Answer, Bearer, Caller, DefaultPolicy, Evaluator, FilterText, Held, Indexed, NodeMeta, Permissions, Query, Site,
    Summary, SummaryQuery, Wanted,
};

const SITE: Site<'static> = Site { datacenter: "dc1", cluster: None, allows_by_default: true };
const NODES: [&str; 4] = ["a", "b", "B", "C"];
const SERVICES: [&str; 5] = ["api", "db", "sidecar", "web", "Web"];
const IDS: [&str; 4] = ["x", "y", "Y", "Z"];

#[derive(Default)]
struct Dice(DefaultHasher);

impl Dice {
    fn below(&mut self, limit: usize) -> usize {
        self.0.write_u8(0);
        self.0.finish() as usize % limit
    }

    fn pick(&mut self, words: &[&str]) -> String {
        words[self.below(words.len())].to_owned()
    }

    fn service(&mut self) -> Service {
        let mut service = Service {
            id: self.pick(&IDS),
            name: self.pick(&SERVICES),
            tags: vec![self.pick(&["v1", "v2"])].into(),
            meta: [(EXTERNAL_SOURCE.to_owned(), self.pick(&["", "nomad", "aws"]))].into(),
            ..Service::default()
        };
        match self.below(24) {
            0 => service.kind = PROXY_KIND.to_owned(),
            1..9 => {
                service.kind = PROXY_KIND.to_owned();
                service.proxy = parts::read(format!(r#"{{"DestinationServiceName":"{}"}}"#, self.pick(&SERVICES)));
                assert!(service.proxy_destination().is_some());
            }
            9..12 => service.connect = parts::read(r#"{"Native":true}"#),
            _ => {}
        }
        service
    }

    fn operation(&mut self) -> Operation {
        let node = self.pick(&NODES);
        let id = self.pick(&IDS);
        let status = CheckStatus::ALL[self.below(3)];
        let check = Check { id: self.pick(&IDS), status, ..Check::default() };
        let (service, checks) = match self.below(12) {
            0 => return Operation::Reap(u64::MAX),
            1 => return Operation::Deregister(Deregistration { node, ..Deregistration::default() }),
            2 => return Operation::Deregister(Deregistration { node, service_id: id, check_id: String::new() }),
            3 => return Operation::Deregister(Deregistration { node, service_id: String::new(), check_id: id }),
            4 => (None, vec![check]),
            5..8 => (None, vec![Check { service_id: id, ..check }]),
            _ => (Some(self.service()), Vec::new()),
        };
        let node = Node { name: node, address: self.pick(&["old", "new"]), ..Node::default() };
        Operation::Register(Box::new(Registration { node, skip_node_update: self.below(4) > 0, service, checks }))
    }
}

fn apply(state: &mut State, operation: Operation) -> Response {
    state.apply(state.index() + 2, Command::new(0, operation), &mut Changes::default())
}

fn restore(state: &mut State, saved: &State) {
    let id = Uuid::nil();
    let add = RestoreStep::Add { id, number: 0, records: saved.records().collect() };
    for step in [RestoreStep::Begin(id), add, RestoreStep::Commit { id, steps: 1 }] {
        assert!(matches!(apply(state, Operation::Restore(step)), Response::Done));
    }
}

fn permissions(rules: &str) -> Permissions {
    let rules = quorate_acl::parse(rules).unwrap().rules;
    let authorizer = Arc::new(Authorizer::new([&rules], DefaultPolicy::Allow));
    let held = Held { bearer: Bearer::Token(Uuid::nil()), expires_ms: None, digest: [0; 32], authorizer };
    Permissions::new(Caller::with_token("secret"), Arc::new(held))
}

fn services(filter: &str) -> Evaluator {
    Evaluator::new(Query::Summary(SummaryQuery::Services(FilterText::new(filter.as_bytes())))).unwrap()
}

fn failing_checks() -> Evaluator {
    let filter = FilterText::new(br#"Status != "passing""#);
    Evaluator::new(Query::ChecksIn { status: Wanted::Any, meta: NodeMeta::default(), filter }).unwrap()
}

/// The states of a random history. It skips some, so that an update spans several commands.
fn history(dice: &mut Dice) -> Vec<State> {
    let mut state = State::new();
    let mut states = vec![state.clone()];
    for step in 0..200 {
        match step {
            20 => _ = apply(&mut state, Operation::ActivateFormat(upgrade::MESH)),
            120 => restore(&mut state, &states[dice.below(states.len())]),
            _ => _ = apply(&mut state, dice.operation()),
        }
        if dice.below(2) == 0 {
            states.push(state.clone());
        }
    }
    states
}

#[test]
fn an_updated_answer_equals_a_fresh_one() {
    let evaluators = [services(""), services(r#"Node.Address == "new""#), failing_checks()];
    let callers = [
        Permissions::all(Caller::anonymous()),
        permissions(r#"service "web" { policy = "deny" }"#),
        permissions(r#"node "b" { policy = "deny" }"#),
    ];
    let mut dice = Dice::default();
    for (round, caller) in callers.iter().cycle().take(18).enumerate() {
        let states = history(&mut dice);
        for evaluator in &evaluators {
            let mut answer = evaluator.evaluate(&states[0], SITE, caller).unwrap();
            for state in &states {
                answer = evaluator.update(&answer, state, SITE, caller).unwrap();
                let fresh = evaluator.evaluate(state, SITE, caller).unwrap();
                assert_eq!(answer, fresh, "round {round}: {:?}", evaluator.query);
                assert_eq!(answer.fingerprint(), fresh.fingerprint(), "round {round}");
            }
        }
    }
}

#[test]
fn an_update_evaluates_only_what_has_changed() {
    let register = |number: usize| {
        let name = number.to_string();
        Operation::Register(Box::new(Registration {
            node: Node { name: name.clone(), ..Node::default() },
            skip_node_update: true,
            service: Some(Service { name: name.clone(), ..Service::default() }),
            checks: vec![Check { name, status: CheckStatus::Critical, ..Check::default() }],
        }))
    };
    let mut state = State::new();
    apply(&mut state, Operation::ActivateFormat(upgrade::MESH));
    for number in 0..20 {
        apply(&mut state, register(number));
    }
    let since = state.index();
    apply(&mut state, register(20));
    // The earlier answers are empty, so each row of an update comes from the state.
    let update = |evaluator: Evaluator, empty: Answer| {
        assert!(evaluator.is_worth_updating(&state));
        let caller = Permissions::all(Caller::anonymous());
        evaluator.update(&Indexed::new(since, empty), &state, SITE, &caller).unwrap().answer
    };
    let summary = update(services(""), Answer::Summary(Summary::Services(Vec::new())));
    assert!(matches!(summary, Answer::Summary(Summary::Services(rows)) if rows.len() == 1 && rows[0].name == "20"));
    let checks = update(failing_checks(), Answer::Checks(Vec::new()));
    assert_eq!(checks, Answer::Checks(state.checks_on("20").cloned().collect()));
}
