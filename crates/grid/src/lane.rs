//! Many signals on one contact, which a link handles in one call.

use std::any::Any;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::{mem, vec};

use crate::value::Value;

const ONE_TYPE: &str = "a contact has one type";

/// A link takes so many signals between two looks at the clock. A look costs as much as dozens of cheap signals.
pub(crate) const STRIDE_MIN: usize = 64;

/// A longer lane has longer strides, because each pause moves the rest of it.
const STRIDES_MAX: usize = 64;

/// Whether the time for a piece of work is up.
pub(crate) type IsLate = dyn Fn() -> bool + Send;

/// How much a link may make of a lane, and for how long.
pub(crate) struct Quota<'a> {
    /// Once it has made more than this, it takes no further signal.
    pub(crate) piece_len: usize,
    /// Once it has made more than this of one signal, it drops the iterator.
    pub(crate) signals_max: usize,
    /// For lower tags, it does so after the first item.
    pub(crate) wanted_from: u32,
    /// It asks now and then, and takes no further signal once it is late.
    pub(crate) is_late: Option<&'a IsLate>,
}

/// Values, each with a *tag*: a number that says what it has come of. What a link makes of a value gets the same tag.
pub(crate) struct Lane {
    pub(crate) contact: u32,
    pub(crate) tags: Vec<u32>,
    values: Box<dyn Values>,
}

impl Lane {
    pub(crate) fn new<T: Value>(contact: u32) -> Self {
        Self { contact, tags: Vec::new(), values: Box::new(Vec::<T>::new()) }
    }

    pub(crate) fn len(&self) -> usize {
        self.tags.len()
    }

    /// Its length while its values have no tags.
    pub(crate) fn values_len(&self) -> usize {
        self.values.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.tags.is_empty()
    }

    /// Its tags and its values.
    #[inline]
    pub(crate) fn open<T: Value>(&mut self) -> (&mut Vec<u32>, &mut Vec<T>) {
        (&mut self.tags, (&mut *self.values as &mut dyn Any).downcast_mut().expect(ONE_TYPE))
    }

    #[inline]
    pub(crate) fn read<'a, T: Value>(&'a mut self, quota: &Quota<'a>) -> Reader<'a, T> {
        let (tags, home) = self.open();
        let stride = if quota.is_late.is_some() { STRIDE_MIN.max(tags.len() / STRIDES_MAX) } else { usize::MAX };
        let (tags, later) = tags.split_at(stride.min(tags.len()));
        Reader { tags, later, stride, is_late: quota.is_late, values: mem::take(home).into_iter(), home }
    }

    /// Drops the tags of the values that have been [read](Self::read), and returns the last of them. If the values in
    /// `made` have no tags, there is one for each value that was read, and they get these.
    pub(crate) fn finish_reading(&mut self, made: Option<&mut Self>) -> Option<u32> {
        let read = self.tags.len() - self.values.len();
        let last = *self.tags[..read].last()?;
        if let Some(made) = made.filter(|made| made.tags.is_empty()) {
            let len = made.values.len();
            if len == self.tags.len() {
                mem::swap(&mut self.tags, &mut made.tags);
                return Some(last);
            }
            made.tags.extend(&self.tags[..len]);
        }
        self.tags.drain(..read);
        Some(last)
    }

    /// Exchanges its signals for those of a lane of the same type.
    pub(crate) fn swap(&mut self, other: &mut Self) {
        mem::swap(&mut self.tags, &mut other.tags);
        mem::swap(&mut self.values, &mut other.values);
    }

    /// Moves the signals from `start` on to the end of `other`.
    pub(crate) fn move_to(&mut self, start: usize, other: &mut Self) {
        other.tags.extend(self.tags.drain(start..));
        self.values.move_to(start, other);
    }

    /// Fills an empty lane with clones of its signals. A panic comes with the tag of its signal.
    pub(crate) fn copy_to(&self, other: &mut Self) -> Result<(), (u32, Box<dyn Any + Send>)> {
        other.tags.extend(&self.tags);
        let outcome = catch_unwind(AssertUnwindSafe(|| self.values.copy_to(other)));
        outcome.map_err(|payload| (self.tags[other.values.len()], payload))
    }

    /// Sorts by tag. Signals with the same tag keep their order.
    pub(crate) fn sort(&mut self) {
        if self.tags.is_sorted() {
            return;
        }
        if let Some(least) = least_of_range(&self.tags) {
            self.retag(|tag| tag - least);
            self.values.arrange(&self.tags);
            self.tags.iter_mut().enumerate().for_each(|(rank, tag)| *tag = least + rank as u32);
        } else {
            let ranks = ranks(&self.tags);
            self.tags = arranged(self.tags.iter().copied(), &ranks);
            self.values.arrange(&ranks);
        }
    }

    pub(crate) fn retag(&mut self, new: impl Fn(u32) -> u32) {
        self.tags.iter_mut().for_each(|tag| *tag = new(*tag));
    }
}

/// Takes values from the front of a lane. The others stay there, even after a panic.
pub(crate) struct Reader<'a, T> {
    /// Those of this stride, and of the later ones.
    pub(crate) tags: &'a [u32],
    later: &'a [u32],
    stride: usize,
    is_late: Option<&'a IsLate>,
    pub(crate) values: vec::IntoIter<T>,
    home: &'a mut Vec<T>,
}

impl<T> Reader<'_, T> {
    /// Begins the next stride, which is empty at the end and when it is late.
    #[inline]
    pub(crate) fn next_stride(&mut self) {
        let goes_on = !self.later.is_empty() && self.is_late.is_some_and(|is_late| !is_late());
        (self.tags, self.later) = self.later.split_at(if goes_on { self.stride.min(self.later.len()) } else { 0 });
    }
}

impl<T> Iterator for Reader<'_, T> {
    type Item = (u32, T);

    #[inline]
    fn next(&mut self) -> Option<(u32, T)> {
        if self.tags.is_empty() {
            self.next_stride();
        }
        Some((*self.tags.split_off_first()?, self.values.next()?))
    }
}

impl<T> Drop for Reader<'_, T> {
    #[inline]
    fn drop(&mut self) {
        // The way through a deque keeps the allocation.
        *self.home = VecDeque::from_iter(mem::take(&mut self.values)).into();
    }
}

/// A `Vec` without its type.
trait Values: Any + Send {
    fn len(&self) -> usize;
    fn move_to(&mut self, start: usize, other: &mut Lane);
    fn copy_to(&self, other: &mut Lane);
    fn arrange(&mut self, ranks: &[u32]);
}

impl<T: Value> Values for Vec<T> {
    fn len(&self) -> usize {
        self.len()
    }

    fn move_to(&mut self, start: usize, other: &mut Lane) {
        other.open::<T>().1.extend(self.drain(start..));
    }

    fn copy_to(&self, other: &mut Lane) {
        other.open().1.extend_from_slice(self);
    }

    fn arrange(&mut self, ranks: &[u32]) {
        let mut places = Vec::from_iter(ranks.iter().map(|_| None));
        self.drain(..).zip(ranks).for_each(|(value, rank)| places[*rank as usize] = Some(value));
        self.extend(places.into_iter().map(|place| place.expect("each rank comes once")));
    }
}

/// The least tag, if they are a range in any order. That is usual where the sides of a switch meet again.
fn least_of_range(tags: &[u32]) -> Option<u32> {
    let least = tags.iter().fold(u32::MAX, |least, tag| least.min(*tag));
    let mut seen = vec![0_u8; tags.len()];
    for tag in tags {
        *seen.get_mut((tag - least) as usize)? = 1;
    }
    (!seen.contains(&0)).then_some(least)
}

/// Where a stable sort would put each tag.
pub(crate) fn ranks(tags: &[u32]) -> Vec<u32> {
    /// Counting beats comparing while at least one in so many possible tags is there.
    const SPARSENESS_MAX: usize = 16;

    let (least, most) = tags.iter().fold((u32::MAX, 0), |(least, most), tag| (least.min(*tag), most.max(*tag)));
    let span = most.saturating_sub(least) as usize + 1;
    if span > SPARSENESS_MAX * tags.len() {
        let mut positions = Vec::from_iter(0..tags.len() as u32);
        positions.sort_by_key(|position| tags[*position as usize]);
        return arranged(0.., &positions);
    }
    let mut starts = vec![0; span];
    let mut total = 0;
    tags.iter().for_each(|tag| starts[(tag - least) as usize] += 1);
    starts.iter_mut().for_each(|count| total += mem::replace(count, total));
    let take_place = |tag: &u32| {
        let start = &mut starts[(tag - least) as usize];
        mem::replace(start, *start + 1)
    };
    tags.iter().map(take_place).collect()
}

/// Puts each number at its rank.
pub(crate) fn arranged(numbers: impl Iterator<Item = u32>, ranks: &[u32]) -> Vec<u32> {
    let mut arranged = vec![0; ranks.len()];
    ranks.iter().zip(numbers).for_each(|(rank, number)| arranged[*rank as usize] = number);
    arranged
}
