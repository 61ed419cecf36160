//! Files that are waiting to be written, and the requests that wait for them.
//!
//! A later write of a file replaces an earlier one that is still waiting. Files are written in batches, in the order of
//! their first request, on a thread for blocking work. If a file can't be written, the others still are: the requests
//! that wait for it get an error, and it is retried until it is written or replaced.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_base::{Host, OpenMode};
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::Instant;

use super::UNFINISHED;

/// The most files in a batch: few enough that the next batch doesn't wait long.
const BATCH_FILES_MAX: usize = 256;

/// The pause before failed writes are retried.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// A disk that takes longer for a batch has stalled. Even a slow one syncs its files sooner.
const STALL: Duration = Duration::from_secs(5);

/// What a written file survives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Durability {
    /// A power failure as well.
    PowerLoss,
    /// The end of the process, however it ends.
    Kill,
}

/// Why a file was not written. All who wait for the file share it.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum SaveError {
    #[error(transparent)]
    Write(Arc<io::Error>),
    #[error("the agent has stopped")]
    Stopped,
}

/// The outcome of a write: an error says why it failed.
pub(crate) struct Receipt(oneshot::Receiver<Result<(), SaveError>>);

impl Receipt {
    /// Waits for the outcome.
    pub(crate) async fn received(self) -> Result<(), SaveError> {
        self.0.await.unwrap_or(Err(SaveError::Stopped))
    }
}

/// The files of one durability in a directory.
pub(super) struct Queue {
    host: Host,
    directory: PathBuf,
    durability: Durability,
    waiting: Mutex<Waiting>,
    wake: Notify,
    /// All writes up to this number were attempted.
    attempted: watch::Sender<u64>,
}

#[derive(Default)]
struct Waiting {
    /// The next write of each file. There are no more of them than entries of the agent.
    files: HashMap<String, Write>,
    /// The files in the order of their first request.
    order: BTreeMap<u64, String>,
    /// Writes that failed and will be retried.
    failed: HashMap<String, Option<Vec<u8>>>,
    /// How many writes were ever requested.
    requested: u64,
    /// When the batch began that is being written.
    writing_since: Option<Instant>,
}

struct Write {
    /// The new content; `None` removes the file.
    content: Option<Vec<u8>>,
    waiters: Vec<oneshot::Sender<Result<(), SaveError>>>,
}

type Batch = Vec<(String, Write)>;

impl Queue {
    pub(super) fn new(host: Host, directory: &Path, durability: Durability) -> Self {
        Self {
            host,
            directory: directory.to_owned(),
            durability,
            waiting: Mutex::default(),
            wake: Notify::new(),
            attempted: watch::Sender::new(0),
        }
    }

    /// Requests a write, or a removal if there is no content.
    pub(super) fn put(&self, name: String, content: Option<Vec<u8>>) -> Receipt {
        let (waiter, receipt) = oneshot::channel();
        let mut waiting = self.waiting();
        waiting.failed.remove(&name);
        waiting.put(name, content, Some(waiter));
        self.wake.notify_one();
        Receipt(receipt)
    }

    /// Waits until every write requested so far was attempted.
    pub(super) async fn settle(&self) {
        let requested = self.waiting().requested;
        // This fails only if the queue no longer exists.
        let _ = self.attempted.subscribe().wait_for(|attempted| *attempted >= requested).await;
    }

    pub(super) fn is_stalled(&self) -> bool {
        self.waiting().writing_since.is_some_and(|since| since.elapsed() > STALL)
    }

    /// Does the writes, for as long as the agent runs.
    pub(super) async fn run(&self) {
        loop {
            let batch = self.waiting().take();
            if batch.is_empty() {
                let is_waiting_to_retry = !self.waiting().failed.is_empty();
                tokio::select! {
                    () = self.wake.notified() => {}
                    () = tokio::time::sleep(RETRY_DELAY), if is_waiting_to_retry => self.waiting().retry(),
                }
                continue;
            }
            self.waiting().writing_since = Some(Instant::now());
            let written = self.write_batch(batch).await;
            self.conclude(written);
        }
    }

    async fn write_batch(&self, batch: Batch) -> Vec<(String, Write, io::Result<()>)> {
        let host = self.host.clone();
        let directory = self.directory.clone();
        let durability = self.durability;
        let (sender, receiver) = oneshot::channel();
        self.host.tasks.spawn_blocking(Box::new(move || {
            // This fails only if the process is ending.
            let _ = sender.send(write(&host, &directory, durability, batch));
        }));
        receiver.await.unwrap_or_default()
    }

    /// Reports the outcomes to the requests that wait, and keeps failed writes.
    fn conclude(&self, written: Vec<(String, Write, io::Result<()>)>) {
        let mut first_error = None;
        let mut failed = 0;
        let mut waiting = self.waiting();
        waiting.writing_since = None;
        for (name, write, outcome) in written {
            let outcome = outcome.map_err(|error| SaveError::Write(Arc::new(error)));
            for waiter in write.waiters {
                // Not every request waits.
                let _ = waiter.send(outcome.clone());
            }
            let Err(error) = outcome else { continue };
            failed += 1;
            first_error.get_or_insert(error);
            if !waiting.files.contains_key(&name) {
                waiting.failed.insert(name, write.content);
            }
        }
        if let Some(error) = first_error {
            tracing::error!(failed, %error, "can't write the agent's files; will retry");
        }
        let attempted = waiting.order.keys().next().map_or(waiting.requested, |next| next - 1);
        self.attempted.send_replace(attempted);
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().or_abort()
    }
}

impl Waiting {
    fn put(&mut self, name: String, content: Option<Vec<u8>>, waiter: Option<oneshot::Sender<Result<(), SaveError>>>) {
        self.requested += 1;
        match self.files.get_mut(&name) {
            Some(write) => {
                write.content = content;
                write.waiters.retain(|waiter| !waiter.is_closed());
                write.waiters.extend(waiter);
            }
            None => {
                self.order.insert(self.requested, name.clone());
                self.files.insert(name, Write { content, waiters: waiter.into_iter().collect() });
            }
        }
    }

    /// The next batch: the files that have waited the longest.
    fn take(&mut self) -> Batch {
        let mut batch = Vec::new();
        while batch.len() < BATCH_FILES_MAX
            && let Some((_, name)) = self.order.pop_first()
        {
            batch.extend(self.files.remove_entry(&name));
        }
        batch
    }

    /// Requests the failed writes again.
    fn retry(&mut self) {
        for (name, content) in std::mem::take(&mut self.failed) {
            self.put(name, content, None);
        }
    }
}

fn write(host: &Host, directory: &Path, durability: Durability, batch: Batch) -> Vec<(String, Write, io::Result<()>)> {
    let one_by_one = batch.into_iter().map(|(name, write)| {
        let outcome = match &write.content {
            Some(content) => replace(host, directory, &name, content, durability),
            None => remove(host, &directory.join(&name)),
        };
        (name, write, outcome)
    });
    let mut written: Vec<_> = one_by_one.collect();
    if durability == Durability::PowerLoss
        && let Err(error) = host.disk.sync_directory(directory)
    {
        for (_, _, outcome) in &mut written {
            *outcome = Err(io::Error::new(error.kind(), error.to_string()));
        }
    }
    written
}

fn replace(host: &Host, directory: &Path, name: &str, content: &[u8], durability: Durability) -> io::Result<()> {
    let unfinished = directory.join(format!("{name}{UNFINISHED}"));
    let written = host.disk.open(&unfinished, OpenMode::Replace).and_then(|file| {
        file.write_at(content, 0)?;
        if durability == Durability::PowerLoss { file.sync() } else { Ok(()) }
    });
    let renamed = written.and_then(|()| host.disk.rename(&unfinished, &directory.join(name)));
    if renamed.is_err() {
        // The file wastes space. If this fails as well, it is removed at the next startup.
        let _ = host.disk.remove(&unfinished);
    }
    renamed
}

fn remove(host: &Host, path: &Path) -> io::Result<()> {
    match host.disk.remove(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
