//! Notices a server that is running but makes no progress: its disk hangs, or a command never finishes.
//!
//! openraft can't. It commits without the leader's own disk, and once it waits for a vote to be synced it handles no
//! message and its metrics stay as they were. So the [`crate::watchdog`], which never waits for it, takes samples, and
//! [`Stalls`] holds what it found.
//!
//! - A stalled server says so, and does not run for leader.
//! - A stalled leader steps down, but only if the other voters can do without it. If all disks are slow, it stays.
//! - A stalled follower still answers its leader's heartbeats, so that reads go on if all disks are slow. It can't record
//!   a new leader, but learns from the heartbeats who that is.

mod timer;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};

use quorate_base::panics::OrAbort as _;

pub(crate) use self::timer::{Sample, Timer};
use crate::protocol::{NodeId, Vote};

/// What a stalled server is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Stall {
    /// A write or a sync of the log.
    #[error("the disk does not finish writing the log")]
    Log,
    /// The next log file.
    #[error("the disk does not finish creating the next log file")]
    LogFile,
    /// The application, or the disk that it reads from.
    #[error("committed entries are not being applied")]
    Apply,
}

/// See the module's description.
#[derive(Default)]
pub(crate) struct Stalls {
    findings: Mutex<Findings>,
    /// The newest leader that this server has heard from while it was stalled.
    heard: Mutex<Option<Vote>>,
    /// The followers that were sent entries and have not acknowledged them.
    unacknowledged: Mutex<BTreeSet<NodeId>>,
    /// This server leads in no earlier term, whatever openraft says.
    leads_from: AtomicU64,
}

/// The result of the watchdog's last sample.
#[derive(Default)]
pub(crate) struct Findings {
    pub(crate) own: Option<Stall>,
    /// Whether the log is stuck at this moment. `own` lasts a little longer.
    pub(crate) is_log_blocked: bool,
    /// On a leader, the followers that answer but don't store what they get.
    pub(crate) followers: BTreeSet<NodeId>,
}

impl Stalls {
    /// Records new findings, and returns the previous ones.
    pub(crate) fn replace(&self, findings: Findings) -> Findings {
        std::mem::replace(&mut *self.findings.lock().or_abort(), findings)
    }

    /// What this server is waiting for, if it is stalled.
    pub(crate) fn own(&self) -> Option<Stall> {
        self.findings.lock().or_abort().own
    }

    /// Whether a vote would wait for the disk, and openraft with it.
    pub(crate) fn is_log_blocked(&self) -> bool {
        self.findings.lock().or_abort().is_log_blocked
    }

    /// Whether a follower of this leader is stalled.
    pub(crate) fn has_follower(&self, id: NodeId) -> bool {
        self.findings.lock().or_abort().followers.contains(&id)
    }

    /// The followers that were sent entries and have not acknowledged them. Any other that lags is waiting for this
    /// leader, whose disk may have the entries.
    pub(crate) fn unacknowledged(&self) -> MutexGuard<'_, BTreeSet<NodeId>> {
        self.unacknowledged.lock().or_abort()
    }

    /// Ends this server's leadership in `term`, even if openraft can't record that.
    pub(crate) fn end_term(&self, term: u64) {
        self.leads_from.fetch_max(term.saturating_add(1), Ordering::SeqCst);
    }

    /// Whether this server's leadership in `term` is over.
    pub(crate) fn has_ended(&self, term: u64) -> bool {
        term < self.leads_from.load(Ordering::SeqCst)
    }

    /// Notes a message from a leader. Returns whether that leader is news.
    pub(crate) fn hear(&self, leader: Vote) -> bool {
        let mut heard = self.heard.lock().or_abort();
        let is_news = heard.is_none_or(|known| known.term < leader.term);
        if is_news {
            *heard = Some(leader);
            self.leads_from.fetch_max(leader.term, Ordering::SeqCst);
        }
        is_news
    }

    /// The newest term and its leader, given those that openraft reports on the server `own`.
    pub(crate) fn leader(&self, own: NodeId, term: u64, leader: Option<NodeId>) -> (u64, Option<NodeId>) {
        match *self.heard.lock().or_abort() {
            Some(heard) if heard.term > term || heard.term == term && leader.is_none() => {
                (heard.term, Some(heard.node))
            }
            _ => (term, leader.filter(|leader| *leader != own || !self.has_ended(term))),
        }
    }
}
