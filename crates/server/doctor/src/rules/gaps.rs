//! What could not be examined. A server that is down has a finding of its own.

use super::grouped;
use crate::code::Code;
use crate::evidence::{Evidence, Gap, Node};
use crate::finding::Finding;
use crate::report::Tokenless;
use crate::text::{names, reason};

const ASK_THERE: &str = "Run `quorate doctor` on that server.";
const JOIN: &str = "Compare `quorate members` on both. Open their gossip ports, and run `quorate join ADDRESS`.";

pub(super) fn findings(evidence: &Evidence) -> Vec<Finding> {
    let whole = grouped(evidence.nodes.iter().filter_map(|node| Some((why(evidence, node)?, node))));
    let whole = whole.into_iter().map(|((why, remedy), nodes)| {
        let message =
            format!("Could not examine the disk, clock, certificates and settings of {}: {why}.", names(&nodes));
        Finding::new(Code::NotExamined, &nodes, message, remedy)
    });
    whole.chain(parts(evidence)).chain(evidence.nodes.iter().filter_map(|node| paths(evidence, node))).collect()
}

/// Why a server was not examined, and the remedy.
fn why(evidence: &Evidence, node: &Node) -> Option<(String, &'static str)> {
    let agent = &evidence.agent;
    Some(match node.examined.as_ref().err()? {
        Gap::TooManyServers => ("there are too many servers".to_owned(), ASK_THERE),
        _ if !evidence.is_up(node) => return None,
        Gap::NoAnswer(_) => (format!("{agent} can't use the server port"), ASK_THERE),
        Gap::NotInPool => (format!("not in the gossip pool of {agent}"), JOIN),
        Gap::Failed(why) => (reason(why), ASK_THERE),
        Gap::Consul => (
            "Consul's servers can't be examined".to_owned(),
            "Check them by hand, or move to Quorate's servers; `quorate migrate check` says what that takes.",
        ),
    })
}

/// What nodes could not find out about themselves.
fn parts(evidence: &Evidence) -> impl Iterator<Item = Finding> {
    let without_space = evidence.server_reports().filter(|(_, server)| server.space.is_none());
    let without_space = without_space.map(|(node, _)| {
        let message = format!("Could not read the data directory of {}.", node.name);
        Finding::new(Code::NotExamined, &[node], message, "Check its `data_dir` with `ls` and `df`.")
    });
    let without_token = evidence.reports().filter(|(_, report)| report.exposure.tokenless == Tokenless::Unknown);
    let nodes: Vec<&Node> = without_token.map(|(node, _)| node).collect();
    without_space.chain((!nodes.is_empty()).then(|| {
        let message = format!("Could not look up what requests without a token may do on {}.", names(&nodes));
        Finding::new(Code::NotExamined, &nodes, message, "Run `quorate doctor` again once there is a leader.")
    }))
}

/// The nodes that an examined node has not probed, because it doesn't know them.
fn paths(evidence: &Evidence, source: &Node) -> Option<Finding> {
    source.report()?;
    let is_missed =
        |target: &&Node| target.id != source.id && target.report().is_some() && source.path_to(target).is_none();
    let missed: Vec<&Node> = evidence.nodes.iter().filter(is_missed).collect();
    let from = &source.name;
    let message =
        format!("Could not test the ports from {from} to {}: not in the gossip pool of {from}.", names(&missed));
    (!missed.is_empty()).then(|| Finding::new(Code::NotExamined, &[&[source], &missed[..]].concat(), message, JOIN))
}
