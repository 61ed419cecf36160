//! Signals on any contacts, kept in one lane for each.
//!
//! The order of the reference is that of their tags, and among equal tags that in which they were added. So links can
//! add whole lanes, and only what needs the order pays for restoring it.

use std::{iter, mem};

use crate::engine::Machine;
use crate::lane::{Lane, arranged, ranks};
use crate::signals::Signals;
use crate::slots::Signal;

#[derive(Default)]
pub(crate) struct List {
    /// None is empty.
    lanes: Vec<Lane>,
    /// The position of a lane, and how many signals in a row were added to it.
    order: Vec<(u32, u32)>,
    len: usize,
    /// Whether a lane has been added to a different one. Each is sorted when it is added.
    has_merged: bool,
}

impl List {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn lanes(&self) -> &[Lane] {
        &self.lanes
    }

    #[inline]
    pub(super) fn push(&mut self, machine: &mut Machine, lane: Lane) {
        if lane.is_empty() {
            return machine.recycle(lane);
        }
        let count = lane.len() as u32;
        let position = self.store(machine, lane);
        self.note(position, count);
    }

    /// `other` must be sorted.
    pub(super) fn append(&mut self, machine: &mut Machine, other: Self) {
        let positions = Vec::from_iter(other.lanes.into_iter().map(|lane| self.store(machine, lane)));
        other.order.into_iter().for_each(|(lane, count)| self.note(positions[lane as usize], count));
    }

    #[inline]
    fn store(&mut self, machine: &mut Machine, mut lane: Lane) -> u32 {
        self.len += lane.len();
        let Some(position) = self.position(lane.contact) else {
            self.lanes.push(lane);
            return self.lanes.len() as u32 - 1;
        };
        self.has_merged = true;
        lane.move_to(0, &mut self.lanes[position]);
        machine.recycle(lane);
        position as u32
    }

    fn position(&self, contact: u32) -> Option<usize> {
        self.lanes.iter().position(|lane| lane.contact == contact)
    }

    #[inline]
    fn note(&mut self, lane: u32, count: u32) {
        match self.order.last_mut() {
            Some((last, so_far)) if *last == lane => *so_far += count,
            _ => self.order.push((lane, count)),
        }
    }

    /// Takes its lanes out.
    pub(super) fn drain(&mut self) -> impl Iterator<Item = Lane> {
        self.order.clear();
        self.len = 0;
        self.lanes.drain(..)
    }

    pub(super) fn retag(&mut self, new: impl Fn(u32) -> u32) {
        self.lanes.iter_mut().for_each(|lane| lane.retag(&new));
    }

    /// Visits the tags in the order in which they were added.
    fn visit(&mut self, mut visit: impl FnMut(&mut [u32])) {
        let mut starts = vec![0; self.lanes.len()];
        for &(lane, count) in &self.order {
            let start = &mut starts[lane as usize];
            let count = count as usize;
            visit(&mut self.lanes[lane as usize].tags[*start..][..count]);
            *start += count;
        }
    }

    fn tags(&mut self) -> Vec<u32> {
        let mut all = Vec::with_capacity(self.len);
        self.visit(|tags| all.extend_from_slice(tags));
        all
    }

    /// Tags each signal with its position in the order of the reference. Returns the old tag for each new one.
    pub(super) fn renumber(&mut self) -> Vec<u32> {
        let old = self.tags();
        let ranks = ranks(&old);
        let mut new = ranks.iter();
        self.visit(|tags| tags.iter_mut().zip(&mut new).for_each(|(tag, new)| *tag = *new));
        arranged(old.into_iter(), &ranks)
    }

    /// Sorts each lane by itself. That loses the order between equal tags of different lanes.
    pub(super) fn sort_lanes(&mut self) {
        if mem::take(&mut self.has_merged) {
            self.lanes.iter_mut().for_each(Lane::sort);
        }
    }

    /// Makes it as if the signals had been added in the order of the reference.
    pub(super) fn sort(&mut self) {
        if self.lanes.len() > 1 {
            let ranks = ranks(&self.tags());
            arranged(each_lane(mem::take(&mut self.order)), &ranks).into_iter().for_each(|lane| self.note(lane, 1));
        }
        self.sort_lanes();
    }

    /// Takes out the signals with this tag or a higher one.
    pub(super) fn split_off(&mut self, machine: &mut Machine, tag: u32) -> Self {
        self.sort();
        let whole = mem::take(self);
        let mut later = Self::default();
        let mut places = Vec::new();
        for mut lane in whole.lanes {
            let rest = machine.split_lane(&mut lane, tag);
            places.push([(&mut *self, lane), (&mut later, rest)].map(|(list, lane)| {
                if lane.is_empty() {
                    machine.recycle(lane);
                    return None;
                }
                Some(list.store(machine, lane))
            }));
        }
        let mut missing = self.len as u32;
        for (lane, count) in whole.order {
            let [first, second] = places[lane as usize];
            let kept = count.min(missing);
            missing -= kept;
            for (list, place, count) in [(&mut *self, first, kept), (&mut later, second, count - kept)] {
                if let (Some(place), 1..) = (place, count) {
                    list.note(place, count);
                }
            }
        }
        later
    }

    /// Adds the signals of a sorted list to `signals`, as [`Machine::gather`] does.
    pub(crate) fn gather(self, machine: &mut Machine, signals: &mut Signals) {
        self.order.iter().for_each(|(lane, count)| signals.note(self.lanes[*lane as usize].contact, *count as usize));
        self.lanes.into_iter().for_each(|lane| machine.gather_lane(lane));
    }

    /// Moves the values of a sorted list to slots. Returns each signal with its tag, in order.
    pub(crate) fn into_slots(self, machine: &mut Machine) -> Vec<(u32, Signal)> {
        let put = |mut lane: Lane| {
            let signals = machine.slots[lane.contact as usize].put_lane(&mut machine.owner, &mut lane);
            machine.recycle(lane);
            signals.into_iter()
        };
        match &mut Vec::from_iter(self.lanes.into_iter().map(put))[..] {
            [only] => mem::take(only).collect(),
            lanes => each_lane(self.order).filter_map(|lane| lanes[lane as usize].next()).collect(),
        }
    }

    /// The opposite of [`into_slots`](Self::into_slots).
    pub(crate) fn from_slots(machine: &mut Machine, signals: &[(u32, Signal)]) -> Self {
        let mut list = Self { len: signals.len(), ..Self::default() };
        for row in signals.chunk_by(|(_, first), (_, second)| first.contact == second.contact) {
            let contact = row[0].1.contact;
            let position = list.position(contact).unwrap_or_else(|| {
                list.lanes.push(machine.lane(contact));
                list.lanes.len() - 1
            });
            machine.slots[contact as usize].take_lane(&mut machine.owner, row, &mut list.lanes[position]);
            list.note(position as u32, row.len() as u32);
        }
        list
    }
}

#[cfg(feature = "hosts")]
impl List {
    pub(crate) fn of(machine: &mut Machine, lane: Lane) -> Self {
        let mut list = Self::default();
        list.push(machine, lane);
        list
    }

    /// Its only lane, if that has one signal for each of these tags.
    pub(crate) fn as_row(&mut self, tags: std::ops::Range<u32>) -> Option<&mut Lane> {
        let [lane] = &mut self.lanes[..] else { return None };
        let differences = lane.tags.iter().zip(tags.clone()).fold(0, |all, (tag, expected)| all | (tag ^ expected));
        (lane.len() == tags.len() && differences == 0).then_some(lane)
    }

    /// Keeps the allocations of its lanes, which have been emptied.
    pub(crate) fn recycle(self, machine: &mut Machine) {
        self.lanes.into_iter().for_each(|lane| machine.recycle(lane));
    }
}

/// The position of each signal's lane.
fn each_lane(order: Vec<(u32, u32)>) -> impl Iterator<Item = u32> {
    order.into_iter().flat_map(|(lane, count)| iter::repeat_n(lane, count as usize))
}
