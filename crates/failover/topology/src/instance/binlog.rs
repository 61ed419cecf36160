//! A server's binary log, and positions in it.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

/// A server's binary log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binlog {
    /// Its end. Unknown while commits wait for a replica.
    pub position: Position,
    pub format: BinlogFormat,
    pub row_image: String,
    /// Whether it also has what was replicated (`log_replica_updates`).
    pub has_replicated: bool,
    /// Whether each commit syncs it (`sync_binlog = 1`), so that it outlasts a power cut.
    #[serde(default)]
    pub is_synced: bool,
    /// The databases that it has. Unknown whenever its end is.
    #[serde(default)]
    pub filters: Option<BinlogFilters>,
}

/// Which databases a binary log has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BinlogFilters {
    /// `binlog_do_db`. If there is any, the other list has no effect.
    pub only: Vec<String>,
    /// `binlog_ignore_db`.
    pub ignored: Vec<String>,
}

impl BinlogFilters {
    /// Whether everything is logged.
    pub fn is_empty(&self) -> bool {
        self.only.is_empty() && self.ignored.is_empty()
    }

    /// Whether they leave out a database that `other` logs.
    pub(crate) fn are_stricter_than(&self, other: &Self) -> bool {
        let mut named = self.ignored.iter().chain(&other.only);
        (other.only.is_empty() && !self.only.is_empty()) || named.any(|name| other.logs(name) && !self.logs(name))
    }

    fn logs(&self, database: &String) -> bool {
        if self.only.is_empty() { !self.ignored.contains(database) } else { self.only.contains(database) }
    }
}

/// How changes are logged. A server that logs can only replicate from one with the same or an earlier format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum BinlogFormat {
    Statement,
    /// As statements, where that is safe.
    Mixed,
    #[default]
    Row,
}

/// A place in a sequence of log files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[display("{file}:{offset}")]
pub struct Position {
    /// The file's name; empty if it is unknown.
    pub file: String,
    /// Bytes from the file's start.
    pub offset: u64,
}

impl Position {
    /// Whether it is in an earlier file of the same log.
    pub(crate) fn is_in_file_before(&self, other: &Self) -> bool {
        let stem = |file: &str| file.rsplit_once('.').map(|(stem, _)| stem.to_owned());
        stem(&self.file).is_some() && stem(&self.file) == stem(&other.file) && self.file != other.file && self < other
    }
}

impl Ord for Position {
    fn cmp(&self, other: &Self) -> Ordering {
        // The number after `bin.999999` has one more digit.
        (self.file.len(), &self.file, self.offset).cmp(&(other.file.len(), &other.file, other.offset))
    }
}

impl PartialOrd for Position {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
