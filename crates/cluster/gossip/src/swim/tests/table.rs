//! A member whose input and output are text.
//!
//! `alive b/2 tags elsewhere` is how `b` describes itself with incarnation 2, tags and a new address. `suspect b/2 by
//! c` and `dead b/2 by c` are claims, `ask b` is an indirect ping, and a text in quotes is of the layer above. All
//! other members answer pings, unless they are silenced.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::swim::{Config, Effect, Event, Owner, Swim};
use crate::wire::message::{Alive, Claim, Condition, Exchange, IndirectPing, Message, Name, NodeState, Ping, Source};

pub(super) struct Table {
    pub(super) swim: Swim,
    pub(super) now: Duration,
    silent: BTreeSet<Name>,
}

pub(super) fn address(node: &str) -> SocketAddr {
    // Names begin with different letters.
    SocketAddr::from(([10, 0, 0, node.as_bytes()[0]], 8301))
}

/// The first letter of the member at an address.
fn at(address: SocketAddr) -> char {
    let SocketAddr::V4(address) = address else { panic!("{address}") };
    address.ip().octets()[3].into()
}

pub(super) fn alive(node: &str, incarnation: u32) -> Alive {
    let versions = [1, 5, 2, 2, 5, 4];
    Alive { incarnation, node: node.into(), address: address(node), meta: Bytes::new(), versions }
}

impl Table {
    /// A member called `me`, and others.
    pub(super) fn with(others: &[&str]) -> Self {
        Self::new(Config::default(), Owner::default(), others)
    }

    pub(super) fn new(config: Config, owner: Owner, others: &[&str]) -> Self {
        let now = Duration::from_secs(100);
        let mut swim = Swim::new(Arc::new(config), Arc::new(owner), &alive("me", 1), 1, now).unwrap();
        let states = others.iter().map(|node| NodeState { node: alive(node, 1), condition: Condition::Alive });
        let exchange = Exchange { is_join: true, nodes: states.collect(), user_state: Bytes::new() };
        swim.merge(now, &exchange).unwrap();
        while swim.next_effect().is_some() {}
        Self { swim, now, silent: BTreeSet::new() }
    }

    /// From now on, this one does not answer.
    pub(super) fn silence(&mut self, node: &str) {
        self.silent.insert(node.into());
    }

    pub(super) fn condition(&self, node: &str) -> Option<Condition> {
        self.swim.member(node).map(|member| member.condition)
    }

    /// Gives it a message, and returns what it does immediately.
    pub(super) fn hear(&mut self, from: &str, message: &str) -> Vec<String> {
        self.swim.receive(self.now, address(from), &[parse(from, message)]);
        self.effects()
    }

    /// Gives it messages, one per second. Each comes with the expected reports, and with what the member then spreads
    /// to others.
    pub(super) fn expect(&mut self, steps: &[(&str, &str)]) {
        for (message, expected) in steps {
            let mut log = self.hear("b", message);
            log.extend(self.pass(1_000));
            log.retain(|line| !["to ", "stream ", "exchange "].iter().any(|start| line.starts_with(start)));
            // It says so in several rounds.
            log.dedup();
            assert_eq!(log.join("; "), *expected, "after {message}");
        }
    }

    /// Lets time pass.
    pub(super) fn pass(&mut self, ms: u64) -> Vec<String> {
        let end = self.now + Duration::from_millis(ms);
        let mut log = Vec::new();
        while let Some(deadline) = self.swim.deadline().filter(|deadline| *deadline <= end) {
            self.now = self.now.max(deadline);
            self.swim.tick(self.now);
            log.extend(self.effects());
        }
        self.now = end;
        log
    }

    /// Lets time pass until it does something with this text. Times are counted from the first line.
    pub(super) fn until(&mut self, text: &str) -> Vec<String> {
        let begin = self.now;
        let mut log: Vec<String> = Vec::new();
        while !log.last().is_some_and(|line| line.contains(text)) {
            self.now = self.now.max(self.swim.deadline().expect("it waits for something"));
            self.swim.tick(self.now);
            let after = (self.now - begin).as_millis();
            log.extend(self.effects().into_iter().map(|line| format!("{after} ms: {line}")));
        }
        log
    }

    /// Its process does not run for a while. Returns what it does then.
    pub(super) fn be_absent(&mut self, ms: u64) -> Vec<String> {
        self.now += Duration::from_millis(ms);
        self.swim.tick(self.now);
        self.effects()
    }

    fn effects(&mut self) -> Vec<String> {
        let mut log = Vec::new();
        while let Some(effect) = self.swim.next_effect() {
            if let Effect::Send { messages, .. } = &effect
                && let Message::Ping(Ping { sequence, node, .. }) = &messages[0]
                && !self.silent.contains(node)
            {
                let ack = Message::Ack { sequence: *sequence, payload: Bytes::new() };
                self.swim.receive(self.now, address(node), &[ack]);
            }
            log.extend(describe(effect));
        }
        log
    }
}

fn describe(effect: Effect) -> Option<String> {
    Some(match effect {
        Effect::Send { to, messages } => format!("to {}: {}", at(to), texts(&messages)),
        Effect::Spread { messages, .. } => format!("spreads {}", texts(&messages)),
        Effect::PingByStream { to, .. } => format!("stream to {}", at(to)),
        Effect::Exchange { node, .. } => format!("exchange with {node}"),
        Effect::Report(Event::RoundTrip { .. }) => return None,
        Effect::Report(event) => report(event),
    })
}

fn report(event: Event) -> String {
    match event {
        Event::Joined(member) => format!("joined {}", member.profile.node),
        Event::Changed(member) => format!("changed {}", member.profile.node),
        Event::Failed(member) => format!("failed {}", member.profile.node),
        Event::Left(member) => format!("left {}", member.profile.node),
        Event::Reaped(member) => format!("reaped {}", member.profile.node),
        Event::TableFull(node) => format!("no room for {node}"),
        Event::Conflict { known, other } => format!("{} is at {} and at {other}", known.node, known.address),
        Event::Message(message) => format!("hears {message:?}"),
        Event::RoundTrip { node, time, payload } => format!("{node} took {time:?} {payload:?}"),
        Event::Departed => "departed".into(),
    }
}

fn texts(messages: &[Message]) -> String {
    messages.iter().map(text).collect::<Vec<_>>().join(", ")
}

fn text(message: &Message) -> String {
    let claim = |claim: &Claim| format!("{}/{} by {}", claim.node, claim.incarnation, claim.from);
    match message {
        Message::Ping(ping) => format!("ping {}", ping.node),
        Message::IndirectPing(ping) => format!("ask {}", ping.node),
        Message::Ack { .. } => "ack".into(),
        Message::Nack { .. } => "nack".into(),
        Message::Suspect(about) => format!("suspect {}", claim(about)),
        Message::Dead(about) => format!("dead {}", claim(about)),
        Message::Alive(alive) => {
            let tags = if alive.meta.is_empty() { "" } else { " tags" };
            let moved = if alive.address == address(&alive.node) { "" } else { " elsewhere" };
            format!("alive {}/{}{tags}{moved}", alive.node, alive.incarnation)
        }
        Message::User(message) => format!("{message:?}"),
        Message::Error(error) => error.clone(),
    }
}

fn parse(from: &str, text: &str) -> Message {
    let source = Some(Source { address: address(from), node: from.into() });
    let words: Vec<&str> = text.split(' ').collect();
    let (node, incarnation) = words.get(1).and_then(|word| word.split_once('/')).unwrap_or(("", "0"));
    let incarnation = incarnation.parse().unwrap();
    let claim = || Claim { incarnation, node: node.into(), from: words[3].into() };
    match words[0] {
        "ping" => Message::Ping(Ping { sequence: 1, node: words[1].into(), source }),
        "ask" => {
            // `ask b at c` has the address of c for b.
            let node = words[1].into();
            let target = address(words.get(3).unwrap_or(&words[1]));
            Message::IndirectPing(IndirectPing { sequence: 1, target, node, wants_nack: true, source })
        }
        "suspect" => Message::Suspect(claim()),
        "dead" => Message::Dead(claim()),
        "alive" => {
            let meta = if words.contains(&"tags") { "tags".into() } else { Bytes::new() };
            let address = if words.contains(&"elsewhere") { address("z") } else { address(node) };
            Message::Alive(Alive { meta, address, ..alive(node, incarnation) })
        }
        _ => Message::User(text.to_owned().into()),
    }
}
