//! What has changed, when, and who did it. Exists since format 16.
//!
//! The history is part of the replicated state, so it survives whatever that survives. It has five [logs](Log), each
//! with its own share of the bytes. A change to a key holds the entry that it replaced, which costs no copy. The new
//! value is in the key's next change, or is its current one. The last large change to keys is kept even if its
//! log has no room for it.
//!
//! **Invariants**
//! - What is kept depends only on the commands. Sizes are counted by fixed rules, and never measured.
//! - A log has every change after its [`Horizon`], or says that it hasn't: by [`Entry::follows_gap`], by an
//!   [`Event::KeysUnknown`], or by an excluded prefix. So a read of the past is right, or refused.
//! - No token's secret and no CA's key is ever put here.

mod entry;
mod large;
mod past;
mod queue;
mod recording;
mod settings;
mod undo;

use std::sync::Arc;

pub use self::entry::{AclBefore, Action, Author, CheckChange, Entry, Event, Gap, KeyChange, LockLoss, Subject, What};
use self::large::Large;
pub(crate) use self::past::overlap;
pub use self::past::{Moment, Past, PastError};
use self::queue::Queue;
pub(crate) use self::recording::Origin;
pub use self::recording::common_prefix;
pub use self::settings::{InvalidSettings, Settings, SettingsChange};
pub use self::undo::{AclUndoPlan, Conflict, Undo, UndoError, UndoPlan, UndoStep};
use crate::{Index, Key};

/// What can be done with the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Change the settings, and forget what they no longer allow.
    Configure(SettingsChange),
    /// Forget all changes to the keys with this prefix.
    Purge(Key),
    /// Like [`Self::TakeBack`], by the rules of release 0.1.3. Nothing proposes it any more, but logs have it.
    Undo(Undo, usize),
    /// Take back a change to keys, if this many of them can still be taken back. Exists since format 22, like the next
    /// four.
    TakeBack(Undo, usize),
    /// Take back all later changes to keys, if this many of them can still be taken back.
    Revert(Undo, usize),
    /// Take back the change to an ACL entry that has this index.
    TakeBackAcl(Index),
    /// Keep no more bytes than this, because the disk is small; `None` lifts that limit.
    FitDisk(Option<u64>),
    /// Forget the last large change, because the disk is full.
    ForgetLarge,
    /// Record something that the state doesn't see, such as an election.
    Note(Event),
    /// Do nothing. Like every command, it moves the clock, which expires old changes.
    Expire,
    /// Keep old values from now on, unless a snapshot was restored. Nothing proposes it any more, but logs have it.
    KeepValuesIfNew,
}

/// A part of the history. None can take room from another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Log {
    Keys,
    /// Config entries, and so intentions.
    Config,
    /// Nodes, instances, checks and lost locks.
    Catalog,
    /// Tokens, policies, roles, auth methods and binding rules.
    Acl,
    /// Elections, restores, database recoveries and the history's own settings.
    Cluster,
}

impl Log {
    pub const ALL: [Self; 5] = [Self::Keys, Self::Config, Self::Catalog, Self::Acl, Self::Cluster];

    /// Its part of the history's bytes.
    fn share_of(self, bytes_max: u64) -> u64 {
        let sixty_fourths = match self {
            Self::Keys => 48,
            Self::Config => 4,
            Self::Catalog => 8,
            Self::Acl => 3,
            Self::Cluster => 1,
        };
        bytes_max / 64 * sixty_fourths
    }
}

/// How far back a log reaches: it has the changes after this index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Horizon {
    pub index: Index,
    /// Its time, in milliseconds since the Unix epoch.
    pub time_ms: u64,
}

/// A piece of the history in a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    Settings(Settings),
    /// A log's horizon, and the bytes that were added to it since it was last thinned out.
    Log(Log, Horizon, u64),
    /// The next entry of a log.
    Entry(Log, Entry),
    /// The next entry of the last large change. Exists since format 22, like the next.
    Large(Entry),
    /// How many bytes the disk has room for.
    DiskLimit(u64),
}

/// See the module's description.
#[derive(Clone, Debug, Default)]
pub struct History {
    settings: Arc<Settings>,
    logs: [Queue; Log::ALL.len()],
    large: Large,
    /// How many bytes the disk has room for, if that is less than the settings allow.
    disk_limit: Option<u64>,
}

impl PartialEq for History {
    fn eq(&self, other: &Self) -> bool {
        self.records().eq(other.records())
    }
}

impl History {
    /// A history that begins now.
    pub(crate) fn starting_at(horizon: Horizon) -> Self {
        Self { logs: Log::ALL.map(|_| Queue::starting_at(horizon)), ..Self::default() }
    }

    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The entries of a log, newest first.
    pub fn newest_first(&self, log: Log) -> impl Iterator<Item = &Entry> {
        self.logs[log as usize].newest_first()
    }

    /// The newest entry of a log.
    pub fn newest(&self, log: Log) -> Option<&Entry> {
        self.logs[log as usize].newest()
    }

    /// How far back a log reaches.
    pub fn horizon(&self, log: Log) -> Horizon {
        self.logs[log as usize].horizon
    }

    /// How many bytes a log counts for.
    pub fn bytes(&self, log: Log) -> u64 {
        self.logs[log as usize].bytes()
    }

    /// How many bytes a log may have.
    pub fn bytes_max(&self, log: Log) -> u64 {
        log.share_of(self.settings.bytes_max.min(self.disk_limit.unwrap_or(u64::MAX)))
    }

    /// How many bytes the disk has room for, if it is too small for all that the history may keep.
    pub fn disk_limit(&self) -> Option<u64> {
        self.disk_limit
    }

    /// How many bytes the last large change counts for, if its log doesn't have it.
    pub fn large_bytes(&self) -> u64 {
        self.large.bytes()
    }

    /// What one command did, as far as a log has it. Newest first.
    pub fn entries_at(&self, log: Log, index: Index) -> impl Iterator<Item = &Entry> {
        let large = self.large.entries_at(index).filter(|_| log == Log::Keys).unwrap_or_default();
        let logged = self.newest_first(log).skip_while(move |entry| entry.index > index);
        large.iter().rev().chain(logged.take_while(move |entry| entry.index == index && large.is_empty()))
    }

    /// The entries of a log after an index, newest first. The last large change stands in for its gap.
    pub fn entries_after(&self, log: Log, index: Index) -> impl Iterator<Item = &Entry> {
        self.newest_first(log).take_while(move |entry| entry.index > index).flat_map(move |entry| {
            let large = self.large.entries_at(entry.index).filter(|_| log == Log::Keys);
            large.unwrap_or(std::slice::from_ref(entry)).iter().rev()
        })
    }

    /// Whether an entry is too old to keep at this time.
    pub fn has_expired(&self, now_ms: u64) -> bool {
        let oldest_ms = now_ms.saturating_sub(self.settings.age_max_ms);
        let mut oldest = self.logs.iter().filter_map(Queue::oldest).chain(self.large.entries().first());
        oldest.any(|entry| entry.clock_ms < oldest_ms)
    }

    /// Whether one of the next commands may take long, because a large log is due to be thinned out.
    pub(crate) fn is_slow_soon(&self) -> bool {
        Log::ALL.into_iter().zip(&self.logs).any(|(log, queue)| queue.is_slow_soon(self.bytes_max(log)))
    }

    /// Forgets the entries that are too old.
    pub(crate) fn expire(&mut self, now_ms: u64) {
        let oldest_ms = now_ms.saturating_sub(self.settings.age_max_ms);
        self.logs.iter_mut().for_each(|log| log.forget_before(oldest_ms));
        if self.large.entries().first().is_some_and(|entry| entry.clock_ms < oldest_ms) {
            self.large = Large::default();
        }
    }

    pub(crate) fn records(&self) -> impl Iterator<Item = Record> {
        let of_logs = Log::ALL.into_iter().zip(&self.logs).flat_map(|(log, queue)| {
            let entries = queue.oldest_first().map(move |entry| Record::Entry(log, entry.clone()));
            // It comes last, because adding the entries again changes the count.
            entries.chain([Record::Log(log, queue.horizon, queue.added_bytes)])
        });
        std::iter::once(Record::Settings(Settings::clone(&self.settings)))
            .chain(self.disk_limit.map(Record::DiskLimit))
            .chain(of_logs)
            .chain(self.large.entries().iter().cloned().map(Record::Large))
    }

    pub(crate) fn load(&mut self, record: Record) {
        match record {
            Record::Settings(settings) => self.settings = Arc::new(settings),
            Record::Entry(log, entry) => self.logs[log as usize].push(entry),
            Record::Large(entry) => self.large.push(entry),
            Record::DiskLimit(bytes) => self.disk_limit = Some(bytes),
            Record::Log(log, horizon, added_bytes) => {
                let queue = &mut self.logs[log as usize];
                queue.horizon = horizon;
                queue.added_bytes = added_bytes;
            }
        }
    }
}
