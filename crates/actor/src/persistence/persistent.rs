//! Event sourcing: state that changes only by events.
//!
//! An event is applied before it is stored, so the journal never gets one that a replay would panic on. The holder is
//! closed in between, so nobody sees a state that the journal may not have.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::check::{self, Source, StoredCheck};
use super::error::PersistenceError;
use super::journal::{Change, Head, Journal};
use super::replay::{EventSourced, Replay, Unread, apply};
use super::stored::Stored;
use super::writer::Writer;
use crate::Epoch;

/// Holds event-sourced state for an actor. The [module](super) has an example.
///
/// It takes no snapshots and deletes no events unless you ask for that.
pub struct Persistent<S: EventSourced> {
    state: S,
    writer: Writer,
    snapshot_every: u64,
    snapshot_after: Duration,
    snapshot_when: fn(&S::Event) -> bool,
    events_kept: u64,
    replay: Replay<S>,
    /// A stored snapshot or event, if the state does not come from all of it.
    unread: Option<Box<Unread>>,
    replaces_unreadable: bool,
    /// The number and the time of the last attempt at a snapshot. One that fails is not tried again at each event.
    last_snapshot: (u64, Instant),
}

impl<S: EventSourced> Persistent<S> {
    /// A holder that is not [open](Self::open) yet.
    pub fn new(journal: Arc<dyn Journal>) -> Self {
        Self {
            state: S::default(),
            writer: Writer::new(journal),
            snapshot_every: u64::MAX,
            snapshot_after: Duration::MAX,
            snapshot_when: |_| false,
            events_kept: u64::MAX,
            replay: Replay::new(),
            unread: None,
            replaces_unreadable: false,
            last_snapshot: (0, Instant::now()),
        }
    }

    /// Takes a snapshot whenever this many events have followed the last one. That bounds the time of a replay.
    #[must_use]
    pub fn snapshot_every(self, events: u64) -> Self {
        Self { snapshot_every: events, ..self }
    }

    /// Takes a snapshot at the first event that comes this long after the last snapshot, or after the opening.
    #[must_use]
    pub fn snapshot_after(self, time: Duration) -> Self {
        Self { snapshot_after: time, ..self }
    }

    /// Takes a snapshot after each event of this sort.
    #[must_use]
    pub fn snapshot_when(self, is_due: fn(&S::Event) -> bool) -> Self {
        Self { snapshot_when: is_due, ..self }
    }

    /// After each snapshot, deletes all events but the last so many. That bounds the size of the stream.
    #[must_use]
    pub fn keep_events(self, count: u64) -> Self {
        Self { events_kept: count, ..self }
    }

    /// Declares the [version](super#changing-what-is-stored) of the state in snapshots. Without this, it is 1.
    ///
    /// A snapshot of a different version is [migrated](Self::migrate), or else rebuilt from the events.
    #[must_use]
    pub fn version(mut self, version: u32) -> Self {
        self.replay.states.declare(version);
        self
    }

    /// Reads snapshots of the version `from` as `Old`, and converts them to the current state.
    #[must_use]
    pub fn migrate<Old: Stored>(mut self, from: u32, migrate: impl Fn(Old) -> S + Send + Sync + 'static) -> Self {
        self.replay.states.add(from, migrate);
        self
    }

    /// Lets the next snapshot replace a snapshot or events that this build can't read whole. What only those have is
    /// then lost, also to a rollback.
    ///
    /// Without this, only a higher [version](Self::version) does so. Until then, the stream gets no snapshot.
    #[must_use]
    pub fn replace_unreadable_snapshots(self) -> Self {
        Self { replaces_unreadable: true, ..self }
    }

    /// Declares the [version](super#changing-what-is-stored) of new events. Without this, it is 1.
    #[must_use]
    pub fn event_version(mut self, version: u32) -> Self {
        self.replay.events.declare(version);
        self
    }

    /// Reads events of the version `from` as `Old`, and converts them at each replay. The stored events stay as they are.
    #[must_use]
    pub fn migrate_event<Old: Stored>(
        mut self,
        from: u32,
        migrate: impl Fn(Old) -> S::Event + Send + Sync + 'static,
    ) -> Self {
        self.replay.events.add(from, migrate);
        self
    }

    /// Leaves out one stored event when that stream is replayed. Use it for an event that [`open`](Self::open) can't
    /// read or apply, if you can't fix the code instead. The error has the event's number.
    ///
    /// `open` then logs a warning and takes a snapshot. Once it has succeeded, the stream opens without this setting,
    /// for as long as that snapshot or a later one can be read.
    #[must_use]
    pub fn skip_event(mut self, stream: impl Into<String>, number: u64) -> Self {
        self.replay.skipped.push((stream.into(), number));
        self
    }

    /// Gives up the stored fields with these names, at any depth, wherever the state or an event has no place for them. It needs no new version.
    #[must_use]
    pub fn drop_fields(mut self, names: &[&'static str]) -> Self {
        self.replay.states.dropped.extend(names);
        self.replay.events.dropped.extend(names);
        self
    }

    /// Sets for how long a write is [repeated](super#when-a-write-fails) while the journal fails. The default is an hour
    /// in a virtual actor, and zero elsewhere.
    #[must_use]
    pub fn retry_for(mut self, time: Duration) -> Self {
        self.writer.retry_time = Some(time);
        self
    }

    /// Fences off earlier activations, reads the stream's snapshot, and replays the events after it.
    ///
    /// If the snapshot can't be read, it replays all events. If some were deleted, it fails and changes no data.
    ///
    /// Call it in [`started`](crate::Actor::started) with [`cx.epoch()`](crate::Context::epoch).
    pub async fn open(&mut self, stream: impl Into<String>, epoch: Epoch) -> Result<(), PersistenceError> {
        self.replay.check()?;
        let opened = self.writer.open(stream.into(), epoch).await?;
        let journal = self.writer.journal();
        let stream = self.writer.stream();
        // On the heap, or it would be part of each idle actor's task.
        let replayed = Box::pin(self.replay.open(&mut self.state, journal, stream, &opened)).await?;
        self.last_snapshot = (replayed.snapshot, Instant::now());
        self.unread = replayed.unread;
        self.writer.confirm();
        if replayed.has_skipped && self.in_the_way().is_none() { Box::pin(self.snapshot()).await } else { Ok(()) }
    }

    /// Rebuilds the state of each stream whose name starts with `prefix`, as [`open`](Self::open) would, and reports
    /// those that fail or that would lose a field.
    ///
    /// Run it from a new build before you deploy that. It changes no data and fences nobody off, so the old build can
    /// go on running. It fails only if the journal does, or if a migration is needless.
    pub async fn check_stored(&self, prefix: &str) -> Result<StoredCheck, PersistenceError> {
        self.check_states(prefix, &|_| Ok(())).await
    }

    /// Like [`check_stored`](Self::check_stored), and each state has to pass `inspect` too.
    pub(crate) async fn check_states(
        &self,
        prefix: &str,
        inspect: &(impl Fn(&S) -> Result<(), PersistenceError> + Sync),
    ) -> Result<StoredCheck, PersistenceError> {
        let replay = &self.replay;
        let journal = self.writer.journal();
        replay.check()?;
        check::each_stream(journal, prefix, |stream, opened| async move {
            let mut state = S::default();
            let replayed = replay.try_out(&mut state, journal, &stream, &opened).await?;
            inspect(&state)?;
            Ok(if replayed.snapshot == opened.head.snapshot { Source::Snapshot } else { Source::AllEvents })
        })
        .await
    }

    /// The state. Fails if the holder is not open, since the journal may then have a different one.
    pub fn state(&self) -> Result<&S, PersistenceError> {
        self.writer.check().map(|()| &self.state)
    }

    /// Where the stream stands: the numbers of its last event and of its snapshot.
    pub fn head(&self) -> Head {
        self.writer.head()
    }

    /// Applies an event, stores it, and returns the new state.
    ///
    /// If the event is too large, can't be encoded or makes `apply` panic, nothing is stored and the state stays as it
    /// was. Any other error closes the holder. If a snapshot is due and fails, that is only logged: the event is safe.
    pub async fn persist(&mut self, event: S::Event) -> Result<&S, PersistenceError> {
        self.persist_all([event]).await
    }

    /// Like [`persist`](Self::persist) for several events: all are stored, or none. The limits are
    /// [`APPEND_EVENTS_MAX`](super::APPEND_EVENTS_MAX) and [`APPEND_BYTES_MAX`](super::APPEND_BYTES_MAX).
    pub async fn persist_all(&mut self, events: impl IntoIterator<Item = S::Event>) -> Result<&S, PersistenceError> {
        let (bytes, events): (Vec<_>, Vec<_>) =
            events.into_iter().map(|event| self.replay.events.encode(&event)).collect::<Result<_, _>>()?;
        let change = Change::Append(bytes);
        self.writer.begin(&change)?;
        let mut outcome = (self.head().last + 1..)
            .zip(&events)
            .try_for_each(|(number, event)| apply(&mut self.state, self.writer.stream(), number, event));
        if outcome.is_ok() {
            outcome = self.writer.write(change).await;
        }
        if matches!(outcome, Err(PersistenceError::Apply { .. } | PersistenceError::TooLarge { .. })) {
            // The state need not be `Clone`, so only a replay can undo the events.
            let replayed = Box::pin(self.open(self.writer.stream().to_owned(), self.head().fence)).await;
            if let Err(error) = replayed {
                tracing::warn!(stream = self.writer.stream(), %error, "can't rebuild the state after a refused event");
            }
        }
        outcome?;
        self.writer.confirm();
        if self.is_snapshot_due(&events)
            && let Err(error) = self.snapshot().await
        {
            tracing::warn!(stream = self.writer.stream(), %error, "can't take a snapshot; the events are stored");
        }
        Ok(&self.state)
    }

    fn is_snapshot_due(&self, events: &[S::Event]) -> bool {
        let (number, time) = self.last_snapshot;
        self.head().last - number >= self.snapshot_every
            || time.elapsed() >= self.snapshot_after
            || events.iter().any(self.snapshot_when)
    }

    /// Takes a snapshot now, and deletes the events that are not [kept](Self::keep_events).
    ///
    /// Fails if that would [replace one that can't be read](Self::replace_unreadable_snapshots). The holder stays open.
    pub async fn snapshot(&mut self) -> Result<(), PersistenceError> {
        self.last_snapshot = (self.head().last, Instant::now());
        let (bytes, _) = self.replay.states.encode(self.state()?)?;
        if let Some(unread) = self.in_the_way() {
            return Err(unread.refusal());
        }
        self.writer.compact(Change::Snapshot(bytes)).await?;
        self.unread = None;
        self.delete_up_to(self.head().last.saturating_sub(self.events_kept)).await
    }

    /// The stored snapshot, if it must not be replaced.
    fn in_the_way(&self) -> Option<&Unread> {
        self.unread.as_deref().filter(|unread| !unread.is_abandoned && !self.replaces_unreadable)
    }

    /// Deletes the events up to and including this number. A snapshot that this build can read must cover them.
    pub async fn delete_up_to(&mut self, number: u64) -> Result<(), PersistenceError> {
        if number <= self.head().deleted {
            return self.writer.check();
        }
        if let Some(unread) = &self.unread {
            return self.writer.check().and(Err(unread.refusal()));
        }
        self.writer.compact(Change::DeleteUpTo(number)).await
    }
}

impl<S: EventSourced> fmt::Debug for Persistent<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Persistent").field("stream", &self.writer.stream()).field("head", &self.head()).finish()
    }
}
