//! A value for each key, and a time at which that key is due.
//!
//! Each key has a *slot*. Slots differ after a restore, so only the order of times and keys may show in results.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Time;
use crate::KeyHash;
use crate::distinct::{self, Distinct};

/// How many keys are found without a search, if they were used recently. The table fits into the first-level cache.
const RECENT_LEN: usize = 4_096;

#[derive(Clone, Debug)]
pub(super) struct Schedule<K, V> {
    slots: BTreeMap<K, usize>,
    entries: Vec<Option<Entry<K, V>>>,
    free: Vec<usize>,
    /// It also lists slots that have got an earlier time, or a different key.
    due: BTreeMap<Time, Vec<usize>>,
    /// By the hash of a key, a guess at its slot. Keys need not be `Hash`, so this can't replace the search.
    recent: Vec<u32>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Entry<K, V>(K, Option<Time>, V);

impl<K: Ord + Clone, V> Schedule<K, V> {
    pub(super) fn new() -> Self {
        Self { slots: BTreeMap::new(), entries: Vec::new(), free: Vec::new(), due: BTreeMap::new(), recent: Vec::new() }
    }

    /// The value of a key, if that was used recently.
    #[inline]
    pub(super) fn recent(&mut self, key: &K) -> Option<&mut V>
    where
        K: Serialize,
    {
        let guess = *self.recent.get(KeyHash::of(key).group(RECENT_LEN))?;
        let Entry(found, _, value) = self.entries.get_mut(guess as usize)?.as_mut()?;
        K::cmp(found, key).is_eq().then_some(value)
    }

    pub(super) fn find(&self, key: &K) -> Option<usize> {
        self.slots.get(key).copied()
    }

    /// A new key is not due until it is [woken](Self::wake).
    #[inline]
    pub(super) fn find_or_insert(&mut self, key: K, value: impl FnOnce() -> V) -> usize
    where
        K: Serialize,
    {
        if self.recent.is_empty() {
            self.recent = vec![0; RECENT_LEN];
        }
        let position = KeyHash::of(&key).group(RECENT_LEN);
        let guess = self.recent[position] as usize;
        if self.entries.get(guess).and_then(Option::as_ref).is_some_and(|it| it.0.cmp(&key).is_eq()) {
            return guess;
        }
        let slot = self.search_or_insert(key, value);
        self.recent[position] = slot as u32;
        slot
    }

    fn search_or_insert(&mut self, key: K, value: impl FnOnce() -> V) -> usize {
        *self.slots.entry(key).or_insert_with_key(|key| {
            let entry = Some(Entry(key.clone(), None, value()));
            let slot = self.free.pop().unwrap_or(self.entries.len());
            match self.entries.get_mut(slot) {
                Some(vacant) => *vacant = entry,
                None => self.entries.push(entry),
            }
            slot
        })
    }

    #[inline]
    pub(super) fn get(&mut self, slot: usize) -> (&K, &mut V) {
        let Entry(key, _, value) = self.entry(slot);
        (key, value)
    }

    /// Makes a key due at this time, unless it is due earlier.
    #[inline]
    pub(super) fn wake(&mut self, slot: usize, time: Time) {
        let Entry(_, due, _) = self.entry(slot);
        if due.is_none_or(|due| time < due) {
            *due = Some(time);
            self.due.entry(time).or_default().push(slot);
        }
    }

    pub(super) fn remove(&mut self, slot: usize) {
        if let Some(Entry(key, ..)) = self.entries[slot].take() {
            self.slots.remove(&key);
            self.free.push(slot);
        }
        if self.slots.is_empty() {
            *self = Self { recent: std::mem::take(&mut self.recent), ..Self::new() };
        }
    }

    /// Takes the first time up to this watermark, with its slots in the order of their keys. Each must then be woken
    /// again or removed.
    #[inline]
    pub(super) fn pop_due(&mut self, watermark: Time) -> Option<(Time, Vec<usize>)> {
        let (time, mut slots) = self.due.first_entry().filter(|it| *it.key() <= watermark)?.remove_entry();
        slots.retain(|slot| self.entries[*slot].as_mut().and_then(|it| it.1.take_if(|due| *due == time)).is_some());
        slots.sort_by_key(|slot| self.entries[*slot].as_ref().map(|it| &it.0));
        Some((time, slots))
    }

    #[cfg(feature = "hosts")]
    pub(super) fn map<W>(self, convert: impl Fn(V) -> W) -> Schedule<K, W> {
        let Self { slots, entries, free, due, recent } = self;
        let entry = |Entry(key, due, value)| Entry(key, due, convert(value));
        Schedule { slots, entries: entries.into_iter().map(|it| it.map(entry)).collect(), free, due, recent }
    }

    #[cfg(feature = "hosts")]
    pub(super) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.entries.iter().flatten().map(|Entry(key, _, value)| (key, value))
    }

    pub(super) fn into_entries(self) -> impl Iterator<Item = (K, V)> {
        self.entries.into_iter().flatten().map(|Entry(key, _, value)| (key, value))
    }

    #[inline]
    fn entry(&mut self, slot: usize) -> &mut Entry<K, V> {
        self.entries[slot].as_mut().expect("a slot is not used after it was removed")
    }
}

/// It is stored as a list of keys in their order, each with its time and its value.
impl<K: Serialize, V: Serialize> Serialize for Schedule<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer
            .collect_seq(self.slots.values().map(|slot| self.entries[*slot].as_ref().expect("a key has an entry")))
    }
}

impl<'de, K: Deserialize<'de> + Ord + Clone, V: Deserialize<'de>> Deserialize<'de> for Schedule<K, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        distinct::list(deserializer)
    }
}

impl<K: Ord + Clone, V> Distinct for Schedule<K, V> {
    type Item = Entry<K, V>;

    fn with_room(_: usize) -> Self {
        Self::new()
    }

    fn add(&mut self, Entry(key, due, value): Entry<K, V>) -> bool {
        let len = self.slots.len();
        let slot = self.search_or_insert(key, || value);
        due.into_iter().for_each(|due| self.wake(slot, due));
        self.slots.len() > len
    }
}
