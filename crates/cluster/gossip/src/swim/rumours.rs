//! The broadcast queue: what this member still has to pass on.
//!
//! Membership comes first, then the classes of the layer above. Within a class, what was sent least comes first, and of
//! that the newest. There is one rumour about each subject: the last.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::size::bytes_max;
use crate::wire::message::{Message, Name};

/// The maximum number of rumours of one class. Beyond it, the one that was sent most often is dropped; the full state
/// exchanges bring it to those who missed it.
const RUMOURS_MAX: usize = 4_096;

/// The maximum number of rumours about members. All other classes wait for them, and this many alive messages take over
/// a minute to send. Exchanges carry the rest sooner.
const MEMBERSHIP_RUMOURS_MAX: usize = 256;

/// Up to this many rumours are considered for a packet. A queue of long ones would otherwise be searched for a short
/// one.
const CONSIDERED_MAX: usize = 64;

/// The classes of what the layer above has to say. Earlier ones are sent first, but membership comes before all of
/// them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// Join and leave intents.
    Intent,
    /// Questions to members.
    Query,
    /// Events of users.
    Event,
}

/// A class of the layer above, or none for membership, which comes first in order, too.
type AnyClass = Option<Class>;

/// Including membership.
const CLASSES: usize = 4;

/// The order of rumours: the class, how often it was sent, and its number, the last first.
type Rank = (AnyClass, u32, Reverse<u64>);

struct Rumour {
    subject: Option<Name>,
    message: Message,
    bytes: usize,
    /// It is done once it has been sent to this many members.
    receivers_max: u32,
}

#[derive(Default)]
pub(super) struct Rumours {
    in_order: BTreeMap<Rank, Rumour>,
    by_subject: BTreeMap<(AnyClass, Name), Rank>,
    count: [usize; CLASSES],
    numbered: u64,
}

impl Rumours {
    pub(super) fn is_empty(&self) -> bool {
        self.in_order.is_empty()
    }

    /// How many rumours of a class there are.
    pub(super) fn count(&self, class: AnyClass) -> usize {
        self.count[number(class)]
    }

    /// Whether there is still something to pass on about a subject.
    pub(super) fn has(&self, class: AnyClass, subject: &Name) -> bool {
        !self.is_empty() && self.by_subject.contains_key(&(class, subject.clone()))
    }

    /// Adds a rumour for the given number of members, in place of the last one about the same subject. Returns whether
    /// one had to be dropped for it.
    pub(super) fn add(&mut self, class: AnyClass, subject: Option<Name>, message: Message, receivers_max: u32) -> bool {
        if let Some(subject) = &subject
            && let Some(&rank) = self.by_subject.get(&(class, subject.clone()))
        {
            self.remove(rank);
        }
        let limit = if class.is_none() { MEMBERSHIP_RUMOURS_MAX } else { RUMOURS_MAX };
        let is_full = self.count(class) >= limit;
        if is_full {
            self.remove_last(class);
        }
        self.numbered += 1;
        let bytes = bytes_max(&message);
        self.insert((class, 0, Reverse(self.numbered)), Rumour { subject, message, bytes, receivers_max });
        is_full
    }

    /// Fills up to `room` bytes of a packet with the next rumours. It will be sent to `receivers` members.
    pub(super) fn fill(&mut self, packet: &mut Vec<Message>, room: usize, receivers: u32) {
        let mut room = room;
        let mut chosen = Vec::new();
        for (rank, rumour) in self.in_order.iter().take(CONSIDERED_MAX) {
            if rumour.bytes <= room {
                room -= rumour.bytes;
                chosen.push(*rank);
            }
        }
        for rank in chosen {
            let Some(rumour) = self.remove(rank) else { continue };
            packet.push(rumour.message.clone());
            let (class, sent, number) = rank;
            if sent + receivers < rumour.receivers_max {
                self.insert((class, sent + receivers, number), rumour);
            }
        }
    }

    fn insert(&mut self, rank: Rank, rumour: Rumour) {
        if let Some(subject) = &rumour.subject {
            self.by_subject.insert((rank.0, subject.clone()), rank);
        }
        self.in_order.insert(rank, rumour);
        self.count[number(rank.0)] += 1;
    }

    fn remove(&mut self, rank: Rank) -> Option<Rumour> {
        let rumour = self.in_order.remove(&rank)?;
        if let Some(subject) = &rumour.subject {
            self.by_subject.remove(&(rank.0, subject.clone()));
        }
        self.count[number(rank.0)] -= 1;
        Some(rumour)
    }

    fn remove_last(&mut self, class: AnyClass) {
        let all = (class, 0, Reverse(u64::MAX))..=(class, u32::MAX, Reverse(0));
        if let Some((&rank, _)) = self.in_order.range(all).next_back() {
            self.remove(rank);
        }
    }
}

fn number(class: AnyClass) -> usize {
    class.map_or(0, |class| class as usize + 1)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn event(text: &str) -> Message {
        Message::User(Bytes::copy_from_slice(text.as_bytes()))
    }

    fn next(rumours: &mut Rumours, room: usize) -> String {
        let mut packet = Vec::new();
        rumours.fill(&mut packet, room, 1);
        let texts = packet.iter().map(|message| match message {
            Message::User(bytes) => String::from_utf8_lossy(bytes).into_owned(),
            other => format!("{other:?}"),
        });
        texts.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn least_sent_and_newest_come_first_until_sent_often_enough() {
        let mut rumours = Rumours::default();
        // A packet with room for two of these.
        let room = 2 * bytes_max(&event("a1"));
        rumours.add(Some(Class::Event), None, event("a1"), 3);
        rumours.add(Some(Class::Event), None, event("b1"), 3);
        rumours.add(Some(Class::Event), None, event("c1"), 3);
        let packets: Vec<String> = (0..6).map(|_| next(&mut rumours, room)).collect();
        assert_eq!(packets, ["c1 b1", "a1 c1", "b1 a1", "c1 b1", "a1", ""]);
        assert!(rumours.is_empty());
    }

    #[test]
    fn earlier_classes_come_first_and_the_last_word_replaces_others() {
        let mut rumours = Rumours::default();
        let subject = Some(Name::from("x"));
        rumours.add(Some(Class::Event), subject.clone(), event("event"), 3);
        rumours.add(None, subject.clone(), event("suspect"), 3);
        rumours.add(Some(Class::Query), None, event("query"), 3);
        rumours.add(None, subject.clone(), event("alive"), 3);
        assert_eq!(next(&mut rumours, 1_000), "alive query event");
        assert_eq!(rumours.count(None), 1);
        assert!(rumours.has(None, &"x".into()));
        assert!(!rumours.has(Some(Class::Query), &"x".into()));
    }

    #[test]
    fn what_does_not_fit_waits_for_a_larger_packet() {
        let mut rumours = Rumours::default();
        rumours.add(Some(Class::Event), None, event("short"), 3);
        rumours.add(Some(Class::Event), None, event("a long one, at least compared with the other"), 3);
        assert_eq!(next(&mut rumours, 20), "short");
        assert_eq!(next(&mut rumours, 60), "a long one, at least compared with the other short");
    }

    #[test]
    fn a_full_class_drops_what_was_sent_most_and_leaves_others_alone() {
        let mut rumours = Rumours::default();
        rumours.add(None, None, event("old"), 3);
        next(&mut rumours, 1_000);
        rumours.add(Some(Class::Event), None, event("event"), 3);
        for number in 1..MEMBERSHIP_RUMOURS_MAX {
            assert!(!rumours.add(None, None, event(&number.to_string()), 3));
        }
        assert!(rumours.add(None, None, event("new"), 3));
        assert_eq!((rumours.count(None), rumours.count(Some(Class::Event))), (MEMBERSHIP_RUMOURS_MAX, 1));
        assert!(!rumours.in_order.values().any(|rumour| rumour.message == event("old")));
    }
}
