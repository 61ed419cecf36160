//! Recent items by Lamport time, so that duplicates are never handled twice.

use std::collections::BTreeMap;

use crate::wire::serf::LamportTime;

/// Up to this many are remembered. An item that arrives after more than this many newer ones is dropped. Serf remembers
/// as many, and each full state exchange has all of the events: at most 4.5 MB.
const ITEMS_MAX: usize = 512;

pub(super) struct Recent<T> {
    /// Everything before this has been forgotten, or does not concern this member.
    since: LamportTime,
    by_time: BTreeMap<LamportTime, Vec<T>>,
    count: usize,
}

impl<T: PartialEq> Recent<T> {
    pub(super) fn new(since: LamportTime) -> Self {
        Self { since, by_time: BTreeMap::new(), count: 0 }
    }

    /// Remembers something. Returns whether it is new.
    pub(super) fn add(&mut self, time: LamportTime, item: T) -> bool {
        let is_known = |items: &Vec<T>| items.contains(&item);
        if time < self.since || self.by_time.get(&time).is_some_and(is_known) {
            return false;
        }
        self.by_time.entry(time).or_default().push(item);
        self.count += 1;
        if self.count > ITEMS_MAX
            && let Some((oldest, items)) = self.by_time.pop_first()
        {
            self.count -= items.len();
            self.ignore_before(oldest.saturating_add(1));
        }
        true
    }

    /// What happened before this time does not concern this member.
    pub(super) fn ignore_before(&mut self, time: LamportTime) {
        self.since = self.since.max(time);
    }

    /// All that is remembered, by its time.
    pub(super) fn iter(&self) -> impl Iterator<Item = (LamportTime, &[T])> {
        self.by_time.iter().map(|(time, items)| (*time, &items[..]))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_oldest_are_forgotten_and_do_not_come_back() {
        let mut recent = Recent::new(0);
        for time in 1..=ITEMS_MAX as u64 {
            assert!(recent.add(time, "x"));
        }
        assert!(!recent.add(1, "x"));
        assert!(recent.add(1, "y"), "another one of the same time");
        assert!(!recent.add(1, "x"));
        assert!(recent.add(2, "y"));
        assert_eq!(recent.iter().next(), Some((2, &["x", "y"][..])));
    }

    proptest! {
        #[test]
        fn nothing_is_new_twice_and_memory_is_bounded(items in prop::collection::vec((0_u64..60, 0_u8..30), 0..3_000)) {
            let mut recent = Recent::new(3);
            let mut seen = std::collections::BTreeSet::new();
            for (time, item) in items {
                if recent.add(time, item) {
                    prop_assert!(time >= 3 && seen.insert((time, item)));
                }
                prop_assert!(recent.iter().map(|(_, items)| items.len()).sum::<usize>() <= ITEMS_MAX);
            }
        }
    }
}
