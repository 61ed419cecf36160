//! Which calls have something to send, and whose turn it is.
//!
//! First pieces of urgent messages come first, then first pieces of others, each in the order of their calls. The rest
//! of long messages is sent round-robin, a piece of each. It gets a share even if there are always new messages.

use std::collections::BTreeSet;
use std::ops::Bound;

/// After this many first pieces, one piece of a long message is sent.
const FIRST_IN_A_ROW_MAX: usize = 16;

/// What a call has to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    /// The beginning of an urgent message, or a short notice.
    Urgent,
    /// The beginning of a message.
    First,
    /// The continuation of a message.
    Rest,
}

/// The calls that have something to send.
#[derive(Debug, Default)]
pub(super) struct Ready {
    urgent: BTreeSet<u64>,
    first: BTreeSet<u64>,
    rest: BTreeSet<u64>,
    /// The last call whose rest had a turn.
    last_rest: u64,
    /// How many first pieces were sent since then.
    first_in_a_row: usize,
}

impl Ready {
    pub(super) fn is_empty(&self) -> bool {
        self.urgent.is_empty() && self.first.is_empty() && self.rest.is_empty()
    }

    /// Adds a call. It may already be queued.
    pub(super) fn add(&mut self, call: u64, turn: Turn) {
        let calls = match turn {
            Turn::Urgent => &mut self.urgent,
            Turn::First => &mut self.first,
            Turn::Rest => &mut self.rest,
        };
        calls.insert(call);
    }

    /// Removes a call that is over.
    pub(super) fn remove(&mut self, call: u64) {
        for calls in [&mut self.urgent, &mut self.first, &mut self.rest] {
            if !calls.is_empty() {
                calls.remove(&call);
            }
        }
    }

    /// Takes the next call.
    pub(super) fn next(&mut self) -> Option<u64> {
        if let Some(call) = self.urgent.pop_first() {
            return Some(call);
        }
        if (self.first_in_a_row < FIRST_IN_A_ROW_MAX || self.rest.is_empty())
            && let Some(call) = self.first.pop_first()
        {
            self.first_in_a_row += 1;
            return Some(call);
        }
        self.first_in_a_row = 0;
        let after = (Bound::Excluded(self.last_rest), Bound::Unbounded);
        let call = self.rest.range(after).next().or(self.rest.first()).copied()?;
        self.rest.remove(&call);
        self.last_rest = call;
        Some(call)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urgent_calls_are_first_and_the_rest_takes_turns() {
        let mut ready = Ready::default();
        for call in [3, 5, 9] {
            ready.add(call, Turn::Rest);
        }
        ready.add(7, Turn::First);
        ready.add(8, Turn::Urgent);
        ready.add(8, Turn::Urgent);
        let mut order = Vec::new();
        while let Some(call) = ready.next() {
            order.push(call);
            // One of the long messages has more to send, twice.
            if call == 5 && order.len() < 8 {
                ready.add(5, Turn::Rest);
            }
        }
        assert_eq!(order, [8, 7, 3, 5, 9, 5, 5, 5]);
    }

    #[test]
    fn new_messages_never_keep_out_the_rest() {
        let mut ready = Ready::default();
        ready.add(1, Turn::Rest);
        (2..100).for_each(|call| ready.add(call, Turn::First));
        let position = std::iter::from_fn(|| ready.next()).position(|call| call == 1);
        assert_eq!(position, Some(FIRST_IN_A_ROW_MAX));
    }

    #[test]
    fn a_call_that_is_over_has_no_turn() {
        let mut ready = Ready::default();
        [Turn::Urgent, Turn::First, Turn::Rest].into_iter().for_each(|turn| ready.add(1, turn));
        ready.remove(1);
        assert_eq!(ready.next(), None);
    }
}
