//! One member's view of its pool, with the semantics of serf: members and their tags; events; and queries.
//!
//! [`Pool`] builds on [`Swim`], and like it is a state machine without tasks, sockets or clocks. It is fed messages and
//! the time. After each call, take its [`Effect`]s until there are none, and call [`Pool::tick`] at [`Pool::deadline`].
//!
//! - `admission`: who may be a member;
//! - `member`: what is known about each; `membership`: who joins, leaves and fails; `intents`: news of members that are
//!   not known yet; `leaving`: graceful leave; `reaping`: trying failed members again, and forgetting; `conflicts`:
//!   duplicate names;
//! - `events`; `asking` and `answering`: queries; `filter`: which members they target;
//! - `exchanging`: push/pull; `saved`: what outlives a restart;
//! - `lamport`: clocks; `recent`: deduplication; `vivaldi`: network coordinates.
//!
//! docs/internals/gossip.md says what is different from serf, and why.

mod admission;
mod answering;
mod asking;
mod config;
mod conflicts;
mod events;
mod exchanging;
mod filter;
mod intents;
mod lamport;
mod leaving;
mod member;
mod membership;
mod query;
mod reaping;
mod recent;
mod report;
mod saved;
mod serf_snapshot;
mod vivaldi;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::Coordinate;

use crate::swim::{self, Class, InvalidConfig, Random, Swim};
use crate::wire::message::{Alive, Message, Name, Ping, Source, Versions};
use crate::wire::serf::{self, Event, LamportTime, Tags, decode_coordinate, encode_coordinate, encode_tags};
use intents::{Intent, Intents};
use lamport::Clock;
use leaving::Departure;
use member::Entry;
use recent::Recent;
use saved::Search;
use vivaldi::Vivaldi;

pub use admission::{Admit, Candidate};
pub use answering::AnswerError;
pub use asking::{AskError, QUERIES_MAX};
pub use config::{CLUSTER_TAG, Config, DATACENTER_TAG, DUPLICATE_TAG, ID_TAG, RECONNECT_TIMEOUT_TAG};
pub use leaving::UnknownMember;
pub use member::Member;
pub use query::{Ask, Asked, QUERY_TIMEOUT_MAX, QueryId, Response};
pub use report::Report;
pub use saved::{SAVED_MEMBERS_MAX, SavedState, SavedStateError};
pub use serf_snapshot::SerfSnapshot;

/// Something to do outside of the pool.
pub type Effect = swim::Effect<Report>;

/// The versions of memberlist's and serf's protocols that we speak.
pub const VERSIONS: Versions = [1, 5, 2, 2, 5, 4];

/// Who a member is.
pub struct Identity {
    /// Its name, which no other member may have.
    pub name: Name,
    /// Where the others reach it.
    pub address: SocketAddr,
    pub tags: Tags,
}

/// What happened so far, for metrics. [`swim::Counters`] has more.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// How often members joined or rejoined.
    pub joined: u64,
    /// How often members failed.
    pub failed: u64,
    /// How often members left.
    pub left: u64,
    /// How often a member that had failed was soon back.
    pub flapped: u64,
    /// Messages that were ignored because they can't be read, or can't be true.
    pub refused: u64,
}

/// A member's view of its pool.
pub struct Pool {
    config: Config,
    name: Name,
    address: SocketAddr,
    tags: Tags,
    swim: Swim,
    random: Random,
    members: BTreeMap<Name, Entry>,
    intents: Intents,
    /// Orders the intents of members.
    clock: Clock,
    event_clock: Clock,
    events: Recent<Event>,
    /// Whether this member was in a pool before, so that it should hear the events that it has missed.
    knows_events: bool,
    query_clock: Clock,
    /// The ids of recent queries.
    queries: Recent<u32>,
    /// This member's own queries.
    asking: asking::Queries,
    vivaldi: Vivaldi,
    departure: Option<Departure>,
    has_lost_name: bool,
    /// When to reap next, if any member is gone.
    next_reaping: Option<Duration>,
    /// When to try a failed member again, if there is any.
    next_reconnect: Option<Duration>,
    search: Search,
    counters: Counters,
    effects: VecDeque<Effect>,
}

impl Pool {
    /// A member that is alone, but looks for the pool that it was in before a restart. `now`, here and everywhere, is
    /// the time since some start, and `seed` is random.
    pub fn new(
        config: Config,
        me: Identity,
        admit: Box<Admit>,
        saved: SavedState,
        seed: u64,
        now: Duration,
    ) -> Result<Self, InvalidConfig> {
        config.check()?;
        let Identity { name, address, tags } = me;
        let mut random = Random::new(seed);
        let meta = encode_tags(&tags);
        let alive = Alive { incarnation: 1, node: name.clone(), address, meta, versions: VERSIONS };
        let owner = admission::owner(admit);
        let swim = Swim::new(Arc::new(config.swim.clone()), Arc::new(owner), &alive, random.number(), now)?;
        let [time, event_time, query_time] = saved.times;
        let mut pool = Self {
            members: swim.members().map(|me| (name.clone(), Entry::new(me.profile, now))).collect(),
            config,
            name,
            address,
            tags,
            swim,
            intents: Intents::default(),
            clock: Clock::new(time),
            event_clock: Clock::new(event_time),
            events: Recent::new(event_time),
            knows_events: event_time > 0,
            query_clock: Clock::new(query_time),
            queries: Recent::new(query_time),
            asking: asking::Queries::new(),
            vivaldi: Vivaldi::new(),
            departure: None,
            has_lost_name: false,
            next_reaping: None,
            next_reconnect: None,
            search: Search::new(saved.members, &mut random, now),
            counters: Counters::default(),
            effects: VecDeque::new(),
            random,
        };
        pool.swim.set_ack_payload(encode_coordinate(&pool.vivaldi.here()));
        Ok(pool)
    }

    /// The messages of a datagram have arrived.
    pub fn receive(&mut self, now: Duration, from: SocketAddr, messages: &[Message]) {
        self.swim.receive(now, from, messages);
        self.settle(now);
    }

    /// Runs due timers. Call this at [`deadline`](Self::deadline): a much later call counts as a process pause.
    pub fn tick(&mut self, now: Duration) {
        self.swim.tick(now);
        self.settle(now);
        self.end_queries(now);
        self.reap(now);
        self.reconnect(now);
        self.search_if_due(now);
        self.settle(now);
    }

    /// When [`tick`](Self::tick) should be called. Any other call may change it.
    pub fn deadline(&self) -> Option<Duration> {
        let own = [
            self.next_query_end(),
            self.next_step_of_leaving(),
            self.next_reaping,
            self.next_reconnect,
            self.search.due(),
        ];
        own.into_iter().flatten().chain(self.swim.deadline()).min()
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

    /// A member has answered [`Effect::PingByStream`].
    pub fn stream_answered(&mut self, now: Duration, sequence: u32) {
        self.swim.stream_answered(now, sequence);
        self.settle(now);
    }

    /// Pings a member with a datagram, even one that has failed. It is up to the caller to look for the answer.
    pub fn ping(&mut self, member: &str, sequence: u32) {
        let (Some(target), Some(me)) = (self.member(member), self.member(&self.name)) else { return };
        let source = Some(Source { address: me.address(), node: self.name.clone() });
        let ping = Message::Ping(Ping { sequence, node: target.name().clone(), source });
        self.effects.push_back(Effect::Send { to: target.address(), messages: vec![ping] });
    }

    /// The answer to a ping that came over a stream, unless it was meant for another member.
    pub fn answer_by_stream(&self, ping: &Ping) -> Option<Message> {
        self.swim.answer_by_stream(ping)
    }

    /// Changes this member's tags and broadcasts them.
    pub fn set_tags(&mut self, now: Duration, tags: Tags) -> Result<(), InvalidConfig> {
        self.swim.set_meta(now, encode_tags(&tags))?;
        self.tags = tags;
        if let Some(me) = self.swim.member(&self.name) {
            self.hear_changed(me.profile);
        }
        self.settle(now);
        Ok(())
    }

    /// This member's name.
    pub fn name(&self) -> &Name {
        &self.name
    }

    /// All members by name, including this one and those that are gone.
    pub fn members(&self) -> impl ExactSizeIterator<Item = &Member> {
        self.members.values().map(|entry| &entry.member)
    }

    pub fn member(&self, name: &str) -> Option<&Member> {
        self.members.get(name).map(|entry| &entry.member)
    }

    /// A member's network coordinate, if it has answered a ping from this member.
    pub fn coordinate(&self, name: &str) -> Option<Coordinate> {
        if *name == *self.name { Some(self.vivaldi.here()) } else { self.members.get(name)?.coordinate }
    }

    /// The next Lamport times for members, events and queries.
    pub fn times(&self) -> [LamportTime; 3] {
        [self.clock.next(), self.event_clock.next(), self.query_clock.next()]
    }

    /// The underlying state machine, for its statistics.
    pub fn swim(&self) -> &Swim {
        &self.swim
    }

    /// What happened so far.
    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    fn report(&mut self, report: Report) {
        self.effects.push_back(Effect::Report(report));
    }

    /// Deals with what memberlist reports, until there is nothing more.
    fn settle(&mut self, now: Duration) {
        loop {
            while let Some(effect) = self.swim.next_effect() {
                match effect.into_report() {
                    Ok(event) => self.hear(now, event),
                    Err(effect) => self.effects.push_back(effect),
                }
            }
            if !self.continue_leaving(now) {
                return;
            }
        }
    }

    fn hear(&mut self, now: Duration, event: swim::Event) {
        match event {
            swim::Event::Joined(member) => self.hear_joined(now, member.profile),
            swim::Event::Changed(member) => self.hear_changed(member.profile),
            swim::Event::Failed(member) => self.hear_failed(now, &member.profile.node),
            swim::Event::Left(member) => self.hear_left(now, &member.profile.node),
            swim::Event::Reaped(member) => self.hear_reaped(&member.profile.node),
            swim::Event::TableFull(node) => self.report(Report::TableFull(node)),
            swim::Event::Conflict { known, other } => self.hear_conflict(now, &known.node, known.address, other),
            swim::Event::RoundTrip { node, time, payload } => self.hear_round_trip(&node, time, &payload),
            swim::Event::Message(message) => self.hear_message(now, message),
            swim::Event::Departed => self.hear_departed(now),
        }
    }

    fn hear_message(&mut self, now: Duration, message: Bytes) {
        match serf::Message::decode(&message) {
            Ok(serf::Message::Join { time, node }) => {
                self.pass_on_intent(now, &node, (time, Intent::Join), message);
            }
            Ok(serf::Message::Leave { time, node, prune }) => {
                self.pass_on_intent(now, &node, (time, Intent::Leave { prune }), message);
            }
            Ok(serf::Message::Event { time, event, .. }) => self.pass_on_event(now, time, event, message),
            Ok(serf::Message::Query(query)) => self.pass_on_query(now, query, message),
            Ok(serf::Message::Response(response)) => self.hear_response(response),
            Ok(serf::Message::Relay { to, node, message }) => self.hear_relay(to, &node, message),
            Err(_) => self.counters.refused += 1,
        }
    }

    /// Rebroadcasts a message unchanged, because a newer release may have added fields.
    fn pass_on(&mut self, now: Duration, class: Class, subject: Option<Name>, message: Bytes) {
        // A message from a full state exchange may be longer than a datagram. Then it spreads only by exchanges.
        let _ = self.swim.broadcast(now, class, subject, message);
    }

    fn hear_round_trip(&mut self, node: &Name, time: Duration, payload: &[u8]) {
        self.report(Report::RoundTrip(time));
        // Plain memberlist nodes send none.
        let Ok(there) = decode_coordinate(payload) else { return };
        let Some(entry) = self.members.get_mut(node) else { return };
        if self.vivaldi.learn(&there, time, &mut entry.latencies, &mut self.random) {
            entry.coordinate = Some(there);
            self.swim.set_ack_payload(encode_coordinate(&self.vivaldi.here()));
        } else {
            self.counters.refused += 1;
        }
    }
}
