//! Where the values of signals are kept while they are in a system.
//!
//! Each contact has slots of its own type, and a [`Signal`] is only two numbers. So the lists of a tick need no types,
//! and no value is boxed. A link knows the slots at both its ends with their types. All slots of one runner belong to
//! one [`Owner`], which lets them be shared by links without a lock, and still move to a different thread.

use std::any::Any;
use std::sync::Arc;
use std::{mem, vec};

use qcell::QCell;
pub(crate) use qcell::QCellOwner as Owner;

use crate::signals::{Column, values_of};
use crate::value::Value;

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

struct Values<T> {
    /// Mostly a contact has one signal at a time. This slot saves it the way through both lists.
    first: Option<T>,
    slots: Vec<Option<T>>,
    free: Vec<u32>,
    /// Values from outside that have not become signals yet.
    arriving: vec::IntoIter<T>,
    /// Values that go on together: through a pipeline, or out of the runner.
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

    /// The batches of this contact and of a different one.
    pub(crate) fn batches<'a, U>(&'a self, owner: &'a mut Owner, to: &'a Slots<U>) -> (&'a mut Vec<T>, &'a mut Vec<U>) {
        let (from, to) = owner.rw2(&self.cell, &to.cell);
        (&mut from.batch, &mut to.batch)
    }
}

/// [`Slots`] without their type.
pub(crate) trait AnySlots: Any + Send + Sync {
    /// Takes values from outside. Those of the last call must have been used up.
    fn load(&self, owner: &mut Owner, column: Box<dyn Column>);
    /// Makes a signal of the next value from outside.
    fn admit(&self, owner: &mut Owner) -> Signal;
    /// Moves so many values from outside to the batch.
    fn admit_batch(&self, owner: &mut Owner, count: usize);
    /// Moves a signal's value to the same contact's slots of a different owner.
    fn move_to(&self, owner: &mut Owner, slot: u32, other: &dyn AnySlots, other_owner: &mut Owner) -> Signal;
    /// Moves a signal's value to the batch.
    fn gather(&self, owner: &mut Owner, slot: u32);
    fn batch_len(&self, owner: &Owner) -> usize;
    fn reserve_batch(&self, owner: &mut Owner, count: usize);
    /// Like [`load`](Self::load), with the values of the batch.
    fn load_batch(&self, owner: &mut Owner);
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

    fn admit_batch(&self, owner: &mut Owner, count: usize) {
        let Values { arriving, batch, .. } = owner.rw(&self.cell);
        batch.extend(arriving.take(count));
    }

    fn move_to(&self, owner: &mut Owner, slot: u32, other: &dyn AnySlots, other_owner: &mut Owner) -> Signal {
        let other: &Self = (other as &dyn Any).downcast_ref().expect("a contact has one type");
        other.put(other_owner, self.take(owner, slot))
    }

    fn gather(&self, owner: &mut Owner, slot: u32) {
        let value = self.take(owner, slot);
        owner.rw(&self.cell).batch.push(value);
    }

    fn batch_len(&self, owner: &Owner) -> usize {
        owner.ro(&self.cell).batch.len()
    }

    fn reserve_batch(&self, owner: &mut Owner, count: usize) {
        owner.rw(&self.cell).batch.reserve(count);
    }

    fn load_batch(&self, owner: &mut Owner) {
        let Values { arriving, batch, .. } = owner.rw(&self.cell);
        *arriving = mem::take(batch).into_iter();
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
