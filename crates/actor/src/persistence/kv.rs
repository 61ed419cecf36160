//! A journal in the key/value store of Quorate or Consul.
//!
//! ```text
//! PREFIX/STREAM/latest/head                    {"view":7,"serial":1,"last":12,"snapshot":10,"deleted":10,"replaces":93}
//! PREFIX/STREAM/latest/snapshot                bytes
//! PREFIX/STREAM/events/00000000000000000011    bytes
//! ```
//!
//! A write reads the head, and then sends one transaction that starts with a compare-and-swap of the head. All reads
//! are consistent. A request that gets no answer is not repeated.
//!
//! A transaction is too short to remove any number of events. So the head says what is deleted, and the keys are
//! removed afterwards. If a crash comes in between, the stream's next deletion removes them.

use std::borrow::Cow;
use std::fmt::{self, Write as _};
use std::time::Duration;

use quorate_api::client::{self, Client, Consistency, Query};
use quorate_api::{Bytes64, KvPair, TxnKv, TxnOperation};
use serde::{Deserialize, Serialize};

use super::error::PersistenceError;
use super::journal::{APPEND_BYTES_MAX, Change, Head, Journal, JournalFuture, Opened, PAGE_EVENTS_MAX};
use crate::Epoch;

/// How often a call starts over because someone else has changed the head. The second try is usually refused.
const ATTEMPTS_MAX: usize = 16;

/// The most operations that Consul takes in one transaction.
const OPERATIONS_MAX: usize = 64;

/// How long a request may take. It covers the election of a new leader, for which a server holds requests for 7 s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The digits of an event's number in its key: those of `u64::MAX`.
const DIGITS: usize = 20;

/// The events of one page differ in so many last digits.
const PAGE_DIGITS: usize = PAGE_EVENTS_MAX.ilog10() as usize;

/// A journal in the key/value store of Quorate or Consul, which all members of a cluster can share.
///
/// A write takes two requests, and returns once a majority of the servers have it. The servers keep all keys in memory,
/// so [delete old events](super::Persistent::keep_events). A snapshot may have up to 256 KiB. With ACLs, the client's
/// token needs `key_prefix "PREFIX/" { policy = "write" }`. For [`check_stored`](super::Persistent::check_stored), `"list"`
/// is enough.
///
/// **Stop the members before you restore a snapshot of the servers**, and start them afterwards. A restore takes the
/// journal back, but a running actor answers from its memory. It finds out at its next write, which fails with
/// [`Conflict`](PersistenceError::Conflict). A virtual actor then reports that message as a dead letter, and restarts from
/// the restored state.
///
/// ```
/// # use quorate_actor::persistence::KvJournal;
/// let client = quorate_actor::Client::new("127.0.0.1:8500".parse()?);
/// let journal = KvJournal::new(client, "bank/journal");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct KvJournal {
    client: Client,
    prefix: String,
}

/// A head as it is stored.
#[derive(Serialize, Deserialize)]
struct StoredHead {
    view: u64,
    serial: u64,
    last: u64,
    snapshot: u64,
    deleted: u64,
    /// The index of the head before it. It makes each head differ, for a store keeps the index of an unchanged key.
    #[serde(default)]
    replaces: u64,
}

impl KvJournal {
    /// A journal in the keys under `prefix`. Nothing else may write there.
    pub fn new(client: Client, prefix: &str) -> Self {
        let parts = prefix.split('/').filter(|part| !part.is_empty());
        Self { client, prefix: parts.flat_map(|part| [part, "/"]).collect() }
    }

    /// What all keys of a stream start with. Any byte that could mean something in a key or a URL becomes `~XX`.
    fn folder(&self, stream: &str) -> String {
        let mut folder = self.prefix.clone();
        for byte in stream.bytes() {
            match byte {
                b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' => folder.push(byte.into()),
                _ => _ = write!(folder, "~{byte:02X}"),
            }
        }
        folder + if stream.is_empty() { "~/" } else { "/" }
    }

    /// Needs no fence: the head says that these events are deleted, and their numbers are never used again.
    async fn remove_events(&self, folder: &str, up_to: u64) -> Result<(), PersistenceError> {
        let trees = prefixes_below(up_to + 1).into_iter().map(|digits| format!("{folder}events/{digits}"));
        let operations: Vec<_> = trees.map(|tree| operation("delete-tree", tree, None)).collect();
        for part in operations.chunks(OPERATIONS_MAX) {
            self.transact(part.to_vec()).await?;
        }
        Ok(())
    }

    /// The head and the snapshot at one moment, and the index of the head.
    async fn latest(&self, folder: &str) -> Result<(Opened, u64), PersistenceError> {
        let latest = self.list(&format!("{folder}latest/")).await?;
        let find = |name| latest.iter().find(|pair| pair.key.ends_with(name));
        let (head, index) = read_head(find("/head"))?;
        Ok((Opened { head, snapshot: find("/snapshot").map(|pair| pair.value_bytes().to_vec()) }, index))
    }

    async fn head(&self, folder: &str) -> Result<(Head, u64), PersistenceError> {
        read_head(self.list(&head_key(folder)).await?.first())
    }

    async fn list(&self, prefix: &str) -> Result<Vec<KvPair<'static>>, PersistenceError> {
        let query = Query { consistency: Consistency::Consistent, ..Query::default() };
        Ok(in_time(self.client.kv_list(prefix, &query)).await?.value)
    }

    /// Replaces the head and does the rest, all or nothing. False if the head is no longer the one at `index`.
    async fn commit(&self, folder: &str, index: u64, head: Head, rest: Vec<TxnKv>) -> Result<bool, PersistenceError> {
        let Head { fence: Epoch { view, serial }, last, snapshot, deleted } = head;
        let stored = StoredHead { view, serial, last, snapshot, deleted, replaces: index };
        let bytes = serde_json::to_vec(&stored).map_err(storage)?;
        let swap = TxnKv { index, ..operation("cas", head_key(folder), Some(&bytes)) };
        self.transact([swap].into_iter().chain(rest).collect()).await
    }

    /// False if a compare-and-swap has failed.
    async fn transact(&self, operations: Vec<TxnKv>) -> Result<bool, PersistenceError> {
        let operations = operations.into_iter().map(|kv| TxnOperation { kv: Some(kv), ..TxnOperation::default() });
        let response = in_time(self.client.txn(&operations.collect::<Vec<_>>(), &Query::default())).await?;
        match response.errors.unwrap_or_default().first() {
            None => Ok(true),
            Some(error) if error.what.contains("index is stale") => Ok(false),
            Some(error) => Err(storage(&error.what)),
        }
    }
}

impl Journal for KvJournal {
    fn open<'a>(&'a self, stream: &'a str, epoch: Epoch) -> JournalFuture<'a, Opened> {
        Box::pin(async move {
            let folder = self.folder(stream);
            for _ in 0..ATTEMPTS_MAX {
                let (before, index) = self.latest(&folder).await?;
                let head = before.head.opened(stream, epoch)?;
                // Even if nothing changes. A write that timed out may still be on its way, and must fail from now on.
                if self.commit(&folder, index, head, Vec::new()).await? {
                    return Ok(Opened { head, ..before });
                }
            }
            Err(contended())
        })
    }

    fn write<'a>(&'a self, stream: &'a str, epoch: Epoch, expected: u64, change: Change) -> JournalFuture<'a, Head> {
        Box::pin(async move {
            if let Change::Snapshot(state) | Change::Replace(state) = &change {
                PersistenceError::check_size("bytes in a snapshot", state.len(), APPEND_BYTES_MAX)?;
            }
            let folder = self.folder(stream);
            for _ in 0..ATTEMPTS_MAX {
                let (before, index) = self.head(&folder).await?;
                let head = before.changed(stream, epoch, expected, &change)?;
                if self.commit(&folder, index, head, operations(&folder, before.last, &change)).await? {
                    if matches!(change, Change::DeleteUpTo(_)) {
                        self.remove_events(&folder, head.deleted).await?;
                    }
                    return Ok(head);
                }
            }
            Err(contended())
        })
    }

    fn read<'a>(&'a self, stream: &'a str, after: u64) -> JournalFuture<'a, Vec<Vec<u8>>> {
        Box::pin(async move {
            let folder = self.folder(stream);
            let (head, _) = self.head(&folder).await?;
            if !(head.deleted..head.last).contains(&after) {
                return Ok(Vec::new());
            }
            let first = event_key(&folder, after + 1);
            let page = self.list(&first[..first.len() - PAGE_DIGITS]).await?;
            let wanted = page.iter().skip_while(|pair| *pair.key < *first).zip(after + 1..);
            let without_gap = wanted.take_while(|(pair, number)| pair.key == event_key(&folder, *number));
            Ok(without_gap.map(|(pair, _)| pair.value_bytes().to_vec()).collect())
        })
    }

    fn peek<'a>(&'a self, stream: &'a str) -> JournalFuture<'a, Opened> {
        Box::pin(async move {
            Head::check_name(stream)?;
            self.latest(&self.folder(stream)).await.map(|(opened, _)| opened)
        })
    }

    /// The store has no pages, so this returns all.
    fn streams<'a>(&'a self, from: &'a str) -> JournalFuture<'a, Vec<String>> {
        Box::pin(async move {
            let query = Query { consistency: Consistency::Consistent, ..Query::default() };
            let folders = in_time(self.client.kv_keys(&self.prefix, "/", &query)).await?.value;
            let names = folders.iter().filter_map(|folder| stream_of(folder.strip_prefix(&self.prefix)?));
            let mut names = Vec::from_iter(names.filter(|name| **name >= *from));
            names.sort_unstable();
            Ok(names)
        })
    }
}

impl fmt::Debug for KvJournal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KvJournal").field("address", self.client.address()).field("prefix", &self.prefix).finish()
    }
}

/// The inverse of [`KvJournal::folder`], for what follows the prefix.
fn stream_of(folder: &str) -> Option<String> {
    let mut parts = folder.strip_suffix('/')?.split('~');
    let mut name = parts.next()?.as_bytes().to_vec();
    // The empty name is a lone `~`.
    for part in parts.filter(|part| !part.is_empty()) {
        let (digits, rest) = part.split_at_checked(2)?;
        name.push(u8::from_str_radix(digits, 16).ok()?);
        name.extend(rest.bytes());
    }
    String::from_utf8(name).ok()
}

/// What a change does besides replacing the head.
fn operations(folder: &str, last: u64, change: &Change) -> Vec<TxnKv> {
    let set = |key, bytes: &Vec<u8>| operation("set", key, Some(bytes));
    let snapshot = |state| set(format!("{folder}latest/snapshot"), state);
    match change {
        Change::Append(events) => {
            (last + 1..).zip(events).map(|(at, event)| set(event_key(folder, at), event)).collect()
        }
        Change::Snapshot(state) => vec![snapshot(state)],
        Change::Replace(state) => vec![snapshot(state), operation("delete-tree", format!("{folder}events/"), None)],
        Change::DeleteUpTo(_) => Vec::new(),
    }
}

fn operation(verb: &str, key: String, value: Option<&[u8]>) -> TxnKv {
    let value = value.map(|bytes| Bytes64(Cow::Owned(bytes.to_vec())));
    TxnKv { verb: verb.to_owned(), key, value, ..TxnKv::default() }
}

fn head_key(folder: &str) -> String {
    format!("{folder}latest/head")
}

fn event_key(folder: &str, number: u64) -> String {
    format!("{folder}events/{number:0DIGITS$}")
}

/// The prefixes of exactly the numbers below `end`. With three digits, those for 121 would be 0, 10, 11 and 120.
fn prefixes_below(end: u64) -> Vec<String> {
    let end = &format!("{end:0DIGITS$}");
    let lower = |(place, digit)| ('0'..digit).map(move |lower| format!("{}{lower}", &end[..place]));
    end.char_indices().flat_map(lower).collect()
}

/// A stored head with its index for a compare-and-swap, which is 0 if there is none.
fn read_head(pair: Option<&KvPair<'_>>) -> Result<(Head, u64), PersistenceError> {
    let Some(pair) = pair else { return Ok((Head::default(), 0)) };
    let StoredHead { view, serial, last, snapshot, deleted, .. } = quorate_json::from_slice(pair.value_bytes())
        .map_err(|error| storage(format!("{} is not the head of a stream: {error}", pair.key)))?;
    Ok((Head { fence: Epoch { view, serial }, last, snapshot, deleted }, pair.modify_index))
}

async fn in_time<T>(request: impl Future<Output = Result<T, client::Error>>) -> Result<T, PersistenceError> {
    let answer = tokio::time::timeout(REQUEST_TIMEOUT, request).await;
    answer.map_err(|_| storage(format!("no answer within {REQUEST_TIMEOUT:?}")))?.map_err(storage)
}

fn contended() -> PersistenceError {
    storage(format!("others changed the stream {ATTEMPTS_MAX} times in a row"))
}

fn storage(problem: impl fmt::Display) -> PersistenceError {
    PersistenceError::Storage(problem.to_string())
}
