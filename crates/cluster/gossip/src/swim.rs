//! Who is in the pool: SWIM with the extensions of Lifeguard, wire-compatible with memberlist.
//!
//! [`Swim`] is one member's view, as a state machine without tasks, sockets or clocks. It is fed messages and the time.
//! After each call, take its [`Effect`]s until there are none, and call [`Swim::tick`] at [`Swim::deadline`].
//!
//! - `probing`: failure detection; `answering`: acks; `relaying`: indirect probes; `neighbours`: who is probed
//!   regularly;
//! - `news`: what members say about each other; `suspicion`: how long a suspect has to refute;
//! - `spreading`: passing on the news; `rumours`: the broadcast queue; `exchanging`: push/pull;
//! - `table`, `graves`: the members; `clock`, `health`: local pauses and health.
//!
//! # How fast a death is detected
//!
//! Everyone must know of a death within 10 s, even in a pool of 10,000. Yet a member that pauses for 4 s must not be
//! declared dead, whatever the network loses. Memberlist gives a suspect `4 · log₁₀ n` seconds, 16 s in such a pool,
//! because its news spreads slowly and its time-outs can't tell an absent member from an absent observer. Here, with
//! the default settings, a death takes at most about:
//!
//! | | seconds | |
//! |---|---|---|
//! | the next probe | 2 | random probes alone sometimes take more than 5, so two neighbours ask, too |
//! | no answer | 1 | to the ping, over a stream, and to three others |
//! | time to refute | 5 | four probe intervals, and a round of gossip for each digit of the pool's size |
//! | the news of the death | 0.7 | the first round is immediate, so nearly everyone knows after 0.1 s |
//!
//! Such a short suspicion time-out depends on three things. First, the minimum requires two other members to confirm
//! the suspicion. Neighbours and random probes usually find them in time, but not always, so the indirect probers also
//! check for themselves (`relaying`). Second, a refutation must reach everyone in much less than that time, and it
//! does, like all news (`spreading`). Third, a member that was itself paused must not judge others by deadlines that
//! passed meanwhile (`clock`). With 1,000 members, the simulation in `tests/simulated` fails without the neighbours,
//! and without the clock.
//!
//! The messages are those of memberlist, so its members can be in the same pool. They wait longer themselves, but
//! accept other members' dead messages.

mod answering;
mod clock;
mod config;
mod counters;
mod effect;
mod exchanging;
mod graves;
mod health;
mod member;
mod neighbours;
mod news;
mod owner;
mod probing;
mod random;
mod relaying;
mod rumours;
mod size;
mod spreading;
mod suspicion;
mod table;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::wire::message::{Alive, Claim, Condition, Exchange, Message, Name, Ping};
use clock::Clock;
use graves::Graves;
use health::Health;
use neighbours::Neighbours;
use probing::Probes;
use relaying::Relays;
use rumours::Rumours;
use suspicion::Suspicions;
use table::Table;

pub(crate) use config::within;
pub use config::{Config, InvalidConfig};
pub use counters::Counters;
pub use effect::{Effect, Event};
pub use exchanging::Refused;
pub use member::{Member, Profile};
pub use owner::{Admit, IsSame, Keep, NotAdmitted, Others, Owner};
pub(crate) use random::Random;
pub use rumours::Class;
pub use size::bytes_max;
pub use table::MEMBERS_MAX;

/// Whether this member takes part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Presence {
    Here,
    /// It is announcing that it is leaving.
    Leaving,
    Gone,
}

/// A message from the layer above is too long for a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the message has {bytes} bytes, and {limit} fit into a datagram")]
pub struct TooLong {
    bytes: usize,
    limit: usize,
}

/// A member's view of its pool.
pub struct Swim {
    config: Arc<Config>,
    owner: Arc<Owner>,
    /// How this member describes itself. The table has the same `Arc`.
    me: Arc<Profile>,
    incarnation: u32,
    /// When this member last described itself to all.
    described_at: Duration,
    presence: Presence,
    clock: Clock,
    health: Health,
    random: Random,
    table: Table,
    neighbours: Neighbours,
    probes: Probes,
    relays: Relays,
    suspicions: Suspicions,
    graves: Graves,
    rumours: Rumours,
    last_round: Duration,
    next_round: Option<Duration>,
    next_exchange: Duration,
    ack_payload: Bytes,
    counters: Counters,
    effects: VecDeque<Effect>,
    /// The next deadline, in the clock's time.
    due: Option<Duration>,
}

impl Swim {
    /// A member that is alone. `now`, here and everywhere, is the time since some start, and `seed` is random.
    ///
    /// To join a pool, [`exchange`](Self::exchange) all states with one of its members and [`merge`](Self::merge) its
    /// answer.
    pub fn new(
        config: Arc<Config>,
        owner: Arc<Owner>,
        me: &Alive,
        seed: u64,
        now: Duration,
    ) -> Result<Self, InvalidConfig> {
        config.check()?;
        let profile = (owner.keep)(me);
        config::check_profile(&profile)?;
        let mut random = Random::new(seed);
        let mut table = Table::new(random.number());
        table.add(profile.clone(), me.incarnation, table::moment(now));
        let first_turn = now + random.part_of(config.probe_interval);
        Ok(Self {
            incarnation: me.incarnation,
            described_at: now,
            presence: Presence::Here,
            clock: Clock::new(now),
            health: Health::default(),
            neighbours: Neighbours::of(&profile.node),
            probes: Probes::new(first_turn, &mut random),
            relays: Relays::default(),
            suspicions: Suspicions::default(),
            graves: Graves::default(),
            rumours: Rumours::default(),
            last_round: Duration::ZERO,
            next_round: None,
            next_exchange: now + random.part_of(config.push_pull_interval),
            ack_payload: Bytes::new(),
            counters: Counters::default(),
            effects: VecDeque::new(),
            due: None,
            me: profile,
            config,
            owner,
            random,
            table,
        })
    }

    /// The messages of a datagram have arrived.
    pub fn receive(&mut self, now: Duration, from: SocketAddr, messages: &[Message]) {
        self.wake(now);
        messages.iter().for_each(|message| self.hear(from, message));
        self.settle();
    }

    /// Runs due timers. Call this at [`deadline`](Self::deadline): a much later call counts as a process pause.
    pub fn tick(&mut self, now: Duration) {
        self.wake(now);
        self.continue_probes();
        self.end_relays();
        self.end_suspicions();
        self.take_turn();
        self.exchange_if_due();
        self.run_round();
        self.settle();
    }

    /// A member has answered [`Effect::PingByStream`].
    pub fn stream_answered(&mut self, now: Duration, sequence: u32) {
        self.wake(now);
        self.hear_stream_answer(sequence);
        self.settle();
    }

    /// When [`tick`](Self::tick) should be called. Any other call may change it.
    pub fn deadline(&self) -> Option<Duration> {
        self.due.map(|due| self.clock.outside(due))
    }

    /// The next thing to do.
    pub fn next_effect(&mut self) -> Option<Effect> {
        let effect = self.effects.pop_front();
        if effect.is_none() {
            // A merge may have had thousands.
            self.effects = VecDeque::new();
        }
        effect
    }

    /// This member's full state, to send to a peer. The layer above may add its own.
    pub fn exchange(&self, is_join: bool) -> Exchange {
        self.all_states(is_join)
    }

    /// Merges a peer's state. If one of its members is not allowed in this pool, nothing changes.
    pub fn merge(&mut self, now: Duration, remote: &Exchange) -> Result<(), Refused> {
        self.wake(now);
        let result = self.take_over(remote);
        self.settle();
        result
    }

    /// Suspects a member that answers pings, but may have restarted in a different pool under the same name and address.
    /// To refute that, it must send its current profile. If that is not admitted, the member fails.
    pub fn suspect(&mut self, now: Duration, node: &Name) {
        self.wake(now);
        if let Some(place) = self.table.find(node) {
            let incarnation = self.table.get(place).incarnation;
            self.hear_suspect(&Claim { incarnation, node: node.clone(), from: self.me.node.clone() });
        }
        self.settle();
    }

    /// Acts as if a member had said that it leaves.
    pub fn declare_left(&mut self, now: Duration, node: &Name) {
        self.declare_gone(now, node, node.clone());
    }

    /// Acts as if a suspicion had run out. A live member refutes this.
    pub fn declare_failed(&mut self, now: Duration, node: &Name) {
        self.declare_gone(now, node, self.me.node.clone());
    }

    fn declare_gone(&mut self, now: Duration, node: &Name, from: Name) {
        self.wake(now);
        if let Some(place) = self.table.find(node) {
            let incarnation = self.table.get(place).incarnation;
            self.hear_dead(&Claim { incarnation, node: node.clone(), from });
        }
        self.settle();
    }

    /// Announces that this member is leaving. [`Event::Departed`] follows when they know.
    pub fn leave(&mut self, now: Duration) {
        self.wake(now);
        if self.presence == Presence::Here {
            self.presence = Presence::Leaving;
            let node = self.me.node.clone();
            let from = self.me.node.clone();
            let goodbye = Message::Dead(Claim { incarnation: self.incarnation, node, from });
            self.spread(None, Some(self.me.node.clone()), goodbye);
        }
        self.settle();
    }

    /// Changes this member's metadata and broadcasts it. Has no effect on a leaving member.
    pub fn set_meta(&mut self, now: Duration, meta: Bytes) -> Result<(), InvalidConfig> {
        config::check_meta(&meta)?;
        self.wake(now);
        // A member that has said goodbye must not seem to come back.
        if self.presence == Presence::Here {
            self.me = (self.owner.keep)(&Alive { meta, ..self.me.alive(self.incarnation) });
            self.describe_me(self.incarnation);
        }
        self.settle();
        Ok(())
    }

    /// Sets what this member's answers to pings contain.
    pub fn set_ack_payload(&mut self, payload: Bytes) {
        self.ack_payload = payload;
    }

    /// Broadcasts a message from the layer above. It replaces any earlier one with the same subject and class.
    pub fn broadcast(
        &mut self,
        now: Duration,
        class: Class,
        subject: Option<Name>,
        message: Bytes,
    ) -> Result<(), TooLong> {
        let message = self.fit(message)?;
        self.wake(now);
        self.spread(Some(class), subject, message);
        self.settle();
        Ok(())
    }

    /// Sends a message from the layer above to one member, in a single datagram.
    pub fn tell(&mut self, to: SocketAddr, message: Bytes) -> Result<(), TooLong> {
        let message = self.fit(message)?;
        self.send(to, vec![message]);
        Ok(())
    }

    /// Forgets a member that is gone.
    pub fn forget(&mut self, now: Duration, node: &str) {
        self.wake(now);
        self.forget_one(node);
        self.settle();
    }

    /// Marks a failed member as left.
    pub fn set_left(&mut self, now: Duration, node: &str) {
        self.wake(now);
        self.move_to_left(node);
        self.settle();
    }

    /// The answer to a ping that came over a stream, unless it was meant for another member.
    pub fn answer_by_stream(&self, ping: &Ping) -> Option<Message> {
        self.is_for_me(ping).then(|| Message::Ack { sequence: ping.sequence, payload: Bytes::new() })
    }

    /// All members, including this one and those that are gone.
    pub fn members(&self) -> impl ExactSizeIterator<Item = Member> {
        self.table.iter().map(|entry| entry.member())
    }

    pub fn member(&self, node: &str) -> Option<Member> {
        self.table.find(node).map(|place| self.table.get(place).member())
    }

    /// Up to `wanted` random live members that match the predicate, excluding this one.
    pub fn choose(&mut self, wanted: usize, suits: impl Fn(&Profile) -> bool) -> Vec<Arc<Profile>> {
        self.pick(wanted, |entry| entry.condition == Condition::Alive && suits(&entry.profile))
    }

    /// The number of members that are alive or suspects, including this one.
    pub fn present(&self) -> usize {
        self.table.present()
    }

    /// This member's health score: 0 is healthy.
    pub fn health(&self) -> u32 {
        self.health.score()
    }

    /// Whether some members still have to hear what the layer above says about a subject of that class.
    pub fn is_spreading(&self, class: Class, subject: &Name) -> bool {
        self.rumours.has(Some(class), subject)
    }

    /// The number of queued rumours in a class of the layer above.
    pub fn waiting(&self, class: Class) -> usize {
        self.rumours.count(Some(class))
    }

    /// What happened so far.
    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Advances the clock.
    fn wake(&mut self, now: Duration) {
        let away = self.clock.advance(now, self.due);
        if away.is_zero() {
            return;
        }
        self.health.worsen(1);
        // There may have been more news than a socket holds.
        if away > self.config.probe_interval * self.config.suspicion_mult {
            self.next_exchange = self.clock.now();
        }
    }

    /// Prepares for the next call.
    fn settle(&mut self) {
        if self.presence == Presence::Leaving && (self.is_alone() || !self.rumours.has(None, &self.me.node)) {
            self.presence = Presence::Gone;
            self.report(Event::Departed);
        }
        self.catch_up();
        // What became possible only now was not due before.
        self.due = self.next_due().map(|due| due.max(self.clock.now()));
    }

    fn next_due(&self) -> Option<Duration> {
        let watches = self.presence == Presence::Here && !self.is_alone();
        let regular = watches.then(|| self.probes.next_turn().min(self.next_exchange));
        let others = [self.probes.due(), self.relays.due(), self.suspicions.due(), self.next_round];
        others.into_iter().flatten().chain(regular).min()
    }

    fn is_alone(&self) -> bool {
        self.table.present() <= 1
    }

    fn hear(&mut self, from: SocketAddr, message: &Message) {
        match message {
            Message::Ping(ping) => self.hear_ping(from, ping),
            Message::IndirectPing(request) => self.hear_indirect_ping(from, request),
            Message::Ack { sequence, payload } => self.hear_ack(*sequence, payload),
            Message::Nack { sequence } => self.hear_nack(*sequence),
            Message::Suspect(claim) => self.hear_suspect(claim),
            Message::Alive(alive) => self.hear_alive(alive, news::Audience::Everyone),
            Message::Dead(claim) => self.hear_dead(claim),
            Message::User(message) => self.report(Event::Message(message.clone())),
            // Errors come over streams.
            Message::Error(_) => self.counters.refused += 1,
        }
    }

    fn fit(&self, message: Bytes) -> Result<Message, TooLong> {
        let bytes = message.len();
        let message = Message::User(message);
        let around = bytes_max(&message) - bytes;
        let limit = size::ROOM_BYTES - around;
        if bytes > limit { Err(TooLong { bytes, limit }) } else { Ok(message) }
    }
}
