//! The entries of one node and their changes, for anti-entropy and alias checks.
//!
//! Consul gives them the index of the whole catalog. If that counted as a change of the node, every agent of a busy
//! cluster would compare its entries all the time. So a wait looks at the entries themselves. A removal just before the
//! wait leaves no trace in them, and is found by the next regular comparison.

use std::sync::Arc;
use std::time::Duration;

use quorate_protocol::{Answer, Answered, Ask, Consistency, FilterText, Wait};
use quorate_state::Index;
use tokio::time::{Instant, sleep_until};

use super::catalog;
use super::entries::{list, node_entries};
use super::read::{Read, derived};
use crate::call::Call;
use crate::error::Error;

/// Consul's servers add tagged addresses with this prefix to the mesh's instances. To the agent, they would be a
/// difference that no write removes.
const VIRTUAL_ADDRESS: &str = "consul-virtual";

/// The pause after a wait has ended because of a different node.
const PAUSE: Duration = Duration::from_secs(1);

/// The entries of a node, as its agent wrote them.
pub(super) fn entries(node: &str) -> Read {
    let read = Read::new("Internal.NodeInfo", |result| {
        let mut entries = list(result, "Dump").next().map(node_entries).unwrap_or_default();
        for service in &mut entries.services {
            Arc::make_mut(service).tagged_addresses.retain(|name, _| !name.starts_with(VIRTUAL_ADDRESS));
        }
        Ok(Answer::NodeEntries(entries))
    });
    read.with("Node", node)
}

/// An index that is at least that of the node's last change.
pub(super) async fn change(call: &Call, node: &str, ask: &Ask) -> Result<Answered, Error> {
    let started = Instant::now();
    let mut found = entries(node).send(call, ask.consistency, None).await?;
    if let Some(wait) = ask.wait.filter(|wait| last_write(&found.answer.answer) <= wait.seen) {
        found = next_change(call, node, ask.consistency, found, started + wait.at_most).await?;
    }
    Ok(derived(&found, Answer::Change(found.answer.index)))
}

/// A node with its services, from servers that would wait through its removal. DNS would go on answering for it.
pub(super) async fn services(call: &Call, node: &str, filter: &FilterText, ask: &Ask) -> Result<Answered, Error> {
    let read = |wait| catalog::node_services(node, filter).send(call, ask.consistency, wait);
    // Whoever has the index 1 knows that the node is missing.
    let Some(wait) = ask.wait.filter(|wait| wait.seen > 1) else { return read(ask.wait).await };
    let deadline = Instant::now() + wait.at_most;
    let known = entries(node).send(call, ask.consistency, None).await?;
    let current = read(None).await?;
    if current.answer.index > wait.seen || current.answer.index == 1 {
        return Ok(current);
    }
    // The node was given by its id, or is hidden from the caller.
    if matches!(&known.answer.answer, Answer::NodeEntries(entries) if entries.node.is_none()) {
        return read(Some(wait)).await;
    }
    next_change(call, node, ask.consistency, known, deadline).await?;
    read(None).await
}

/// The entries as soon as they differ from the known ones, or at the deadline.
async fn next_change(
    call: &Call,
    node: &str,
    consistency: Consistency,
    known: Answered,
    deadline: Instant,
) -> Result<Answered, Error> {
    let mut seen = Some(known.answer.index);
    loop {
        let wait = seen.map(|seen| Wait { seen, at_most: deadline.saturating_duration_since(Instant::now()) });
        let found = entries(node).send(call, consistency, wait).await?;
        if found.answer.answer != known.answer.answer || Instant::now() >= deadline {
            return Ok(found);
        }
        // Only a fresh index makes the server wait, so each pause is followed by a plain read.
        if seen.take().is_some() {
            sleep_until(deadline.min(Instant::now() + PAUSE)).await;
        } else {
            seen = Some(found.answer.index);
        }
    }
}

fn last_write(answer: &Answer) -> Index {
    let Answer::NodeEntries(entries) = answer else { return 0 };
    let stamps = entries.services.iter().map(|it| it.stamp).chain(entries.checks.iter().map(|it| it.stamp));
    stamps.map(|stamp| stamp.modified).max().unwrap_or(0)
}
