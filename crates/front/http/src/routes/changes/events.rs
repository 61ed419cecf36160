//! The text of the events. A batch is one event, so a client never sees half a transaction.

use quorate_api::changes::{Changes, End, InstanceId, ListChanges};
use quorate_protocol::feed::{Batch, Patch};
use quorate_protocol::{Answer, Query, Refusal};
use quorate_state::{Key, ValueShown};

use crate::reply::Refused;
use crate::shared::Shared;
use crate::{encode, views};

/// A comment, which clients ignore.
pub(super) const KEEP_ALIVE: &[u8] = b": keep-alive\n\n";

/// Comes before a snapshot that the client did not ask for.
pub(super) const RESET: &[u8] = b"event: reset\ndata: {\"Message\":\"The index is too old, or the permissions, the \
    subscription or the cluster have changed. Start again from the snapshot that follows.\"}\n\n";

/// The last event of a stream. It isn't called `error`, because browsers use that name for a lost connection.
pub(super) fn end(refused: Refused) -> Vec<u8> {
    let end = End { status: refused.status.as_u16(), message: refused.text.into_owned() };
    let mut text = Vec::new();
    write_event(&mut text, "event: end\ndata: ", &encode::json(&end, false));
    text
}

/// Appends the event for a batch of these lists.
pub(super) fn write_batch(
    text: &mut Vec<u8>,
    server: &Shared,
    datacenter: &str,
    lists: &[Query],
    batch: &Batch,
) -> Result<(), Refusal> {
    let shown: Vec<_> = std::iter::zip(lists, &batch.patches)
        .filter(|(_, patch)| batch.is_snapshot || !patch.is_empty() || patch.is_filtered.is_some())
        .map(|(list, patch)| (list, patch, server.translated(&patch.written.answer, datacenter)))
        .collect();
    let mut prefixes = Vec::new();
    let mut services = Vec::new();
    for (list, patch, written) in &shown {
        match (*list, &**written) {
            (Query::Keys(prefix), Answer::Keys(keys)) => {
                let deleted = patch.removed_keys().map(name_of);
                let rows = keys.iter().map(|(key, entry)| views::kv_pair(key.as_bytes(), entry, ValueShown::Yes));
                prefixes.push(list_changes(name_of(prefix), patch, deleted.collect(), encode::lazy_list(rows)));
            }
            (Query::Health(query), Answer::Health(instances)) => {
                let deleted = patch.removed_instances().map(instance_id).collect();
                let rows = instances.iter().map(|instance| views::health_entry(instance, datacenter));
                services.push(list_changes(query.service.to_string(), patch, deleted, encode::lazy_list(rows)));
            }
            _ => return Err(Refusal::wrong_reply()),
        }
    }
    let name = match (batch.is_snapshot, shown.is_empty()) {
        (true, _) => "snapshot",
        (false, false) => "change",
        (false, true) => "progress",
    };
    let data = encode::json(&Changes { prefixes, services }, false);
    write_event(text, &format!("event: {name}\nid: {}\ndata: ", batch.cursor), &data);
    Ok(())
}

/// Compact JSON has no line breaks, so the data is one line.
fn write_event(text: &mut Vec<u8>, head: &str, data: &[u8]) {
    const END: &[u8] = b"\n\n";
    text.reserve_exact(head.len() + data.len() + END.len());
    for part in [head.as_bytes(), data, END] {
        text.extend_from_slice(part);
    }
}

fn list_changes<Rows, Id>(name: String, patch: &Patch, deleted: Vec<Id>, written: Rows) -> ListChanges<Rows, Id> {
    ListChanges { name, index: patch.written.index, deleted, written, results_filtered_by_acls: patch.is_filtered }
}

fn name_of(key: &Key) -> String {
    encode::text_of(key.as_bytes()).into_owned()
}

fn instance_id((node, id): (&str, &str)) -> InstanceId {
    InstanceId { node: node.to_owned(), service_id: id.to_owned() }
}
