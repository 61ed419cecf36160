//! Data that many answers repeat is limited in size, and stored only once.

use std::sync::Arc;

use quorate_state::{Changes, Check, Command, Node, Operation, Refusal, Registration, Response, Service, State};

fn register(state: &mut State, index: u64, registration: Registration) -> Response {
    let operation = Operation::Register(Box::new(registration));
    state.apply(index, Command::new(1, operation), &mut Changes::default())
}

fn node() -> Node {
    Node { name: "n".into(), address: "10.0.0.1".into(), ..Node::default() }
}

fn service(tags: Vec<String>) -> Service {
    Service { node: "n".into(), id: "web".into(), name: "web".into(), tags: tags.into(), ..Service::default() }
}

fn check(number: usize) -> Check {
    Check { id: format!("c{number}"), service_id: "web".into(), ..Check::default() }
}

#[test]
fn checks_share_the_tags_of_their_service_even_after_a_snapshot() {
    let mut state = State::new();
    let service = Some(service(vec!["a".to_owned(); 100]));
    let registration =
        Registration { node: node(), service, checks: (0..3).map(check).collect(), ..Default::default() };
    assert_eq!(register(&mut state, 2, registration), Response::Done);
    let mut builder = State::from_records();
    state.records().for_each(|record| builder.push(copied(record)));
    for state in [state, builder.finish()] {
        let tags = &state.services().next().unwrap().tags;
        assert_eq!(tags.len(), 100);
        assert!(state.checks().all(|check| Arc::ptr_eq(&check.service_tags, tags)));
    }
}

/// As if read from disk: nothing is shared with other records.
fn copied(record: quorate_state::Record) -> quorate_state::Record {
    match record {
        quorate_state::Record::Check(check) => {
            let tags = check.service_tags.to_vec().into();
            quorate_state::Record::Check(Arc::new(Check { service_tags: tags, ..Check::clone(&check) }))
        }
        other => other,
    }
}

#[test]
fn tags_and_node_data_that_are_too_long_are_refused() {
    let refusal = |registration: Registration| {
        let mut state = State::new();
        assert_eq!(register(&mut state, 2, registration.clone()), Response::Done, "format 1 has no limit");
        let activate = Command::new(1, Operation::ActivateFormat(2));
        state.apply(3, activate, &mut Changes::default());
        match register(&mut state, 4, registration) {
            Response::Refused(Refusal::Invalid(reason)) => reason,
            other => panic!("{other:?}"),
        }
    };
    let service = Some(service(vec!["x".repeat(1_000); 70]));
    let reason = refusal(Registration { node: node(), service, ..Default::default() });
    assert!(reason.ends_with("The tags of service 'web' take 70210 bytes, and the limit is 65536"), "{reason}");
    let meta = [("key".to_owned(), "x".repeat(70_000))].into();
    let reason = refusal(Registration { node: Node { meta, ..node() }, ..Default::default() });
    assert!(reason.contains("take 70012 bytes, and the limit is 65536"), "{reason}");
}
