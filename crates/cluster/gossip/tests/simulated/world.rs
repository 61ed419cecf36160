//! The hosts and the network between them.

use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_gossip::swim::{Config, Effect, Event, Owner, Profile, Swim, bytes_max};
use quorate_gossip::wire::message::{Alive, Condition, Exchange, Message, NodeState};

use crate::simulated::faults::{Fault, Faults};
use crate::simulated::queue::Queue;
use crate::simulated::random::Random;
use crate::simulated::report::Report;

const LATENCY_MIN: Duration = Duration::from_micros(100);
const LATENCY_MAX: Duration = Duration::from_millis(2);

/// Up to this many datagrams wait in the socket of a member that does not run. Linux has room for about as many small ones.
const SOCKET_MAX: usize = 256;

pub(crate) struct Host {
    /// `None` if it is dead.
    pub(crate) swim: Option<Swim>,
    pub(crate) is_paused: bool,
    /// Whether it pauses, or has paused, for so long that it may be called dead.
    pub(crate) is_absent: bool,
    /// What arrived during a pause.
    waiting: Vec<Arrival>,
    /// The earliest call of `tick` in the heap.
    wakes: Option<Duration>,
    /// When its last pause began, and when it ended.
    pub(crate) paused: Duration,
    pub(crate) resumed: Duration,
    /// When it last was back from an absence or from death.
    pub(crate) back: Duration,
    /// When it died, and when the first and the last one heard of it.
    pub(crate) died: Duration,
    pub(crate) first_heard: Option<Duration>,
    pub(crate) last_heard: Option<Duration>,
}

impl Host {
    pub(crate) fn new(swim: Swim, now: Duration) -> Self {
        Self {
            swim: Some(swim),
            is_paused: false,
            is_absent: false,
            waiting: Vec::new(),
            wakes: None,
            paused: Duration::ZERO,
            resumed: Duration::ZERO,
            back: now,
            died: Duration::ZERO,
            first_heard: None,
            last_heard: None,
        }
    }

    pub(crate) fn runs(&self) -> bool {
        self.swim.is_some() && !self.is_paused
    }
}

/// Something that reaches a host.
enum Arrival {
    Datagram { from: u32, messages: Rc<Vec<Message>> },
    PingByStream { from: u32, sequence: u32, until: Duration },
    AnswerByStream { sequence: u32 },
    Exchange { from: u32 },
}

enum What {
    Tick(usize),
    Arrival(usize, Arrival),
    Fault(Fault),
}

pub(crate) struct World {
    pub(crate) now: Duration,
    pub(crate) hosts: Vec<Host>,
    pub(crate) random: Random,
    pub(crate) faults: Faults,
    pub(crate) report: Report,
    /// The hosts below this number are part of a mass restart.
    pub(crate) restarted: usize,
    queue: Queue<What>,
    config: Arc<Config>,
    owner: Arc<Owner>,
}

pub(crate) fn name(host: usize) -> String {
    format!("node-{host}")
}

pub(crate) fn address(host: usize) -> SocketAddr {
    (Ipv4Addr::from(0x0a00_0000 + host as u32), 8301).into()
}

fn host_of(address: SocketAddr) -> usize {
    let SocketAddr::V4(address) = address else { panic!("{address}") };
    (address.ip().to_bits() - 0x0a00_0000) as usize
}

/// How a host describes itself when it starts. Tags as those of Consul have some hundred bytes.
fn description(host: usize) -> Alive {
    let meta = Bytes::from(format!("{host:0>200}"));
    Alive { incarnation: 1, node: name(host).into(), address: address(host), meta, versions: [1, 5, 2, 2, 5, 4] }
}

/// Keeps each profile once for all tables.
fn sharing_owner(members: usize) -> Arc<Owner> {
    let profiles: Vec<Arc<Profile>> = (0..members).map(|host| Arc::new(Profile::of(&description(host)))).collect();
    Arc::new(Owner { keep: Box::new(move |alive| profiles[host_of(alive.address)].clone()), ..Owner::default() })
}

impl World {
    /// A pool in which everyone knows everyone.
    pub(crate) fn new(members: usize, faults: Faults, seed: u64) -> Self {
        let mut world = Self {
            now: Duration::ZERO,
            hosts: Vec::new(),
            random: Random::new(seed),
            faults,
            report: Report { members, ..Report::default() },
            restarted: 0,
            queue: Queue::new(),
            config: Arc::default(),
            owner: sharing_owner(members),
        };
        let state = |host| NodeState { node: description(host), condition: Condition::Alive };
        let all = Exchange { is_join: true, nodes: (0..members).map(state).collect(), user_state: Bytes::new() };
        for host in 0..members {
            let mut swim = world.start(host);
            swim.merge(Duration::ZERO, &all).unwrap();
            world.hosts.push(Host::new(swim, Duration::ZERO));
            world.settle(host);
        }
        world.plan_faults();
        world
    }

    /// A member that is alone.
    pub(crate) fn start(&mut self, host: usize) -> Swim {
        let seed = self.random.number();
        Swim::new(self.config.clone(), self.owner.clone(), &description(host), seed, self.now).unwrap()
    }

    /// Runs until `time`.
    pub(crate) fn advance(&mut self, time: Duration) {
        while let Some((at, what)) = self.queue.next(time) {
            self.now = at;
            self.report.events += 1;
            match what {
                What::Tick(host) => self.tick(host),
                What::Arrival(host, arrival) => self.arrive(host, arrival),
                What::Fault(fault) => self.happen(fault),
            }
        }
        self.now = time;
    }

    /// Runs until `time`, and completes the report.
    pub(crate) fn run(&mut self, time: Duration) {
        self.advance(time);
        self.report.time = time;
        let living = self.hosts.iter().filter_map(|host| host.swim.as_ref());
        self.report.suspicions += living.map(|swim| swim.counters().suspected).sum::<u64>();
    }

    pub(crate) fn plan(&mut self, delay: Duration, fault: Fault) {
        self.queue.add(self.now + delay, What::Fault(fault));
    }

    fn tick(&mut self, host: usize) {
        let Host { is_paused: false, wakes, .. } = &mut self.hosts[host] else { return };
        // An earlier call may have taken this one's place.
        if *wakes == Some(self.now) {
            self.wake(host);
        }
    }

    fn wake(&mut self, host: usize) {
        let Host { swim: Some(swim), wakes, .. } = &mut self.hosts[host] else { return };
        *wakes = None;
        swim.tick(self.now);
        self.settle(host);
    }

    /// Lets a host go on after a pause. Its deadlines have passed, and its socket is full: who knows what it does
    /// first?
    pub(crate) fn resume(&mut self, host: usize) {
        let Host { is_paused, is_absent, resumed, back, waiting, wakes, .. } = &mut self.hosts[host];
        if *is_absent {
            *back = self.now;
        }
        (*is_paused, *is_absent, *resumed) = (false, false, self.now);
        let waiting = std::mem::take(waiting);
        // Calls of `tick` during the pause were lost.
        *wakes = None;
        if self.random.happens(0.5) {
            self.wake(host);
        }
        for arrival in waiting {
            self.arrive(host, arrival);
        }
        self.settle(host);
    }

    fn arrive(&mut self, at: usize, arrival: Arrival) {
        let now = self.now;
        let Host { swim: Some(swim), is_paused, waiting, .. } = &mut self.hosts[at] else { return };
        if *is_paused {
            if waiting.len() < SOCKET_MAX {
                waiting.push(arrival);
            }
            return;
        }
        match arrival {
            Arrival::Datagram { from, messages } => swim.receive(now, address(from as usize), &messages),
            Arrival::PingByStream { from, sequence, until } => {
                if now < until && !self.random.happens(self.faults.stream_loss) {
                    self.send(from as usize, Arrival::AnswerByStream { sequence });
                }
            }
            Arrival::AnswerByStream { sequence } => swim.stream_answered(now, sequence),
            Arrival::Exchange { from } => self.exchange(from as usize, at, false),
        }
        self.settle(at);
    }

    /// Two members tell each other all they know.
    pub(crate) fn exchange(&mut self, one: usize, other: usize, is_join: bool) {
        let states = |host: usize| self.hosts[host].swim.as_ref().map(|swim| swim.exchange(is_join));
        let (Some(from_one), Some(from_other)) = (states(one), states(other)) else { return };
        self.report.states += (from_one.nodes.len() + from_other.nodes.len()) as u64;
        for (host, remote) in [(other, from_one), (one, from_other)] {
            self.hosts[host].swim.as_mut().unwrap().merge(self.now, &remote).unwrap();
            self.settle(host);
        }
    }

    fn send(&mut self, to: usize, arrival: Arrival) {
        let latency = self.random.between(LATENCY_MIN, LATENCY_MAX);
        self.queue.add(self.now + latency, What::Arrival(to, arrival));
    }

    fn send_datagram(&mut self, from: usize, to: SocketAddr, messages: Rc<Vec<Message>>) {
        self.report.datagrams += 1;
        self.report.bytes += messages.iter().map(|message| bytes_max(message) as u64).sum::<u64>();
        if !self.random.happens(self.faults.loss) {
            self.send(host_of(to), Arrival::Datagram { from: from as u32, messages });
        }
    }

    /// Does what a member asks for, and makes sure that it wakes in time.
    fn settle(&mut self, host: usize) {
        while let Some(effect) = self.hosts[host].swim.as_mut().and_then(Swim::next_effect) {
            self.perform(host, effect);
        }
        let Host { swim: Some(swim), wakes, .. } = &mut self.hosts[host] else { return };
        let deadline = swim.deadline();
        if let Some(deadline) = deadline.filter(|deadline| wakes.is_none_or(|wakes| *deadline < wakes)) {
            *wakes = Some(deadline);
            self.queue.add(deadline, What::Tick(host));
        }
    }

    fn perform(&mut self, host: usize, effect: Effect) {
        match effect {
            Effect::Send { to, messages } => self.send_datagram(host, to, Rc::new(messages)),
            Effect::Spread { to, messages } => {
                let messages = Rc::new(messages);
                to.into_iter().for_each(|to| self.send_datagram(host, to, messages.clone()));
            }
            Effect::PingByStream { to, sequence, timeout, .. } => {
                self.send(
                    host_of(to),
                    Arrival::PingByStream { from: host as u32, sequence, until: self.now + timeout },
                );
            }
            Effect::Exchange { with, .. } => self.send(host_of(with), Arrival::Exchange { from: host as u32 }),
            Effect::Report(Event::Failed(member)) => self.heard_of_death(host, host_of(member.profile.address)),
            Effect::Report(_) => {}
        }
    }
}
