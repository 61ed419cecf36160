//! What format 3 has added to requests and replies. Nothing here ever changes.

use std::sync::Arc;

use quorate_state::Operation;

use crate::codec::tests::added::{autopilot, coordinate, operations};
use crate::{Answer, Answered, Ask, Body, Consistency, Freshness, Indexed, Proposal, Question, Reply, Request};

/// The requests, by name.
pub(super) fn requests() -> Vec<(String, Request)> {
    let ask = |question, near: Option<&str>| {
        Body::Ask(Ask { question, consistency: Consistency::Default, wait: None, near: near.map(Box::from) })
    };
    let segment = || Some("alpha".into());
    let mut bodies = vec![
        ("ask-near".to_owned(), ask(Question::Sessions, Some("Node-1"))),
        ("ask-coordinates".to_owned(), ask(Question::Coordinates(None), None)),
        ("ask-coordinates-in-segment".to_owned(), ask(Question::Coordinates(segment()), None)),
        (
            "ask-node-coordinate".to_owned(),
            ask(Question::NodeCoordinate { node: "Node-1".into(), segment: segment() }, None),
        ),
        ("ask-autopilot".to_owned(), ask(Question::Autopilot, None)),
        ("ask-nodes-at".to_owned(), ask(Question::NodesAt([10, 0, 0, 1].into()), None)),
        ("ask-instances-at".to_owned(), ask(Question::InstancesAt([10, 0, 0, 1].into()), None)),
        ("ask-node-change".to_owned(), ask(Question::NodeChange("Node-1".into()), None)),
    ];
    bodies.push(("report-coordinate".to_owned(), Body::ReportCoordinate(coordinate())));
    let propose = |operation: Operation| Body::Propose(Proposal { operation, term: None });
    bodies.extend(operations(3).into_iter().map(|(name, operation)| (format!("propose-{name}"), propose(operation))));
    bodies.into_iter().map(|(name, body)| (name, Request::local(body))).collect()
}

/// The replies, by name.
pub(super) fn replies() -> Vec<(&'static str, Reply)> {
    let answered = |answer| {
        Reply::Answered(Answered {
            answer: Arc::new(Indexed::new(300, answer)),
            freshness: Freshness { known_leader: true, last_contact_ms: 130 },
            is_shared: false,
            is_kept: false,
        })
    };
    vec![
        ("answer-coordinates", answered(Answer::Coordinates(vec![Arc::new(coordinate())]))),
        ("answer-autopilot", answered(Answer::Autopilot(Some(Arc::new(autopilot()))))),
        ("answer-no-autopilot", answered(Answer::Autopilot(None))),
        ("answer-change", answered(Answer::Change(300))),
    ]
}
