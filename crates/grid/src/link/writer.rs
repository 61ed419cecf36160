//! Adds signals to a lane in a tight loop.
//!
//! `Vec::push` may pass the vector's address to the code that grows it, so the compiler reads its length and its buffer
//! from memory for each value. Here a vector grows by value, and they can stay in registers. That about halves the cost
//! of a link with a cheap closure.

use std::mem;

use crate::lane::Lane;
use crate::value::Value;

/// The lane has the signals once this is dropped, even by a panic.
pub(super) struct Writer<'a, T> {
    tags: Borrowed<'a, u32>,
    values: Borrowed<'a, T>,
}

impl<'a, T: Value> Writer<'a, T> {
    #[inline]
    pub(super) fn new(lane: &'a mut Lane) -> Self {
        let (tags, values) = lane.open();
        Self { tags: Borrowed::new(tags), values: Borrowed::new(values) }
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.values.items.len()
    }

    #[inline]
    pub(super) fn push(&mut self, tag: u32, value: T) {
        self.tags.push(tag);
        self.values.push(value);
    }
}

struct Borrowed<'a, T> {
    items: Vec<T>,
    home: &'a mut Vec<T>,
}

impl<'a, T> Borrowed<'a, T> {
    #[inline]
    fn new(home: &'a mut Vec<T>) -> Self {
        Self { items: mem::take(home), home }
    }

    #[inline]
    fn push(&mut self, item: T) {
        // Unlike an `if`, this proves that `push` has room.
        while self.items.len() == self.items.capacity() {
            self.items = grown(mem::take(&mut self.items));
        }
        self.items.push(item);
    }
}

impl<T> Drop for Borrowed<'_, T> {
    #[inline]
    fn drop(&mut self) {
        mem::swap(self.home, &mut self.items);
    }
}

#[cold]
#[inline(never)]
fn grown<T>(mut items: Vec<T>) -> Vec<T> {
    items.reserve(1);
    items
}
