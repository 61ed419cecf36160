//! Join and leave intents of members we don't know yet. An intent may overtake the member's alive message.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::wire::message::Name;
use crate::wire::serf::LamportTime;

/// An intent is kept this long. If it were forgotten while it still spreads, it would be news again.
const KEPT_FOR: Duration = Duration::from_mins(5);

/// The maximum number of members with such an intent. Beyond it, the oldest one is forgotten. A pool of 10,000 that
/// restarts has one for each member.
const INTENTS_MAX: usize = 16_384;

/// What a member means to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Intent {
    Join,
    Leave {
        /// Whether to forget it immediately.
        prune: bool,
    },
}

/// The last intent of each.
#[derive(Default)]
pub(super) struct Intents {
    by_node: BTreeMap<Name, (LamportTime, Intent, Duration)>,
    by_age: BTreeSet<(Duration, Name)>,
}

impl Intents {
    /// Remembers an intent. Returns whether it is news.
    pub(super) fn add(&mut self, now: Duration, node: &Name, time: LamportTime, intent: Intent) -> bool {
        if self.by_node.get(node).is_some_and(|(known, ..)| time <= *known) {
            return false;
        }
        self.take(node);
        self.by_node.insert(node.clone(), (time, intent, now));
        self.by_age.insert((now, node.clone()));
        if self.by_node.len() > INTENTS_MAX {
            self.forget_oldest();
        }
        true
    }

    /// The intent of a member that is now known.
    pub(super) fn take(&mut self, node: &str) -> Option<(LamportTime, Intent)> {
        let (node, (time, intent, heard)) = self.by_node.remove_entry(node)?;
        self.by_age.remove(&(heard, node));
        Some((time, intent))
    }

    /// Forgets the old ones.
    pub(super) fn expire(&mut self, now: Duration) {
        while self.by_age.first().is_some_and(|(heard, _)| now >= *heard + KEPT_FOR) {
            self.forget_oldest();
        }
    }

    fn forget_oldest(&mut self) {
        if let Some((_, node)) = self.by_age.pop_first() {
            self.by_node.remove(&node);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_node.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_intent_counts_for_a_while() {
        let mut intents = Intents::default();
        let node = Name::from("a");
        let second = Duration::from_secs(1);
        assert!(intents.add(second, &node, 5, Intent::Join));
        assert!(!intents.add(second, &node, 5, Intent::Leave { prune: false }));
        assert!(intents.add(second, &node, 6, Intent::Leave { prune: false }));
        intents.expire(KEPT_FOR);
        assert_eq!(intents.take("a"), Some((6, Intent::Leave { prune: false })));
        intents.add(second, &node, 7, Intent::Join);
        intents.expire(second + KEPT_FOR);
        assert!(intents.is_empty());
    }

    #[test]
    fn the_intents_of_a_large_pool_are_news_only_once() {
        let mut intents = Intents::default();
        for is_news in [true, false] {
            for number in 0..10_000 {
                assert_eq!(intents.add(Duration::ZERO, &format!("node-{number}").into(), 1, Intent::Join), is_news);
            }
        }
    }

    #[test]
    fn strangers_can_not_fill_the_memory() {
        let mut intents = Intents::default();
        for number in 0..INTENTS_MAX as u64 + 976 {
            intents.add(Duration::from_millis(number), &format!("node-{number}").into(), 1, Intent::Join);
        }
        assert_eq!([intents.by_node.len(), intents.by_age.len()], [INTENTS_MAX; 2]);
        assert!(intents.take("node-975").is_none() && intents.take("node-976").is_some());
    }
}
