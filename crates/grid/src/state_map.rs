//! A map that knows which of its entries have changed.

#[cfg(feature = "hosts")]
pub(crate) mod changes;
mod serialize;

use std::borrow::Borrow;
use std::fmt;
use std::hash::Hash;

use indexmap::IndexMap;
use indexmap::map::Entry;

/// How many entries share a word of [`StateMap::changed`].
const BLOCK_LEN: usize = u64::BITS as usize;

/// A hash map for a large state. If the state is marked with `incremental`, a snapshot stores little more than the
/// entries that have changed since the last one.
///
/// ```
/// use quorate_grid::{Builder, Runner, StateMap};
///
/// let system = Builder::new("visits");
/// let (users, visits) = (system.input::<u64>("users"), system.output("visits"));
/// let count = |counts: &mut StateMap<u64, u32>, user| {
///     let count = counts.get_or_default(user);
///     *count += 1;
///     *count
/// };
/// users.map_with(system.state("counts", StateMap::new()), count).to(visits);
///
/// let (users, visits) = (users.port(), visits.port());
/// assert_eq!(Runner::new(&system.build()?).transduce(users, visits, [7, 8, 7])?, [1, 1, 2]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// An entry counts as changed once you have had a `&mut` to it. So values must not change through a `&`, as one in a
/// `Mutex` could.
///
/// Entries are in the order of their insertion, except that the last one takes the place of one that is removed. Unlike
/// the order of a `HashMap`, this is the same after a move or a restore, so links may depend on it.
///
/// It is serialized as a map, so it can replace a `HashMap` or a `BTreeMap` without a migration.
pub struct StateMap<K, V> {
    entries: IndexMap<K, V>,
    /// A bit for each position. Positions beyond the last word have changed too.
    changed: Vec<u64>,
    /// Names the snapshot that those bits refer to, since a link can replace one map with another.
    #[cfg_attr(not(feature = "hosts"), expect(dead_code, reason = "only hosts take snapshots"))]
    stamp: u64,
}

impl<K, V> StateMap<K, V> {
    /// An empty map.
    pub fn new() -> Self {
        Self::untracked(IndexMap::new())
    }

    fn untracked(entries: IndexMap<K, V>) -> Self {
        Self { entries, changed: Vec::new(), stamp: 0 }
    }

    /// How many entries it has.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether it has no entries.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Its entries.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&K, &V)> {
        self.entries.iter()
    }

    /// Its entries, which all count as changed.
    pub fn iter_mut(&mut self) -> impl ExactSizeIterator<Item = (&K, &mut V)> {
        self.changed.clear();
        self.entries.iter_mut()
    }

    /// Its keys.
    pub fn keys(&self) -> impl ExactSizeIterator<Item = &K> {
        self.entries.keys()
    }

    /// Its values.
    pub fn values(&self) -> impl ExactSizeIterator<Item = &V> {
        self.entries.values()
    }

    /// Removes the entries for which `keeps` does not hold.
    pub fn retain(&mut self, mut keeps: impl FnMut(&K, &V) -> bool) {
        for position in (0..self.len()).rev() {
            if self.entries.get_index(position).is_some_and(|(key, value)| !keeps(key, value)) {
                self.entries.swap_remove_index(position);
                self.mark(position);
            }
        }
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        self.entries.clear();
    }

    #[inline]
    fn mark(&mut self, position: usize) {
        if let Some(word) = self.changed.get_mut(position / BLOCK_LEN) {
            *word |= 1 << (position % BLOCK_LEN);
        }
    }

    #[inline]
    fn value_mut(&mut self, position: usize) -> &mut V {
        self.mark(position);
        &mut self.entries[position]
    }
}

impl<K: Hash + Eq, V> StateMap<K, V> {
    /// The value of a key.
    pub fn get<Q: Hash + Eq + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.entries.get(key)
    }

    /// Whether a key has a value.
    pub fn contains_key<Q: Hash + Eq + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.entries.contains_key(key)
    }

    /// The value of a key, to change it.
    pub fn get_mut<Q: Hash + Eq + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let position = self.entries.get_index_of(key)?;
        Some(self.value_mut(position))
    }

    /// The value of a key, which is made first if there is none.
    pub fn get_or_insert_with(&mut self, key: K, make: impl FnOnce() -> V) -> &mut V {
        let entry = self.entries.entry(key);
        let position = entry.index();
        if let Entry::Vacant(entry) = entry {
            entry.insert(make());
        }
        self.value_mut(position)
    }

    /// The value of a key, which is the default if there was none.
    pub fn get_or_default(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        self.get_or_insert_with(key, V::default)
    }

    /// Sets the value of a key, and returns the one before.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let (position, before) = self.entries.insert_full(key, value);
        self.mark(position);
        before
    }

    /// Removes a key, and returns its value.
    pub fn remove<Q: Hash + Eq + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let (position, _, value) = self.entries.swap_remove_full(key)?;
        self.mark(position);
        Some(value)
    }
}

impl<K, V> Default for StateMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: Clone, V: Clone> Clone for StateMap<K, V> {
    fn clone(&self) -> Self {
        Self::untracked(self.entries.clone())
    }
}

impl<K: Hash + Eq, V: PartialEq> PartialEq for StateMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries
    }
}

impl<K: Hash + Eq, V: Eq> Eq for StateMap<K, V> {}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for StateMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.entries.fmt(f)
    }
}

impl<K: Hash + Eq, V> FromIterator<(K, V)> for StateMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        Self::untracked(entries.into_iter().collect())
    }
}

impl<K: Hash + Eq, V> Extend<(K, V)> for StateMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K, V> IntoIterator for StateMap<K, V> {
    type Item = (K, V);
    type IntoIter = std::vec::IntoIter<(K, V)>;

    fn into_iter(self) -> Self::IntoIter {
        Vec::from_iter(self.entries).into_iter()
    }
}
