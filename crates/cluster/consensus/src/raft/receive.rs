//! Receives a snapshot, chunk by chunk into a file, which is checked as a whole before anyone relies on it.
//!
//! The receiver tells the sender where to continue, so chunks may be lost, repeated, late or out of order. One snapshot
//! is received at a time; the first chunk of a different one replaces it.
//!
//! An unfinished snapshot is removed when a different one begins, when no chunk has arrived for
//! [`SILENCE_RPC_TIMEOUTS`], and at the next start.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::File;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::error::RpcError;
use crate::protocol::{SnapshotChunk, SnapshotIdentity};
use crate::raft::chores::Stop;
use crate::raft::state_machine::Machine;
use crate::snapshot::SnapshotFile;

/// How long to wait for the next chunk of a snapshot, in multiples of `Config::rpc_timeout_ms`. The leader repeats a
/// lost chunk after about one of them. A leader that returns later has to start over.
const SILENCE_RPC_TIMEOUTS: u32 = 4;

/// The result of a chunk.
pub(crate) enum Received {
    /// More is needed, from this offset on.
    Continue(u64),
    /// The file is complete and durable, and can be installed.
    Whole(SnapshotFile),
    /// This snapshot is installed already.
    Installed,
}

/// The snapshot being received, if any.
#[derive(Default)]
pub(crate) struct SnapshotReceiver {
    current: Option<Partial>,
    /// The last one that was installed.
    installed: Option<SnapshotIdentity>,
    /// Notifies when a transfer begins.
    begun: Arc<Notify>,
}

struct Partial {
    identity: SnapshotIdentity,
    file: PartFile,
    /// How many bytes have arrived. There are no gaps.
    length: u64,
    /// When the last chunk arrived.
    heard: Instant,
}

/// An unfinished file, removed when this is dropped.
struct PartFile {
    machine: Arc<Machine>,
    file: Arc<dyn File>,
    /// `None` once the file has been handed over.
    path: Option<PathBuf>,
}

impl PartFile {
    /// Hands the file over: dropping this no longer removes it.
    fn hand_over(mut self) {
        self.path = None;
    }
}

impl Drop for PartFile {
    fn drop(&mut self) {
        if let Some(path) = self.path.take() {
            self.machine.discard(path);
        }
    }
}

/// Removes a snapshot whose chunks stopped arriving.
pub(crate) async fn remove_stalled(
    snapshot_receiver: Arc<tokio::sync::Mutex<SnapshotReceiver>>,
    rpc_timeout: Duration,
    mut stop: Stop,
) {
    let begun = snapshot_receiver.lock().await.begun.clone();
    let silence_max = rpc_timeout * SILENCE_RPC_TIMEOUTS;
    loop {
        tokio::select! {
            _ = stop.changed() => return,
            () = begun.notified() => {}
        }
        loop {
            let mut receiving = snapshot_receiver.lock().await;
            let Some(current) = &receiving.current else { break };
            let silent = current.heard.elapsed();
            if silent >= silence_max {
                tracing::info!(
                    last = %current.identity.last,
                    "removed an unfinished snapshot because no more of it arrived; the leader may send it again"
                );
                receiving.current = None;
                break;
            }
            drop(receiving);
            tokio::select! {
                _ = stop.changed() => return,
                () = tokio::time::sleep(silence_max - silent) => {}
            }
        }
    }
}

impl SnapshotReceiver {
    /// Accepts a chunk.
    pub(crate) async fn take(&mut self, machine: &Arc<Machine>, chunk: SnapshotChunk) -> Result<Received, RpcError> {
        let SnapshotChunk { snapshot: identity, offset, bytes, .. } = chunk;
        if self.installed == Some(identity) {
            return Ok(Received::Installed);
        }
        if self.current.as_ref().is_none_or(|current| current.identity != identity) {
            if offset != 0 {
                return Ok(Received::Continue(0));
            }
            self.begin(machine, identity).await?;
        }
        let Some(partial) = &mut self.current else { return Ok(Received::Continue(0)) };
        partial.heard = Instant::now();
        let end = offset.saturating_add(bytes.len() as u64);
        if end > identity.length {
            return Err(RpcError::Malformed("a chunk of a snapshot extends past its end".to_owned()));
        }
        if offset == partial.length && !bytes.is_empty() {
            let file = partial.file.file.clone();
            if let Err(error) = machine.blocking(move || file.write_at(&bytes, offset)).await {
                self.current = None;
                return Err(disk_error(error));
            }
            partial.length = end;
        }
        if partial.length < identity.length {
            return Ok(Received::Continue(partial.length));
        }
        self.finish(machine).await
    }

    /// Remembers that the whole snapshot was installed.
    pub(crate) fn installed(&mut self, identity: SnapshotIdentity) {
        self.installed = Some(identity);
    }

    async fn begin(&mut self, machine: &Arc<Machine>, identity: SnapshotIdentity) -> Result<(), RpcError> {
        self.current = None;
        let there = machine.clone();
        // The file is wrapped so that it is removed even if the task that waits for it here is gone by then.
        let begun = machine.blocking(move || {
            let (file, path) = there.store().begin_receiving(identity.length)?;
            Ok(PartFile { machine: there, file, path: Some(path) })
        });
        let file = begun.await.map_err(disk_error)?;
        self.current = Some(Partial { identity, file, length: 0, heard: Instant::now() });
        self.begun.notify_one();
        Ok(())
    }

    async fn finish(&mut self, machine: &Arc<Machine>) -> Result<Received, RpcError> {
        let Some(Partial { identity, file: part, .. }) = self.current.take() else {
            return Ok(Received::Continue(0));
        };
        let there = machine.clone();
        let file = part.file.clone();
        let path = part.path.clone().unwrap_or_default();
        let checked = machine.blocking(move || there.store().check_received(file, path).map_err(io::Error::other));
        match checked.await {
            Ok(file) if file.identity == identity => {
                part.hand_over();
                Ok(Received::Whole(file))
            }
            Ok(_) => Err(RpcError::Malformed("the snapshot is not the one that was announced".to_owned())),
            Err(error) => {
                tracing::warn!("a received snapshot is incomplete or damaged: {error}");
                Err(disk_error(error))
            }
        }
    }
}

fn disk_error(error: io::Error) -> RpcError {
    if quorate_base::disk::is_shortage(&error) {
        RpcError::DiskFull
    } else {
        RpcError::Storage { reason: error.to_string() }
    }
}
