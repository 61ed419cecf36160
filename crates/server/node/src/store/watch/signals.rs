//! How a watch learns about a change, and the watches of one topic.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use futures_util::task::AtomicWaker;

pub(super) const QUIET: u8 = 0;
pub(super) const TOUCHED: u8 = 1;
pub(super) const REPLACED: u8 = 2;

#[derive(Default)]
pub(super) struct Signal {
    pub(super) state: AtomicU8,
    pub(super) waker: AtomicWaker,
}

impl Signal {
    fn raise(&self, to: u8) {
        self.state.fetch_max(to, Ordering::AcqRel);
        self.waker.wake();
    }
}

/// The watches of one topic, by number. Usually there is only one. If there are many, each can be removed without a
/// search.
pub(super) enum Signals {
    One(u64, Arc<Signal>),
    Many(HashMap<u64, Arc<Signal>>),
}

impl Signals {
    pub(super) fn add(&mut self, number: u64, signal: Arc<Signal>) {
        match self {
            Self::One(first, other) => {
                let first = (*first, other.clone());
                *self = Self::Many(HashMap::from([first, (number, signal)]));
            }
            Self::Many(signals) => drop(signals.insert(number, signal)),
        }
    }

    /// Removes a watch. Returns whether none is left.
    pub(super) fn remove(&mut self, number: u64) -> bool {
        match self {
            Self::One(only, _) => *only == number,
            Self::Many(signals) => {
                signals.remove(&number);
                signals.is_empty()
            }
        }
    }

    pub(super) fn raise(&self, to: u8) {
        match self {
            Self::One(_, signal) => signal.raise(to),
            Self::Many(signals) => signals.values().for_each(|signal| signal.raise(to)),
        }
    }
}
