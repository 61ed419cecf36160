//! Room for the log, reserved before it is needed.
//!
//! A write can't be undone when it hits a full disk, and a server whose log can't be written is finished. So room is
//! reserved for every command before the Raft library sees it: in the rest of the current file or, once the next file
//! is ready with all its space, in that one. If the disk has no room for a next file, new commands are refused, while
//! reads, elections and heartbeats continue in the headroom.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};

use quorate_base::panics::OrAbort as _;
use tokio::sync::Notify;

use crate::log::segment::{HEADER_BYTES, Segment};
use crate::stall::Sample;

/// What each reservation takes besides its records: the record of what is committed, which ends a batch.
pub(crate) const BATCH_OVERHEAD_BYTES: u64 = 32;

/// What a new file begins with: the header and the first records.
const FILE_OVERHEAD_BYTES: u64 = HEADER_BYTES + 256;

/// Keeps account of the log's room.
#[derive(Default)]
pub(crate) struct Space {
    ledger: Mutex<Ledger>,
    /// Set while commands are refused for lack of room.
    full: AtomicBool,
    /// Notifies those who wait for room that there may be some.
    freed: Notify,
    /// Notifies the writer that [`Next::Naming`] is over.
    named: Condvar,
    /// Wakes the task that prepares the next file.
    wanted: Arc<Notify>,
    /// Reserved for Raft's own records: votes, memberships, a leader's first entry, truncations.
    headroom: u64,
}

#[derive(Default)]
struct Ledger {
    /// What is left of the current file.
    active: u64,
    /// The file after it.
    next: Next,
    /// The sequence number for the next file.
    next_sequence: u64,
    /// Reserved for commands that are yet to come.
    reserved: u64,
    /// Passed to the writer and not written yet.
    queued: u64,
    /// Whether anyone was told to wait for room.
    awaited: bool,
    /// The sequence number of the file that the last request for room had to wait for, if it did.
    missed: Option<u64>,
    /// Why the next file can't be created. Set from the first failure until it works again.
    shortage: Option<Arc<str>>,
}

/// The file after the current one.
#[derive(Default)]
enum Next {
    /// Not started.
    #[default]
    Absent,
    /// Being prepared on some thread.
    Preparing,
    /// Being given its name, or being created by the writer. That touches the disk, so it happens without the ledger's
    /// lock, which every proposal takes. Proposals that need the next file wait until it is over.
    Naming {
        /// Whether the disk had no room for it before.
        was_full: bool,
    },
    /// Prepared, named and durable.
    Ready(Arc<Segment>),
    /// The disk has no room for it.
    Full,
}

/// The result of asking for room.
pub(crate) enum Room {
    /// The room is reserved until this is dropped.
    Reserved(Reservation),
    /// The next file is being prepared: ask again when [`Space::freed`] notifies.
    Pending,
    /// The disk has no room.
    Full,
}

/// Reserved room. Dropping it releases whatever was not used.
pub(crate) struct Reservation {
    space: Arc<Space>,
    bytes: u64,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let mut ledger = self.space.ledger();
        ledger.reserved -= self.bytes;
        self.space.notify_waiting(ledger);
    }
}

impl Space {
    pub(crate) fn new(active: u64, next: Option<Arc<Segment>>, next_sequence: u64, headroom: u64) -> Self {
        let next = next.map_or(Next::Absent, Next::Ready);
        let ledger = Ledger { active, next, next_sequence, ..Ledger::default() };
        Self { ledger: Mutex::new(ledger), headroom, ..Self::default() }
    }

    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().or_abort()
    }

    /// Whether commands are refused for lack of room.
    pub(crate) fn is_full(&self) -> bool {
        self.full.load(Ordering::Relaxed)
    }

    /// Wakes the task that prepares files.
    pub(crate) fn wanted(&self) -> Arc<Notify> {
        self.wanted.clone()
    }

    /// Notifies when there may be room, or when there certainly is none.
    pub(crate) fn freed(&self) -> &Notify {
        &self.freed
    }

    /// Tries to reserve room for `bytes` of records.
    pub(crate) fn reserve(self: &Arc<Self>, bytes: u64) -> Room {
        self.reserve_leaving(bytes, 0)
    }

    /// What ordinary commands leave for those that make the state smaller. Without it, nothing could end a shortage
    /// that the state itself has caused.
    pub(crate) fn margin(&self) -> u64 {
        self.headroom / 4
    }

    /// The size of a file that has room for the commands that make the state smaller, and for no others.
    pub(crate) fn emergency_bytes(&self) -> u64 {
        self.headroom + self.margin()
    }

    /// Tries to reserve room for `bytes` of records, if `margin` bytes are left after that.
    pub(crate) fn reserve_leaving(self: &Arc<Self>, bytes: u64, margin: u64) -> Room {
        let bytes = bytes + BATCH_OVERHEAD_BYTES;
        let mut ledger = self.ledger();
        if ledger.room(self.headroom + margin) >= bytes {
            ledger.reserved += bytes;
            ledger.missed = None;
            return Room::Reserved(Reservation { space: self.clone(), bytes });
        }
        if matches!(ledger.next, Next::Full) {
            self.full.store(true, Ordering::Relaxed);
            return Room::Full;
        }
        if matches!(ledger.next, Next::Absent) {
            self.wanted.notify_one();
        }
        ledger.awaited = true;
        ledger.missed = Some(ledger.next_sequence);
        Room::Pending
    }

    /// The progress of the next file, once commands depend on it.
    pub(crate) fn sample(&self) -> Sample {
        let ledger = self.ledger();
        let is_settled = matches!(ledger.next, Next::Ready(_) | Next::Full);
        Sample {
            is_waiting: ledger.missed == Some(ledger.next_sequence) && !is_settled,
            position: ledger.next_sequence,
        }
    }

    /// Releases the ledger after a change that may have made room, and wakes those who wait for it.
    fn notify_waiting(&self, mut ledger: MutexGuard<'_, Ledger>) {
        let awaited = std::mem::take(&mut ledger.awaited);
        drop(ledger);
        if awaited {
            self.freed.notify_waiters();
        }
    }

    /// Counts records that were passed to the writer.
    pub(crate) fn queue(&self, bytes: u64) {
        self.ledger().queued += bytes;
    }

    /// The writer wrote `queued` bytes of the records passed to it, and its file has `active` bytes left.
    pub(crate) fn wrote(&self, queued: u64, active: u64, capacity: u64) {
        let mut ledger = self.ledger();
        ledger.queued -= queued;
        ledger.active = active;
        if active < capacity / 2 && matches!(ledger.next, Next::Absent) {
            self.wanted.notify_one();
        }
        self.notify_waiting(ledger);
    }

    /// The sequence number of the next file, if one should be prepared now. With `retry`, also if the disk was full
    /// before.
    pub(crate) fn begin_prepare(&self, retry: bool) -> Option<u64> {
        let mut ledger = self.ledger();
        let begin = match ledger.next {
            Next::Absent => true,
            Next::Full => retry,
            Next::Preparing | Next::Naming { .. } | Next::Ready(_) => false,
        };
        if !begin {
            return None;
        }
        ledger.next = Next::Preparing;
        Some(ledger.next_sequence)
    }

    /// The next file can't be created now, because the disk is full or something else ran out for the time being.
    /// Logged only the first time.
    pub(crate) fn prepare_failed(&self, sequence: u64, shortage: String) {
        let mut ledger = self.ledger();
        if ledger.is_awaited(sequence) {
            ledger.next = Next::Full;
        }
        if ledger.shortage.is_none() {
            tracing::warn!(
                "{shortage}; once the current one is full, writes are refused until there is room again; reads still work"
            );
        }
        ledger.shortage = Some(shortage.into());
        self.notify_waiting(ledger);
    }

    /// Nothing is prepared any more, because nothing is written any more.
    pub(crate) fn give_up(&self, sequence: u64) {
        let mut ledger = self.ledger();
        if ledger.is_awaited(sequence) {
            ledger.next = Next::Full;
        }
        self.notify_waiting(ledger);
    }

    /// Why there is no room for more commands, if known.
    pub(crate) fn shortage(&self) -> Option<Arc<str>> {
        self.ledger().shortage.clone()
    }

    /// Accepts a prepared file, unless the writer could not wait for it; then the file is returned. `name` gives the
    /// file its name, and meanwhile the writer creates none with the same name.
    pub(crate) fn prepared<E>(
        &self,
        segment: Segment,
        name: impl FnOnce(Segment) -> Result<Segment, E>,
    ) -> Result<Option<Segment>, E> {
        let mut ledger = self.ledger();
        if !ledger.is_awaited(segment.sequence) {
            return Ok(Some(segment));
        }
        ledger.next = Next::Naming { was_full: false };
        drop(ledger);
        let named = name(segment);
        let mut ledger = self.ledger();
        self.named.notify_all();
        // After an error the file still counts as being prepared, and the caller decides what happens next.
        ledger.next = Next::Preparing;
        ledger.next = Next::Ready(Arc::new(named?));
        self.full.store(false, Ordering::Relaxed);
        if ledger.shortage.take().is_some() {
            tracing::info!("there is room for the next log file again; writes are accepted");
        }
        self.notify_waiting(ledger);
        Ok(None)
    }

    /// For a writer that needs a next file when none can be prepared: `make` creates one with the sequence number it is
    /// given. `None` if one is being prepared or is ready after all. If it fails, nothing changes.
    pub(crate) fn make_next<E>(&self, make: impl FnOnce(u64) -> Result<Segment, E>) -> Result<Option<Arc<Segment>>, E> {
        let mut ledger = self.ledger();
        if !matches!(ledger.next, Next::Full) {
            return Ok(None);
        }
        ledger.next = Next::Naming { was_full: true };
        let sequence = ledger.next_sequence;
        drop(ledger);
        let made = make(sequence);
        let mut ledger = self.ledger();
        ledger.next = Next::Full;
        if made.is_ok() {
            ledger.next_sequence += 1;
            ledger.next = Next::Absent;
        }
        // Those who wait ask again.
        self.notify_waiting(ledger);
        made.map(|segment| Some(Arc::new(segment)))
    }

    /// The size of the next file, if it is ready.
    pub(crate) fn next_capacity(&self) -> Option<u64> {
        match &self.ledger().next {
            Next::Ready(segment) => Some(segment.capacity),
            Next::Absent | Next::Preparing | Next::Naming { .. } | Next::Full => None,
        }
    }

    /// Whether the disk had no room for the next file the last time it was tried.
    pub(crate) fn waits_for_disk(&self) -> bool {
        matches!(self.ledger().next, Next::Full | Next::Naming { was_full: true })
    }

    /// For a writer that needs the next file now: the prepared one, or else the sequence number for one that it creates
    /// itself.
    pub(crate) fn take_next(&self) -> Result<Arc<Segment>, u64> {
        let being_named = |ledger: &mut Ledger| matches!(ledger.next, Next::Naming { .. });
        let ledger = self.named.wait_while(self.ledger(), being_named);
        let mut ledger = ledger.or_abort();
        let sequence = ledger.next_sequence;
        ledger.next_sequence += 1;
        match std::mem::replace(&mut ledger.next, Next::Absent) {
            Next::Ready(segment) => Ok(segment),
            Next::Absent | Next::Preparing | Next::Naming { .. } | Next::Full => Err(sequence),
        }
    }
}

impl Ledger {
    fn is_awaited(&self, sequence: u64) -> bool {
        matches!(self.next, Next::Preparing) && self.next_sequence == sequence
    }

    /// How much can still be reserved. If the next file is ready, its whole length counts and none of the current file
    /// does, because how much of that will be left over depends on the lengths of the records.
    fn room(&self, headroom: u64) -> u64 {
        let guaranteed = match &self.next {
            Next::Ready(segment) => self.active.max(segment.capacity - FILE_OVERHEAD_BYTES),
            Next::Absent | Next::Preparing | Next::Naming { .. } | Next::Full => self.active,
        };
        guaranteed.saturating_sub(self.reserved + self.queued + headroom)
    }
}
