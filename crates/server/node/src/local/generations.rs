//! A table of recently used entries, limited in bytes.
//!
//! Entries are young when they are added or used. When the young ones take up half of the limit, they become the old
//! ones, and the previous old ones are forgotten. A table that never fills up relies on its owner to call `age` or `retain`.

use std::collections::HashMap;
use std::hash::Hash;

/// A table that evicts unused entries.
pub struct Generations<K, V> {
    bytes_max: usize,
    young: Generation<K, V>,
    old: Generation<K, V>,
}

struct Generation<K, V> {
    /// Each entry with its weight.
    entries: HashMap<K, (V, usize)>,
    bytes: usize,
}

impl<K, V> Default for Generation<K, V> {
    fn default() -> Self {
        Self { entries: HashMap::new(), bytes: 0 }
    }
}

impl<K: Eq + Hash, V> Generation<K, V> {
    fn remove(&mut self, key: &K) -> Option<(K, V, usize)> {
        let (key, (value, weight)) = self.entries.remove_entry(key)?;
        self.bytes -= weight;
        Some((key, value, weight))
    }
}

impl<K: Eq + Hash, V> Generations<K, V> {
    /// A table of roughly this many bytes at most; with 0 it keeps nothing.
    pub fn new(bytes_max: usize) -> Self {
        Self { bytes_max, young: Generation::default(), old: Generation::default() }
    }

    /// Whether an entry of this weight is kept. One that fills a generation on its own would push out all others.
    pub fn takes(&self, weight: usize) -> bool {
        weight < self.bytes_max / 4
    }

    /// An entry, which becomes young again.
    pub fn get(&mut self, key: &K) -> Option<&V> {
        if let Some((key, value, weight)) = self.old.remove(key) {
            self.insert(key, value, weight);
        }
        // Adding the last entry may have made all young ones old.
        let found = self.young.entries.get(key).or_else(|| self.old.entries.get(key));
        found.map(|(value, _)| value)
    }

    /// Adds an entry of this weight, replacing any with the same key. An entry that is too heavy is not kept.
    pub fn insert(&mut self, key: K, value: V, weight: usize) {
        self.remove(&key);
        if !self.takes(weight) {
            return;
        }
        self.young.bytes += weight;
        self.young.entries.insert(key, (value, weight));
        if self.young.bytes > self.bytes_max / 2 {
            self.age();
        }
    }

    /// Whether there is an entry. This doesn't count as a use.
    pub fn contains(&self, key: &K) -> bool {
        self.young.entries.contains_key(key) || self.old.entries.contains_key(key)
    }

    /// Forgets the entries that were not used since the table last aged.
    pub fn age(&mut self) {
        self.old = std::mem::take(&mut self.young);
    }

    /// Keeps only the entries that `keep` accepts. This doesn't count as a use.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        for Generation { entries, bytes } in [&mut self.young, &mut self.old] {
            entries.retain(|key, (value, _)| keep(key, value));
            entries.shrink_to(2 * entries.len());
            *bytes = entries.values().map(|(_, weight)| weight).sum();
        }
    }

    /// Removes an entry.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let removed = self.young.remove(key).or_else(|| self.old.remove(key));
        removed.map(|(_, value, _)| value)
    }

    /// The total weight of all entries.
    pub fn bytes(&self) -> usize {
        self.young.bytes + self.old.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn used_entries_stay_and_the_limit_holds() {
        const BYTES_MAX: usize = 100;
        let mut table = Generations::new(BYTES_MAX);
        table.insert(0, "hot", 10);
        for number in 1..1_000 {
            table.insert(number, "cold", 10);
            assert_eq!(table.get(&0), Some(&"hot"), "{number}");
            let weights = table.young.entries.values().chain(table.old.entries.values()).map(|(_, weight)| weight);
            assert_eq!(weights.sum::<usize>(), table.bytes(), "{number}");
            assert!(table.bytes() <= BYTES_MAX + 20, "{number}: {}", table.bytes());
        }
        assert_eq!(table.get(&1), None);
    }

    #[test]
    fn only_used_entries_survive_ageing_twice() {
        let mut table = Generations::new(100);
        table.insert(1, "used", 1);
        table.insert(2, "idle", 2);
        table.age();
        assert!(table.get(&1).is_some() && table.contains(&2));
        table.age();
        assert_eq!((table.contains(&1), table.contains(&2), table.bytes()), (true, false, 1));
    }

    #[test]
    fn rejected_entries_leave_both_generations() {
        let mut table = Generations::new(100);
        table.insert(1, "dead", 1);
        table.insert(2, "alive", 2);
        table.age();
        table.insert(3, "dead", 4);
        table.retain(|_, value| *value == "alive");
        assert_eq!((table.bytes(), table.get(&2)), (2, Some(&"alive")));
    }

    #[test]
    fn an_entry_is_replaced_with_its_weight() {
        let mut table = Generations::new(100);
        table.insert(1, "light", 1);
        table.insert(1, "heavy", 20);
        assert_eq!((table.bytes(), table.get(&1)), (20, Some(&"heavy")));
        table.insert(1, "too heavy", 25);
        assert_eq!((table.bytes(), table.get(&1)), (0, None));
    }
}
