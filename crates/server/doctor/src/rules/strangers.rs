//! Servers of a different cluster, copies of a server, and client agents that are refused.

use super::grouped;
use crate::code::Code;
use crate::evidence::{Evidence, Node};
use crate::finding::Finding;
use crate::report::{Conflict, Stranger};
use crate::text::{names, reason};

/// How many are reported. Their remedies are all alike.
const STRANGERS_MAX: usize = 16;

pub(super) fn findings(evidence: &Evidence) -> Vec<Finding> {
    let met = evidence.server_reports().flat_map(|(node, server)| server.strangers.iter().map(move |it| (it, node)));
    grouped(met).into_iter().take(STRANGERS_MAX).map(|(stranger, witnesses)| finding(stranger, &witnesses)).collect()
}

fn finding(Stranger { name, address, conflict }: &Stranger, witnesses: &[&Node]) -> Finding {
    let server = format!("Server {} at {}", reason(name), reason(address));
    match conflict {
        Conflict::DifferentCluster => {
            let message = format!(
                "{server} belongs to a different cluster than {}, in a datacenter of the same name. The two clusters \
                 don't share their data.",
                names(witnesses)
            );
            let remedy = "If they are meant to be separate, correct the addresses that they join. Otherwise run `quorate \
                snapshot save FILE` on both, and decide whose data to keep. Stop all servers of the other cluster, and \
                move their data directories aside. Start them without `bootstrap` or `bootstrap_expect`, and with the \
                servers that you keep in `retry_join`.";
            Finding::new(Code::DifferentCluster, witnesses, message, remedy)
        }
        Conflict::Refused => {
            let message = format!(
                "The client agent at {} asks to join, and is refused, so its services are missing. It usually has the \
                 name or the id of another agent.",
                reason(address)
            );
            let remedy = "Its log says why. Give each agent a `node_name` and a data directory of its own, and leave that \
                directory out of machine images.";
            Finding::new(Code::AgentRefused, witnesses, message, remedy)
        }
        Conflict::SameId(member) => {
            let message = format!(
                "{server} has the same id as the server at {}, so one is a copy of the other. If both get to vote, \
                 writes can be lost.",
                reason(member)
            );
            let remedy = "Run `quorate operator raft list-peers` on a third server, and stop the one of the two whose \
                address is not listed. Before it starts again, move its data directory aside, and give it a \
                `node_name` of its own and no `node_id`.";
            Finding::new(Code::DuplicateServer, witnesses, message, remedy)
        }
    }
}
