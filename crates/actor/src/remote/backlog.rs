//! Counts the packets that have arrived and wait for room in a mailbox, on either wire. So something else can get in
//! line after them: the `Terminated` for that actor, or a shutdown.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use super::name::Name;
use crate::lock;

/// What follows the packets that were waiting for one target when it came.
pub(super) struct Followers<T> {
    /// How many packets have left the line.
    passed: usize,
    /// Each with the value of `passed` at which it is due.
    waiting: VecDeque<(usize, T)>,
}

impl<T> Default for Followers<T> {
    fn default() -> Self {
        Self { passed: 0, waiting: VecDeque::new() }
    }
}

impl<T> Followers<T> {
    pub(super) fn push(&mut self, packets_ahead: usize, follower: T) {
        self.waiting.push_back((self.passed + packets_ahead, follower));
    }

    /// Notes that packets have left the line, and takes the followers that are due.
    pub(super) fn advance(&mut self, packets: usize) -> impl Iterator<Item = T> {
        self.passed = self.passed.saturating_add(packets);
        std::iter::from_fn(|| self.waiting.pop_front_if(|(due, _)| *due <= self.passed).map(|(_, follower)| follower))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}

/// The node that the packets have come from, and their target.
type Key = (Name, Name);

#[derive(Default)]
struct Line {
    packets: usize,
    /// At most one for each watch of the target.
    followers: Followers<Box<dyn FnOnce() + Send>>,
}

/// All lines of a node. None is empty.
#[derive(Clone, Default)]
pub(super) struct Backlogs(Arc<Mutex<BTreeMap<Key, Line>>>);

impl Backlogs {
    /// Counts the first packet that has to wait.
    pub(super) fn open(&self, from: &Name, target: &Name) -> Backlog {
        let mut backlog = Backlog { all: self.clone(), key: (from.clone(), target.clone()), packets: 0 };
        backlog.push();
        backlog
    }

    /// Calls `then` when the packets that wait now are delivered or given up. An endpoint's lock may be held then.
    pub(super) fn after(&self, from: Name, target: Name, then: impl FnOnce() + Send + 'static) {
        if let Some(line) = lock(&self.0).get_mut(&(from, target)) {
            return line.followers.push(line.packets, Box::new(then));
        }
        then();
    }

    pub(super) fn is_empty(&self) -> bool {
        lock(&self.0).is_empty()
    }
}

/// The count of one queue of parked packets. Dropping it gives up those that are left.
pub(super) struct Backlog {
    all: Backlogs,
    key: Key,
    packets: usize,
}

impl Backlog {
    pub(super) fn push(&mut self) {
        self.packets += 1;
        lock(&self.all.0).entry(self.key.clone()).or_default().packets += 1;
    }

    pub(super) fn advance(&mut self, packets: usize) {
        self.packets -= packets;
        let mut lines = lock(&self.all.0);
        let Some(line) = lines.get_mut(&self.key) else { return };
        line.packets -= packets;
        let due: Vec<_> = line.followers.advance(packets).collect();
        if line.packets == 0 {
            lines.remove(&self.key);
        }
        drop(lines);
        due.into_iter().for_each(|then| then());
    }
}

impl Drop for Backlog {
    fn drop(&mut self) {
        self.advance(self.packets);
    }
}
