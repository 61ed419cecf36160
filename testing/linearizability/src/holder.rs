//! A lock without a delay, of which clients see only the holder.

use std::collections::BTreeSet;

use super::{Effect, Model, RegisterAnswer};

/// One lock, which is free at first.
#[derive(Clone, Copy, Debug, Default)]
pub struct Holder;

/// A call on the lock. The numbers are sessions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HolderCall {
    /// Read the holder.
    Get,
    /// Take the lock.
    Acquire(u64),
    Release(u64),
    /// The session ends. If it may do so by itself, that is a call without an answer, made at the earliest moment.
    End(u64),
}

impl Model for Holder {
    /// The holder, and the sessions that have certainly ended.
    type State = (Option<u64>, BTreeSet<u64>);
    type Call = HolderCall;
    type Answer = RegisterAnswer;

    fn initial(&self) -> Self::State {
        Self::State::default()
    }

    fn step(&self, state: &Self::State, call: &HolderCall, answer: Option<&RegisterAnswer>) -> Option<Self::State> {
        let (mut holder, mut ended) = state.clone();
        let right = match *call {
            HolderCall::Get => RegisterAnswer::Value(holder),
            HolderCall::Acquire(session) => {
                RegisterAnswer::Written(!ended.contains(&session) && *holder.get_or_insert(session) == session)
            }
            HolderCall::Release(session) => RegisterAnswer::Written(holder.take_if(|it| *it == session).is_some()),
            HolderCall::End(session) => {
                holder.take_if(|it| *it == session);
                ended.extend(answer.map(|_| session));
                RegisterAnswer::Written(true)
            }
        };
        answer.is_none_or(|answer| *answer == right).then_some((holder, ended))
    }

    fn effect(&self, call: &HolderCall) -> Effect {
        if *call == HolderCall::Get { Effect::Reads } else { Effect::Depends }
    }
}
