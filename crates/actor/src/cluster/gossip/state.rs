//! One member's copy of the gossiped state, and what it exchanges with others. It has no clock and no socket.
//!
//! Only its owner writes a member's values, and it numbers its writes. A copy is *complete up to* a number if it has
//! every current value with that number or a lower one. A delta carries what the receiver lacked according to its last
//! acknowledgement, lowest numbers first. So a delta can be cut short anywhere, and a lost one is simply sent again.
//!
//! An owner that starts again numbers its writes from a higher *base*. A copy that learns of it drops the old values.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The most keys that one member may set.
pub const KEYS_MAX: usize = 128;

/// The most bytes of a key and its encoded value, which is usually JSON.
pub const ENTRY_BYTES_MAX: usize = 4 * 1024;

/// The most bytes of keys and values in one delta. The rest goes in the next round.
const DELTA_BYTES_MAX: usize = 64 * 1024;

/// To how many members deltas go in one round. News reaches 256 members in about five rounds.
const FAN_OUT: usize = 3;

/// How far apart the bases are: more writes than one start of the gossip makes.
const BASE_STEP: u64 = 1 << 44;

/// Up to which number a copy is complete, by owner.
type Progress = BTreeMap<String, u64>;

/// Why a value was not set.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SetError {
    /// The value can't be encoded.
    #[error("the value can't be encoded: {0}")]
    Encode(#[from] serde_json::Error),
    /// The key and its value have this many bytes, more than [`ENTRY_BYTES_MAX`].
    #[error("the key and its value have {0} bytes; the limit is {ENTRY_BYTES_MAX}")]
    TooLarge(usize),
    /// The member has set [`KEYS_MAX`] other keys.
    #[error("this member has set {KEYS_MAX} keys, which is the limit")]
    TooManyKeys,
}

/// Values that the receiver lacks. It answers with an [`Acknowledgement`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Delta {
    pub(super) from: String,
    parts: Vec<Part>,
}

/// How complete the sender's copy is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Acknowledgement {
    from: String,
    progress: Progress,
}

/// The values of one owner that follow the number `after`, in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Part {
    owner: String,
    // Members of earlier releases know it by this name.
    #[serde(rename = "floor")]
    base: u64,
    after: u64,
    entries: Vec<(String, Entry)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    number: u64,
    value: String,
}

/// The values of one owner.
#[derive(Debug, Default)]
struct Values {
    /// All current values have higher numbers.
    base: u64,
    complete_to: u64,
    entries: BTreeMap<String, Entry>,
}

#[derive(Debug)]
pub(super) struct State {
    me: Arc<str>,
    /// Has an element for this member and for each other in the view.
    values: BTreeMap<String, Values>,
    /// The last acknowledgement of each other member.
    acknowledged: BTreeMap<String, Progress>,
}

impl State {
    /// `serial` must be higher than that of each earlier state with this id.
    pub(super) fn new(me: &str, serial: u64) -> Self {
        let own = Values::above(serial.saturating_mul(BASE_STEP));
        Self { me: me.into(), values: [(me.to_owned(), own)].into(), acknowledged: BTreeMap::new() }
    }

    /// Forgets the members that have left. If this member has a new id, it keeps its values.
    pub(super) fn set_members<'a>(&mut self, me: &'a str, members: impl Iterator<Item = &'a str>) {
        let own = self.values.remove(&*self.me).unwrap_or_default();
        let mut old = std::mem::take(&mut self.values);
        self.values = members.map(|id| (id.to_owned(), old.remove(id).unwrap_or_default())).collect();
        self.values.insert(me.to_owned(), own);
        self.acknowledged.retain(|id, _| self.values.contains_key(id));
        self.me = me.into();
    }

    pub(super) fn set(&mut self, key: &str, value: String) -> Result<(), SetError> {
        let own = self.values.entry(self.me.to_string()).or_default();
        if own.entries.get(key).is_some_and(|entry| entry.value == value) {
            return Ok(());
        }
        own.insert(key.to_owned(), Entry { number: own.complete_to + 1, value })
    }

    pub(super) fn get(&self, member: &str, key: &str) -> Option<&str> {
        Some(&self.values.get(member)?.entries.get(key)?.value)
    }

    /// Each member with its value for this key.
    pub(super) fn column(&self, key: &str) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.values.keys().map(move |member| (member.as_str(), self.get(member, key)))
    }

    /// The deltas of one round, with the ids of their receivers.
    pub(super) fn round(&self, mut random: impl FnMut() -> u64) -> Vec<(String, Delta)> {
        let mut others: Vec<_> = self.values.keys().filter(|id| ***id != *self.me).collect();
        let mut deltas = Vec::new();
        while !others.is_empty() && deltas.len() < FAN_OUT {
            let to = others.swap_remove((random() % others.len() as u64) as usize);
            let delta = self.delta_for(to);
            // The first goes out even if it is empty. Its acknowledgement corrects what we believe the receiver has.
            if deltas.is_empty() || !delta.parts.is_empty() {
                deltas.push((to.clone(), delta));
            }
        }
        deltas
    }

    fn delta_for(&self, to: &str) -> Delta {
        let mut delta = Delta { from: self.me.to_string(), parts: Vec::new() };
        // Others may have told it everything already, so wait until it has said what it needs.
        let Some(progress) = self.acknowledged.get(to) else { return delta };
        let mut bytes = 0;
        for (owner, &after) in progress.iter().filter(|(owner, _)| *owner != to) {
            let Some(values) = self.values.get(owner).filter(|values| values.complete_to > after) else { continue };
            let mut news: Vec<_> = values.entries.iter().filter(|(_, entry)| entry.number > after).collect();
            news.sort_unstable_by_key(|(_, entry)| entry.number);
            let fitting = news.into_iter().take_while(|(key, entry)| {
                bytes += key.len() + entry.value.len();
                bytes <= DELTA_BYTES_MAX
            });
            let entries = fitting.map(|(key, entry)| (key.clone(), entry.clone())).collect();
            delta.parts.push(Part { owner: owner.clone(), base: values.base, after, entries });
            if bytes > DELTA_BYTES_MAX {
                break;
            }
        }
        delta
    }

    /// Takes what is new in the delta. Returns whether anything was.
    pub(super) fn merge(&mut self, delta: Delta) -> bool {
        let mut has_changed = false;
        for Part { owner, base, after, entries } in delta.parts.into_iter().filter(|part| *part.owner != *self.me) {
            // A part that would leave a gap comes again after our acknowledgement.
            let Some(values) = self.values.get_mut(&owner).filter(|values| after <= values.complete_to) else {
                continue;
            };
            if base > values.base {
                has_changed |= !std::mem::replace(values, Values::above(base)).entries.is_empty();
            }
            for (key, entry) in entries {
                has_changed |= entry.number > values.complete_to && values.insert(key, entry).is_ok();
            }
        }
        has_changed
    }

    pub(super) fn acknowledgement(&self) -> Acknowledgement {
        let progress = self.values.iter().map(|(owner, values)| (owner.clone(), values.complete_to)).collect();
        Acknowledgement { from: self.me.to_string(), progress }
    }

    pub(super) fn acknowledge(&mut self, Acknowledgement { from, progress }: Acknowledgement) {
        if self.values.contains_key(&from) {
            self.acknowledged.insert(from, progress);
        }
    }
}

impl Values {
    fn above(base: u64) -> Self {
        Self { base, complete_to: base, entries: BTreeMap::new() }
    }

    fn insert(&mut self, key: String, entry: Entry) -> Result<(), SetError> {
        let bytes = key.len() + entry.value.len();
        if bytes > ENTRY_BYTES_MAX {
            return Err(SetError::TooLarge(bytes));
        }
        if self.entries.len() >= KEYS_MAX && !self.entries.contains_key(&key) {
            return Err(SetError::TooManyKeys);
        }
        self.complete_to = entry.number;
        self.entries.insert(key, entry);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const IDS: [&str; 6] = ["0", "1", "2", "3", "4", "5"];

    fn members() -> Vec<State> {
        let mut members: Vec<_> = IDS.into_iter().map(|id| State::new(id, 0)).collect();
        members.iter_mut().zip(IDS).for_each(|(state, id)| state.set_members(id, IDS.into_iter()));
        members
    }

    fn numbers(mut seed: u64) -> impl FnMut() -> u64 {
        move || {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            seed >> 33
        }
    }

    /// One round without loss, but for the pairs that `is_cut` names. Returns how many entries were sent.
    fn round(members: &mut [State], random: &mut impl FnMut() -> u64, is_cut: fn(usize, usize) -> bool) -> usize {
        let mut sent = 0;
        for from in 0..members.len() {
            for (to, delta) in members[from].round(&mut *random) {
                let to: usize = to.parse().unwrap();
                let entries = delta.parts.iter().flat_map(|part| &part.entries);
                assert!(
                    entries.clone().map(|(key, entry)| key.len() + entry.value.len()).sum::<usize>() <= DELTA_BYTES_MAX
                );
                sent += entries.count();
                if !is_cut(from, to) {
                    members[to].merge(delta);
                    let acknowledgement = members[to].acknowledgement();
                    members[from].acknowledge(acknowledgement);
                }
            }
        }
        sent
    }

    #[test]
    fn much_state_travels_in_bounded_deltas_and_around_a_cut() {
        let mut members = members();
        let mut random = numbers(1);
        for key in 0..KEYS_MAX {
            members[0].set(&key.to_string(), "x".repeat(4_000)).unwrap();
        }
        assert!(matches!(members[0].set("more", String::new()), Err(SetError::TooManyKeys)));
        assert!(matches!(members[0].set("0", "x".repeat(ENTRY_BYTES_MAX)), Err(SetError::TooLarge(_))));
        for _ in 0..40 {
            round(&mut members, &mut random, |from, to| from.min(to) == 0 && from.max(to) == 5);
        }
        assert_eq!(members[5].values["0"].entries, members[0].values["0"].entries);
    }

    #[test]
    fn values_leave_with_their_owner_and_return_under_its_new_id() {
        let mut members = members();
        members[0].set("key", "value".into()).unwrap();
        members[0].set_members("new", IDS[1..].iter().copied());
        assert_eq!((members[0].get("0", "key"), members[0].get("new", "key")), (None, Some("value")));
    }

    #[test]
    fn an_owner_that_starts_again_replaces_its_values() {
        let mut members = members();
        let mut random = numbers(1);
        for (serial, keys) in [(1, &["a", "b", "c"][..]), (2, &["b"]), (3, &[])] {
            members[0] = State::new("0", serial);
            members[0].set_members("0", IDS.into_iter());
            keys.iter().for_each(|key| members[0].set(key, serial.to_string()).unwrap());
            for _ in 0..30 {
                round(&mut members, &mut random, |from, to| from.min(to) == 0 && from.max(to) == 5);
            }
            assert!(members.iter().all(|member| member.values["0"].entries == members[0].values["0"].entries));
        }
    }

    #[derive(Clone, Debug)]
    enum Step {
        Set(usize, u8),
        Round(usize),
        /// Delivers any of the messages that were ever sent: others are lost, late or repeated.
        Deliver(prop::sample::Index),
        /// The first member sees the second leave and return, as after a view was restored.
        Forget(usize, usize),
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            3 => (0..6usize, 0..3u8).prop_map(|(member, key)| Step::Set(member, key)),
            4 => (0..6usize).prop_map(Step::Round),
            12 => any::<prop::sample::Index>().prop_map(Step::Deliver),
            1 => (0..6usize, 0..6usize).prop_map(|(member, other)| Step::Forget(member, other)),
        ]
    }

    #[derive(Clone)]
    enum Message {
        Delta(Delta),
        Acknowledgement(Acknowledgement),
    }

    /// Each copy has every value up to the number that it claims.
    fn check_completeness(members: &[State]) {
        for (owner, id) in members.iter().zip(IDS) {
            for copy in members.iter().map(|member| &member.values[id]) {
                for (key, entry) in &owner.values[id].entries {
                    assert!(entry.number > copy.complete_to || copy.entries.get(key) == Some(entry));
                }
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn copies_converge_after_loss_and_fall_quiet(steps in prop::collection::vec(step(), 0..300), seed: u64) {
            let mut members = members();
            let mut random = numbers(seed);
            let mut sent = Vec::<(usize, Message)>::new();
            for _ in 0..10 {
                round(&mut members, &mut random, |_, _| false);
            }
            for (time, step) in steps.into_iter().enumerate() {
                match step {
                    Step::Set(member, key) => members[member].set(&key.to_string(), time.to_string()).unwrap(),
                    Step::Round(member) => {
                        let deltas = members[member].round(&mut random).into_iter();
                        sent.extend(deltas.map(|(to, delta)| (to.parse().unwrap(), Message::Delta(delta))));
                    }
                    Step::Deliver(_) if sent.is_empty() => {}
                    Step::Deliver(index) => match index.get(&sent).clone() {
                        (to, Message::Acknowledgement(acknowledgement)) => members[to].acknowledge(acknowledgement),
                        (to, Message::Delta(delta)) => {
                            let from = delta.from.parse().unwrap();
                            members[to].merge(delta);
                            sent.push((from, Message::Acknowledgement(members[to].acknowledgement())));
                        }
                    },
                    Step::Forget(member, other) => {
                        members[member].set_members(IDS[member], IDS.into_iter().filter(|id| *id != IDS[other]));
                        members[member].set_members(IDS[member], IDS.into_iter());
                    }
                }
                check_completeness(&members);
            }
            for _ in 0..30 {
                round(&mut members, &mut random, |_, _| false);
            }
            for (owner, id) in members.iter().zip(IDS) {
                prop_assert!(members.iter().all(|member| member.values[id].entries == owner.values[id].entries));
            }
            prop_assert_eq!(round(&mut members, &mut random, |_, _| false), 0);
        }
    }
}
