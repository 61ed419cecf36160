//! What formats 3 and 4 have added to requests and replies. Nothing here ever changes.

use std::sync::Arc;

use quorate_state::Format;

use crate::codec::tests::added::{autopilot, coordinate, operations, query};
use crate::{
    Answer, Answered, Ask, Body, Consistency, Execute, Execution, Freshness, Indexed, Instance, Proposal, Question,
    Reply, Request,
};

/// The requests introduced in this format, by name.
pub(super) fn requests(since: Format) -> Vec<(String, Request)> {
    let mut bodies = if since == 3 { bodies_of_format_3() } else { bodies_of_format_4() };
    let propose = |operation| Body::Propose(Proposal { operation, term: None });
    bodies
        .extend(operations(since).into_iter().map(|(name, operation)| (format!("propose-{name}"), propose(operation))));
    bodies.into_iter().map(|(name, body)| (name, Request::local(body))).collect()
}

fn ask(question: Question, near: Option<&str>) -> Body {
    Body::Ask(Ask { question, consistency: Consistency::Default, wait: None, near: near.map(Box::from) })
}

fn bodies_of_format_3() -> Vec<(String, Body)> {
    let segment = || Some("alpha".into());
    vec![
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
        ("report-coordinate".to_owned(), Body::ReportCoordinate(coordinate())),
    ]
}

fn bodies_of_format_4() -> Vec<(String, Body)> {
    let [name, near, agent] = ["geo-db", "_ip", "Node-1"].map(Box::from);
    let execute = Execute { name, near, agent, address: Some([10, 0, 0, 1].into()), limit: Some(3), only_mesh: true };
    vec![
        ("ask-queries".to_owned(), ask(Question::Queries, None)),
        ("ask-query".to_owned(), ask(Question::Query(query().id), None)),
        ("explain".to_owned(), Body::Explain("geo-db".into(), Consistency::Consistent)),
        ("execute".to_owned(), Body::Execute(execute.into(), Consistency::STALE)),
    ]
}

fn execution() -> Execution {
    let instances = vec![Instance { node: Arc::default(), service: Arc::default(), checks: vec![Arc::default()] }];
    Execution { service: "db".into(), peer: "west".into(), dns_ttl: "10s".into(), instances }
}

/// The replies introduced in this format, by name.
pub(super) fn replies(since: Format) -> Vec<(&'static str, Reply)> {
    let answered = |answer| {
        Reply::Answered(Answered {
            answer: Arc::new(Indexed::new(300, answer)),
            freshness: Freshness { known_leader: true, last_contact_ms: 130 },
            is_shared: false,
            is_kept: false,
        })
    };
    if since == 4 {
        return vec![
            ("answer-queries", answered(Answer::Queries(vec![query().into()]))),
            ("answer-execution", answered(Answer::Execution(Some(execution().into())))),
            ("answer-no-execution", answered(Answer::Execution(None))),
        ];
    }
    vec![
        ("answer-coordinates", answered(Answer::Coordinates(vec![Arc::new(coordinate())]))),
        ("answer-autopilot", answered(Answer::Autopilot(Some(Arc::new(autopilot()))))),
        ("answer-no-autopilot", answered(Answer::Autopilot(None))),
        ("answer-change", answered(Answer::Change(300))),
    ]
}
