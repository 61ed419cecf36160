//! The asks of this node that wait for an answer from another, and the way of an answer back to its asker.
//!
//! Each ask remembers the peer that it depends on, so that it fails as soon as that peer is lost. A node that passes a
//! request on tells the asker, and from then on the ask depends on the new node.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;

use super::codec::Payload;
use super::endpoint::Answer;
use super::name::{ActorId, Name};
use super::numbered::Numbered;
use super::packet::{Packet, REPLY, ReplyTo};
use super::protocol::Awaited;
use super::wire::{Ask, Frame};
use super::{Remote, endpoint};
use crate::{AskError, SendError, lock};

/// How many asks may wait. One more times the oldest out.
const ASKS_MAX: usize = 1 << 20;

/// Asks that nobody awaits any more are dropped each time the table has doubled, from this size on.
const SWEEP_AT_MIN: usize = 1024;

#[derive(Default)]
pub(super) struct Asks {
    waiting: Numbered<Waiting>,
    sweep_at: usize,
}

impl Asks {
    #[cold]
    fn sweep(&mut self) {
        self.waiting.remove_if(|_, waiting| !waiting.awaited.is_awaited());
        self.sweep_at = SWEEP_AT_MIN.max(2 * self.waiting.len());
    }
}

struct Waiting {
    peer: Option<Name>,
    /// From where to where the request has moved. Each node reports its own step, so later steps can be reported first.
    early_moves: Vec<(Name, Name)>,
    /// The target, if the asker named no node, and left the way to a service such as the cluster.
    #[cfg_attr(not(feature = "cluster"), expect(dead_code, reason = "only a cluster evicts nodes"))]
    routed_to: Option<Name>,
    awaited: Box<dyn Awaited>,
}

impl Waiting {
    /// More than a cluster ever passes a request on in a row.
    const EARLY_MOVES_MAX: usize = 32;

    fn note_move(&mut self, from: &Name, to: &Name) {
        self.early_moves.truncate(Self::EARLY_MOVES_MAX - 1);
        self.early_moves.push((from.clone(), to.clone()));
        self.follow_moves();
    }

    fn follow_moves(&mut self) {
        while let Some(next) = self.early_moves.iter().position(|(from, _)| self.peer.as_ref() == Some(from)) {
            self.peer = Some(self.early_moves.remove(next).1);
        }
    }
}

impl Remote {
    /// Keeps an asker's reply until the answer comes. `peer` is where the request goes, if that is known yet.
    #[inline]
    pub(super) fn await_answer(&self, awaited: Box<dyn Awaited>, peer: Option<Name>, target: &Name) -> ReplyTo {
        let mut asks = lock(&self.0.asks);
        if asks.waiting.len() >= asks.sweep_at {
            asks.sweep();
        }
        let oldest = if asks.waiting.len() == ASKS_MAX { asks.waiting.remove_oldest() } else { None };
        let request = asks.waiting.push(Waiting {
            early_moves: Vec::new(),
            routed_to: peer.is_none().then(|| target.clone()),
            peer,
            awaited,
        });
        drop(asks);
        if let Some(oldest) = oldest {
            oldest.awaited.finish(self, Err(AskError::TimedOut));
        }
        let name = Name::from_static(REPLY);
        ReplyTo { asker: ActorId { node: self.node().clone(), incarnation: self.incarnation(), name }, request }
    }

    /// The number of the packet's request, if this node is its asker.
    pub(super) fn own_request(&self, packet: &Packet) -> Option<u64> {
        let to = packet.reply_to.as_ref()?;
        (to.asker.incarnation == self.incarnation() && to.asker.node == self.node()).then_some(to.request)
    }

    /// Lets the asker of a packet know which node its ask depends on from now on.
    pub(crate) fn track(&self, node: &Name, packet: &Packet) {
        let Some(ReplyTo { asker, request }) = &packet.reply_to else { return };
        if self.own_request(packet).is_some() {
            self.depend_on(*request, node);
            return;
        }
        let is_passed_on = node != self.node() && node.len() <= endpoint::NODE_BYTES_MAX;
        if is_passed_on && asker.node != self.node() && self.second_wire(&asker.node).is_none() {
            let ask = Ask { incarnation: asker.incarnation, request: *request };
            endpoint::answer(self, &asker.node, Answer::Other(Box::new(Frame::Moved(ask, node.clone()))));
        }
    }

    fn depend_on(&self, request: u64, node: &Name) {
        if let Some(waiting) = lock(&self.0.asks).waiting.get_mut(request) {
            waiting.peer = Some(node.clone());
            waiting.follow_moves();
        }
    }

    /// The peer `from` has passed one of our requests on to `node`.
    pub(super) fn moved(&self, ask: Ask, from: &Name, node: &Name) {
        // The answer of a node on the second wire comes straight here, and that wire reports its own losses.
        let is_native_peer = node != self.node() && self.second_wire(node).is_none();
        let is_waiting = ask.incarnation == self.incarnation()
            && lock(&self.0.asks).waiting.get_mut(ask.request).map(|it| it.note_move(from, node)).is_some();
        if is_waiting && is_native_peer && !endpoint::want(self, node) {
            self.end_ask(ask.request, Err(SendError::ConnectionLost.into()));
        }
    }

    /// Answers a request that came as a [`Packet`], or fails it. It never waits.
    pub fn answer(&self, to: ReplyTo, answer: Result<Payload, AskError>) {
        self.answer_to(&to, answer);
    }

    #[inline]
    pub(super) fn answer_to(&self, to: &ReplyTo, answer: Result<Payload, AskError>) {
        let node = &to.asker.node;
        let ask = Ask { incarnation: to.asker.incarnation, request: to.request };
        let is_own = node.is(self.node());
        if !is_own && let Some(wire) = self.second_wire(node) {
            return wire.answer(to.clone(), answer);
        }
        match answer {
            Ok(payload) if payload.cost() > self.settings().message_bytes_max => {
                self.refuse_frame(node, Frame::Answer(ask, Ok(payload)), SendError::TooLarge);
            }
            Ok(payload) if is_own => self.answered_by_peer(ask, Ok(&payload)),
            Ok(payload) => endpoint::answer(self, node, Answer::Value(ask, payload)),
            Err(error) => self.send_failure(node, ask, error),
        }
    }

    /// Fails the ask of a node, which may be this one.
    pub(super) fn send_failure(&self, node: &str, ask: Ask, error: AskError) {
        if self.node() == node {
            self.answered_by_peer(ask, Err(error));
        } else {
            endpoint::answer(self, node, Answer::Other(Box::new(Frame::Answer(ask, Err(error)))));
        }
    }

    #[inline]
    pub(super) fn answered_by_peer(&self, ask: Ask, answer: Result<&Payload, AskError>) {
        if ask.incarnation == self.incarnation() {
            self.end_ask(ask.request, answer);
        } else {
            self.0.counters.late_answers.fetch_add(1, Relaxed);
        }
    }

    /// Ends an ask of this node.
    #[inline]
    fn end_ask(&self, request: u64, answer: Result<&Payload, AskError>) {
        let waiting = lock(&self.0.asks).waiting.remove(request);
        match waiting {
            Some(waiting) => waiting.awaited.finish(self, answer),
            None => drop(self.0.counters.late_answers.fetch_add(answer.is_ok().into(), Relaxed)),
        }
    }

    /// Fails the asks that depend on a node, except those whose requests have not been written.
    pub(super) fn fail_asks_except(&self, node: &Name, unsent: &BTreeSet<u64>) {
        self.fail_asks_if(|request, it| it.peer.as_ref() == Some(node) && !unsent.contains(&request));
    }

    /// Fails the asks that were routed to a node. Those whose askers named the node go on.
    #[cfg(feature = "cluster")]
    pub(crate) fn fail_asks_routed_to(&self, node: &str) {
        self.fail_asks_if(|_, it| it.routed_to.is_some() && it.peer.as_deref() == Some(node));
    }

    /// The node that has the oldest awaited request for a target that a service routes.
    #[cfg(feature = "cluster")]
    pub(crate) fn holder_of_request_for(&self, target: &Name) -> Option<Name> {
        // The table is locked meanwhile, and a request that is stuck is among the oldest.
        const SEARCHED_MAX: usize = 8_192;
        let is_match = |it: &&Waiting| it.routed_to.as_ref() == Some(target) && it.awaited.is_awaited();
        lock(&self.0.asks).waiting.iter().map(|(_, it)| it).take(SEARCHED_MAX).find(is_match)?.peer.clone()
    }

    pub(super) fn fail_all_asks(&self) {
        self.fail_asks_if(|_, _| true);
    }

    fn fail_asks_if(&self, is_lost: impl Fn(u64, &Waiting) -> bool) {
        let lost = lock(&self.0.asks).waiting.remove_if(is_lost);
        for waiting in lost {
            waiting.awaited.finish(self, Err(SendError::ConnectionLost.into()));
        }
    }
}
