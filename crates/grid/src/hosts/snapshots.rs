//! The snapshots of one subsystem in a journal, whose fence keeps earlier starts from writing.
//!
//! An image is stored as events of a size that every journal takes. The journal's snapshot then says after which event
//! it begins, and earlier events are deleted. A crash in between leaves the previous image whole.

use std::sync::Arc;

use quorate_actor::Epoch;
use quorate_actor::persistence::{APPEND_BYTES_MAX, Change, Journal, PersistenceError};

use super::messages::Generation;

#[derive(Clone)]
pub(super) struct Snapshots {
    journal: Arc<dyn Journal>,
    stream: String,
    epoch: Epoch,
}

impl Snapshots {
    pub(super) fn new(journal: Arc<dyn Journal>, stream: String, Generation { view, serial }: Generation) -> Self {
        Self { journal, stream, epoch: Epoch { view, serial } }
    }

    /// Looks at the stream as this earlier start would, and so lets that one go on storing. Returns where the last
    /// image ends, or `None` if a later start has raised the fence.
    pub(super) async fn peek(&self, Generation { view, serial }: Generation) -> Result<Option<u64>, PersistenceError> {
        match self.journal.open(&self.stream, Epoch { view, serial }).await {
            Err(PersistenceError::Fenced { .. }) => Ok(None),
            opened => Ok(Some(opened?.head.snapshot)),
        }
    }

    /// Raises the fence, and reads the last image. It skips one that can't be from a later start than `known`.
    pub(super) async fn load_after(&self, known: Option<Generation>) -> Result<Option<Vec<u8>>, PersistenceError> {
        let outdated = if let Some(known) = known { self.peek(known).await? } else { None };
        let opened = self.journal.open(&self.stream, self.epoch).await?;
        if outdated == Some(opened.head.snapshot) {
            return Ok(None);
        }
        let (Some(start), last) = (opened.snapshot, opened.head.snapshot) else { return Ok(None) };
        let damaged = |_| PersistenceError::Decode { number: last, problem: "it is not the snapshot of a grid".into() };
        let (mut after, mut image) = (u64::from_le_bytes(start.try_into().map_err(damaged)?), Vec::new());
        while after < last {
            let mut events = self.journal.read(&self.stream, after).await?;
            events.truncate((last - after) as usize);
            if events.is_empty() {
                return Err(PersistenceError::Missing(after + 1));
            }
            after += events.len() as u64;
            image.extend(events.into_iter().flatten());
        }
        Ok(Some(image))
    }

    pub(super) async fn save(&self, image: &[u8]) -> Result<(), PersistenceError> {
        let start = self.journal.open(&self.stream, self.epoch).await?.head.last;
        let pieces = image.chunks(APPEND_BYTES_MAX).map(|piece| Change::Append(vec![piece.to_vec()]));
        let mut last = start;
        for change in pieces.chain([Change::Snapshot(start.to_le_bytes().into()), Change::DeleteUpTo(start)]) {
            last = self.journal.write(&self.stream, self.epoch, last, change).await?.last;
        }
        Ok(())
    }
}
