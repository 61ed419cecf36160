//! Requests about [the history](quorate_state::history), and what a caller sees of it.
//!
//! That something changed takes today's permission to read it. An old value takes the permission to write, because it
//! may be a secret that was replaced for a reason. Answers may go through a whole log, so they are computed on another
//! thread. They never wait for a change, and are not cached.

mod authors;
mod describe;
mod line;
mod timeline;
mod undo;
mod versions;

use quorate_state::history::{History, Horizon, Log, Moment, Past, PastError, Settings, SettingsChange};
use quorate_state::{Index, Key, State};

pub use self::authors::Authors;
pub use self::line::{Kind, Line};
pub use self::timeline::{Timeline, TimelineQuery};
pub use self::undo::{Planned, RevertRequest, Step, UndoReport, UndoRequest};
pub use self::versions::{Content, Target, Version, VersionKind, Versions, VersionsQuery};
use crate::error::Refusal;
use crate::permissions::{Access, Permissions, Resource};

/// How many bytes of keys and values one answer has at most. It must fit into a message between nodes.
const ANSWER_BYTES_MAX: usize = 48 << 20;

/// What is asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HistoryRequest {
    /// What has happened, newest first.
    Timeline(TimelineQuery),
    /// The versions of a key or a config entry.
    Versions(VersionsQuery),
    /// Keys as they were.
    AsOf(AsOfQuery),
    /// The settings, and how far back the history reaches.
    Status,
    /// How busy the servers have been.
    Load,
    /// Takes a change back, or only says what that would do.
    Undo(UndoRequest),
    /// Puts keys back as they were, or only says what that would do. Answered like an undo.
    Revert(RevertRequest),
    /// Changes the settings. Answered with the status, like the next.
    Configure(SettingsChange),
    /// Forgets all changes to the keys with this prefix.
    Purge(Key),
}

/// The answer to the [`HistoryRequest`] of the same name.
#[derive(Clone, Debug, PartialEq)]
pub enum HistoryReply {
    /// What has happened.
    Timeline(Timeline),
    Versions(Versions),
    AsOf(Past),
    Status(HistoryStatus),
    /// Oldest first.
    Load(Vec<LoadSample>),
    /// What was done, or would be.
    Undo(UndoReport),
}

impl HistoryReply {
    /// Roughly how much memory it takes, including what it shares with the state.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Timeline(timeline) => timeline.lines.iter().map(Line::bytes).sum(),
            Self::Versions(found) => found.versions.iter().flat_map(|it| &it.content).map(|it| it.bytes.len()).sum(),
            Self::AsOf(past) => bytes_of(past),
            Self::Undo(report) => report.steps.iter().map(|it| size_of_val(it) + it.name.as_bytes().len()).sum(),
            Self::Status(_) | Self::Load(_) => 0,
        }
    }
}

fn bytes_of(past: &Past) -> usize {
    let of_entries =
        past.entries.iter().map(|(key, entry)| size_of_val(&**entry) + key.as_bytes().len() + entry.value.len());
    of_entries.chain(past.unknown_keys.iter().map(|key| key.as_bytes().len())).sum()
}

/// Why the history can't answer. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HistoryError {
    /// Its format is not active.
    NotActive,
    /// It reaches back only this far.
    Forgotten(Horizon),
    /// A snapshot was restored since, at this index.
    Restored(Index),
    /// The cluster has only reached this index.
    Future(Index),
    /// It has no change to keys, config entries or ACL entries with this index.
    NotFound(Index),
    /// The command changed this many keys with this prefix, which was too much to keep.
    TooLarge(Key, u64),
    /// The request is invalid, for this reason.
    Invalid(String),
}

impl From<PastError> for HistoryError {
    fn from(error: PastError) -> Self {
        match error {
            PastError::Forgotten(horizon) => Self::Forgotten(horizon),
            PastError::Restored(index) => Self::Restored(index),
            PastError::Future(index) => Self::Future(index),
        }
    }
}

/// What a [`HistoryRequest`] that was admitted leads to.
pub type HistoryOutcome = Result<HistoryReply, HistoryError>;

/// Why a request fails, while it is being answered.
#[derive(Debug, derive_more::From)]
pub enum Failure {
    /// It is refused, as any request can be.
    Refused(Refusal),
    /// The history can't answer.
    History(HistoryError),
}

/// The history of a state.
pub fn of(state: &State) -> Result<&History, HistoryError> {
    state.history().ok_or(HistoryError::NotActive)
}

/// Asks for keys as they were.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AsOfQuery {
    pub key: Key,
    /// Whether it is a prefix.
    pub is_prefix: bool,
    /// When.
    pub moment: Moment,
}

impl AsOfQuery {
    /// Answers it. A filtered answer would look complete, so the caller must be able to write all that it asks for.
    pub fn run(&self, state: &State, permissions: &Permissions) -> Result<Past, Failure> {
        let past = if self.is_prefix {
            permissions.require_all_under(Resource::Key, Access::Write, self.key.as_bytes())?;
            state.keys_at(of(state)?, &self.key, self.moment)
        } else {
            permissions.require(Resource::Key, Access::Write, self.key.as_bytes())?;
            state.key_at(of(state)?, &self.key, self.moment)
        };
        let past = past.map_err(HistoryError::from)?;
        let bytes = bytes_of(&past);
        if bytes > ANSWER_BYTES_MAX {
            let reason =
                format!("these keys take {bytes} bytes, and the limit is {ANSWER_BYTES_MAX}; use a longer prefix");
            return Err(HistoryError::Invalid(reason).into());
        }
        Ok(past)
    }
}

/// The settings of the history, and what it has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryStatus {
    pub settings: Settings,
    /// All logs.
    pub logs: Vec<LogStatus>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogStatus {
    pub log: Log,
    /// How far back it reaches.
    pub horizon: Horizon,
    pub bytes: u64,
    /// The limit on that.
    pub bytes_max: u64,
}

impl HistoryStatus {
    pub fn of(history: &History) -> Self {
        let status = |log| LogStatus {
            log,
            horizon: history.horizon(log),
            bytes: history.bytes(log),
            bytes_max: history.bytes_max(log),
        };
        Self { settings: history.settings().clone(), logs: Log::ALL.map(status).into() }
    }
}

/// What the leader has measured in one interval.
#[derive(Clone, Debug, PartialEq)]
pub struct LoadSample {
    /// When the interval ended, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// Commits per second.
    pub writes_per_second: f64,
    /// Their mean time from proposal to answer, in milliseconds; `None` if there were none.
    pub commit_ms: Option<f64>,
    /// The name of each server, and how many entries of the leader's log it lacked.
    pub lags: Vec<(String, u64)>,
}

/// Refuses a limit that is out of range.
fn check_limit(limit: usize, limit_max: usize) -> Result<(), HistoryError> {
    let is_valid = (1..=limit_max).contains(&limit);
    is_valid.then_some(()).ok_or_else(|| HistoryError::Invalid(format!("the limit must be between 1 and {limit_max}")))
}
