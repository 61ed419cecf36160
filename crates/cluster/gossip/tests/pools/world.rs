//! Members on a network that takes a millisecond for everything and loses nothing, unless it is cut.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use quorate_gossip::NotAdmitted;
use quorate_gossip::pool::{Candidate, Config, Effect, Identity, Pool, SavedState};
use quorate_gossip::wire::message::Message;
use quorate_gossip::wire::serf::Tags;

use crate::pools::report::Reports;

const LATENCY: Duration = Duration::from_millis(1);

pub(crate) struct Host {
    /// `None` if it does not run.
    pub(crate) pool: Option<Pool>,
    pub(crate) saved: SavedState,
    pub(crate) address: SocketAddr,
}

enum Arrival {
    Datagram { from: SocketAddr, messages: Vec<Message> },
    AnswerByStream { sequence: u32 },
    Exchange { from: String },
}

#[derive(Default)]
pub(crate) struct World {
    pub(crate) now: Duration,
    pub(crate) hosts: BTreeMap<String, Host>,
    /// Those that can't reach the others.
    pub(crate) cut: BTreeSet<String>,
    pub(crate) reports: Reports,
    /// By time, and then in the order in which they were sent.
    arrivals: BTreeMap<(Duration, u64), (String, Arrival)>,
    sent: u64,
    addresses: u8,
}

/// Members of one `dc` accept each other.
fn admit(own: &Tags, candidate: Candidate<'_>) -> Result<(), NotAdmitted> {
    match (own.get("dc"), candidate.tags.get("dc")) {
        (Some(own), Some(theirs)) if own != theirs => Err(format!("it is in {theirs}, and this is {own}").into()),
        _ => Ok(()),
    }
}

impl World {
    pub(crate) fn new_address(&mut self) -> SocketAddr {
        self.addresses += 1;
        ([10, 0, 0, self.addresses], 8301).into()
    }

    pub(crate) fn start(&mut self, name: &str, mut tags: Tags, config: Config) {
        let (saved, address) = match self.hosts.remove(name) {
            Some(host) => (host.saved, host.address),
            None => (SavedState::default(), self.new_address()),
        };
        let known_as = tags.remove("name").unwrap_or_else(|| name.to_owned());
        let own = tags.clone();
        let me = Identity { name: known_as.into(), address, tags };
        let seed = self.now.as_millis() as u64 + u64::from(self.addresses);
        let admit = Box::new(move |candidate: Candidate<'_>| admit(&own, candidate));
        let pool = Pool::new(config, me, admit, saved.clone(), seed, self.now).unwrap();
        self.hosts.insert(name.to_owned(), Host { pool: Some(pool), saved, address });
    }

    /// Ends a member without a word.
    pub(crate) fn kill(&mut self, name: &str) {
        let host = self.hosts.get_mut(name).expect("it is known");
        if let Some(pool) = host.pool.take() {
            host.saved = pool.saved_state();
        }
    }

    pub(crate) fn pool(&mut self, name: &str) -> &mut Pool {
        self.hosts.get_mut(name).and_then(|host| host.pool.as_mut()).unwrap_or_else(|| panic!("{name} does not run"))
    }

    fn name_of(&self, address: SocketAddr) -> Option<String> {
        self.hosts.iter().find(|(_, host)| host.address == address).map(|(name, _)| name.clone())
    }

    fn can_reach(&self, one: &str, other: &str) -> bool {
        self.cut.contains(one) == self.cut.contains(other)
    }

    /// Lets time pass.
    pub(crate) fn run(&mut self, time: Duration) {
        let end = self.now + time;
        self.settle();
        while let Some(next) = self.next().filter(|next| *next <= end) {
            self.now = self.now.max(next);
            let (now, later) = (self.now, self.arrivals.split_off(&(self.now + Duration::from_nanos(1), 0)));
            for (_, (to, arrival)) in std::mem::replace(&mut self.arrivals, later) {
                self.arrive(&to, arrival);
            }
            for host in self.hosts.values_mut() {
                if let Some(pool) = host.pool.as_mut().filter(|pool| pool.deadline().is_some_and(|at| at <= now)) {
                    pool.tick(now);
                }
            }
            self.settle();
        }
        self.now = end;
    }

    fn next(&self) -> Option<Duration> {
        let ticks = self.hosts.values().filter_map(|host| host.pool.as_ref()?.deadline());
        ticks.chain(self.arrivals.keys().next().map(|(at, _)| *at)).min()
    }

    fn arrive(&mut self, to: &str, arrival: Arrival) {
        let now = self.now;
        let Some(pool) = self.hosts.get_mut(to).and_then(|host| host.pool.as_mut()) else { return };
        match arrival {
            Arrival::Datagram { from, messages } => pool.receive(now, from, &messages),
            Arrival::AnswerByStream { sequence } => pool.stream_answered(now, sequence),
            Arrival::Exchange { from } => drop(self.exchange(&from, to, false)),
        }
    }

    /// Two members tell each other all they know. The first one asked for it.
    pub(crate) fn exchange(&mut self, one: &str, other: &str, is_join: bool) -> Result<(), String> {
        let now = self.now;
        if !self.can_reach(one, other) || self.hosts[other].pool.is_none() {
            return Err("nobody answers".to_owned());
        }
        let request = self.pool(one).exchange(is_join);
        self.pool(other).merge(now, &request).map_err(|error| error.to_string())?;
        let answer = self.pool(other).exchange(is_join);
        let pool = self.pool(one);
        let merged = if is_join { pool.join(now, &answer) } else { pool.merge(now, &answer) };
        merged.map_err(|error| error.to_string())
    }

    fn settle(&mut self) {
        let names: Vec<String> = self.hosts.keys().cloned().collect();
        for name in names {
            while let Some(effect) = self.hosts.get_mut(&name).and_then(|host| host.pool.as_mut()?.next_effect()) {
                self.perform(&name, effect);
            }
        }
    }

    fn perform(&mut self, name: &str, effect: Effect) {
        let from = self.hosts[name].address;
        match effect {
            Effect::Send { to, messages } => self.send(name, to, Arrival::Datagram { from, messages }),
            Effect::Spread { to, messages } => {
                for to in to {
                    self.send(name, to, Arrival::Datagram { from, messages: messages.clone() });
                }
            }
            Effect::PingByStream { to, sequence, .. } => {
                let other = self.name_of(to).filter(|other| self.can_reach(name, other));
                let is_there = other.is_some_and(|other| self.hosts[&other].pool.is_some());
                if is_there {
                    self.send(name, from, Arrival::AnswerByStream { sequence });
                }
            }
            Effect::Exchange { with, .. } => self.send(name, with, Arrival::Exchange { from: name.to_owned() }),
            Effect::Report(report) => self.hear(name, report),
        }
    }

    fn send(&mut self, from: &str, to: SocketAddr, arrival: Arrival) {
        if let Some(to) = self.name_of(to).filter(|to| self.can_reach(from, to)) {
            self.sent += 1;
            self.arrivals.insert((self.now + LATENCY, self.sent), (to, arrival));
        }
    }
}
