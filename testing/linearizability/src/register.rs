//! A key that is read, written, compared and deleted. Values are unique, so each value identifies the write that made
//! it.

use std::collections::BTreeSet;

use super::{Effect, Model, Operation};

type History = Vec<Operation<RegisterCall, RegisterAnswer>>;

/// One key, which doesn't exist at first.
#[derive(Clone, Copy, Debug, Default)]
pub struct Register;

/// A call on the key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegisterCall {
    /// Read.
    Get,
    /// Write this value.
    Put(u64),
    /// Write this value if the key is as expected.
    Cas(u64, Expected),
    /// Read, and write this value if the key exists.
    Swap(u64),
    Delete,
}

/// What a compare-and-set expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    /// The key doesn't exist.
    Absent,
    /// The key has the value of this write.
    Value(u64),
    /// A state that this key never had.
    Nothing,
}

/// The answer to a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegisterAnswer {
    /// The value, if the key exists.
    Value(Option<u64>),
    /// Whether the write was carried out.
    Written(bool),
}

impl Model for Register {
    type State = Option<u64>;
    type Call = RegisterCall;
    type Answer = RegisterAnswer;

    fn initial(&self) -> Option<u64> {
        None
    }

    fn step(&self, state: &Option<u64>, call: &RegisterCall, answer: Option<&RegisterAnswer>) -> Option<Option<u64>> {
        let (after, right) = match call {
            RegisterCall::Get => (*state, RegisterAnswer::Value(*state)),
            RegisterCall::Put(value) => (Some(*value), RegisterAnswer::Written(true)),
            RegisterCall::Swap(value) => (state.and(Some(*value)), RegisterAnswer::Value(*state)),
            RegisterCall::Delete => (None, RegisterAnswer::Written(true)),
            RegisterCall::Cas(value, expected) => {
                let met = match expected {
                    Expected::Absent => state.is_none(),
                    Expected::Value(expected) => *state == Some(*expected),
                    Expected::Nothing => false,
                };
                (if met { Some(*value) } else { *state }, RegisterAnswer::Written(met))
            }
        };
        answer.is_none_or(|answer| *answer == right).then_some(after)
    }

    fn effect(&self, call: &RegisterCall) -> Effect {
        match call {
            RegisterCall::Get => Effect::Reads,
            RegisterCall::Put(_) | RegisterCall::Delete => Effect::Overwrites,
            RegisterCall::Cas(..) | RegisterCall::Swap(_) => Effect::Depends,
        }
    }
}

/// Replaces all values that were neither read nor expected with one value. No call can tell those apart, and the search
/// tries only one of several equal calls.
pub fn merge_unseen_values(mut history: History) -> History {
    let seen = history.iter().filter_map(|operation| match (&operation.call, &operation.answer) {
        (RegisterCall::Cas(_, Expected::Value(value)), _) | (_, Some((_, RegisterAnswer::Value(Some(value))))) => {
            Some(*value)
        }
        _ => None,
    });
    let (seen, mut first) = (seen.collect::<BTreeSet<u64>>(), None);
    for operation in &mut history {
        if let RegisterCall::Put(value) | RegisterCall::Cas(value, _) | RegisterCall::Swap(value) = &mut operation.call
            && !seen.contains(value)
        {
            *value = *first.get_or_insert(*value);
        }
    }
    history
}
