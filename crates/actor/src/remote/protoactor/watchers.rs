//! The watches that Proto.Actor's nodes have of our actors.
//!
//! A watch lasts as long as the stream on which it came. When that ends, the watcher's own node fires it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use prost::Message;

use super::ProtoActor;
use super::batch::Who;
use super::messages::{self, About, Terminated, names, why};
use super::peers::Caller;
use crate::remote::{Name, Packet};
use crate::{SendError, Watch, lock};

/// How many watches are kept. One more fires at once, as if this node were gone.
const WATCHES_MAX: usize = 1 << 20;
/// The longest PID of a watcher.
const WATCHER_BYTES_MAX: usize = 1024;

#[derive(Default)]
pub(super) struct Watchers {
    /// By the caller's number, then by watcher and target. An entry is `None` while the local watch is being set up.
    by_caller: BTreeMap<u64, BTreeMap<(Who, Name), Option<Watch>>>,
    count: usize,
}

impl Watchers {
    /// The watch must be dropped without the lock.
    fn remove(&mut self, caller: &Caller, key: &(Who, Name)) -> Option<Option<Watch>> {
        self.by_caller.get_mut(&caller.number)?.remove(key).inspect(|_| self.count -= 1)
    }
}

impl ProtoActor {
    pub(super) fn add_watcher(&self, caller: &Arc<Caller>, packet: Packet) {
        let Some(key) = self.watcher_and_target(packet) else { return };
        caller.has_watched.store(true, Relaxed);
        let Some(pid) = self.remote.system().lookup(&key.1) else {
            return self.report_end(caller, key, why::NOT_FOUND);
        };
        let mut watchers = lock(&self.shared.watchers);
        if watchers.count == WATCHES_MAX {
            drop(watchers);
            self.remote.warn(format_args!("{} can't watch {pid}: there are {WATCHES_MAX} watches", caller.node));
            return self.report_end(caller, key, why::ADDRESS_TERMINATED);
        }
        let watches = watchers.by_caller.entry(caller.number).or_default();
        if watches.contains_key(&key) {
            return;
        }
        watches.insert(key.clone(), None);
        watchers.count += 1;
        drop(watchers);
        let wire = self.clone();
        let own_caller = caller.clone();
        let own_key = key.clone();
        let mut watch = Some(pid.watch(move |_| {
            let entry = lock(&wire.shared.watchers).remove(&own_caller, &own_key);
            if entry.is_some() {
                wire.report_end(&own_caller, own_key, why::STOPPED);
            }
        }));
        // The entry is gone if the actor has ended meanwhile.
        let mut watchers = lock(&self.shared.watchers);
        if let Some(entry) = watchers.by_caller.get_mut(&caller.number).and_then(|watches| watches.get_mut(&key)) {
            std::mem::swap(entry, &mut watch);
        }
    }

    pub(super) fn remove_watcher(&self, caller: &Caller, packet: Packet) {
        let watch = self.watcher_and_target(packet).map(|key| lock(&self.shared.watchers).remove(caller, &key));
        drop(watch);
    }

    pub(super) fn forget_watchers(&self, caller: &Caller) {
        let mut watchers = lock(&self.shared.watchers);
        let watches = watchers.by_caller.remove(&caller.number).unwrap_or_default();
        watchers.count -= watches.len();
        drop(watchers);
    }

    /// Reads a `Watch` or an `Unwatch`, or refuses it.
    fn watcher_and_target(&self, packet: Packet) -> Option<(Who, Name)> {
        let body = Some(&*packet.payload.body).filter(|body| body.len() <= WATCHER_BYTES_MAX);
        let Some(watcher) = body.and_then(|body| About::decode(body).ok()?.pid) else {
            self.remote.refuse(packet, SendError::Undecodable);
            return None;
        };
        Some((watcher.into(), packet.target))
    }

    fn report_end(&self, caller: &Caller, (watcher, target): (Who, Name), why: i32) {
        let terminated = Terminated { who: Some(self.pid_here(&target)), why };
        self.answer(caller.reply_to(watcher), messages::payload(names::TERMINATED, &terminated));
    }
}
