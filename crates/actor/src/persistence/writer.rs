//! What both holders of state share: an open stream, and the knowledge of whether memory still agrees with it.

use std::sync::Arc;
use std::time::Duration;

use super::error::PersistenceError;
use super::exempted::Exempted;
use super::journal::{Change, Head, Journal, Opened};
use super::retry::Write;
use crate::Epoch;
use crate::observer::{JournalCall, Progress, is_observed, note_in_task};
use crate::stall::OUTAGE_TIME_MAX;

/// The one writer of a stream.
pub(super) struct Writer {
    journal: Exempted,
    stream: String,
    /// Its fence is our epoch.
    head: Head,
    /// Whether the state in memory is known to be that of the journal.
    is_current: bool,
    /// `None` for the default.
    pub(super) retry_time: Option<Duration>,
}

impl Writer {
    pub(super) fn new(journal: Arc<dyn Journal>) -> Self {
        Self {
            journal: Exempted(journal),
            stream: String::new(),
            head: Head::default(),
            is_current: false,
            retry_time: None,
        }
    }

    /// Opens a stream. The caller rebuilds the state, and then calls [`Self::confirm`].
    pub(super) async fn open(&mut self, stream: String, epoch: Epoch) -> Result<Opened, PersistenceError> {
        self.is_current = false;
        self.stream = stream;
        let opened = self.journal.open(&self.stream, epoch).await.inspect_err(|error| {
            if let PersistenceError::Fenced { fence, .. } = error {
                note_in_task(Progress::Fenced(*fence));
            }
        })?;
        self.head = opened.head;
        Ok(opened)
    }

    /// Writes a change of state. The caller makes it in memory too, and then calls [`Self::confirm`]. So the holder
    /// stays closed if it panics in between, or if this future is dropped.
    pub(super) async fn change(&mut self, change: Change) -> Result<(), PersistenceError> {
        self.begin(&change)?;
        let written = self.write(change).await;
        self.is_current = matches!(written, Err(PersistenceError::TooLarge { .. }));
        written
    }

    /// Closes the holder for a change, unless every journal would refuse that for its size.
    pub(super) fn begin(&mut self, change: &Change) -> Result<(), PersistenceError> {
        self.check()?;
        change.check_size()?;
        self.is_current = false;
        Ok(())
    }

    /// Writes the change that was [begun](Self::begin).
    pub(super) async fn write(&mut self, change: Change) -> Result<(), PersistenceError> {
        let journal = &self.journal;
        let stream = &*self.stream;
        let before = self.head;
        // The pauses between attempts count too.
        let _call = JournalCall::begin();
        self.head = match self.retry_time.or_else(|| is_observed().then_some(OUTAGE_TIME_MAX)) {
            None | Some(Duration::ZERO) => journal.write(stream, before.fence, before.last, change).await?,
            // On the heap, or it would be part of each idle actor's task.
            Some(time) => Box::pin(Write { journal, stream, before, change }.retry_for(time)).await?,
        };
        Ok(())
    }

    /// Writes a snapshot or a deletion. Stored or not, that leaves the state and its number as they are.
    pub(super) async fn compact(&mut self, change: Change) -> Result<(), PersistenceError> {
        self.check()?;
        let written = self.journal.write(&self.stream, self.head.fence, self.head.last, change).await;
        self.is_current = !matches!(written, Err(PersistenceError::Fenced { .. } | PersistenceError::Conflict { .. }));
        self.head = written?;
        Ok(())
    }

    /// Notes that memory agrees with the journal.
    pub(super) fn confirm(&mut self) {
        self.is_current = true;
    }

    /// Fails unless memory agrees with the journal.
    pub(super) fn check(&self) -> Result<(), PersistenceError> {
        if self.is_current { Ok(()) } else { Err(PersistenceError::NotOpen) }
    }

    pub(super) fn journal(&self) -> &dyn Journal {
        &self.journal
    }

    pub(super) fn stream(&self) -> &str {
        &self.stream
    }

    pub(super) fn head(&self) -> Head {
        self.head
    }
}
