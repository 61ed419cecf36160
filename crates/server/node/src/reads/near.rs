//! Answers with the nearest entries first.
//!
//! An answer may be shared with callers that want it in its usual order, or sorted from a different node. So a copy is
//! sorted, and only on request.

use std::sync::Arc;
use std::time::Duration;

use quorate_protocol::{Answer, Answered, Indexed, Refusal, Reply};
use quorate_state::State;

use super::Reads;

/// A list with more entries than this is sorted on another thread: each takes about 2 µs.
const LONG_ENTRIES: usize = 500;

/// The reply to a query, with its answer sorted by the estimated round-trip time from the node `near`.
pub(crate) async fn nearest_first(
    node: &Arc<Reads>,
    near: &str,
    reply: Result<Reply, Refusal>,
) -> Result<Reply, Refusal> {
    let answered = match reply? {
        Reply::Answered(answered) if is_of_nodes(&answered.answer.answer) => answered,
        other => return Ok(other),
    };
    if node.store.published().coordinates_of(near).next().is_none() {
        return Ok(Reply::Answered(answered));
    }
    let there = node.clone();
    let near = Box::<str>::from(near);
    let original = answered.answer.clone();
    let is_long = original.answer.entries() > LONG_ENTRIES;
    let sort = move || {
        let answer = sorted(&original.answer, &there.store.snapshot(), &near);
        Arc::new(Indexed::new(original.index, answer).filtered(original.is_filtered).counted(there.workers.account()))
    };
    let answer = node.workers.run_if_long(is_long, sort).await?;
    Ok(Reply::Answered(Answered { answer, is_shared: false, ..answered }))
}

/// Whether an answer is a list of nodes, or of what is on them.
fn is_of_nodes(answer: &Answer) -> bool {
    matches!(answer, Answer::Nodes(_) | Answer::Instances(_) | Answer::Checks(_) | Answer::Health(_))
}

/// A copy with the nearest entries first. Those whose distance is unknown come last, and ties keep their order.
fn sorted(answer: &Answer, state: &State, near: &str) -> Answer {
    let time = |node: &str| state.round_trip_time(near, node).unwrap_or(Duration::MAX);
    let mut answer = answer.clone();
    match &mut answer {
        Answer::Nodes(nodes) => nodes.sort_by_cached_key(|node| time(&node.name)),
        Answer::Instances(instances) => instances.sort_by_cached_key(|(node, _)| time(&node.name)),
        Answer::Checks(checks) => checks.sort_by_cached_key(|check| time(&check.node)),
        Answer::Health(instances) => instances.sort_by_cached_key(|instance| time(&instance.node.name)),
        _ => {}
    }
    answer
}

#[cfg(test)]
mod tests {
    use quorate_base::Coordinate;
    use quorate_state::{Check, Node, NodeCoordinate, Record, Service};

    use super::*;
    use quorate_protocol::Instance;

    /// Nodes with their places on a line, in ms from the first; one has no coordinate.
    const NODES: [(&str, Option<f64>); 5] =
        [("here", Some(0.0)), ("far", Some(9.0)), ("nowhere", None), ("near", Some(1.0)), ("also-near", Some(1.0))];

    fn state() -> State {
        let mut builder = State::from_records();
        for (name, place) in NODES {
            builder.push(Record::Node(Node { name: name.into(), ..Node::default() }.into()));
            if let Some(ms) = place {
                let mut of_node = NodeCoordinate { node: name.into(), ..NodeCoordinate::default() };
                of_node.coordinate = Coordinate::default();
                of_node.coordinate.position[0] = ms / 1_000.0;
                builder.push(Record::Coordinate(of_node.into()));
            }
        }
        builder.finish()
    }

    #[test]
    fn the_nearest_come_first_the_unknown_last_and_equals_keep_their_order() {
        let nodes = || NODES.map(|(name, _)| Arc::new(Node { name: name.into(), ..Node::default() }));
        let checks = nodes().map(|node| Arc::new(Check { node: node.name.clone(), ..Check::default() }));
        let instance = |node| Instance { node, service: Arc::default(), checks: Vec::new() };
        let state = state();
        for answer in [
            Answer::Nodes(nodes().to_vec()),
            Answer::Instances(nodes().map(|node| (node, Arc::<Service>::default())).to_vec()),
            Answer::Checks(checks.to_vec()),
            Answer::Health(nodes().map(instance).to_vec()),
        ] {
            assert!(is_of_nodes(&answer));
            let names: Vec<String> = match sorted(&answer, &state, "HERE") {
                Answer::Nodes(nodes) => nodes.iter().map(|node| node.name.clone()).collect(),
                Answer::Instances(instances) => instances.iter().map(|(node, _)| node.name.clone()).collect(),
                Answer::Checks(checks) => checks.iter().map(|check| check.node.clone()).collect(),
                Answer::Health(instances) => instances.iter().map(|instance| instance.node.name.clone()).collect(),
                other => panic!("{other:?}"),
            };
            assert_eq!(names, ["here", "near", "also-near", "far", "nowhere"]);
        }
    }
}
