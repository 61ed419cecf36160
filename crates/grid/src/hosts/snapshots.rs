//! The snapshots of one subsystem in a journal, whose fence keeps earlier starts from writing.
//!
//! An image is stored as events of a size that every journal takes. The journal's snapshot then says after which event
//! it begins, and earlier events are deleted. A crash in between leaves the previous image whole.
//!
//! [Layers](super::layers) are in a second stream. One is stored before the first image that needs it, and deleted after
//! the first that does not. So the fence of the images protects them too.

use std::ops::Range;
use std::sync::Arc;

use quorate_actor::Epoch;
use quorate_actor::persistence::{APPEND_BYTES_MAX, Change, Journal, Opened, PersistenceError};

use super::image::{Image, Stored};
use super::messages::Generation;

/// How often a reader starts again because a running subsystem has replaced its snapshot.
pub(super) const INSPECTIONS_MAX: usize = 10;

#[derive(Clone)]
pub(super) struct Snapshots {
    images: Stream,
    layers: Stream,
}

impl Snapshots {
    pub(super) fn new(journal: &Arc<dyn Journal>, system: &str, instance: &str, generation: Generation) -> Self {
        let stream = |name| Stream { journal: journal.clone(), name, epoch: epoch(generation) };
        let layers = format!("$grid/{system}{}/$layers", instance.trim_end_matches('/'));
        Self { images: stream(format!("$grid/{system}{instance}")), layers: stream(layers) }
    }

    /// Reads the last image, and leaves the fence where it is.
    pub(super) async fn inspect(
        journal: &Arc<dyn Journal>,
        system: &str,
        instance: &str,
    ) -> Result<Option<Stored>, PersistenceError> {
        let snapshots = &Self::new(journal, system, instance, Generation::default());
        let load = || async move { snapshots.load(journal.peek(&snapshots.images.name).await?).await };
        for _ in 1..INSPECTIONS_MAX {
            match load().await {
                Err(PersistenceError::Missing(_)) => {}
                outcome => return outcome,
            }
        }
        load().await
    }

    /// Looks at the stream as this earlier start would, and so lets that one go on storing. Returns where the last
    /// image ends, or `None` if a later start has raised the fence.
    pub(super) async fn peek(&self, earlier: Generation) -> Result<Option<u64>, PersistenceError> {
        match self.images.journal.open(&self.images.name, epoch(earlier)).await {
            Err(PersistenceError::Fenced { .. }) => Ok(None),
            opened => Ok(Some(opened?.head.snapshot)),
        }
    }

    /// Raises the fence, and reads the last image. It skips one that can't be from a later start than `known`.
    pub(super) async fn load_after(&self, known: Option<Generation>) -> Result<Option<Stored>, PersistenceError> {
        let outdated = if let Some(known) = known { self.peek(known).await? } else { None };
        let opened = self.images.open().await?;
        if outdated == Some(opened.head.snapshot) {
            return Ok(None);
        }
        self.load(opened).await
    }

    async fn load(&self, opened: Opened) -> Result<Option<Stored>, PersistenceError> {
        let last = opened.head.snapshot;
        let start = match opened.snapshot {
            Some(start) => start,
            None if last == 0 => return Ok(None),
            None => return Err(PersistenceError::Decode { number: last, problem: "the snapshot is missing".into() }),
        };
        let damaged = |_| PersistenceError::Decode { number: last, problem: "it is not the snapshot of a grid".into() };
        let events = u64::from_le_bytes(start.try_into().map_err(damaged)?)..last;
        let image = Image::decode(&self.images.read([events]).await?.concat());
        let chain = Vec::from_iter(image.iter().flat_map(|image| image.chain.events()));
        Ok(Some(Stored { layers: self.layers.read(chain).await?, image }))
    }

    pub(super) async fn save(&self, image: &[u8]) -> Result<(), PersistenceError> {
        let events = self.images.append(image).await?;
        self.images.begin_at(events.start, events.end).await
    }

    /// Replaces the last image with an empty one.
    pub(super) async fn empty(&self, image: &[u8]) -> Result<(), PersistenceError> {
        self.save(image).await?;
        self.delete_layers(self.layers.open().await?.head.last).await
    }

    /// Returns its events.
    pub(super) async fn add_layer(&self, layer: &[u8]) -> Result<Range<u64>, PersistenceError> {
        self.layers.append(layer).await
    }

    /// Deletes so many of the first events of the layers.
    pub(super) async fn delete_layers(&self, events: u64) -> Result<(), PersistenceError> {
        let head = self.layers.open().await?.head;
        if head.deleted < events { self.layers.begin_at(events, head.last).await } else { Ok(()) }
    }
}

fn epoch(Generation { view, serial }: Generation) -> Epoch {
    Epoch { view, serial }
}

/// A stream whose events are pieces of larger records. Ranges count events from 0.
#[derive(Clone)]
struct Stream {
    journal: Arc<dyn Journal>,
    name: String,
    epoch: Epoch,
}

impl Stream {
    async fn open(&self) -> Result<Opened, PersistenceError> {
        self.journal.open(&self.name, self.epoch).await
    }

    /// The record in each range. It is fastest if one follows the other.
    async fn read(&self, records: impl IntoIterator<Item = Range<u64>>) -> Result<Vec<Vec<u8>>, PersistenceError> {
        let mut all = Vec::new();
        let mut page = Vec::new().into_iter();
        let mut next = 0;
        for events in records {
            let mut record = Vec::new();
            for event in events {
                if event != next || page.len() == 0 {
                    page = self.journal.read(&self.name, event).await?.into_iter();
                }
                next = event + 1;
                record.extend(page.next().ok_or(PersistenceError::Missing(next))?);
            }
            all.push(record);
        }
        Ok(all)
    }

    async fn append(&self, record: &[u8]) -> Result<Range<u64>, PersistenceError> {
        let start = self.open().await?.head.last;
        let mut last = start;
        for piece in record.chunks(APPEND_BYTES_MAX) {
            last = self.journal.write(&self.name, self.epoch, last, Change::Append(vec![piece.to_vec()])).await?.last;
        }
        Ok(start..last)
    }

    /// Notes where the first record that is needed begins, and deletes what is before it.
    async fn begin_at(&self, start: u64, last: u64) -> Result<(), PersistenceError> {
        for change in [Change::Snapshot(start.to_le_bytes().into()), Change::DeleteUpTo(start)] {
            self.journal.write(&self.name, self.epoch, last, change).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use quorate_actor::persistence::MemoryJournal;

    use super::*;

    #[tokio::test]
    async fn a_lost_snapshot_is_not_an_empty_stream() {
        let journal: Arc<dyn Journal> = Arc::new(MemoryJournal::new());
        let snapshots = Snapshots::new(&journal, "shop", "/", Generation::default());
        snapshots.save(b"an image").await.unwrap();
        let opened = Opened { snapshot: None, ..snapshots.images.open().await.unwrap() };
        assert!(matches!(snapshots.load(opened).await, Err(PersistenceError::Decode { .. })));
    }
}
