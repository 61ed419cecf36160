//! Copies that are not current: agents' entries in the catalog, and what comes from other datacenters.

use super::grouped;
use super::quorum::is_working;
use crate::code::Code;
use crate::evidence::{Evidence, Node, Role};
use crate::finding::Finding;
use crate::report::SyncProblem;
use crate::text::{names, reason};

/// Without a leader, or on a server that is unhealthy, a failing sync is only a symptom.
pub(super) fn findings(evidence: &Evidence) -> Vec<Finding> {
    let is_served = |node: &Node| evidence.is_led() && (node.role == Role::Client || is_working(evidence, node));
    let served = evidence.reports().filter(|(node, _)| is_served(node));
    let problems = served.filter_map(|(node, report)| Some((report.sync_problem.as_ref()?, node)));
    grouped(problems)
        .into_iter()
        .map(|(problem, nodes)| finding(problem, &nodes))
        .chain(replication(evidence))
        .collect()
}

fn replication(evidence: &Evidence) -> Option<Finding> {
    let (leader, why) =
        evidence.server_reports().find_map(|(node, it)| Some((node, it.replication_problem.as_ref()?)))?;
    let message =
        format!("Changes from another datacenter don't arrive, so deleted tokens may still work: {}.", reason(why));
    let remedy = "`quorate operator datacenters` shows the link and the error. If that is about a token, run `quorate acl \
        set-agent-token replication TOKEN` on each server, with one that has `acl = \"write\"`.";
    Some(Finding::new(Code::ReplicationFailing, &[leader], message, remedy))
}

fn finding(problem: &SyncProblem, nodes: &[&Node]) -> Finding {
    let (why, remedy) = match problem {
        SyncProblem::Unreadable(why) => (
            reason(why),
            "If that is about a token, run `quorate acl set-agent-token agent TOKEN` there, and correct \
             `acl.tokens.agent` if it is set. If it is about a name or an id, give each node its own.",
        ),
        SyncProblem::Denied => (
            "ACLs deny the writes".to_owned(),
            "The agent's log names each entry that is `blocked by ACLs`. For the node, create a token with `quorate acl \
             token create -node-identity=NODE:DATACENTER`, and run `quorate acl set-agent-token agent TOKEN` there. \
             If `acl.enable_token_persistence` is false, also put it into `acl.tokens.agent`. \
             For a service or check, register it with a token that may write it.",
        ),
        SyncProblem::Refused => (
            "the catalog refuses the writes".to_owned(),
            "The agent's log names each entry that `the catalog refused`, and says why. Correct it, or deregister it.",
        ),
        SyncProblem::DiskStalled => {
            let message = format!(
                "The disk of {} hangs, so registrations there don't finish, and a restart would lose the latest ones.",
                names(nodes)
            );
            let remedy = "Check the disk of its `data_dir`, for example with `dmesg` and `iostat -x`. The agent recovers by \
                itself once the disk does.";
            return Finding::new(Code::AgentStalled, nodes, message, remedy);
        }
        SyncProblem::NotRestored => (
            "a check from before the last start was refused, so its service may look healthy when it is not".to_owned(),
            "The agent's log names each check that was `registered before the restart`, and says why. Define a check with \
             that id in a configuration file and run `quorate reload`, or remove it with `PUT \
             /v1/agent/check/deregister/ID`.",
        ),
    };
    let message = format!("The catalog is not current for the node, services or checks of {}: {why}.", names(nodes));
    Finding::new(Code::SyncFailing, nodes, message, remedy)
}
