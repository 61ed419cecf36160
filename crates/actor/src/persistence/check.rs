//! Tries a build on the streams in a journal, without disturbing the actors that own them.

use std::fmt;

use super::error::PersistenceError;
use super::journal::{Journal, Opened};

/// The most streams that a report names. A build that fails on one often fails on all.
const PROBLEMS_MAX: usize = 100;

/// How often to try a stream whose owner keeps deleting events meanwhile.
const ATTEMPTS_MAX: usize = 16;

/// What [`Persistent::check_stored`](super::Persistent::check_stored) or
/// [`Durable::check_stored`](super::Durable::check_stored) has found. It prints as a report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
#[must_use]
pub struct StoredCheck {
    /// How many streams were checked. If there are none, the prefix or the journal may be wrong.
    pub streams: u64,
    /// How many of them this build opens by replaying all events, because it can't read the snapshot.
    pub replayed: u64,
    /// How many of them this build can't open, or would lose fields of.
    pub failed: u64,
    /// The first 100 of those, each with its error.
    pub problems: Vec<(String, PersistenceError)>,
}

impl StoredCheck {
    /// Whether this build reads all that is stored. A check that has found no stream proves nothing, and is not ok.
    pub fn is_ok(&self) -> bool {
        self.streams > 0 && self.failed == 0
    }
}

/// Where a state came from.
#[derive(PartialEq, Eq)]
pub(super) enum Source {
    Snapshot,
    AllEvents,
}

/// Calls `read` for each stream whose name starts with `prefix`.
pub(super) async fn each_stream<F>(
    journal: &dyn Journal,
    prefix: &str,
    read: impl Fn(String, Opened) -> F,
) -> Result<StoredCheck, PersistenceError>
where
    F: Future<Output = Result<Source, PersistenceError>>,
{
    let mut check = StoredCheck::default();
    let mut from = prefix.to_owned();
    loop {
        let page = journal.streams(&from).await?;
        let Some(last) = page.last() else { return Ok(check) };
        from = format!("{last}\0");
        for stream in page {
            if !stream.starts_with(prefix) {
                return Ok(check);
            }
            check.streams += 1;
            match one_stream(journal, &stream, &read).await {
                Ok(source) => check.replayed += u64::from(source == Source::AllEvents),
                Err(PersistenceError::Storage(problem)) => {
                    return Err(PersistenceError::Storage(format!("{stream}: {problem}")));
                }
                Err(error) => {
                    check.failed += 1;
                    check.problems.extend((check.problems.len() < PROBLEMS_MAX).then_some((stream, error)));
                }
            }
        }
    }
}

async fn one_stream<F>(
    journal: &dyn Journal,
    stream: &str,
    read: &impl Fn(String, Opened) -> F,
) -> Result<Source, PersistenceError>
where
    F: Future<Output = Result<Source, PersistenceError>>,
{
    let mut attempts = 1;
    loop {
        let opened = journal.peek(stream).await?;
        match read(stream.to_owned(), opened).await {
            Err(PersistenceError::Missing(_)) if attempts < ATTEMPTS_MAX => attempts += 1,
            outcome => return outcome,
        }
    }
}

impl fmt::Display for StoredCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { streams, replayed, failed, problems } = self;
        write!(f, "streams: {streams} checked, {replayed} replayed from the first event, {failed} failed")?;
        problems.iter().try_for_each(|(stream, error)| write!(f, "\n{stream}: {error}"))
    }
}
