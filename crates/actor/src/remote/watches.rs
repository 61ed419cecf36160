//! Watches across nodes, in both directions, and what the other signals do.
//!
//! A watch fires exactly once: with the actor's own reason, or with `Unreachable` when the session with its node ends.

use std::collections::{BTreeMap, BTreeSet};

use super::name::{ActorId, Name};
use super::packet::Signal;
use super::{Remote, endpoint};
use crate::failure::caught;
use crate::{DeadLetter, Pid, Reason, SendError, Watch, Watcher, lock};

/// How many watches a node keeps in each direction. One more fires at once, with `Unreachable`.
const WATCHES_MAX: usize = 1 << 20;

/// No actor has a longer name. A signal with one could be over the peer's size limit, and would then end the session.
const TARGET_BYTES_MAX: usize = 2048;

/// A peer, and the watching node's number for a watch.
type WatchKey = (Name, u64);

pub(super) struct Watches {
    /// Ours, of actors on other nodes.
    watching: BTreeMap<WatchKey, Watcher>,
    /// Those of other nodes, of our actors. An entry is `None` while the local watch is being set up.
    watched: BTreeMap<WatchKey, Option<Watch>>,
    last_number: u64,
}

impl Watches {
    /// Numbers start at random, so that a report that was meant for an earlier incarnation matches nothing.
    pub(super) fn new(random: u64) -> Self {
        Self { watching: BTreeMap::new(), watched: BTreeMap::new(), last_number: random >> 16 }
    }
}

impl Remote {
    pub(super) fn watch(&self, actor: &ActorId, watcher: Watcher) -> u64 {
        let mut watches = lock(&self.0.watches);
        watches.last_number += 1;
        let watch = watches.last_number;
        if watches.watching.len() == WATCHES_MAX {
            drop(watches);
            self.warn(format_args!("can't watch {actor}: this node has {WATCHES_MAX} watches already"));
            self.fire(watcher, Reason::Unreachable);
            return watch;
        }
        watches.watching.insert((actor.node.clone(), watch), watcher);
        drop(watches);
        self.signal(&actor.node, Signal::Watch { watch, target: actor.name.clone(), incarnation: actor.incarnation });
        watch
    }

    pub(super) fn unwatch(&self, actor: &ActorId, watch: u64) {
        let watcher = lock(&self.0.watches).watching.remove(&(actor.node.clone(), watch));
        if watcher.is_some() {
            self.signal(&actor.node, Signal::Unwatch { watch, target: actor.name.clone() });
        }
    }

    fn fire(&self, watcher: Watcher, reason: Reason) {
        if let Err(failure) = caught(|| watcher(reason)) {
            self.warn(format_args!("a watcher failed: {failure}"));
        }
    }

    /// Sends a signal to a node, which may be this one.
    pub(super) fn signal(&self, node: &Name, signal: Signal) {
        if signal.target().is_some_and(|target| target.len() > TARGET_BYTES_MAX) {
            self.refuse_signal(node, signal);
        } else if node == self.node() {
            self.signalled(node, signal);
        } else if let Some(wire) = self.second_wire(node) {
            wire.signal(node, signal);
        } else if let Err(signal) = endpoint::signal(self, node, signal) {
            self.refuse_signal(node, signal);
        }
    }

    /// Gives up a signal that was on its way to `node`.
    pub(crate) fn refuse_signal(&self, node: &Name, signal: Signal) {
        let (target, kind) = match signal {
            Signal::Watch { watch, .. } => return self.terminated(node, watch, Reason::Unreachable),
            Signal::Stop { target, .. } => (target, "$stop"),
            Signal::Kill { target, .. } => (target, "$kill"),
            // The session ends, and with it the watch on both nodes.
            Signal::Unwatch { .. } | Signal::Terminated { .. } => return,
        };
        self.system().dead_letter(DeadLetter::new(format_args!("{node}/{target}"), kind, SendError::Unreachable));
    }

    /// Carries out a signal from a node.
    pub(crate) fn signalled(&self, node: &Name, signal: Signal) {
        let find = |target: Name, incarnation| self.system().lookup(&target).filter(|_| self.is_meant(incarnation));
        match signal {
            Signal::Watch { watch, target, incarnation } => match find(target, incarnation) {
                Some(pid) => self.watch_for(node, watch, &pid),
                None => self.signal(node, Signal::Terminated { watch, reason: Reason::NotFound }),
            },
            Signal::Unwatch { watch, .. } => {
                let local = lock(&self.0.watches).watched.remove(&(node.clone(), watch));
                drop(local);
            }
            Signal::Terminated { watch, reason } => self.terminated(node, watch, reason),
            Signal::Stop { target, incarnation } => find(target, incarnation).iter().for_each(Pid::stop),
            Signal::Kill { target, incarnation } => find(target, incarnation).iter().for_each(Pid::kill),
        }
    }

    fn terminated(&self, node: &Name, watch: u64, reason: Reason) {
        let watcher = lock(&self.0.watches).watching.remove(&(node.clone(), watch));
        if let Some(watcher) = watcher {
            self.fire(watcher, reason);
        }
    }

    /// Watches a local actor on behalf of a node.
    fn watch_for(&self, node: &Name, watch: u64, pid: &Pid) {
        let key = (node.clone(), watch);
        let mut watches = lock(&self.0.watches);
        if watches.watched.len() == WATCHES_MAX {
            drop(watches);
            self.warn(format_args!("{node} can't watch {pid}: other nodes have {WATCHES_MAX} watches here already"));
            return self.signal(node, Signal::Terminated { watch, reason: Reason::Unreachable });
        }
        watches.watched.entry(key.clone()).or_default();
        drop(watches);
        let (remote, own_key) = (self.clone(), key.clone());
        let mut local = Some(pid.watch(move |terminated| {
            let entry = lock(&remote.0.watches).watched.remove(&own_key);
            if entry.is_some() {
                remote.signal(&own_key.0, Signal::Terminated { watch, reason: terminated.reason });
            }
        }));
        // The entry is gone if the actor has ended meanwhile. Whatever is left in `local` is dropped without the lock.
        if let Some(entry) = lock(&self.0.watches).watched.get_mut(&key) {
            std::mem::swap(entry, &mut local);
        }
    }

    /// Whether this node watches an actor of the other, or the reverse.
    pub(super) fn has_watches_with(&self, node: &Name) -> bool {
        let (range, watches) = ((node.clone(), 0)..=(node.clone(), u64::MAX), lock(&self.0.watches));
        watches.watching.range(range.clone()).next().is_some() || watches.watched.range(range).next().is_some()
    }

    /// Ends the watches between this node and another, except ours that it has not been sent yet.
    pub(super) fn end_watches_except(&self, node: &Name, unsent: &BTreeSet<u64>) {
        let range = (node.clone(), 0)..=(node.clone(), u64::MAX);
        let mut watches = lock(&self.0.watches);
        let theirs: Vec<_> = watches.watched.extract_if(range.clone(), |_, _| true).collect();
        let ours: Vec<_> = watches.watching.extract_if(range, |(_, watch), _| !unsent.contains(watch)).collect();
        drop(watches);
        drop(theirs);
        ours.into_iter().for_each(|(_, watcher)| self.fire(watcher, Reason::Unreachable));
    }
}
