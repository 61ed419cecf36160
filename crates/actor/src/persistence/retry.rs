//! Repeats a write until the journal answers.
//!
//! All attempts name the same last number, so at most one is stored, however late it arrives. If one was stored without
//! an answer, the next meets a conflict. We then read the stream, to tell our own write from that of a second writer.

use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::error::PersistenceError::{self, Conflict, Storage};
use super::journal::{Change, Head, Journal};
use crate::backoff::Backoff;
use crate::observer::{Progress, note_in_task, observed_system};
use crate::system::Throttle;

/// For a journal without a time-out of its own. Later attempts get longer, so that a slow write ends too.
const ATTEMPT_TIME_MIN: Duration = Duration::from_secs(60);
/// How often a write logs its failure, unless it is that of a virtual actor.
const LOG_PERIOD: Duration = Duration::from_secs(60);

/// One change of state.
pub(super) struct Write<'a> {
    pub(super) journal: &'a dyn Journal,
    pub(super) stream: &'a str,
    pub(super) before: Head,
    pub(super) change: Change,
}

impl Write<'_> {
    /// Starts no attempt after `time`. The actor does not count as hung meanwhile.
    pub(super) async fn retry_for(self, time: Duration) -> Result<Head, PersistenceError> {
        let mut attempts = pin!(self.attempts(time));
        poll_fn(|task| {
            note_in_task(Progress::Waiting(task.waker()));
            attempts.as_mut().poll(task)
        })
        .await
    }

    async fn attempts(&self, time: Duration) -> Result<Head, PersistenceError> {
        let began = Instant::now();
        let mut backoff = Backoff::USUAL;
        let mut is_in_doubt = false;
        let mut limit = ATTEMPT_TIME_MIN;
        let own_log = Throttle::new(1, LOG_PERIOD);
        loop {
            let attempt = async { if is_in_doubt { self.repeat().await } else { self.send().await } };
            let problem = match timeout(limit, attempt).await {
                Err(_) => format!("no answer within {limit:?}"),
                Ok(Err(Storage(problem))) => problem,
                // The refusal alone would claim that nothing was stored.
                Ok(Err(refusal)) if is_in_doubt => {
                    return Err(Storage(format!("a write got no answer, and {refusal}")));
                }
                Ok(outcome) => return outcome,
            };
            let pause = backoff.fail();
            if began.elapsed() + pause > time {
                return Err(Storage(problem));
            }
            // An outage hits all virtual actors of a system together.
            let admitted = observed_system().map_or_else(|| own_log.admit(), |system| system.0.journal_log.admit());
            if let Some(suppressed) = admitted {
                tracing::warn!(stream = self.stream, problem, suppressed, "can't write to the journal; trying again");
            }
            sleep(pause).await;
            limit = limit.max(began.elapsed());
            is_in_doubt = true;
        }
    }

    async fn send(&self) -> Result<Head, PersistenceError> {
        self.journal.write(self.stream, self.before.fence, self.before.last, self.change.clone()).await
    }

    async fn repeat(&self) -> Result<Head, PersistenceError> {
        match self.send().await {
            Err(conflict @ Conflict { .. }) => self.find().await?.ok_or(conflict),
            outcome => outcome,
        }
    }

    /// The stream's head, if this change is its last.
    async fn find(&self) -> Result<Option<Head>, PersistenceError> {
        let Head { fence, last, .. } = self.before;
        let opened = self.journal.open(self.stream, fence).await?;
        let is_last = opened.head.last == self.before.changed(self.stream, fence, last, &self.change)?.last;
        let is_stored = match &self.change {
            Change::Append(events) => self.has_events(events).await?,
            Change::Replace(state) => opened.head.snapshot > last && opened.snapshot.as_ref() == Some(state),
            Change::Snapshot(_) | Change::DeleteUpTo(_) => false,
        };
        Ok((is_last && is_stored).then_some(opened.head))
    }

    async fn has_events(&self, events: &[Vec<u8>]) -> Result<bool, PersistenceError> {
        let mut found = 0;
        while found < events.len() {
            let page = self.journal.read(self.stream, self.before.last + found as u64).await?;
            if page.is_empty() || !events[found..].starts_with(&page) {
                return Ok(false);
            }
            found += page.len();
        }
        Ok(true)
    }
}
