//! Replays the log at startup, up to the last entry known to be committed.
//!
//! One thread reads the log and decodes its commands, one chunk ahead of the task that applies them.

use std::io;
use std::sync::Arc;

use quorate_base::Host;
use tokio::sync::oneshot;

use crate::log::Log;
use crate::raft::state_machine::{Batch, Machine, Unreadable};

/// How much log is read at a time. Two such chunks are in memory, decoded.
const CHUNK_BYTES: usize = 4 << 20;

/// A chunk of the log, ready to be applied.
struct Chunk {
    batches: Vec<Batch>,
    /// The index after its last entry; `None` if there were no more.
    next: Option<u64>,
    /// A command that ends the replay, after the batches.
    unreadable: Option<Unreadable>,
}

impl Chunk {
    /// Reads a chunk from `from` on, up to the last committed entry. Blocking.
    fn read(log: &Log, machine: &Machine, from: u64, committed: u64) -> io::Result<Self> {
        let mut chunk = Self { batches: Vec::new(), next: None, unreadable: None };
        let mut batch = machine.batch();
        for entry in log.read(from, committed + 1, CHUNK_BYTES)? {
            chunk.next = Some(entry.id.index + 1);
            if let Err(unreadable) = batch.push(entry) {
                chunk.unreadable = Some(unreadable);
                break;
            }
            if batch.is_full() {
                chunk.batches.push(std::mem::replace(&mut batch, machine.batch()));
            }
        }
        chunk.batches.push(batch);
        Ok(chunk)
    }
}

/// Applies everything that was committed, and publishes the result. If a command can't be read, neither it nor anything
/// after it is applied: see [`Machine::failure`].
pub(crate) async fn replay(host: &Host, log: &Log, machine: &Arc<Machine>) -> io::Result<()> {
    if let Some(committed) = log.summary().committed {
        apply_up_to(committed.index, host, log, machine).await?;
    }
    machine.end_replay();
    Ok(())
}

async fn apply_up_to(committed: u64, host: &Host, log: &Log, machine: &Arc<Machine>) -> io::Result<()> {
    let first = machine.last_applied().map_or(0, |applied| applied.index + 1);
    let mut coming = read_ahead(host, log, machine, first, committed);
    loop {
        let chunk: Chunk = coming.await.map_err(|_| io::Error::other("reading the log ended without a result"))??;
        let Some(next) = chunk.next else { return Ok(()) };
        coming = read_ahead(host, log, machine, next, committed);
        for batch in chunk.batches {
            machine.replay(batch);
            tokio::task::yield_now().await;
        }
        if let Some(unreadable) = chunk.unreadable {
            machine.stop(&unreadable);
            return Ok(());
        }
    }
}

/// Starts reading a chunk on a different thread.
fn read_ahead(
    host: &Host,
    log: &Log,
    machine: &Arc<Machine>,
    from: u64,
    committed: u64,
) -> oneshot::Receiver<io::Result<Chunk>> {
    let (sender, receiver) = oneshot::channel();
    let log = log.clone();
    let machine = machine.clone();
    host.tasks.spawn_blocking(Box::new(move || {
        // The waiting task may have ended with its host.
        let _ = sender.send(Chunk::read(&log, &machine, from, committed));
    }));
    receiver
}
