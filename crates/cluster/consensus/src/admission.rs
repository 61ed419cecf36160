//! Decides who may propose now. It limits the proposals in progress, and reserves room in the log before openraft sees
//! a command. While leadership moves, proposals wait.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use tokio::sync::watch;
use tokio::time::Instant;

use crate::config::Config;
use crate::error::ProposeError;
use crate::log::{Log, Reservation, Room};

/// Counts the proposals in progress.
pub(crate) struct Gate {
    proposals: AtomicUsize,
    bytes: AtomicUsize,
    proposals_max: usize,
    bytes_max: usize,
    command_bytes_max: usize,
}

/// Permission for one proposal, which counts as in progress until this is dropped.
pub(crate) struct Admission {
    gate: Arc<Gate>,
    bytes: usize,
    _room: Option<Reservation>,
}

impl Drop for Admission {
    fn drop(&mut self) {
        self.gate.proposals.fetch_sub(1, Ordering::Relaxed);
        self.gate.bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl Gate {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            proposals: AtomicUsize::new(0),
            bytes: AtomicUsize::new(0),
            proposals_max: config.proposals_max,
            bytes_max: config.proposals_bytes_max,
            command_bytes_max: config.proposal_bytes_max,
        }
    }

    /// Admits a command of this length, or returns the limit that is reached.
    pub(crate) fn enter(self: &Arc<Self>, bytes: usize) -> Result<Admission, ProposeError> {
        if bytes > self.command_bytes_max {
            return Err(ProposeError::TooLarge { bytes, limit: self.command_bytes_max });
        }
        // Counted first and uncounted if refused, so that two proposals arriving together can't both slip past a limit.
        let proposals = self.proposals.fetch_add(1, Ordering::Relaxed) + 1;
        let total = self.bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let admission = Admission { gate: self.clone(), bytes, _room: None };
        if proposals > self.proposals_max {
            return Err(ProposeError::Overloaded { limit: self.proposals_max, unit: "proposals" });
        }
        if total > self.bytes_max {
            return Err(ProposeError::Overloaded { limit: self.bytes_max, unit: "bytes" });
        }
        Ok(admission)
    }
}

impl Admission {
    /// Holds on to reserved room in the log as well.
    pub(crate) fn with_room(mut self, room: Reservation) -> Self {
        self._room = Some(room);
        self
    }
}

/// Reserves room for `bytes` of records, leaving `margin` more. Waits until `deadline` if the next log file is still being
/// prepared. `None` if the disk is full or the file isn't ready in time.
pub(crate) async fn reserve_room(log: &Log, bytes: u64, margin: u64, deadline: Instant) -> Option<Reservation> {
    loop {
        let freed = log.space().freed().notified();
        match log.space().reserve_leaving(bytes, margin) {
            Room::Reserved(reservation) => return Some(reservation),
            Room::Full => return None,
            Room::Pending => tokio::time::timeout_at(deadline, freed).await.ok()?,
        }
    }
}

/// What a server knows about transfers of its own leadership.
#[derive(Default)]
pub(crate) struct Transfer {
    /// The term in which the last transfer began, plus one; 0 if there was none.
    term: AtomicU64,
    under_way: watch::Sender<bool>,
}

impl Transfer {
    /// Whether a transfer began in this term. Then the leader's lease is over, because others may vote for the
    /// successor.
    pub(crate) fn began_in(&self, term: u64) -> bool {
        self.term.load(Ordering::SeqCst) == term + 1
    }

    /// Notes that a transfer begins in this term.
    pub(crate) fn begin_in(&self, term: u64) {
        self.term.store(term + 1, Ordering::SeqCst);
    }

    /// Whether a transfer is in progress. Proposals wait for it.
    pub(crate) fn is_under_way(&self) -> bool {
        *self.under_way.borrow()
    }

    /// Waits until no transfer is in progress, but not past `deadline`.
    pub(crate) async fn settled(&self, deadline: Instant) {
        let mut under_way = self.under_way.subscribe();
        // The caller checks the result, so it doesn't matter why the wait ended.
        let _ = tokio::time::timeout_at(deadline, under_way.wait_for(|under_way| !under_way)).await;
    }

    /// Begins a transfer, unless one is already in progress.
    pub(crate) fn begin(&self) -> Option<UnderWay<'_>> {
        let begun = self.under_way.send_if_modified(|under_way| !std::mem::replace(under_way, true));
        if begun { Some(UnderWay(self)) } else { None }
    }
}

/// A transfer that is in progress until this is dropped.
pub(crate) struct UnderWay<'a>(&'a Transfer);

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        self.0.under_way.send_replace(false);
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_refused_transfer_does_not_end_the_one_in_progress() {
        let transfer = super::Transfer::default();
        let _first = transfer.begin().unwrap();
        assert!(transfer.begin().is_none());
        assert!(transfer.is_under_way());
    }
}
