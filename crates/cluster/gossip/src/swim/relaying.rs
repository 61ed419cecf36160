//! Probing a member on another member's behalf.
//!
//! If it does not answer us either, we send a nack and then probe it ourselves, over a stream as well. So within a
//! second of the first accusation, others have either confirmed it or not. Memberlist leaves that to the random probes
//! of the next seconds.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use super::Swim;
use super::probing::Stage;
use crate::wire::message::{IndirectPing, Message, Name};

/// The maximum number of pings on behalf of others in progress. Beyond it, requests are ignored.
const RELAYS_MAX: usize = 128;

struct Relay {
    /// The sequence number of our ping.
    sequence: u32,
    /// The sequence number of the request.
    requested: u32,
    /// Where the answer goes.
    requester: SocketAddr,
    node: Name,
    wants_nack: bool,
    due: Duration,
}

/// The pings on behalf of others, the oldest first.
#[derive(Default)]
pub(super) struct Relays {
    running: VecDeque<Relay>,
}

impl Relays {
    pub(super) fn due(&self) -> Option<Duration> {
        self.running.front().map(|relay| relay.due)
    }
}

impl Swim {
    pub(super) fn hear_indirect_ping(&mut self, from: SocketAddr, request: &IndirectPing) {
        // We ping only members, at their known addresses, so nobody can make us send packets elsewhere.
        let place = self.table.find(&request.node).filter(|_| request.node != self.me.node);
        let Some(target) = place.map(|place| self.table.get(place).profile.clone()) else {
            self.counters.refused += 1;
            return;
        };
        let requester = request.source.as_ref().map_or(from, |source| source.address);
        // The member has moved. Its answer from the new address would keep the old one alive for the requester.
        if target.address != request.target {
            if request.wants_nack {
                self.send(requester, vec![Message::Nack { sequence: request.sequence }]);
            }
            return;
        }
        if self.relays.running.len() >= RELAYS_MAX {
            return;
        }
        let sequence = self.probes.next_sequence();
        let ping = self.ping(sequence, &target);
        self.send(target.address, vec![ping]);
        self.relays.running.push_back(Relay {
            sequence,
            requested: request.sequence,
            requester,
            node: target.node.clone(),
            wants_nack: request.wants_nack,
            // Before the requester times out, or the answer would be too late.
            due: self.clock.now() + self.config.probe_timeout * 3 / 5,
        });
    }

    /// Passes on an answer, if it is to one of these pings.
    pub(super) fn relay_ack(&mut self, sequence: u32) {
        let at = self.relays.running.iter().position(|relay| relay.sequence == sequence);
        if let Some(relay) = at.and_then(|at| self.relays.running.remove(at)) {
            let ack = Message::Ack { sequence: relay.requested, payload: bytes::Bytes::new() };
            self.send(relay.requester, vec![ack]);
        }
    }

    /// Sends nacks for the pings that timed out.
    pub(super) fn end_relays(&mut self) {
        let now = self.clock.now();
        while let Some(relay) = self.relays.running.pop_front_if(|relay| relay.due <= now) {
            if relay.wants_nack {
                self.send(relay.requester, vec![Message::Nack { sequence: relay.requested }]);
            }
            self.form_opinion(&relay.node);
        }
    }

    fn form_opinion(&mut self, node: &str) {
        let Some(place) = self.table.find(node) else { return };
        let entry = self.table.get(place);
        // Datagrams alone get lost too often for an opinion that others count on.
        let is_possible = entry.is_present() && entry.profile.answers_streams();
        if is_possible && self.suspicions.wants_confirmation(node) {
            self.probe(place, Stage::SecondOpinion);
        }
    }
}
