//! Join and leave intents of members we don't know yet. An intent may overtake the member's alive message.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::wire::message::Name;
use crate::wire::serf::LamportTime;

/// An intent is kept this long. If it were forgotten while it still spreads, it would be news again.
const KEPT_FOR: Duration = Duration::from_mins(5);

/// The maximum number of members with such an intent. Beyond it, the oldest one is forgotten.
const INTENTS_MAX: usize = 1_024;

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
pub(super) struct Intents(BTreeMap<Name, (LamportTime, Intent, Duration)>);

impl Intents {
    /// Remembers an intent. Returns whether it is news.
    pub(super) fn add(&mut self, now: Duration, node: &Name, time: LamportTime, intent: Intent) -> bool {
        if self.0.get(node).is_some_and(|(known, ..)| time <= *known) {
            return false;
        }
        self.0.insert(node.clone(), (time, intent, now));
        if self.0.len() > INTENTS_MAX {
            let oldest = self.0.iter().min_by_key(|(_, (.., heard))| *heard).map(|(node, _)| node.clone());
            oldest.and_then(|node| self.0.remove(&node));
        }
        true
    }

    /// The intent of a member that is now known.
    pub(super) fn take(&mut self, node: &str) -> Option<(LamportTime, Intent)> {
        self.0.remove(node).map(|(time, intent, _)| (time, intent))
    }

    /// Forgets the old ones.
    pub(super) fn expire(&mut self, now: Duration) {
        self.0.retain(|_, (.., heard)| now < *heard + KEPT_FOR);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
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
    fn strangers_can_not_fill_the_memory() {
        let mut intents = Intents::default();
        for number in 0..2_000 {
            intents.add(Duration::from_millis(number), &format!("node-{number}").into(), 1, Intent::Join);
        }
        assert_eq!(intents.0.len(), INTENTS_MAX);
        assert!(intents.take("node-975").is_none() && intents.take("node-976").is_some());
    }
}
