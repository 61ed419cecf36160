//! When to dial, which connection to keep, and when to give a peer up. No socket, no clock, no task.
//!
//! ```text
//!            wanted, pause over          dialled             welcomed
//!   Down ─────────────────────▶ Dialling ───────▶ Greeting ──────────▶ Up
//!    ▲ ▲                           │                 │                 │
//!    │ └───── failed, refused, too slow ─────────────┘                 │
//!    └─────────────────────────── broken, silent, goodbye ─────────────┘
//!
//!   A hello from the peer leads to Up from every state, unless it is stale or loses a tie.
//! ```
//!
//! A *session* outlives connections. Watches and the numbers of signals and tells belong to it. The accepting node
//! resumes it if the hello names the session that it has itself, and otherwise starts a new one. So after each
//! handshake, either both nodes have kept their state or both have dropped it.
//!
//! Invariants:
//! - There is at most one connection or dial.
//! - No state is final. Whatever has happened, `Wanted` leads to a dial within `backoff_max`.

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::time::Duration;

use tokio::time::Instant;

use crate::remote::name::Name;
use crate::remote::settings::Settings;
use crate::remote::wire::{Goodbye, Hello, NO_SESSION};

/// How many times the pause between dials doubles before it reaches `backoff_max`.
const DOUBLINGS: u32 = 5;

/// After these errors, tells wait even for a peer that has never been reached.
const TRANSIENT: [ErrorKind; 5] = [
    ErrorKind::TimedOut,
    ErrorKind::ConnectionReset,
    ErrorKind::ConnectionAborted,
    ErrorKind::BrokenPipe,
    ErrorKind::UnexpectedEof,
];

/// What happened.
#[derive(Clone, Debug)]
pub(super) enum Event {
    /// Something waits to be sent.
    Wanted,
    /// The dial has produced a stream.
    Dialled,
    /// The dial or its handshake has failed.
    Failed(ErrorKind, String),
    /// The peer has accepted our hello, and this is its own.
    Welcomed(Hello),
    /// The peer has dialled us. `fresh_session` is a random number, in case a new session is needed.
    Offered { hello: Hello, fresh_session: u64 },
    /// Bytes have arrived on the connection.
    Heard,
    /// The connection has failed.
    Broken(String),
    /// The peer has refused our hello, or ended the connection.
    Dismissed(Goodbye),
    /// This node ends the session, and says why if it can.
    Dismiss(Goodbye),
}

/// What to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// Open a stream to the peer.
    Dial,
    /// Send a hello on that stream, and read the answer.
    Greet { session: u64 },
    /// Drop the dial.
    HangUp,
    /// Answer the offered hello with ours.
    Welcome { session: u64 },
    /// Answer the offered hello with a goodbye.
    Reject(Goodbye),
    /// Start to use the stream that has just been greeted.
    Open(Hello),
    /// Send a sign of life.
    Heartbeat,
    /// Drop the connection, after a goodbye if there is one. Fail the asks that were written to it.
    Close { reason: String, goodbye: Option<Goodbye> },
    /// Report that a dial has failed.
    Unreachable(ErrorKind, String),
    /// Report that the peer has blocked this node.
    BlockedBy { reason: String, remaining: Duration },
    /// Turn the queued messages into dead letters, and fail all asks.
    Flush,
    /// Flush the queue and fail all asks, but let tells go on waiting: the peer may only be paused or cut off. If the
    /// dial `was_refused`, it has probably crashed, but a proxy or a firewall may be to blame.
    FlushExceptTells { was_refused: bool },
    /// A new session replaces the old one. Fire the watches, except those that have not been sent yet.
    Renew(String),
    /// Fire all watches and drop all signals.
    GiveUp(String),
    /// Nothing has been wanted for a long time. The endpoint may be removed.
    Retire,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Down { dial_at: Instant, retire_at: Instant },
    Dialling { deadline: Instant },
    Greeting { deadline: Instant },
    Up { beat_at: Instant, silent_beats: u32 },
}

/// The life of the connections to one peer.
pub(super) struct Machine {
    settings: Settings,
    /// When both nodes greet at once, the dial of the one with the lower name is kept.
    wins_ties: bool,
    state: State,
    is_wanted: bool,
    /// The last hello that led to a connection. It names the session while `has_session` is set.
    last_hello: Option<Hello>,
    has_session: bool,
    /// Since when a connection has been needed and missing.
    away_since: Option<Instant>,
    /// Dials since a connection last lived for a heartbeat.
    failures: u32,
    /// The state of the generator that spreads out the pauses.
    jitter: u64,
    effects: VecDeque<Effect>,
}

impl Machine {
    pub(super) fn new(now: Instant, me: &Name, peer: &Name, settings: Settings, seed: u64) -> Self {
        Self {
            wins_ties: me < peer,
            state: State::Down { dial_at: now, retire_at: now + settings.peer_timeout },
            settings,
            is_wanted: false,
            last_hello: None,
            has_session: false,
            away_since: None,
            failures: 0,
            jitter: seed,
            effects: VecDeque::new(),
        }
    }

    pub(super) fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// When [`Self::handle_timeout`] is due.
    pub(super) fn poll_timeout(&self) -> Instant {
        match self.state {
            State::Down { dial_at, .. } if self.needs_connection() => dial_at,
            State::Down { retire_at, .. } => retire_at,
            State::Dialling { deadline } | State::Greeting { deadline } => deadline,
            State::Up { beat_at, .. } => beat_at,
        }
    }

    /// Whether it does nothing until it gets `Wanted`.
    pub(super) fn is_idle(&self) -> bool {
        matches!(self.state, State::Down { .. }) && !self.needs_connection()
    }

    fn needs_connection(&self) -> bool {
        self.is_wanted || self.has_session
    }

    pub(super) fn handle_event(&mut self, now: Instant, event: Event) {
        match (event, self.state) {
            (Event::Wanted, State::Down { .. }) => {
                self.is_wanted = true;
                self.handle_timeout(now);
            }
            (Event::Dialled, State::Dialling { deadline }) => {
                self.state = State::Greeting { deadline };
                self.effects.push_back(Effect::Greet { session: self.session() });
            }
            (Event::Failed(kind, reason), State::Dialling { .. } | State::Greeting { .. }) => {
                self.fail(now, kind, reason);
            }
            (Event::Welcomed(hello), State::Greeting { .. }) => self.open(now, hello),
            (Event::Offered { hello, fresh_session }, _) => self.consider(now, hello, fresh_session),
            (Event::Heard, State::Up { beat_at, .. }) => self.state = State::Up { beat_at, silent_beats: 0 },
            (Event::Broken(reason), State::Up { .. }) => self.go_down(now, reason, None),
            (Event::Dismissed(goodbye), State::Greeting { .. } | State::Up { .. }) => self.dismissed(now, goodbye),
            (Event::Dismiss(goodbye), _) => {
                let reason = format!("this node said: {goodbye}");
                self.go_down(now, reason.clone(), Some(goodbye));
                self.give_up(reason);
            }
            // The rest concerns a dial or a connection that is no longer there, or asks for one that is.
            _ => {}
        }
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        if now < self.poll_timeout() {
            return;
        }
        match self.state {
            State::Down { .. } if self.needs_connection() => {
                self.away_since.get_or_insert(now);
                self.state = State::Dialling { deadline: now + self.settings.connect_timeout };
                self.effects.push_back(Effect::Dial);
            }
            State::Down { dial_at, .. } => {
                self.state = State::Down { dial_at, retire_at: now + self.settings.peer_timeout };
                self.effects.push_back(Effect::Retire);
            }
            State::Dialling { .. } | State::Greeting { .. } => {
                self.fail(now, ErrorKind::TimedOut, format!("no answer within {:?}", self.settings.connect_timeout));
            }
            State::Up { silent_beats, .. } => self.beat(now, silent_beats),
        }
    }

    /// Silence is counted in our own heartbeats. So a node that was frozen does not blame its peers when it wakes.
    fn beat(&mut self, now: Instant, silent_beats: u32) {
        let Settings { heartbeat_interval, silence_timeout, .. } = self.settings;
        if heartbeat_interval * silent_beats >= silence_timeout {
            return self.go_down(now, format!("silent for {silence_timeout:?}"), None);
        }
        self.failures = 0;
        self.state = State::Up { beat_at: now + heartbeat_interval, silent_beats: silent_beats + 1 };
        self.effects.push_back(Effect::Heartbeat);
    }

    fn session(&self) -> u64 {
        self.last_hello.as_ref().filter(|_| self.has_session).map_or(NO_SESSION, |hello| hello.session)
    }

    /// The last hello, if it came from the same process as this one.
    fn earlier(&self, hello: &Hello) -> Option<&Hello> {
        self.last_hello.as_ref().filter(|last| last.incarnation == hello.incarnation)
    }

    fn resumes(&self, hello: &Hello) -> bool {
        self.has_session && self.earlier(hello).is_some_and(|last| last.session == hello.session)
    }

    fn consider(&mut self, now: Instant, mut hello: Hello, fresh_session: u64) {
        // The peer has sent a later hello since, so it has given this dial up.
        let is_stale = self.earlier(&hello).is_some_and(|last| hello.serial <= last.serial);
        if is_stale || (self.wins_ties && matches!(self.state, State::Greeting { .. })) {
            return self.effects.push_back(Effect::Reject(Goodbye::Crossed));
        }
        self.drop_stream("the peer has connected again".into(), None);
        if !self.resumes(&hello) {
            hello.session = fresh_session.max(NO_SESSION + 1);
        }
        self.effects.push_back(Effect::Welcome { session: hello.session });
        self.open(now, hello);
    }

    fn open(&mut self, now: Instant, hello: Hello) {
        if self.has_session && !self.resumes(&hello) {
            let reason = if self.earlier(&hello).is_some() { "it had given this node up" } else { "it has restarted" };
            self.effects.push_back(Effect::Renew(reason.into()));
        }
        (self.last_hello, self.has_session) = (Some(hello.clone()), true);
        (self.is_wanted, self.away_since) = (false, None);
        self.state = State::Up { beat_at: now + self.settings.heartbeat_interval, silent_beats: 0 };
        self.effects.push_back(Effect::Open(hello));
    }

    fn dismissed(&mut self, now: Instant, goodbye: Goodbye) {
        let reason = format!("the peer said: {goodbye}");
        let is_greeting = matches!(self.state, State::Greeting { .. });
        self.go_down(now, reason.clone(), None);
        match goodbye {
            // The peer's own dial is on its way. If it never arrives, we dial again.
            Goodbye::Crossed if !self.is_overdue(now) => return,
            Goodbye::Blocked { reason, remaining } => self.effects.push_back(Effect::BlockedBy { reason, remaining }),
            _ if is_greeting => self.effects.push_back(Effect::Unreachable(ErrorKind::Other, reason.clone())),
            _ => {}
        }
        self.give_up(reason);
    }

    fn fail(&mut self, now: Instant, kind: ErrorKind, reason: String) {
        self.go_down(now, reason.clone(), None);
        self.effects.push_back(Effect::Unreachable(kind, reason.clone()));
        if self.is_overdue(now) {
            return self.give_up(reason);
        }
        self.is_wanted = false;
        let was_refused = kind == ErrorKind::ConnectionRefused;
        let may_come = self.has_session || TRANSIENT.contains(&kind);
        self.effects.push_back(if may_come { Effect::FlushExceptTells { was_refused } } else { Effect::Flush });
    }

    fn is_overdue(&self, now: Instant) -> bool {
        self.away_since.is_some_and(|since| now >= since + self.settings.peer_timeout)
    }

    fn give_up(&mut self, reason: String) {
        (self.is_wanted, self.has_session, self.away_since) = (false, false, None);
        self.effects.extend([Effect::Flush, Effect::GiveUp(reason)]);
    }

    fn drop_stream(&mut self, reason: String, goodbye: Option<Goodbye>) {
        match self.state {
            State::Down { .. } => {}
            State::Dialling { .. } | State::Greeting { .. } => self.effects.push_back(Effect::HangUp),
            State::Up { .. } => self.effects.push_back(Effect::Close { reason, goodbye }),
        }
    }

    fn go_down(&mut self, now: Instant, reason: String, goodbye: Option<Goodbye>) {
        self.drop_stream(reason, goodbye);
        self.away_since.get_or_insert(now);
        self.state = State::Down { dial_at: now + self.next_pause(), retire_at: now + self.settings.peer_timeout };
    }

    /// Between half of the current step and all of it, so that nodes that lost a peer together don't dial together.
    fn next_pause(&mut self) -> Duration {
        let step = self.settings.backoff_max / (1 << DOUBLINGS.saturating_sub(self.failures));
        self.failures = self.failures.saturating_add(1);
        // Knuth's linear congruential generator. Its top bits are good enough for this.
        self.jitter = self.jitter.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        step / 2 + step / 512 * (self.jitter >> 56) as u32
    }
}

#[cfg(test)]
mod tests;
