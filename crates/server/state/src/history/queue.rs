//! The entries of one log, and which of them go when there is no room.
//!
//! The state is cloned for each batch, so adding an entry must copy nothing. The newest entries are a linked list, and
//! older ones are sealed into shared segments. Where a segment ends has no effect on what is kept.
//!
//! Two rules make room. A subject keeps only its newest entries, so that a busy one can't push out the others. Applying
//! that rule, *thinning*, visits the whole log, so it waits until a quarter of the log is new, or in a full log until
//! as much is new as one subject may keep. Beyond that, the oldest commands go.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use super::large::Large;
use super::{Entry, Horizon, KeyChange, Subject, What};
use crate::tables::Table;

/// How many entries thinning leaves a subject. Like the next, it is part of the format.
const SUBJECT_ENTRIES_MAX: u64 = 100;
/// How many subjects with large entries it takes to fill a log.
const SUBJECTS_MIN: u64 = 16;

/// The most entries in a segment. Dropping the linked list recurses this deep.
const SEGMENT_ENTRIES_MAX: usize = 256;
/// A segment is sealed at this size. It stays in memory until its last entry has gone.
const SEGMENT_BYTES: u64 = 256 << 10;

/// Thinning a log with this many segments may take more than a millisecond.
const SEGMENTS_SLOW: usize = 64;
/// How much a short batch of commands adds at most.
const SOON_BYTES: u64 = 32 << 10;

/// See the module's description.
#[derive(Clone, Debug, Default)]
pub(super) struct Queue {
    /// The segments, numbered by age.
    sealed: Table<u64, Arc<[Slot]>>,
    /// How many entries of the first segment have gone.
    gone: usize,
    newest: Option<Arc<Link>>,
    unsealed_entries: usize,
    unsealed_bytes: u64,
    bytes: u64,
    /// The bytes that were added since the last thinning.
    pub(super) added_bytes: u64,
    pub(super) horizon: Horizon,
}

#[derive(Debug)]
struct Link {
    slot: Slot,
    earlier: Option<Arc<Link>>,
}

/// An entry with what thinning needs, so that it seldom has to follow a pointer.
#[derive(Clone, Debug)]
struct Slot {
    entry: Entry,
    bytes: u32,
    /// A hash of the subject. It only saves work: subjects with the same one are still told apart.
    hash: u16,
}

impl Slot {
    fn new(entry: Entry) -> Self {
        let mut hasher = DefaultHasher::new();
        entry.what.subject().hash(&mut hasher);
        Self { bytes: u32::try_from(entry.what.bytes()).unwrap_or(u32::MAX), hash: hasher.finish() as u16, entry }
    }
}

/// What becomes of an entry.
pub(super) enum Verdict {
    Keep,
    Drop,
    Replace(Entry),
}

/// What is left of a subject during thinning.
#[derive(Default)]
struct Load {
    weight: u64,
    entries: usize,
    has_lost_entries: bool,
}

impl Queue {
    pub(super) fn starting_at(horizon: Horizon) -> Self {
        Self { horizon, ..Self::default() }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn newest_first(&self) -> impl Iterator<Item = &Entry> {
        self.unsealed().chain(self.sealed_slots().rev()).map(|slot| &slot.entry)
    }

    pub(super) fn oldest_first(&self) -> impl Iterator<Item = &Entry> + Clone {
        let unsealed = std::iter::once_with(|| Vec::from_iter(self.unsealed()).into_iter().rev());
        self.sealed_slots().chain(unsealed.flatten()).map(|slot| &slot.entry)
    }

    pub(super) fn newest(&self) -> Option<&Entry> {
        self.unsealed().next().or_else(|| self.sealed.last()?.1.last()).map(|slot| &slot.entry)
    }

    pub(super) fn oldest(&self) -> Option<&Entry> {
        self.oldest_slot().map(|slot| &slot.entry)
    }

    /// Adds an entry. [`Self::fit`] must follow the last one of a command.
    pub(super) fn push(&mut self, entry: Entry) {
        let slot = Slot::new(entry);
        let bytes = u64::from(slot.bytes);
        self.bytes += bytes;
        self.added_bytes = self.added_bytes.saturating_add(bytes);
        self.unsealed_bytes += bytes;
        self.unsealed_entries += 1;
        self.newest = Some(Arc::new(Link { slot, earlier: self.newest.take() }));
        if self.unsealed_entries == SEGMENT_ENTRIES_MAX || self.unsealed_bytes >= SEGMENT_BYTES {
            self.seal();
        }
    }

    /// Makes room until the log is no larger than this. Changes to several keys are offered to `large` before they go.
    pub(super) fn fit(&mut self, bytes_max: u64, mut large: Option<&mut Large>) {
        if self.added_bytes >= self.bytes_between_thinnings(bytes_max) {
            self.thin_out(bytes_max / SUBJECTS_MIN);
        }
        while self.bytes > bytes_max {
            if let Some(large) = &mut large
                && let Some(&Entry { index, what: What::Key(KeyChange { keys_in_command: 2.., .. }), .. }) =
                    self.oldest()
            {
                large.offer(self.oldest_first().take_while(|entry| entry.index == index), bytes_max);
            }
            self.forget_oldest_command();
        }
    }

    /// Forgets the commands from before a time.
    pub(super) fn forget_before(&mut self, clock_ms: u64) {
        while self.oldest().is_some_and(|entry| entry.clock_ms < clock_ms) {
            self.forget_oldest_command();
        }
    }

    /// Drops or replaces entries.
    pub(super) fn revise(&mut self, mut judge: impl FnMut(&Entry) -> Verdict) {
        self.seal();
        self.revise_from(&self.clone(), |slot| judge(&slot.entry));
    }

    pub(super) fn is_slow_soon(&self, bytes_max: u64) -> bool {
        self.sealed.len() >= SEGMENTS_SLOW && self.added_bytes + SOON_BYTES >= self.bytes_between_thinnings(bytes_max)
    }

    /// A log that has just dropped its oldest command still counts as full.
    fn bytes_between_thinnings(&self, bytes_max: u64) -> u64 {
        let subject_bytes_max = bytes_max / SUBJECTS_MIN;
        let is_full = self.bytes + subject_bytes_max > bytes_max;
        if is_full { subject_bytes_max } else { subject_bytes_max.max(self.bytes / 4) }
    }

    fn unsealed(&self) -> impl Iterator<Item = &Slot> {
        std::iter::successors(self.newest.as_deref(), |link| link.earlier.as_deref()).map(|link| &link.slot)
    }

    /// The number of each segment, with those of its entries that haven't gone.
    fn segments(&self) -> impl DoubleEndedIterator<Item = (u64, &[Slot])> + Clone {
        let first = self.sealed.first().map(|(number, _)| *number);
        let gone = move |number| if Some(number) == first { self.gone } else { 0 };
        self.sealed.iter().map(move |(number, slots)| (*number, &slots[gone(*number)..]))
    }

    fn sealed_slots(&self) -> impl DoubleEndedIterator<Item = &Slot> + Clone {
        self.segments().flat_map(|(_, slots)| slots)
    }

    fn oldest_slot(&self) -> Option<&Slot> {
        match self.sealed.first() {
            Some((_, slots)) => slots.get(self.gone),
            None => self.unsealed().last(),
        }
    }

    fn seal(&mut self) {
        if self.newest.is_none() {
            return;
        }
        let slots = Vec::from_iter(self.unsealed());
        let segment = slots.into_iter().rev().cloned().collect();
        let number = self.sealed.last().map_or(0, |(last, _)| last + 1);
        self.sealed.insert(number, segment);
        self.newest = None;
        self.unsealed_entries = 0;
        self.unsealed_bytes = 0;
    }

    fn forget_oldest_command(&mut self) {
        let Some(&Entry { index, time_ms, .. }) = self.oldest() else { return };
        self.horizon = Horizon { index, time_ms };
        while let Some(slot) = self.oldest_slot().filter(|slot| slot.entry.index == index) {
            self.bytes -= u64::from(slot.bytes);
            if self.sealed.len() == 0 {
                self.seal();
            }
            self.gone += 1;
            if let Some((&number, _)) = self.sealed.first().filter(|(_, slots)| slots.len() == self.gone) {
                self.sealed.remove(&number);
                self.gone = 0;
            }
        }
    }

    /// Drops the oldest entries of each subject that has too many, or too large ones. Its newest always stays.
    fn thin_out(&mut self, subject_bytes_max: u64) {
        self.seal();
        self.added_bytes = 0;
        let before = self.clone();
        // With this floor, one limit covers both the number of entries and their size.
        let weight = |slot: &Slot| u64::from(slot.bytes).max(subject_bytes_max / SUBJECT_ENTRIES_MAX);
        let mut by_hash = vec![0; 1 << u16::BITS];
        before.sealed_slots().for_each(|slot| by_hash[usize::from(slot.hash)] += weight(slot));
        if by_hash.iter().all(|weight| *weight <= subject_bytes_max) {
            return;
        }
        let may_be_busy = |slot: &Slot| by_hash[usize::from(slot.hash)] > subject_bytes_max;

        let mut loads = BTreeMap::<Subject<'_>, Load>::new();
        for slot in before.sealed_slots().filter(|slot| may_be_busy(slot)) {
            let load = loads.entry(slot.entry.what.subject()).or_default();
            load.weight += weight(slot);
            load.entries += 1;
        }
        if loads.values().all(|load| load.weight <= subject_bytes_max) {
            return;
        }
        self.revise_from(&before, |slot| {
            let Some(load) = may_be_busy(slot).then(|| loads.get_mut(&slot.entry.what.subject())).flatten() else {
                return Verdict::Keep;
            };
            if load.weight > subject_bytes_max && load.entries > 1 {
                *load = Load { weight: load.weight - weight(slot), entries: load.entries - 1, has_lost_entries: true };
                Verdict::Drop
            } else if std::mem::take(&mut load.has_lost_entries) {
                Verdict::Replace(Entry { follows_gap: true, ..slot.entry.clone() })
            } else {
                Verdict::Keep
            }
        });
    }

    /// Judges all entries, oldest first, and rewrites the segments that change. `before` is a clone of this queue, which
    /// is sealed.
    fn revise_from<'a>(&mut self, before: &'a Self, mut judge: impl FnMut(&'a Slot) -> Verdict) {
        let mut verdicts = Vec::new();
        for (position, (number, slots)) in before.segments().enumerate() {
            verdicts.clear();
            verdicts.extend(slots.iter().map(&mut judge));
            if verdicts.iter().all(|verdict| matches!(verdict, Verdict::Keep)) {
                continue;
            }
            let revised = slots.iter().zip(verdicts.drain(..)).filter_map(|(slot, verdict)| match verdict {
                Verdict::Keep => Some(slot.clone()),
                Verdict::Drop => None,
                Verdict::Replace(entry) => Some(Slot::new(entry)),
            });
            let revised: Arc<[Slot]> = revised.collect();
            self.bytes = self.bytes - bytes_of(slots) + bytes_of(&revised);
            if position == 0 {
                self.gone = 0;
            }
            if revised.is_empty() {
                self.sealed.remove(&number);
            } else {
                self.sealed.insert(number, revised);
            }
        }
    }
}

fn bytes_of(slots: &[Slot]) -> u64 {
    slots.iter().map(|slot| u64::from(slot.bytes)).sum()
}
