//! Checks whether clients' observations can be explained by calls that take effect one at a time, each between its call
//! and its answer.
//!
//! A history contains the calls on one object, such as one key. Objects that don't depend on each other are checked
//! separately, which keeps each search short. [`search`] looks for an order that explains the answers. If there is
//! none, [`contradiction`] finds the few answers that are to blame.
//!
//! A call whose outcome is unknown may take effect at any time after it was made, or never. It has no answer to
//! contradict, and no end for others to wait for.

#![allow(clippy::disallowed_methods, reason = "searches are limited in real time, also in a simulator")]

mod contradiction;
mod holder;
mod lock;
mod register;
mod search;
#[cfg(test)]
mod tests;

use std::fmt::{self, Debug};
use std::hash::Hash;
use std::time::Duration;

pub use holder::{Holder, HolderCall};
pub use lock::{Entry, Lock, LockAnswer, LockCall};
pub use register::{Expected, Register, RegisterAnswer, RegisterCall, merge_unseen_values};

use search::{Outcome, Seen};

/// An object that handles one call at a time.
pub trait Model {
    /// Its state between calls.
    type State: Clone + Eq + Hash + Debug;
    type Call: Debug + PartialEq;
    type Answer: Debug;

    /// The state at the beginning.
    fn initial(&self) -> Self::State;
    /// The state after a call, if the call may get this answer in this state. An unknown answer allows any.
    fn step(&self, state: &Self::State, call: &Self::Call, answer: Option<&Self::Answer>) -> Option<Self::State>;
    /// What is certain about a call's effect. The more is known, the shorter the search.
    fn effect(&self, _call: &Self::Call) -> Effect {
        Effect::Depends
    }
}

/// What a call does to the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It never changes anything.
    Reads,
    /// It always leads to the same state and the same answer, whatever was there before.
    Overwrites,
    /// It depends on the state.
    Depends,
}

/// A call as its client saw it. Moments only need an order; events at the same moment overlap.
#[derive(Clone, Debug)]
pub struct Operation<C, A> {
    pub client: u64,
    /// When it called.
    pub called: u64,
    pub call: C,
    /// When the answer came, and the answer itself; `None` if the outcome is unknown.
    pub answer: Option<(u64, A)>,
}

impl<C: Debug, A: Debug> fmt::Display for Operation<C, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { client, called, call, answer } = self;
        match answer {
            Some((answered, answer)) => write!(f, "{called}..{answered} client {client}: {call:?} -> {answer:?}"),
            None => write!(f, "{called}.. client {client}: {call:?} -> unknown"),
        }
    }
}

/// Why a history was not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// No order of the calls explains these answers. Without any one of them there is an order, unless finding that out
    /// took too long. The answers to all other calls make no difference.
    #[error(
        "no order of the calls explains these answers, whatever the other {others} calls returned:\n{}",
        answers.join("\n")
    )]
    NotLinearizable {
        /// The answers that contradict each other, one per line, in the order of their calls.
        answers: Vec<String>,
        /// How many other calls were made before the last of these answers came.
        others: usize,
    },
    /// The search took too long.
    #[error("the search was given up after {0} steps")]
    TooLong(u64),
}

/// The limit for one search. Histories of a few clients need a few steps per call, and so milliseconds.
const TIME_MAX: Duration = Duration::from_mins(2);

/// Looks for an order that explains a history.
pub fn check<M: Model>(model: &M, history: &[Operation<M::Call, M::Answer>]) -> Result<(), Violation> {
    let seen: Vec<_> = history.iter().map(Seen::new).collect();
    match search::search::<M>(model, &seen, TIME_MAX) {
        (Outcome::Explained, _) => Ok(()),
        (Outcome::Unexplained, _) => Err(contradiction::find(model, history)),
        (Outcome::TooLong, steps) => Err(Violation::TooLong(steps)),
    }
}
