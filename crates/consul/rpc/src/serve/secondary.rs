//! Recognizes the calls of a secondary's replication, and reads for them.
//!
//! A secondary deletes whatever a list lacks. It asks for stale lists, and doesn't look whether they were filtered.

use quorate_consul_interop::callers;
use quorate_mesh::remote::Release;
use quorate_node::Asker;
use quorate_protocol::{Answered, Consistency, Query, Refusal};
use quorate_state::Index;

use super::context::Context;

/// Whether a server of a different datacenter is calling its primary. An agent with the same address looks the same.
pub(super) fn is_calling(context: &Context) -> bool {
    let node = context.node();
    (matches!(context.asker(), Asker::Remote(_)) || callers::has_server_at(node, context.address()))
        && !context.is_remote()
        && node.primary_datacenter() == node.datacenter()
}

/// Whether it may be replicating. A client's stale read that it forwards looks the same.
pub(super) fn is_replicating(context: &Context) -> bool {
    matches!(context.consistency(), Consistency::Stale(_)) && is_calling(context)
}

pub(super) fn release(context: &Context) -> Release {
    context.release()
}

/// Answers a query, and never with stale data if that may be replicated.
pub(super) async fn ask(context: &Context, query: Query) -> Result<Answered, Refusal> {
    if is_replicating(context) { context.fresh().ask(query).await } else { context.ask(query).await }
}

/// The least `ModifyIndex` to show. A secondary skips entries that are older than its last list, so it would miss what
/// a restore has undone since.
pub(super) fn modified_min(context: &Context) -> Index {
    let restored = context.internals().store().published().restored();
    if is_replicating(context) && context.wait().is_some_and(|wait| wait.seen < restored) { restored } else { 0 }
}
