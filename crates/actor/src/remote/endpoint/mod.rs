//! The endpoints of a node: one for each peer, with one task and at most one connection.
//!
//! - [`machine`] decides when to dial and when to give up; [`outbox`], [`inbox`], [`signals`] and [`tells`] hold what
//!   waits. These five know no socket and no task.
//! - [`driver`] is the task. It runs a [`handshake`], and then a [`connection`] over a [`framed`] stream.
//! - This file has what the task shares with senders, and the table of endpoints.
//!
//! No lock is held while a user's code runs, and no two locks of an endpoint are held at once.

#![allow(clippy::result_large_err, reason = "what can't be queued is given back, and a box would cost more")]

mod connection;
mod driver;
mod framed;
mod handshake;
mod inbox;
mod machine;
mod outbox;
mod queue;
mod signals;
mod tells;
mod ticket;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Waker;

use futures_util::FutureExt;
use tokio::sync::Notify;

use self::driver::Driver;
use self::handshake::Offer;
#[cfg(feature = "protoactor")]
pub(super) use self::handshake::dial;
pub(super) use self::handshake::listen;
use self::inbox::Inbox;
use self::outbox::{Admission, Outbox};
pub(super) use self::outbox::{Answer, Lane};
use self::ticket::Ticket;
use super::Remote;
use super::name::Name;
use super::network::Stream;
use super::packet::{Packet, Signal};
use super::status::PeerStatus;
use super::streak::Streak;
use crate::failure::guarded;
use crate::{Delivery, SendError, lock};

/// How many peers a node has at most. An endpoint without a session is removed after `peer_timeout`. When all
/// places are taken, a newcomer gets that of a peer that is down and [holds nothing](Peer::retire_if_idle).
const PEERS_MAX: usize = 4096;

/// How many of them may be known only by [hearsay](Source::Hearsay). So invented askers can't crowd out real peers.
const STRANGERS_MAX: usize = 256;

/// How many connections from one peer may wait for its task. One more ends the oldest: a node that wakes from a
/// freeze finds all the dials that its peer has given up.
const OFFERS_MAX: usize = 4;

/// The longest name of a node: a host name, a colon and a port.
pub(super) const NODE_BYTES_MAX: usize = 253 + 6;

/// All endpoints of a node.
#[derive(Default)]
pub(super) struct Endpoints {
    table: Mutex<Table>,
    /// Notified when an endpoint has been removed.
    removed: Notify,
}

#[derive(Default)]
struct Table {
    peers: BTreeMap<Name, Arc<Peer>>,
    /// The peers that are known by hearsay and have not been connected yet.
    strangers: BTreeSet<Name>,
    is_closed: bool,
}

/// Where the name of a peer comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    /// From this node's program, or from the peer itself.
    FirstHand,
    /// Another node may have named it, as an asker or as the place to which a request has moved.
    Hearsay,
}

/// What the task of an endpoint shares with everybody else.
struct Peer {
    node: Name,
    shared: Mutex<Shared>,
    inbox: Mutex<Inbox>,
}

#[derive(Default)]
struct Shared {
    outbox: Outbox,
    offers: VecDeque<Offer>,
    stage: Stage,
    /// A connection is wanted even though the outbox is empty.
    is_wanted: bool,
    /// The last dial or connection has failed.
    is_down: bool,
    have_blocks_changed: bool,
    /// The peer's incarnation, while there is a connection.
    incarnation: Option<u64>,
    /// Taken by the first who wakes the task, so that the others of a batch don't.
    waker: Option<Waker>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    #[default]
    Serving,
    /// The node shuts down. The endpoint says goodbye when its outbox is empty.
    Draining,
    /// It says goodbye now.
    Leaving,
    /// It takes nothing more, and has left the table or is about to.
    Retired,
}

thread_local! {
    /// The endpoint that this thread has used last, after the address of its node. It spares most messages the table.
    /// An endpoint retires before its node is freed, so an address that is used again does no harm.
    static LAST_USED: Cell<Option<(usize, Arc<Peer>)>> = const { Cell::new(None) };
}

/// Unlocks, and then wakes the task.
#[inline]
fn wake(mut shared: MutexGuard<'_, Shared>) {
    let waker = shared.waker.take();
    drop(shared);
    waker.into_iter().for_each(Waker::wake);
}

/// Calls `change` on the endpoint of a node, and wakes its task. Starts the endpoint if there is none. Gives `item`
/// back if there can't be one.
#[inline(always)]
fn update<I, T>(
    remote: &Remote,
    node: &str,
    source: Source,
    item: I,
    change: impl FnOnce(&Arc<Peer>, &mut Shared, I) -> T,
) -> Result<T, I> {
    let owner = Arc::as_ptr(&remote.0).addr();
    while let Some(peer) = take_last_used(owner, node).or_else(|| find_or_start(remote, node, source)) {
        let mut shared = lock(&peer.shared);
        if shared.stage != Stage::Retired {
            let outcome = change(&peer, &mut shared, item);
            wake(shared);
            LAST_USED.try_with(|it| it.set(Some((owner, peer)))).ok();
            return Ok(outcome);
        }
        drop(shared);
        remote.0.endpoints.remove(&peer);
    }
    Err(item)
}

#[inline(always)]
fn take_last_used(owner: usize, node: &str) -> Option<Arc<Peer>> {
    let (its_owner, peer) = LAST_USED.try_with(Cell::take).ok()??;
    (its_owner == owner && peer.node == node).then_some(peer)
}

fn find_or_start(remote: &Remote, node: &str, source: Source) -> Option<Arc<Peer>> {
    let mut table = loop {
        let table = lock(&remote.0.endpoints.table);
        if let Some(peer) = table.peers.get(node) {
            return Some(peer.clone());
        }
        let is_one_stranger_too_many = source == Source::Hearsay && table.strangers.len() == STRANGERS_MAX;
        if table.is_closed || is_one_stranger_too_many || node.len() > NODE_BYTES_MAX {
            return None;
        }
        if table.peers.len() < PEERS_MAX {
            break table;
        }
        drop(table);
        let idle = remote.0.endpoints.all().into_iter().find(|peer| peer.retire_if_idle(remote))?;
        remote.0.endpoints.remove(&idle);
    };
    if source == Source::Hearsay {
        table.strangers.insert(node.into());
    }
    let shared = Shared { outbox: Outbox::new(remote.settings()), ..Shared::default() };
    let inbox = Mutex::new(Inbox::new(remote.settings()));
    let peer = Arc::new(Peer { node: node.into(), shared: Mutex::new(shared), inbox });
    table.peers.insert(peer.node.clone(), peer.clone());
    drop(table);
    remote.spawn_lasting_task(Driver::start(remote.clone(), peer.clone()));
    Some(peer)
}

/// Queues a packet for a node.
pub(super) fn send(remote: &Remote, node: &str, lane: Lane, packet: Packet, cost: usize) -> Delivery {
    let refuse = |packet, reason| Delivery::done(Err(remote.refuse_for(node, packet, reason)));
    let offered = update(remote, node, Source::FirstHand, packet, |peer, shared, packet| {
        match shared.outbox.offer(lane, packet, cost) {
            Admission::Queued => Ok(Delivery::done(Ok(()))),
            Admission::Full(packet) => Err(packet),
            Admission::Waiting(number, target, admission) => {
                Ok(Delivery::waiting(Ticket { remote: remote.clone(), peer: peer.clone(), number, target, admission }))
            }
        }
    });
    match offered {
        Ok(Ok(delivery)) => delivery,
        Ok(Err(packet)) => refuse(*packet, SendError::Full),
        Err(packet) => refuse(packet, SendError::Unreachable),
    }
}

/// Queues an answer, or a notice that an ask has moved.
pub(super) fn answer(remote: &Remote, node: &str, answer: Answer) {
    match update(remote, node, Source::Hearsay, answer, |_, shared, answer| shared.outbox.push_answer(answer)) {
        Ok(Ok(())) => {}
        Ok(Err(frame)) => remote.refuse_frame(node, *frame, SendError::Full),
        Err(answer) => remote.refuse_frame(node, answer.into_frame(), SendError::Unreachable),
    }
}

/// Queues a signal, or gives it back. It follows the packets that are queued for the target `after`.
pub(super) fn signal(remote: &Remote, node: &str, signal: Signal, after: Option<Name>) -> Result<(), Signal> {
    update(remote, node, Source::FirstHand, signal, |_, shared, signal| match after {
        Some(target) => shared.outbox.push_signal_after(target, signal),
        None => shared.outbox.signals.push(signal),
    })?
}

/// Connects to a node if need be, so that its loss is noticed. False if that is impossible.
pub(super) fn want(remote: &Remote, node: &str) -> bool {
    update(remote, node, Source::Hearsay, (), |_, shared, ()| shared.is_wanted = true).is_ok()
}

/// Hands an accepted connection to its endpoint, or gives it back with the reason.
fn offer(remote: &Remote, offer: Offer) -> Result<(), (Box<dyn Stream>, &'static str)> {
    let node = offer.hello.from.clone();
    let offered = update(remote, &node, Source::FirstHand, offer, |_, shared, offer| {
        if shared.offers.len() == OFFERS_MAX {
            shared.offers.pop_front();
        }
        shared.offers.push_back(offer);
    });
    offered.map_err(|offer| (offer.stream, "the node is shutting down, or has too many peers"))
}

impl Endpoints {
    fn all(&self) -> Vec<Arc<Peer>> {
        lock(&self.table).peers.values().cloned().collect()
    }

    fn remove(&self, peer: &Arc<Peer>) {
        let mut table = lock(&self.table);
        if table.peers.get(&peer.node).is_some_and(|listed| Arc::ptr_eq(listed, peer)) {
            table.peers.remove(&peer.node);
            table.strangers.remove(&peer.node);
        }
        drop(table);
        self.removed.notify_waiters();
    }

    pub(super) fn statuses(&self) -> Vec<PeerStatus> {
        let status = |peer: Arc<Peer>| {
            let parked_bytes = lock(&peer.inbox).bytes();
            let Shared { incarnation, outbox, .. } = &*lock(&peer.shared);
            PeerStatus {
                node: peer.node.clone(),
                incarnation: *incarnation,
                queued_bytes: outbox.bytes(),
                parked_bytes,
            }
        };
        self.all().into_iter().map(status).collect()
    }

    /// Whether the last dial or connection has failed. If so, another dial follows.
    pub(super) fn is_down(&self, node: &str) -> bool {
        let Some(peer) = lock(&self.table).peers.get(node).cloned() else { return false };
        let mut shared = lock(&peer.shared);
        let is_down = shared.is_down;
        if is_down && !std::mem::replace(&mut shared.is_wanted, true) {
            wake(shared);
        }
        is_down
    }

    /// Makes the endpoint of a node, if there is one, look at the blocks.
    pub(super) fn check_blocks(&self, node: &str) {
        let Some(peer) = lock(&self.table).peers.get(node).cloned() else { return };
        let mut shared = lock(&peer.shared);
        shared.have_blocks_changed = true;
        wake(shared);
    }

    /// The peers for which messages or answers are queued, or which have yet to acknowledge a signal.
    pub(super) fn unflushed(&self) -> Vec<Name> {
        let is_unflushed = |peer: &Arc<Peer>| {
            let shared = lock(&peer.shared);
            shared.outbox.has_messages() || !(shared.is_down || shared.outbox.signals.is_empty())
        };
        self.all().into_iter().filter(is_unflushed).map(|peer| peer.node.clone()).collect()
    }

    /// Sends what is queued, says goodbye to all peers, and waits for that.
    pub(super) async fn drain(&self) {
        self.end(Stage::Draining).await;
    }

    /// Says goodbye to all peers at once, and waits for that.
    pub(super) async fn leave(&self) {
        self.end(Stage::Leaving).await;
    }

    async fn end(&self, stage: Stage) {
        lock(&self.table).is_closed = true;
        for peer in self.all() {
            let mut shared = lock(&peer.shared);
            shared.stage = shared.stage.max(stage);
            wake(shared);
        }
        loop {
            let removed = self.removed.notified();
            if lock(&self.table).peers.is_empty() {
                return;
            }
            removed.await;
        }
    }
}

impl Peer {
    /// Retires the endpoint if it is down, and no message, signal, connection or watch depends on it.
    fn retire_if_idle(&self, remote: &Remote) -> bool {
        let is_idle = |shared: &Shared| {
            let is_needed = shared.is_wanted || !shared.outbox.is_empty() || !shared.offers.is_empty();
            shared.stage == Stage::Serving && shared.is_down && !is_needed
        };
        // The first look spares most peers the other locks.
        if !is_idle(&lock(&self.shared)) {
            return false;
        }
        let has_parked = lock(&self.inbox).bytes() > 0;
        if has_parked || remote.has_watches_with(&self.node) {
            return false;
        }
        let mut shared = lock(&self.shared);
        let retires = is_idle(&shared);
        if retires {
            shared.stage = Stage::Retired;
            wake(shared);
        }
        retires
    }

    /// Delivers a packet, if it continues the streak.
    #[inline(always)]
    fn continue_streak(
        self: &Arc<Self>,
        remote: &Remote,
        packet: &Packet,
        cost: usize,
        streak: &mut Option<Streak>,
    ) -> bool {
        let Some(delivery) = streak.as_ref().and_then(|streak| remote.deliver_in(streak, packet)) else { return false };
        self.park_if_waiting(remote, delivery, &packet.payload.type_name, cost, streak);
        true
    }

    /// Delivers any other packet from the peer, or parks it.
    fn receive(self: &Arc<Self>, remote: &Remote, packet: Packet, cost: usize, streak: &mut Option<Streak>) {
        let Some(packet) = lock(&self.inbox).follow(packet, cost) else { return };
        if streak.as_ref().is_none_or(|streak| streak.target != packet.target) {
            *streak = Some(Streak::new(packet.target.clone()));
        }
        let type_name = packet.payload.type_name.clone();
        self.park_if_waiting(remote, remote.deliver(&self.node, packet), &type_name, cost, streak);
    }

    /// A delivery that has to wait ends its streak.
    #[inline(always)]
    fn park_if_waiting(
        self: &Arc<Self>,
        remote: &Remote,
        delivery: Delivery,
        type_name: &Name,
        cost: usize,
        streak: &mut Option<Streak>,
    ) {
        if let Some(Streak { target, .. }) = streak.take_if(|_| delivery.outcome().is_none()) {
            let backlog = remote.0.backlogs.open(&self.node, &target);
            lock(&self.inbox).park(target.clone(), cost, backlog);
            remote.spawn_task(self.clone().unpark(remote.clone(), target, type_name.clone(), delivery));
        }
    }

    fn receive_urgent(self: &Arc<Self>, remote: &Remote, packet: Packet, streak: &mut Option<Streak>) {
        let cost = packet.cost();
        let has_room = lock(&self.inbox).has_room_for_urgent();
        if has_room {
            if !self.continue_streak(remote, &packet, cost, streak) {
                self.receive(remote, packet, cost, streak);
            }
        } else {
            remote.refuse(packet, SendError::Full);
        }
    }

    /// Delivers what is parked for one target, as fast as it takes it.
    async fn unpark(self: Arc<Self>, remote: Remote, target: Name, mut type_name: Name, mut delivery: Delivery) {
        loop {
            // A failed delivery has reported its own dead letter.
            if let Err(failure) = guarded(|| delivery.map(Ok)).await {
                remote.report_panic(&target, &type_name, &failure);
            }
            let (next, has_news) = lock(&self.inbox).advance(&target);
            if has_news {
                wake(lock(&self.shared));
            }
            let Some(packet) = next else { return };
            type_name = packet.payload.type_name.clone();
            delivery = remote.deliver(&self.node, packet);
        }
    }
}
