//! Probing members to detect failures.
//!
//! Every half probe interval, this member probes a peer, alternating between the next in a random order and a
//! neighbour. A peer that does not answer in time is pinged over a stream, in case a datagram was lost, and then
//! indirectly. If there is still no answer by the end of the interval, it becomes a suspect.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::effect::{Effect, Event};
use super::member::Profile;
use super::neighbours::Side;
use super::random::{Order, Random};
use super::{Presence, Swim};
use crate::wire::message::{Claim, Condition, IndirectPing, Message, Ping, Source};

/// The maximum number of probes in progress. Usually there are one or two; there are more if many members fail and
/// others want a second opinion.
const PROBES_MAX: usize = 64;

/// How many others are asked to reach a member that does not answer, as in memberlist.
const HELPERS: usize = 3;

/// The stage of a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The member was pinged with a datagram.
    Direct,
    /// It was also pinged over a stream.
    ByStream,
    /// Others were asked to reach it.
    ThroughOthers,
    /// Another member could not reach it, so we pinged it both ways in parallel.
    SecondOpinion,
}

struct Probe {
    sequence: u32,
    target: Arc<Profile>,
    incarnation: u32,
    stage: Stage,
    sent: Duration,
    /// The clock's absences when it was sent.
    absent: Duration,
    /// When this stage is over.
    due: Duration,
    /// When the last stage is over.
    end: Duration,
    /// The indirect probers that have not sent a nack.
    silent_helpers: u32,
    /// Whether any of them supports nacks.
    has_helpers: bool,
}

/// The probes in progress, and whose turn is next.
pub(super) struct Probes {
    running: Vec<Probe>,
    next_turn: Duration,
    turn: u32,
    order: Order,
    /// The last ping's sequence number.
    sequence: u32,
}

impl Probes {
    pub(super) fn new(first_turn: Duration, random: &mut Random) -> Self {
        // A random number, so that answers to this member's previous run match no probe.
        Self { running: Vec::new(), next_turn: first_turn, turn: 0, order: Order::default(), sequence: random.small() }
    }

    pub(super) fn next_sequence(&mut self) -> u32 {
        self.sequence = self.sequence.wrapping_add(1);
        self.sequence
    }

    /// When the next stage of a probe is over.
    pub(super) fn due(&self) -> Option<Duration> {
        self.running.iter().map(|probe| probe.due).min()
    }

    pub(super) fn next_turn(&self) -> Duration {
        self.next_turn
    }

    fn take(&mut self, sequence: u32) -> Option<Probe> {
        let at = self.running.iter().position(|probe| probe.sequence == sequence)?;
        Some(self.running.swap_remove(at))
    }
}

impl Swim {
    /// Probes the next member, if it is time.
    pub(super) fn take_turn(&mut self) {
        let now = self.clock.now();
        if now < self.probes.next_turn || self.is_alone() || self.presence != Presence::Here {
            return;
        }
        self.counters.degraded_probes += u64::from(self.health.score() > 0);
        self.probes.next_turn = now + self.health.stretch(self.config.probe_interval) / 2;
        self.probes.turn = self.probes.turn.wrapping_add(1);
        let place = match self.probes.turn % 4 {
            1 => self.neighbour(Side::After),
            3 => self.neighbour(Side::Before),
            _ => self.next_in_order(),
        };
        if let Some(place) = place {
            self.probe(place, Stage::Direct);
        }
    }

    fn neighbour(&mut self, side: Side) -> Option<usize> {
        let node = self.neighbours.get(side, &self.table)?;
        self.table.find(node)
    }

    fn next_in_order(&mut self) -> Option<usize> {
        // There are fewer than MEMBERS_MAX.
        let count = self.table.present() as u32;
        // This member may be the last of one round and the first of the next.
        let mut places = (0..3).map(|_| self.probes.order.next(count, &mut self.random) as usize);
        places.find(|&place| !Arc::ptr_eq(&self.table.get(place).profile, &self.me))
    }

    pub(super) fn probe(&mut self, place: usize, stage: Stage) {
        let entry = self.table.get(place);
        let target = entry.profile.clone();
        let incarnation = entry.incarnation;
        let condition = entry.condition;
        if self.probes.running.iter().any(|probe| probe.target.node == target.node) {
            return;
        }
        if self.probes.running.len() >= PROBES_MAX {
            return;
        }
        let now = self.clock.now();
        let sequence = self.probes.next_sequence();
        let mut messages = vec![self.ping(sequence, &target)];
        if condition == Condition::Suspect {
            // It should be the first to know, so that it can refute the suspicion.
            let node = target.node.clone();
            let from = self.me.node.clone();
            messages.push(Message::Suspect(Claim { incarnation, node, from }));
        }
        self.send(target.address, messages);
        if stage == Stage::SecondOpinion {
            self.ping_by_stream(&target, sequence, self.config.probe_timeout);
        }
        self.probes.running.push(Probe {
            sequence,
            target,
            incarnation,
            stage,
            sent: now,
            absent: self.clock.absent(),
            due: now + self.config.probe_timeout,
            end: now + self.health.stretch(self.config.probe_interval),
            silent_helpers: 0,
            has_helpers: false,
        });
    }

    pub(super) fn ping(&self, sequence: u32, target: &Profile) -> Message {
        Message::Ping(Ping { sequence, node: target.node.clone(), source: Some(self.source()) })
    }

    fn source(&self) -> Source {
        Source { address: self.me.address, node: self.me.node.clone() }
    }

    fn ping_by_stream(&mut self, target: &Profile, sequence: u32, timeout: Duration) {
        let to = target.address;
        let node = target.node.clone();
        self.effects.push_back(Effect::PingByStream { to, node, sequence, timeout });
    }

    /// Advances the probes that were not answered in time.
    pub(super) fn continue_probes(&mut self) {
        let now = self.clock.now();
        while let Some(at) = self.probes.running.iter().position(|probe| probe.due <= now) {
            let probe = self.probes.running.swap_remove(at);
            match probe.stage {
                Stage::Direct if probe.target.answers_streams() => self.ask_by_stream(probe),
                Stage::Direct | Stage::ByStream => self.ask_others(probe),
                Stage::ThroughOthers | Stage::SecondOpinion => self.give_up(probe),
            }
        }
    }

    fn ask_by_stream(&mut self, mut probe: Probe) {
        let now = self.clock.now();
        self.ping_by_stream(&probe.target, probe.sequence, probe.end.saturating_sub(now));
        probe.stage = Stage::ByStream;
        probe.due = now + self.config.probe_timeout / 5;
        self.probes.running.push(probe);
    }

    fn ask_others(&mut self, mut probe: Probe) {
        let node = probe.target.node.clone();
        let helpers = self.pick(HELPERS, |entry| entry.condition == Condition::Alive && entry.profile.node != node);
        for helper in helpers {
            let wants_nack = helper.sends_nacks();
            probe.silent_helpers += u32::from(wants_nack);
            let sequence = probe.sequence;
            let target = probe.target.address;
            let node = node.clone();
            let ping = IndirectPing { sequence, target, node, wants_nack, source: Some(self.source()) };
            self.send(helper.address, vec![Message::IndirectPing(ping)]);
        }
        probe.has_helpers = probe.silent_helpers > 0;
        probe.stage = Stage::ThroughOthers;
        probe.due = probe.end;
        self.probes.running.push(probe);
    }

    fn give_up(&mut self, probe: Probe) {
        if probe.stage == Stage::ThroughOthers {
            // If the expected nacks are missing too, the problem may be local.
            self.health.worsen(if probe.has_helpers { probe.silent_helpers } else { 1 });
        }
        // A claim names no address, so it would hit a member that has moved since the probe began.
        let node = probe.target.node.clone();
        if self.table.find(&node).is_some_and(|place| self.table.get(place).profile.address == probe.target.address) {
            self.hear_suspect(&Claim { incarnation: probe.incarnation, node, from: self.me.node.clone() });
        }
    }

    /// Handles an ack for our own ping or a relayed one.
    pub(super) fn hear_ack(&mut self, sequence: u32, payload: &Bytes) {
        let Some(probe) = self.probes.take(sequence) else { return self.relay_ack(sequence) };
        self.health.improve();
        // Indirect probes and local pauses both inflate the round-trip time.
        if probe.stage != Stage::ThroughOthers && probe.absent == self.clock.absent() {
            let time = self.clock.now().saturating_sub(probe.sent);
            self.report(Event::RoundTrip { node: probe.target.node.clone(), time, payload: payload.clone() });
        }
    }

    /// An indirect prober could not reach the target, but is itself reachable.
    pub(super) fn hear_nack(&mut self, sequence: u32) {
        if let Some(probe) = self.probes.running.iter_mut().find(|probe| probe.sequence == sequence) {
            probe.silent_helpers = probe.silent_helpers.saturating_sub(1);
        }
    }

    pub(super) fn hear_stream_answer(&mut self, sequence: u32) {
        if self.probes.take(sequence).is_some() {
            self.health.improve();
        }
    }
}
