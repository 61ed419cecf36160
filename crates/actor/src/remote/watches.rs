//! Watches across nodes, in both directions, and what the other signals do.
//!
//! A watch fires exactly once: with the actor's own reason, or with `Unreachable` when the session with its node ends.
//! If the watcher is an actor, it fires after the messages for that actor. The watched node holds the report back until
//! it has written them, and the watching node until they are in the mailbox.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Weak;

use super::name::{ActorId, Name};
use super::packet::{Signal, TARGET_BYTES_MAX};
use super::{Remote, endpoint};
use crate::failure::caught;
use crate::{DeadLetter, Pid, Reason, SendError, Watch, Watcher, lock};

/// How many watches a node keeps in each direction. One more fires at once, with `Unreachable`.
const WATCHES_MAX: usize = 1 << 20;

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
    /// Watches on behalf of the local actor with this name.
    pub(super) fn watch_as(&self, actor: &ActorId, name: Name, watcher: Watcher) -> u64 {
        let backlogs = self.0.backlogs.clone();
        let node = actor.node.clone();
        let target = name.clone();
        self.watch(actor, Some(name), Box::new(move |reason| backlogs.after(node, target, || watcher(reason))))
    }

    pub(super) fn watch(&self, actor: &ActorId, name: Option<Name>, watcher: Watcher) -> u64 {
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
        let target = actor.name.clone();
        let incarnation = actor.incarnation;
        self.signal(&actor.node, Signal::Watch { watch, target, incarnation, watcher: name });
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
        self.signal_after(node, signal, None);
    }

    /// Sends a signal after the packets that are queued for a target. The second wire keeps all in order anyway.
    fn signal_after(&self, node: &Name, signal: Signal, after: Option<Name>) {
        if signal.target().is_some_and(|target| target.len() > TARGET_BYTES_MAX) {
            self.refuse_signal(node, signal);
        } else if node == self.node() {
            self.signalled(node, signal);
        } else if let Some(wire) = self.second_wire(node) {
            wire.signal(node, signal);
        } else if let Err(signal) = endpoint::signal(self, node, signal, after) {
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
            Signal::Watch { watch, target, incarnation, watcher } => match find(target, incarnation) {
                Some(pid) => self.watch_for(node, watch, &pid, watcher),
                None => self.report_end(node, Signal::Terminated { watch, reason: Reason::NotFound }, watcher),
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

    /// The messages for a virtual actor may take a longer way than the signal, so the cluster has to confirm them.
    fn report_end(&self, node: &Name, terminated: Signal, watcher: Option<Name>) {
        let cluster = self.tables().virtual_actors.as_ref().and_then(Weak::upgrade);
        let Some(arrival) = cluster.and_then(|cluster| cluster.arrival(watcher.as_ref()?)) else {
            return self.signal_after(node, terminated, watcher);
        };
        let remote = self.clone();
        let node = node.clone();
        self.spawn_task(async move {
            arrival.await;
            remote.signal_after(&node, terminated, watcher);
        });
    }

    /// Watches a local actor on behalf of a node.
    fn watch_for(&self, node: &Name, watch: u64, pid: &Pid, watcher: Option<Name>) {
        let key = (node.clone(), watch);
        let mut watches = lock(&self.0.watches);
        if watches.watched.len() == WATCHES_MAX {
            drop(watches);
            self.warn(format_args!("{node} can't watch {pid}: other nodes have {WATCHES_MAX} watches here already"));
            return self.signal(node, Signal::Terminated { watch, reason: Reason::Unreachable });
        }
        watches.watched.entry(key.clone()).or_default();
        drop(watches);
        let remote = self.clone();
        let own_key = key.clone();
        let mut local = Some(pid.watch(move |terminated| {
            let entry = lock(&remote.0.watches).watched.remove(&own_key);
            if entry.is_some() {
                remote.report_end(&own_key.0, Signal::Terminated { watch, reason: terminated.reason }, watcher);
            }
        }));
        // The entry is gone if the actor has ended meanwhile. Whatever is left in `local` is dropped without the lock.
        if let Some(entry) = lock(&self.0.watches).watched.get_mut(&key) {
            std::mem::swap(entry, &mut local);
        }
    }

    /// Whether this node watches an actor of the other, or the reverse.
    pub(super) fn has_watches_with(&self, node: &Name) -> bool {
        let range = (node.clone(), 0)..=(node.clone(), u64::MAX);
        let watches = lock(&self.0.watches);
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
