//! Keys, tombstones of deleted keys, who holds which locks, and lock delays.

use std::sync::Arc;

use crate::tables::spans::{Part, Spans};
use crate::tables::{Set, Table};
use crate::{Index, Key, KeyEntry, SessionId};

/// The key-value family.
///
/// - A key is in `entries`, in `tombstones` or in neither, but never in both.
/// - `tombstones_by_index` and `held_by` are indices of `tombstones` and `entries`.
/// - `spans` knows the newest change in each range of both.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Keys {
    entries: Table<Key, Arc<KeyEntry>>,
    tombstones: Table<Key, Index>,
    tombstones_by_index: Set<(Index, Key)>,
    held_by: Set<(SessionId, Key)>,
    spans: Spans,
    /// When each key can be locked again, in milliseconds of the state's clock.
    delays: Table<Key, u64>,
}

impl Keys {
    pub(crate) fn get(&self, key: &Key) -> Option<&Arc<KeyEntry>> {
        self.entries.get(key)
    }

    /// All keys with this prefix, in order.
    pub(crate) fn under<'a>(&'a self, prefix: &Key) -> impl Iterator<Item = (&'a Key, &'a Arc<KeyEntry>)> + use<'a> {
        self.under_from(prefix, prefix)
    }

    /// The keys with this prefix, starting at `from`.
    pub(crate) fn under_from<'a>(
        &'a self,
        prefix: &Key,
        from: &Key,
    ) -> impl Iterator<Item = (&'a Key, &'a Arc<KeyEntry>)> + use<'a> {
        let prefix = prefix.clone();
        self.entries.starting_at(from).take_while(move |(key, _)| key.as_bytes().starts_with(prefix.as_bytes()))
    }

    /// How many keys there are.
    pub(crate) fn count(&self) -> usize {
        self.entries.len()
    }

    /// All keys, in order.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (&Key, &Arc<KeyEntry>)> + use<'_> {
        self.entries.iter()
    }

    pub(crate) fn last(&self) -> Option<&Key> {
        self.entries.last().map(|(key, _)| key)
    }

    /// When a key that doesn't exist was deleted, unless that was forgotten.
    pub(crate) fn tombstone(&self, key: &Key) -> Option<Index> {
        self.tombstones.get(key).copied()
    }

    /// When a key with this prefix was last written or deleted; 0 if never. The deletion may be one whose tombstone was
    /// forgotten.
    pub(crate) fn last_change_under(&self, prefix: &Key) -> Index {
        let (newest, parts) = self.spans.under(prefix);
        let is_under = |(key, _): &(&Key, Index)| key.as_bytes().starts_with(prefix.as_bytes());
        parts.iter().fold(newest, |newest, part| {
            let entries = self.entries_in(part);
            let tombstones = self.tombstones_in(part);
            let looked_at = entries.take_while(is_under).chain(tombstones.take_while(is_under));
            looked_at.map(|(_, index)| index).fold(newest, Index::max)
        })
    }

    /// The keys with this prefix that were written after an index, or have a tombstone from after it.
    pub(crate) fn changed_after<'a>(&'a self, prefix: &'a Key, index: Index) -> impl Iterator<Item = &'a Key> {
        let is_under = move |(key, _): &(&Key, Index)| key.as_bytes().starts_with(prefix.as_bytes());
        let candidates = self.spans.changed_after(prefix, index).flat_map(move |part| {
            self.entries_in(&part).take_while(is_under).chain(self.tombstones_in(&part).take_while(is_under))
        });
        candidates.filter(move |(_, changed)| *changed > index).map(|(key, _)| key)
    }

    /// The existing keys of a part, each with its last change.
    fn entries_in(&self, part: &Part) -> impl Iterator<Item = (&Key, Index)> + use<'_> {
        let until = part.until.clone();
        let entries = self.entries.starting_at(&part.from).map(|(key, entry)| (key, entry.stamp.modified));
        entries.take_while(move |(key, _)| until.as_ref().is_none_or(|until| *key < until))
    }

    /// The keys of a part that have a tombstone, each with the index of its deletion.
    fn tombstones_in(&self, part: &Part) -> impl Iterator<Item = (&Key, Index)> + use<'_> {
        let until = part.until.clone();
        let tombstones = self.tombstones.starting_at(&part.from).map(|(key, index)| (key, *index));
        tombstones.take_while(move |(key, _)| until.as_ref().is_none_or(|until| *key < until))
    }

    /// Records that a key was written or deleted. `is_new` means that it had neither an entry nor a tombstone.
    fn changed(&mut self, key: &Key, index: Index, is_new: bool) {
        if let Some(part) = self.spans.note(key, index, is_new) {
            let changes = self.entries_in(&part).chain(self.tombstones_in(&part));
            let mut changes: Vec<_> = changes.map(|(key, index)| (key.clone(), index)).collect();
            changes.sort_unstable();
            self.spans.divide(part.from, &changes);
        }
    }

    /// The keys whose lock a session holds, in order.
    pub(crate) fn held_by(&self, session: SessionId) -> impl Iterator<Item = &Key> + use<'_> {
        let from = (session, Key::from(""));
        self.held_by
            .starting_at(&from)
            .take_while(move |((holder, _), ())| *holder == session)
            .map(|((_, key), ())| key)
    }

    /// Sets the entry of a key, replacing an old entry or a tombstone.
    pub(crate) fn put(&mut self, key: Key, entry: Arc<KeyEntry>) {
        let now = entry.session;
        let index = entry.stamp.modified;
        let old = self.entries.insert(key.clone(), entry);
        self.hold(&key, old.as_ref().and_then(|old| old.session), now);
        let is_new = old.is_none() && !self.forget_tombstone(&key);
        self.changed(&key, index, is_new);
    }

    /// Adds entries that don't exist yet, with keys in ascending order. See [`Table::extend_sorted`].
    pub(crate) fn extend_sorted(&mut self, entries: Vec<(Key, Arc<KeyEntry>)>) {
        let Some((first, _)) = entries.first() else { return };
        let last = self.entries.last().map(|(key, _)| key).max(self.tombstones.last().map(|(key, _)| key));
        let are_last = last.is_none_or(|last| last < first);
        for (key, entry) in &entries {
            self.hold(key, None, entry.session);
            self.forget_tombstone(key);
        }
        let changes: Vec<_> = entries.iter().map(|(key, entry)| (key.clone(), entry.stamp.modified)).collect();
        self.entries.extend_sorted(entries);
        if are_last {
            self.spans.append(&changes);
        } else {
            changes.iter().for_each(|(key, index)| self.changed(key, *index, true));
        }
    }

    /// Deletes a key and leaves a tombstone.
    pub(crate) fn delete(&mut self, key: &Key, index: Index) {
        if let Some(old) = self.entries.remove(key) {
            self.hold(key, old.session, None);
            self.bury(key.clone(), index);
            self.changed(key, index, false);
        }
    }

    /// Leaves a tombstone for a key that doesn't exist.
    pub(crate) fn put_tombstone(&mut self, key: Key, index: Index) {
        let is_new = !self.forget_tombstone(&key);
        self.bury(key.clone(), index);
        self.changed(&key, index, is_new);
    }

    /// Forgets the oldest tombstone, unless it is newer than `up_to`. Returns its index.
    pub(crate) fn reap_tombstone(&mut self, up_to: Index) -> Option<Index> {
        let (oldest, ()) = self.tombstones_by_index.first()?;
        let (index, key) = oldest.clone();
        if index > up_to {
            return None;
        }
        self.forget_tombstone(&key);
        Some(index)
    }

    /// The tombstones up to an index, oldest first.
    pub(crate) fn tombstones_up_to(&self, up_to: Index) -> impl Iterator<Item = &(Index, Key)> + use<'_> {
        self.tombstones_by_index.keys().take_while(move |(index, _)| *index <= up_to)
    }

    /// All tombstones.
    pub(crate) fn tombstones(&self) -> impl Iterator<Item = (&Key, &Index)> + use<'_> {
        self.tombstones.iter()
    }

    /// All locks that are held, with their holders.
    pub(crate) fn holds(&self) -> impl Iterator<Item = &(SessionId, Key)> + use<'_> {
        self.held_by.keys()
    }

    /// Until when a key can't be locked; 0 if it can be.
    pub(crate) fn delayed_until(&self, key: &Key) -> u64 {
        self.delays.get(key).copied().unwrap_or(0)
    }

    /// All lock delays.
    pub(crate) fn delays(&self) -> impl Iterator<Item = (&Key, &u64)> + use<'_> {
        self.delays.iter()
    }

    /// Keeps a key from being locked before this time.
    pub(crate) fn delay(&mut self, key: Key, until_ms: u64) {
        self.delays.insert(key, until_ms);
    }

    /// Ends the lock delay of a key.
    pub(crate) fn end_delay(&mut self, key: &Key) {
        self.delays.remove(key);
    }

    /// Updates the index of lock holders.
    fn hold(&mut self, key: &Key, from: Option<SessionId>, to: Option<SessionId>) {
        if from == to {
            return;
        }
        if let Some(from) = from {
            self.held_by.remove(&(from, key.clone()));
        }
        if let Some(to) = to {
            self.held_by.insert((to, key.clone()), ());
        }
    }

    fn bury(&mut self, key: Key, index: Index) {
        self.tombstones.insert(key.clone(), index);
        self.tombstones_by_index.insert((index, key), ());
    }

    /// Returns whether there was one.
    fn forget_tombstone(&mut self, key: &Key) -> bool {
        let Some(index) = self.tombstones.remove(key) else { return false };
        self.tombstones_by_index.remove(&(index, key.clone()));
        true
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::Stamp;

    /// Enough keys for more than three spans.
    const KEYS: u32 = 4_000;

    /// A key with three segments.
    fn key(number: u32) -> Key {
        Key::from(&*format!("{}/{}/{}", number % 7, number % 61, number))
    }

    fn entry(index: Index) -> Arc<KeyEntry> {
        let stamp = Stamp { created: index, modified: index };
        Arc::new(KeyEntry { value: Default::default(), flags: 0, session: None, lock_index: 0, stamp })
    }

    /// The index of the last change under a prefix, found by looking at every key.
    fn looked_up(keys: &Keys, prefix: &str) -> Index {
        let all = keys.entries().map(|(key, entry)| (key, entry.stamp.modified));
        let all = all.chain(keys.tombstones().map(|(key, index)| (key, *index)));
        let under = all.filter(|(key, _)| key.as_bytes().starts_with(prefix.as_bytes()));
        under.map(|(_, index)| index).max().unwrap_or(0)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        #[test]
        fn the_last_change_under_a_prefix_is_the_last_change_of_its_keys(
            loaded in 0..KEYS,
            changes in vec((0..KEYS, any::<bool>()), 0..6_000),
            reaped_up_to in 0..8_000_u64,
        ) {
            let mut keys = Keys::default();
            let mut sorted: Vec<_> = (0..loaded).map(|number| (key(number), entry(number.into()))).collect();
            sorted.sort_by(|one, other| one.0.cmp(&other.0));
            for part in sorted.chunks(700) {
                keys.extend_sorted(part.to_vec());
            }
            let mut index = Index::from(KEYS);
            for (number, is_deletion) in changes {
                index += 1;
                match is_deletion {
                    true => keys.delete(&key(number), index),
                    false => keys.put(key(number), entry(index)),
                }
            }
            let mut reaped = 0;
            while let Some(index) = keys.reap_tombstone(reaped_up_to) {
                reaped = index;
            }
            for prefix in ["", "0", "3/", "3/1", "3/17/", "6/60/3999", "7", "5/5/5"] {
                let found = keys.last_change_under(&Key::from(prefix));
                prop_assert_eq!(found.max(reaped), looked_up(&keys, prefix).max(reaped), "{}", prefix);
                let prefix = Key::from(prefix);
                for since in [0, index / 2, index - 3] {
                    let mut found = Vec::from_iter(keys.changed_after(&prefix, since));
                    let written = keys.entries().filter(|(_, entry)| entry.stamp.modified > since).map(|(key, _)| key);
                    let deleted = keys.tombstones().filter(|(_, deleted)| **deleted > since).map(|(key, _)| key);
                    let mut expected = Vec::from_iter(written.chain(deleted));
                    expected.retain(|key| key.as_bytes().starts_with(prefix.as_bytes()));
                    found.sort();
                    expected.sort();
                    prop_assert_eq!(found, expected);
                }
            }
        }
    }
}
