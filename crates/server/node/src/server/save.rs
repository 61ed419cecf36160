//! Writes the state as an archive, piece by piece, while the server continues its work.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use quorate_archive::{ArchiveWriter, Contents};
use quorate_base::Host;
use quorate_protocol::archive::{RECORD_BYTES, RESTORE_BYTES_MAX};
use quorate_state::{AclEntry, MEMBERSHIP_CHECK, Record, State};
use tokio::sync::mpsc;

/// Roughly how many bytes of the state are encoded in one go. That takes a few milliseconds.
const BATCH_BYTES: usize = 256 << 10;

/// Where an archive comes from.
pub(crate) struct Origin {
    pub(crate) datacenter: String,
    pub(crate) cluster: Option<uuid::Uuid>,
    pub(crate) term: u64,
}

/// Sends the archive of a state. `None` if the client has left or the server stops. The archive is then cut short,
/// which readers notice. The membership checks of the `unchecked` nodes are left out.
pub(crate) async fn save(
    host: Host,
    state: Arc<State>,
    origin: Origin,
    unchecked: BTreeSet<String>,
    pieces: mpsc::Sender<Bytes>,
) -> Option<()> {
    let is_kept = |record: &Record| !matches!(record, Record::Check(it) if it.id == MEMBERSHIP_CHECK && unchecked.contains(&it.node));
    let created_ms = host.wall.now_ms();
    let mut contents = Contents::new(&origin.datacenter, state.index()).of_cluster(origin.cluster);
    let mut records = state.own_records().filter(is_kept);
    let mut records_bytes = 0;
    while let Some(batch) = next_batch(&mut records).filter(|_| !pieces.is_closed()) {
        records_bytes += (batch.len() * RECORD_BYTES) as u64;
        let there = state.clone();
        let count = move || {
            contents.count(&batch, &there);
            contents
        };
        contents = host.offload(count).await?;
    }
    let bytes = contents.size() + records_bytes;
    if bytes > RESTORE_BYTES_MAX {
        tracing::warn!(bytes, limit = RESTORE_BYTES_MAX, "the snapshot is too large to be restored");
    }
    // Compressing into memory does not fail.
    let mut archive = ArchiveWriter::begin(contents, origin.term, created_ms).ok()?;
    let mut records = state.own_records().filter(is_kept);
    while let Some(batch) = next_batch(&mut records) {
        let there = state.clone();
        let write = move || {
            archive.write(&batch, &there).ok()?;
            let piece = archive.take();
            Some((archive, piece))
        };
        let piece;
        (archive, piece) = host.offload(write).await??;
        if !piece.is_empty() {
            pieces.send(piece.into()).await.ok()?;
        }
    }
    pieces.send(archive.finish().ok()?.into()).await.ok()
}

/// The next records to encode in one go.
fn next_batch(records: &mut impl Iterator<Item = Record>) -> Option<Vec<Record>> {
    let mut bytes = 0;
    let mut batch = Vec::new();
    while bytes < BATCH_BYTES {
        let Some(record) = records.next() else { break };
        bytes += RECORD_BYTES;
        bytes += match &record {
            Record::Key(_, entry) => entry.value.len(),
            Record::Document(_, content) => content.len(),
            Record::Acl(AclEntry::Policy(policy)) => policy.rules.len(),
            Record::Acl(AclEntry::AuthMethod(method)) => method.config.exposed.len(),
            _ => 0,
        };
        batch.push(record);
    }
    (!batch.is_empty()).then_some(batch)
}
