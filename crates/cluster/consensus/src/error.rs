//! What can go wrong, for callers. Each error of a write says whether the state may have changed.

use std::io;

use crate::application::{REMEDY, RestoreError, SnapshotError};
use crate::protocol::{Member, NodeId};

/// Whether a failed write may have changed the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It has not, and won't.
    Unchanged,
    /// It may have, or still may.
    Unknown,
}

/// Why a command was not answered by the application.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Only the leader takes commands.
    #[error("this server is not the leader")]
    NotLeader {
        /// The leader, if one is known.
        leader: Option<(NodeId, Member)>,
    },
    /// Too many proposals are in progress.
    #[error("overloaded: the limit of {limit} {unit} in progress is reached")]
    Overloaded {
        limit: usize,
        /// What is counted: `proposals` or `bytes`.
        unit: &'static str,
    },
    /// The command is too long for the log.
    #[error("the command has {bytes} bytes, and the limit is {limit}")]
    TooLarge {
        bytes: usize,
        /// `Config::proposal_bytes_max`.
        limit: usize,
    },
    /// The log has no room for the command. Reads still work, and writes will again once there is space.
    #[error("{reason}")]
    DiskFull {
        /// What there is no room for, and how much it needs.
        reason: String,
    },
    /// The leader changed while the command was in progress. The new leader may have it in its log.
    #[error("leadership was lost while the command was in progress; its outcome is unknown")]
    LeadershipLost,
    /// No response in time.
    #[error("no answer within {waited_ms} ms; the command's outcome is unknown")]
    Timeout {
        /// `Config::proposal_timeout_ms`.
        waited_ms: u64,
    },
    /// The server has stopped, on purpose or because its disk failed.
    #[error("the server has stopped: {reason}; the command {}", match .outcome {
        Outcome::Unchanged => "did not take place",
        Outcome::Unknown => "may have taken place",
    })]
    Stopped {
        /// Why.
        reason: String,
        /// `Unknown` if the command had been accepted before.
        outcome: Outcome,
    },
}

impl ProposeError {
    /// Whether the state may have changed.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::NotLeader { .. } | Self::Overloaded { .. } | Self::TooLarge { .. } | Self::DiskFull { .. } => {
                Outcome::Unchanged
            }
            Self::LeadershipLost | Self::Timeout { .. } => Outcome::Unknown,
            Self::Stopped { outcome, .. } => *outcome,
        }
    }
}

/// Why the local state can't be guaranteed to be current.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// Only the leader knows the latest state.
    #[error("this server is not the leader")]
    NotLeader {
        /// The leader, if one is known.
        leader: Option<(NodeId, Member)>,
    },
    /// The leader has not heard from a majority for too long, was only just elected, or is handing over.
    #[error("the leader is not confirmed by a majority at the moment")]
    Unconfirmed,
    /// This server's state lacks entries that a reader may have seen elsewhere.
    #[error("the state of this server does not include entry {read_index} yet")]
    Behind {
        /// The entry that it must include.
        read_index: u64,
        /// The last entry that it includes.
        applied: Option<u64>,
    },
    /// The server has stopped.
    #[error("the server has stopped: {reason}")]
    Stopped {
        /// Why.
        reason: String,
    },
}

/// Why a change to the cluster was not made.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// Only the leader makes changes.
    #[error("this server is not the leader")]
    NotLeader {
        /// The leader, if one is known.
        leader: Option<(NodeId, Member)>,
    },
    /// The change makes no sense, or a different one is in progress.
    #[error("the change was refused: {0}")]
    Refused(String),
    /// The log has no room for the change.
    #[error("the disk is full")]
    DiskFull,
    /// No answer in time. The change may still be made.
    #[error("no answer within {waited_ms} ms; the change's outcome is unknown")]
    Timeout {
        /// How long the caller waited.
        waited_ms: u64,
    },
    /// The server has stopped.
    #[error("the server has stopped: {reason}")]
    Stopped {
        /// Why.
        reason: String,
    },
}

/// Why the first membership was not written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BootstrapError {
    /// The log already has a different membership.
    #[error("this server already belongs to a cluster")]
    AlreadyMember,
    /// The list of members is empty or does not include this server.
    #[error("the first members must include this server")]
    NotIncluded,
    /// The server has stopped.
    #[error("the server has stopped: {reason}")]
    Stopped {
        /// Why.
        reason: String,
    },
}

/// Why another server's request was not carried out.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RpcError {
    /// The log has no room for the entries.
    #[error("the disk is full")]
    DiskFull,
    /// The receiver's disk failed in a different way.
    #[error("the receiver's disk failed: {reason}")]
    Storage {
        /// The disk's error.
        reason: String,
    },
    /// The request contradicts itself or its sender.
    #[error("invalid request: {0}")]
    Malformed(String),
    /// The server has stopped.
    #[error("the server has stopped: {reason}")]
    Stopped {
        /// Why.
        reason: String,
    },
}

/// Why a request to another server failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransportError {
    /// The server can't be reached. Don't retry immediately.
    #[error("unreachable: {0}")]
    Unreachable(String),
    /// The connection broke, or there was no answer in time. Worth a retry.
    #[error("failed: {0}")]
    Failed(String),
    /// The server is up and may have done it, but there is no room for its answer.
    #[error("{0}")]
    Unanswered(String),
    /// The server answered with an error.
    #[error("refused: {0}")]
    Refused(RpcError),
}

/// Why the server has stopped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Stopped(pub(crate) String);

/// Why consensus did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A setting is invalid.
    #[error("consensus configuration: {0}")]
    Config(String),
    /// Another process uses this directory.
    #[error("the data directory {directory} is in use by another process")]
    Locked { directory: String },
    /// The file system failed.
    #[error("{path}: {source}")]
    Io {
        /// The file or directory.
        path: String,
        /// The file system's error.
        source: io::Error,
    },
    /// A file of an earlier release could not be rewritten.
    #[error(
        "{file} is from an earlier release, and converting it failed: {source}; that takes {bytes} bytes of free space; \
         no data is lost, and the next start continues the conversion"
    )]
    Convert {
        file: String,
        /// The length of its replacement.
        bytes: u64,
        /// The file system's error.
        source: io::Error,
    },
    /// The log is damaged or incomplete.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The newest snapshot can't be read.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The file in which the server remembers the others can't be read.
    #[error("{file} can't be read: {reason}; move it aside, and the server votes again once it has caught up")]
    Witnesses { file: String, reason: String },
    /// No state can be built from the newest snapshot.
    #[error(transparent)]
    Restore(#[from] RestoreError),
    /// The Raft library refused to start.
    #[error("raft: {0}")]
    Raft(String),
}

/// Why a log can't be trusted. Names the file, the position and what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LogError {
    /// Bytes that had been synced were changed.
    #[error(
        "log {file} is damaged at byte {offset}: {what}; the entries from there on are lost on this server, so it must \
         not continue: {REMEDY}"
    )]
    Damaged {
        file: String,
        /// The position of the damage.
        offset: u64,
        /// What is wrong there.
        what: String,
    },
    /// A record is intact, but this program does not know its content.
    #[error(
        "log {file} has an intact record at byte {offset} that this program does not understand; keep the data \
         directory, and start the release that wrote it or a newer one"
    )]
    Unknown {
        file: String,
        /// The position of the record.
        offset: u64,
    },
    /// A file is missing from the sequence.
    #[error("log file {file} is missing; {REMEDY}")]
    Missing { file: String },
    /// There is a gap between the snapshot and the log, or one of them is missing.
    #[error("the log and the snapshot in {directory} do not match: {what}; {REMEDY}")]
    Gap {
        directory: String,
        /// What is missing.
        what: String,
    },
    /// The file's version is newer than this program.
    #[error(
        "log {file} has format version {version}, and this program reads up to {newest}; use a newer version of this program"
    )]
    Version {
        file: String,
        /// The file's version.
        version: u32,
        /// The newest version that can be read.
        newest: u32,
    },
}
