//! The clients of a simulated cluster, and what they know: which writes were acknowledged, which locks they hold, what
//! they last saw. Each call goes to any node, whatever its role: a leader, a follower, a client agent, or a server that
//! is cut off.

mod commands;
mod delays;
pub mod feed;
mod home;
mod journal;
mod locks;
mod operator;
mod probes;
mod registers;
mod restores;
mod router;
mod sessions;
mod stale;
mod tokens;
mod watchers;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_protocol::NodeId;
use tokio::time::Instant;

pub use commands::{break_lock, run_commands};
pub use delays::{DelayedAttempt, measure_delays};
pub use home::{finalize_upgrade, register_home};
pub use journal::write_journal;
pub use locks::{LockOperation, take_locks};
pub use operator::interfere;
pub use probes::probe;
pub use registers::{Call, CallKind, CallResult, read_at_the_end, read_registers, use_registers};
pub use restores::{UNDONE, interrupt_restores, restore_everything};
pub use router::{Router, ask};
pub use sessions::renew_sessions;
pub use stale::read_stale;
pub use tokens::use_tokens;
pub use watchers::{watch, watched};

/// What the clients know. Clones share it.
#[derive(Clone, Default)]
pub struct Accounts(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    /// Counts events, so that any two have an order.
    moment: u64,
    stopped: bool,
    /// When the current gap began: writes are possible, but none has succeeded.
    waits_since: Option<Instant>,
    /// The longest such time.
    longest_gap: Duration,
    journal: BTreeMap<String, String>,
    holds: Vec<Hold>,
    delays: Vec<DelayedAttempt>,
    last_seen: BTreeMap<(u64, String), Watched>,
    /// `None` until the readers of the change feed start.
    feed: Option<feed::Readings>,
    calls: Vec<Call>,
    lock_calls: Vec<Option<LockOperation>>,
    /// The largest index that each reader has got.
    indexes: BTreeMap<String, u64>,
    /// The servers that the operator has asked to remove.
    removals: Vec<NodeId>,
    /// The first complaint about each property.
    complaints: BTreeMap<&'static str, String>,
}

/// What a watcher sees of a prefix: each key with the index of its last change.
pub type Watched = Vec<(String, u64)>;

/// A lock that a client was granted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hold {
    pub key: String,
    pub client: u64,
    /// The moment of the answer.
    pub from: u64,
    /// The moment when the client began to release it.
    pub until: Option<u64>,
}

impl Accounts {
    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().or_abort()
    }

    /// The next moment.
    pub fn moment(&self) -> u64 {
        let mut inner = self.lock();
        inner.moment += 1;
        inner.moment
    }

    /// Asks all clients that write to stop.
    pub fn stop(&self) {
        self.lock().stopped = true;
    }

    /// Whether clients that write should stop.
    pub fn stopped(&self) -> bool {
        self.lock().stopped
    }

    /// Reports that a property is violated.
    pub fn complain(&self, property: &'static str, what: String) {
        self.lock().complaints.entry(property).or_insert(what);
    }

    /// What a client reported about a property.
    pub fn complaint(&self, property: &str) -> Option<String> {
        self.lock().complaints.get(property).cloned()
    }

    /// Notes the index of an answer. The next index that this reader gets for the same query must not be smaller.
    pub fn note_index(&self, reader: String, index: u64) {
        let before = self.lock().indexes.insert(reader.clone(), index);
        if let Some(before) = before.filter(|before| *before > index) {
            self.complain("indexes", format!("{reader} went back from index {before} to {index}"));
        }
    }

    /// The servers that the operator has asked to remove since the last call.
    pub fn take_removals(&self) -> Vec<NodeId> {
        std::mem::take(&mut self.lock().removals)
    }

    /// Notes that a write has succeeded.
    pub fn note_write(&self) {
        let mut inner = self.lock();
        if let Some(since) = inner.waits_since {
            inner.longest_gap = inner.longest_gap.max(since.elapsed());
            inner.waits_since = Some(Instant::now());
        }
    }

    /// Sets whether writes can succeed.
    pub fn expect_writes(&self, can_succeed: bool) {
        let mut inner = self.lock();
        inner.waits_since = can_succeed.then(|| inner.waits_since.unwrap_or_else(Instant::now));
    }

    /// When the current gap began: writes are possible, but none has succeeded.
    pub fn waits_since(&self) -> Option<Instant> {
        self.lock().waits_since
    }

    /// The longest time without a successful write although one could succeed.
    pub fn longest_gap(&self) -> Duration {
        self.lock().longest_gap
    }

    /// The acknowledged writes to keys that are written only once.
    pub fn journal(&self) -> BTreeMap<String, String> {
        self.lock().journal.clone()
    }

    /// All locks that clients were granted, in the order of the answers.
    pub fn holds(&self) -> Vec<Hold> {
        self.lock().holds.clone()
    }

    /// The attempts to take a delayed lock from the given position on, in the order of the answers.
    pub fn delays_from(&self, position: usize) -> Vec<DelayedAttempt> {
        self.lock().delays[position..].to_vec()
    }

    /// What each watcher last saw, with the prefix it watches.
    pub fn last_seen(&self) -> Vec<(String, Watched)> {
        self.lock().last_seen.iter().map(|((_, prefix), last_seen)| (prefix.clone(), last_seen.clone())).collect()
    }

    /// All calls on the registers, with their results.
    pub fn calls(&self) -> Vec<Call> {
        self.lock().calls.clone()
    }
}
