//! What works now, and would be gone after a restart.

use super::grouped;
use crate::code::Code;
use crate::evidence::{Evidence, Node};
use crate::finding::Finding;
use crate::text::{list, names, reason};

const ID_FILE: &str = "node-id";

pub(super) fn findings(evidence: &Evidence) -> Vec<Finding> {
    let ids =
        evidence.server_reports().filter(|(_, it)| it.deleted_files == [ID_FILE]).map(|(node, _)| deleted_id(node));
    ids.chain(deleted_logs(evidence)).chain(unsaved_tokens(evidence)).collect()
}

fn deleted_id(node: &Node) -> Finding {
    let message =
        format!("The file `{ID_FILE}` in the `data_dir` of {} has been deleted. It may not start again.", node.name);
    let remedy = format!("Write {} into that file, as the user who owns the directory. No restart is needed.", node.id);
    Finding::new(Code::NodeIdDeleted, &[node], message, remedy)
}

/// Such a server works with the files that it has open, and loses them when it stops.
fn deleted_logs(evidence: &Evidence) -> Option<Finding> {
    let affected = evidence
        .server_reports()
        .filter_map(|(node, it)| Some((node, it.deleted_files.iter().find(|it| *it != ID_FILE)?)));
    let (nodes, files): (Vec<&Node>, Vec<&String>) = affected.unzip();
    let message = format!(
        "Files in the `data_dir` of {} have been deleted, such as {}. That data is lost at the next stop.",
        names(&nodes),
        reason(files.first()?)
    );
    let intact = evidence.voters().into_iter().filter(|voter| nodes.iter().all(|node| node.id != voter.id)).count();
    let repair = if intact >= evidence.majority() {
        "Then, one server at a time, run `quorate leave` on it, move its data directory aside, and start it without \
         `bootstrap` or `bootstrap_expect`. Wait until it votes again."
    } else {
        "Too few voters still have their log, so then stop the applications that write, and save again. Stop all \
         servers, move their data directories aside, and start them as a new cluster. With ACLs, run `quorate acl \
         bootstrap` for a token. Then run `quorate snapshot restore FILE`, and restart the client agents."
    };
    let remedy = format!(
        "Save a snapshot now, before any server restarts: `quorate snapshot save FILE`, with `-stale` if there is no \
         leader. {repair} Tokens that were set with `set-agent-token` are in `acl-tokens.json`: copy that file \
         into each new directory before the start."
    );
    Some(Finding::new(Code::LogDeleted, &nodes, message, remedy))
}

fn unsaved_tokens(evidence: &Evidence) -> impl Iterator<Item = Finding> {
    let is_in_memory = |node: &Node| node.report().and_then(|it| it.server.as_ref()).is_some_and(|it| it.is_in_memory);
    let affected = evidence.reports().filter(|(node, it)| !it.unsaved_tokens.is_empty() && !is_in_memory(node));
    grouped(affected.map(|(node, it)| (&it.unsaved_tokens, node))).into_iter().map(|(kinds, nodes)| {
        let kinds = list(kinds.iter().map(|kind| reason(kind)));
        let message =
            format!("These tokens of {} were set through the API, and are lost at a restart: {kinds}.", names(&nodes));
        let remedy = "Put them into `acl.tokens` in the configuration, and run `quorate reload`. Without \
            `acl.enable_token_persistence = false`, an agent saves the tokens that are set after its next start.";
        Finding::new(Code::TokensNotSaved, &nodes, message, remedy)
    })
}
