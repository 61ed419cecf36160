//! A server's view of its place in the cluster.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use tokio::time::Instant;

use crate::protocol::{LogId, Membership, NodeId};
use crate::stall::Stall;

/// A server's role in the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// Receives entries but doesn't vote.
    #[default]
    Learner,
    /// Receives entries and votes.
    Follower,
    /// Asks for votes to become leader.
    Candidate,
    /// Accepts commands.
    Leader,
    Stopped,
}

/// A server's view of itself and the cluster. Changes of role, term, leader, membership, failure and disk space are
/// reported immediately. Contacts and positions in the log (`last_log`, `committed`, `applied`, `snapshot`) are
/// reported at most every half `heartbeat_ms`; `Consensus::progress` has the exact positions.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Status {
    /// This server.
    pub id: NodeId,
    pub role: Role,
    /// The newest term that it knows of.
    pub term: u64,
    /// The leader of that term, if known.
    pub leader: Option<NodeId>,
    /// The newest membership in its log, committed or not.
    pub members: Arc<Membership>,
    /// Its positions in the log.
    pub progress: Progress,
    /// Why it stopped for good, if it did: its disk or its state failed.
    pub fatal: Option<String>,
    /// Whether it stopped at a command in the log that this program can't read. Starting the same program again won't
    /// help.
    pub unreadable: bool,
    /// Whether writes are refused because the disk has no room for more log.
    pub disk_full: bool,
    /// What it has been waiting for, if that takes so long that it counts as failed.
    pub stall: Option<Stall>,
    /// Whether it was removed from the cluster, as far as it knows. `members` may still include it.
    pub removed: bool,
}

/// The entry that removed this server, if it knows of one.
#[derive(Default)]
pub(crate) struct Removal(Mutex<Option<LogId>>);

impl Removal {
    /// Whether the server is removed, if the entry at `known` set the newest membership in its own log.
    pub(crate) fn applies(&self, known: Option<LogId>) -> bool {
        *self.0.lock().or_abort() > known
    }

    /// Notes that the entry at `at` removed the server.
    pub(crate) fn set(&self, at: LogId) {
        *self.0.lock().or_abort() = Some(at);
    }
}

/// A member of the cluster, as the leader sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Follower {
    /// The last entry that it is known to have.
    pub matched: Option<LogId>,
    /// How many entries it lacks.
    pub lag: u64,
    /// When the leader last sent a request that it answered.
    pub last_contact: Option<Instant>,
    /// Whether it has lost entries that it had acknowledged: its disk was replaced or reset. It can't be trusted with a
    /// vote any more, and this leader sends it nothing. Remove it, and add it again.
    pub has_lost_log: bool,
    /// Whether it answers, but has stored nothing of what it lacks for seconds.
    pub is_stalled: bool,
}

/// How many entries a server may lack and still be given a vote or leadership. It catches up within a few round trips.
const LAG_MAX: u64 = 1024;

/// Why a follower can't be given a vote or leadership.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotReady {
    #[error("it has lost its log; remove it and add it again")]
    LostLog,
    #[error("it does not answer")]
    Silent,
    #[error("it does not store what it receives")]
    Stalled,
    #[error("it is {0} entries behind")]
    Behind(u64),
}

impl Follower {
    /// Whether it has answered a request that was sent within this time.
    pub(crate) fn answers_within(&self, time: Duration) -> bool {
        self.last_contact.is_some_and(|at| at.elapsed() < time)
    }

    /// Whether it can be given a vote or leadership now, or why not.
    pub(crate) fn check_ready(&self, election_ms_min: u64) -> Result<(), NotReady> {
        let answers = self.answers_within(Duration::from_millis(election_ms_min));
        match self {
            _ if self.has_lost_log => Err(NotReady::LostLog),
            _ if !answers => Err(NotReady::Silent),
            _ if self.is_stalled => Err(NotReady::Stalled),
            _ if self.lag > LAG_MAX => Err(NotReady::Behind(self.lag)),
            _ => Ok(()),
        }
    }
}

/// Positions in the log. Each is `None` in a log without history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The last entry.
    pub last_log: Option<LogId>,
    /// The last entry known to be on a majority of servers.
    pub committed: Option<LogId>,
    /// The last entry in the application's state.
    pub applied: Option<LogId>,
    /// The last entry covered by the newest snapshot.
    pub snapshot: Option<LogId>,
    /// The last entry dropped from the log.
    pub purged: Option<LogId>,
}
