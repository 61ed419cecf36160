//! The keys of a lock or a semaphore, and how they are read and written.

use std::time::Duration;

use quorate_api::KvPair;
use quorate_api::client::{Client, Consistency, Error, Query, Write};
use tokio::sync::Mutex;

/// How long to wait before the next try if a lock is free but its lock delay is not over.
pub(super) const DELAYED_RETRY: Duration = Duration::from_secs(1);

/// A lock, or a slot of a semaphore.
pub(crate) struct Holding<'a> {
    pub(super) client: &'a Client,
    /// The key of the lock, or the one with the semaphore's state.
    pub(super) key: String,
    pub(super) prefix: String,
    pub(super) session: &'a str,
    /// How many sessions can hold it at the same time.
    pub(super) limit: i64,
    /// Locked while a write is under way that may acquire it.
    pub(super) writing: Mutex<()>,
}

/// Why it can't be acquired or released.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HoldingError {
    #[error(transparent)]
    Api(#[from] Error),
    #[error("the key {0:?} exists and is not a lock of this kind")]
    OtherUse(String),
    #[error("the semaphore at {key:?} has the limit {found}, not {wanted}")]
    OtherLimit { key: String, found: i64, wanted: i64 },
    #[error("the lock is no longer held")]
    NotHeld,
}

impl<'a> Holding<'a> {
    pub(super) fn new(client: &'a Client, prefix: &str, session: &'a str, limit: i64) -> Self {
        let prefix = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        Self { client, key: format!("{prefix}.lock"), prefix, session, limit, writing: Mutex::default() }
    }

    /// The lock with exactly this key.
    pub(crate) fn of_key(client: &'a Client, key: &str, session: &'a str) -> Self {
        Self { key: key.to_owned(), ..Self::new(client, "", session, 1) }
    }

    /// Writes a key. [`Self::written`] waits until this is done.
    pub(super) async fn put(&self, key: &str, value: &[u8], write: &Write) -> Result<bool, Error> {
        let _writing = self.writing.lock().await;
        self.client.kv_put(key, value, write).await
    }

    /// Resolves when no write is under way.
    pub(super) async fn written(&self) {
        drop(self.writing.lock().await);
    }

    /// Reads the key, as soon as it has changed after `index`.
    pub(super) async fn read(&self, index: u64) -> Result<(u64, Option<KvPair<'static>>), Error> {
        let get = async |index| {
            let query = Query { index, consistency: Consistency::Consistent, ..Query::default() };
            self.client.kv_get(&self.key, &query).await
        };
        let answer = wait_or_poll(index, get).await?;
        Ok((answer.index, answer.value))
    }
}

/// Makes a blocking query. While the agent has no room for it, reads after a pause instead.
pub(super) async fn wait_or_poll<T, F>(mut index: u64, read: impl Fn(u64) -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let is_blocking = index > 0;
    loop {
        match read(index).await {
            Err(error) if is_blocking && error.status() == Some(429) => tokio::time::sleep(DELAYED_RETRY).await,
            answer => return answer,
        }
        index = 0;
    }
}
