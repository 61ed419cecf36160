//! Where the values of signals are kept while they are in a system.
//!
//! Each contact has slots of its own type, and a [`Signal`] is only two numbers. So the lists of a tick need no types,
//! and no value is boxed. A link knows the slots at both its ends with their types. All slots of one runner belong to
//! one [`Owner`], which lets them be shared by links without a lock, and still move to a different thread.

use std::any::{Any, TypeId};
use std::sync::Arc;
use std::{mem, vec};

use qcell::QCell;
pub(crate) use qcell::QCellOwner as Owner;

use crate::lane::Lane;
use crate::signals::{Column, values_of};
use crate::value::{Error, Value};

/// A value on a contact.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Signal {
    pub(crate) contact: u32,
    pub(crate) slot: u32,
}

/// The values on one contact.
pub(crate) struct Slots<T> {
    contact: u32,
    cell: QCell<Values<T>>,
}

/// The number of the slot [`Values::first`].
const FIRST: u32 = u32::MAX;

/// A thousand values of this size fit into the second-level cache.
const SMALL_BYTES_MAX: usize = 256;

struct Values<T> {
    /// Mostly a contact has one signal at a time. This slot saves it the way through both lists.
    first: Option<T>,
    slots: Vec<Option<T>>,
    free: Vec<u32>,
    /// Values from outside that have not become signals yet.
    arriving: vec::IntoIter<T>,
    /// Values that leave the runner together.
    batch: Vec<T>,
}

impl<T: Value> Slots<T> {
    pub(crate) fn new(owner: &Owner, contact: usize) -> Self {
        let (first, slots, free, arriving, batch) = Default::default();
        let values = Values { first, slots, free, arriving, batch };
        Self { contact: contact as u32, cell: owner.cell(values) }
    }

    pub(crate) fn of(slots: &Arc<dyn AnySlots>) -> Arc<Self> {
        let slots: Arc<dyn Any + Send + Sync> = slots.clone();
        slots.downcast().expect("the builder's types rule out a wrong one")
    }

    #[inline]
    pub(crate) fn put(&self, owner: &mut Owner, value: T) -> Signal {
        let values = owner.rw(&self.cell);
        if values.first.is_none() {
            values.first = Some(value);
            return Signal { contact: self.contact, slot: FIRST };
        }
        let slot = values.free.pop().unwrap_or_else(|| {
            values.slots.push(None);
            values.slots.len() as u32 - 1
        });
        values.slots[slot as usize] = Some(value);
        Signal { contact: self.contact, slot }
    }

    #[inline]
    pub(crate) fn take(&self, owner: &mut Owner, slot: u32) -> T {
        let values = owner.rw(&self.cell);
        let value = if slot == FIRST {
            values.first.take()
        } else {
            values.free.push(slot);
            values.slots[slot as usize].take()
        };
        value.expect("a signal is taken once")
    }

    pub(crate) fn get<'a>(&'a self, owner: &'a Owner, slot: u32) -> &'a T {
        let values = owner.ro(&self.cell);
        let value = if slot == FIRST { &values.first } else { &values.slots[slot as usize] };
        value.as_ref().expect("a signal is not read after it was taken")
    }
}

/// [`Slots`] without their type.
pub(crate) trait AnySlots: Any + Send + Sync {
    /// Takes values from outside. Those of the last call must have been used up.
    fn load(&self, owner: &mut Owner, column: Box<dyn Column>);
    /// Makes a signal of the next value from outside.
    fn admit(&self, owner: &mut Owner) -> Signal;
    /// Whether their type alone shows that a thousand values take little memory.
    fn has_small_values(&self) -> bool;
    fn new_lane(&self) -> Lane;
    /// Moves so many values from outside to a lane, without tags.
    fn admit_lane(&self, owner: &mut Owner, count: usize, lane: &mut Lane);
    /// Moves a lane's values to the batch, and leaves its tags.
    fn gather_lane(&self, owner: &mut Owner, lane: &mut Lane);
    /// Empties a lane into slots. Returns each signal with its tag.
    fn put_lane(&self, owner: &mut Owner, lane: &mut Lane) -> Vec<(u32, Signal)>;
    /// The opposite of [`put_lane`](Self::put_lane).
    fn take_lane(&self, owner: &mut Owner, signals: &[(u32, Signal)], lane: &mut Lane);
    /// Moves a signal's value to the same contact's slots of a different owner.
    fn move_to(&self, owner: &mut Owner, slot: u32, other: &dyn AnySlots, other_owner: &mut Owner) -> Signal;
    /// Moves a signal's value to the batch.
    fn gather(&self, owner: &mut Owner, slot: u32);
    fn reserve_batch(&self, owner: &mut Owner, count: usize);
    /// Takes the batch out.
    fn unload(&self, owner: &mut Owner) -> Box<dyn Column>;
    fn discard(&self, owner: &mut Owner, slot: u32);
    fn show(&self, owner: &Owner, slot: u32) -> String;
}

impl<T: Value> AnySlots for Slots<T> {
    fn load(&self, owner: &mut Owner, column: Box<dyn Column>) {
        owner.rw(&self.cell).arriving = values_of(column).into_iter();
    }

    fn admit(&self, owner: &mut Owner) -> Signal {
        let value = owner.rw(&self.cell).arriving.next().expect("a list of signals has a value for each");
        self.put(owner, value)
    }

    fn has_small_values(&self) -> bool {
        !mem::needs_drop::<T>() && size_of::<T>() <= SMALL_BYTES_MAX || TypeId::of::<T>() == TypeId::of::<Error>()
    }

    fn new_lane(&self) -> Lane {
        Lane::new::<T>(self.contact)
    }

    fn admit_lane(&self, owner: &mut Owner, count: usize, lane: &mut Lane) {
        // In a variable, the iterator stays in registers.
        let mut arriving = mem::take(&mut owner.rw(&self.cell).arriving);
        lane.open::<T>().1.extend(arriving.by_ref().take(count));
        owner.rw(&self.cell).arriving = arriving;
    }

    fn gather_lane(&self, owner: &mut Owner, lane: &mut Lane) {
        owner.rw(&self.cell).batch.append(lane.open().1);
    }

    fn put_lane(&self, owner: &mut Owner, lane: &mut Lane) -> Vec<(u32, Signal)> {
        let (tags, values) = lane.open();
        let mut signals = Vec::with_capacity(tags.len());
        for (tag, value) in tags.drain(..).zip(values.drain(..)) {
            signals.push((tag, self.put(owner, value)));
        }
        signals
    }

    fn take_lane(&self, owner: &mut Owner, signals: &[(u32, Signal)], lane: &mut Lane) {
        let (tags, values) = lane.open();
        for (tag, signal) in signals {
            tags.push(*tag);
            values.push(self.take(owner, signal.slot));
        }
    }

    fn move_to(&self, owner: &mut Owner, slot: u32, other: &dyn AnySlots, other_owner: &mut Owner) -> Signal {
        let other: &Self = (other as &dyn Any).downcast_ref().expect("a contact has one type");
        other.put(other_owner, self.take(owner, slot))
    }

    fn gather(&self, owner: &mut Owner, slot: u32) {
        let value = self.take(owner, slot);
        owner.rw(&self.cell).batch.push(value);
    }

    fn reserve_batch(&self, owner: &mut Owner, count: usize) {
        owner.rw(&self.cell).batch.reserve(count);
    }

    fn unload(&self, owner: &mut Owner) -> Box<dyn Column> {
        Box::new(mem::take(&mut owner.rw(&self.cell).batch))
    }

    fn discard(&self, owner: &mut Owner, slot: u32) {
        self.take(owner, slot);
    }

    fn show(&self, owner: &Owner, slot: u32) -> String {
        format!("{:?}", self.get(owner, slot))
    }
}
