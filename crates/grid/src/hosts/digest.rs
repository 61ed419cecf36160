//! A running hash of the items of one direction of a channel, to notice a replay that differs. It is pure.
//!
//! Its main sum covers the number of each item and the contacts and values of its signals, but no order within an item.
//! Each [`Order`] has a sum of its own, because equal values can be encoded differently: a `HashMap` varies in its
//! bytes, and a `HashSet` looks like a list that varies. Such a type turns off only the sums that it disturbs.
//!
//! Digests are stored and sent, so the function must never change.

mod value;

use serde::{Deserialize, Serialize};

use self::value::{Hashes, hash_in_order, mix};
use super::items::{LENGTH_BYTES, each_item, split_signal};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Digest {
    /// The first item that counts. The writer chooses it.
    pub(super) since: u64,
    pub(super) sum: u64,
    /// Each of these is `None` once its order is known to vary without harm.
    #[serde(default, rename = "ordered_sum")]
    bytes: Option<u64>,
    #[serde(default)]
    lists: Option<u64>,
    #[serde(default)]
    signals: Option<u64>,
}

/// What can be reordered within an item.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    /// Anything within a value, including the entries of maps.
    Bytes,
    /// The elements of lists and tuples.
    Lists,
    Signals,
}

const ORDERS: [Order; 3] = [Order::Bytes, Order::Lists, Order::Signals];

impl Digest {
    pub(super) fn new(since: u64) -> Self {
        Self { since, sum: 0, bytes: Some(0), lists: Some(0), signals: Some(0) }
    }

    /// Adds items, of which the first has this number. `paths` are the [hashes](hash_paths) of the writer's contacts.
    pub(super) fn add(&mut self, paths: &[u64], first: u64, items: &[u8]) {
        for (number, item) in (first..).zip(each_item(items)).filter(|(number, _)| *number >= self.since) {
            let mut signals = &item[LENGTH_BYTES..];
            let mut position = 0;
            while let Some((contact, value, rest)) = split_signal(signals) {
                let seed = paths.get(contact).unwrap_or(&0) ^ number;
                let Hashes { unordered, lists } = Hashes::of(value);
                let hash = mix(seed.wrapping_add(unordered));
                self.sum = self.sum.wrapping_add(hash);
                self.bytes = self.bytes.map(|sum| sum.wrapping_add(hash_in_order(seed, value)));
                self.lists = self.lists.map(|sum| sum.wrapping_add(lists.wrapping_mul(hash | 1)));
                self.signals = self.signals.map(|sum| sum.wrapping_add(hash.wrapping_mul(position)));
                (signals, position) = (rest, position + 1);
            }
        }
    }

    /// As it was before these later items were added.
    pub(super) fn before(mut self, mut later: Self) -> Self {
        for order in ORDERS {
            let sum = self.sum_of(order);
            *sum = sum.zip(*later.sum_of(order)).map(|(all, later)| all.wrapping_sub(later));
        }
        Self { sum: self.sum.wrapping_sub(later.sum), ..self }
    }

    /// The orders that both check, and in which they differ.
    pub(super) fn reordered(mut self, mut other: Self) -> Vec<Order> {
        let differs =
            |it: &Order| self.sum_of(*it).zip(*other.sum_of(*it)).is_some_and(|(ours, theirs)| ours != theirs);
        ORDERS.into_iter().filter(differs).collect()
    }

    pub(super) fn ignore(&mut self, orders: &[Order]) {
        orders.iter().for_each(|order| *self.sum_of(*order) = None);
    }

    fn sum_of(&mut self, order: Order) -> &mut Option<u64> {
        match order {
            Order::Bytes => &mut self.bytes,
            Order::Lists => &mut self.lists,
            Order::Signals => &mut self.signals,
        }
    }
}

/// Builds can differ in their numbers of contacts, but not in these.
pub(super) fn hash_paths(paths: &[String]) -> Vec<u64> {
    paths.iter().map(|path| path.bytes().fold(1, |hash, byte| mix(hash ^ u64::from(byte)))).collect()
}
