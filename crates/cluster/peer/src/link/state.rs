//! What is known about the link to one node, and when to try again.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::{Backoff, Random};
use tokio::time::Instant;

use crate::dial::Target;
use crate::error::{DialError, DialProblem};
use crate::identity::Role;
use crate::outbound::Outbound;

/// The longest pause bounds how long a node stays unreachable after a broken network is repaired.
const BACKOFF: Backoff = Backoff::from_millis(30, 1_000);
/// Servers wait for each other, and there are few. So they pause only for this fraction of the time for which a node
/// has been unreachable, and one that restarts within a second is found within 50 ms.
const SERVER_PAUSE_PART: u32 = 40;
/// A connection that ended sooner than this does not reset the backoff.
pub(super) const STABLE_AFTER: Duration = Duration::from_secs(1);

/// Whether a monitored node can be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// There has been no connection yet.
    Connecting,
    /// There is a connection.
    Open,
    /// The connection ended, and there is no new one yet. The node may be alive.
    Lost,
    /// The connection ended, and the node's address refuses a new one: its process is gone, or about to be.
    Gone,
}

impl Reach {
    /// After an attempt that failed.
    fn after(self, problem: &DialProblem) -> Self {
        match (self, problem) {
            (Self::Lost, DialProblem::NobodyListens) => Self::Gone,
            (Self::Gone, DialProblem::NobodyListens | DialProblem::Unreachable(_) | DialProblem::Unresolved(_)) => self,
            // Something answers there again.
            (Self::Gone, _) => Self::Lost,
            _ => self,
        }
    }
}

/// What is known about the link to a node.
pub(crate) struct State {
    /// The node's last known address.
    pub(super) target: Target,
    pub(super) connection: Connection,
    /// Whether a task looks after this link.
    pub(super) has_task: bool,
    /// The longest silences that are allowed, one for each monitor.
    silences: Vec<Duration>,
    pub(crate) reach: Reach,
    /// When the current period without a stable connection began.
    out_since: Option<Instant>,
    /// Whether the log says that the node can't be reached.
    is_reported: bool,
    /// Whether the node has connected to this one during the current attempt, or one that it has replaced.
    has_returned: bool,
}

/// The connection to a node.
pub(super) enum Connection {
    /// There is none.
    Closed,
    /// One is being opened. The attempt may be waiting for a machine that was off when it began, so it is replaced if
    /// it is still pending at `until`.
    Opening { since: Instant, until: Option<Instant> },
    /// There is one.
    Open(Arc<Outbound>),
    /// None could be opened at `tried_at`. The next attempt is not made before `retry_at`.
    Failed { error: DialError, tried_at: Instant, retry_at: Instant },
}

impl Connection {
    fn opening(now: Instant) -> Self {
        Self::Opening { since: now, until: None }
    }
}

impl State {
    pub(super) fn new(target: Target) -> Self {
        Self {
            target,
            connection: Connection::Closed,
            has_task: false,
            silences: Vec::new(),
            reach: Reach::Connecting,
            out_since: None,
            is_reported: false,
            has_returned: false,
        }
    }

    /// Notes where the node is. Returns whether it changed.
    pub(super) fn update(&mut self, target: &Target) -> bool {
        if self.target == *target {
            return false;
        }
        if self.target.address != target.address {
            self.hurry();
        }
        self.target = target.clone();
        true
    }

    /// The node has connected to this one. That replaces a pending attempt only once. Otherwise two distant nodes that
    /// dial at the same time would replace each other's attempts forever.
    pub(super) fn returned(&mut self) {
        let is_opening = matches!(self.connection, Connection::Opening { .. });
        if !is_opening || !std::mem::replace(&mut self.has_returned, true) {
            self.hurry();
        }
    }

    /// There is reason to believe that the next attempt succeeds.
    fn hurry(&mut self) {
        match &mut self.connection {
            Connection::Failed { tried_at, retry_at, .. } => *retry_at = (*retry_at).min(*tried_at + BACKOFF.min()),
            Connection::Opening { since, until } => *until = Some(*since + BACKOFF.min()),
            // If it belongs to a previous run of the node, it ends now.
            Connection::Open(connection) => connection.ping(),
            Connection::Closed => {}
        }
    }

    /// A caller needs a connection. Returns whether a task must be started. If so, it counts as started.
    pub(super) fn need(&mut self, now: Instant) -> bool {
        if self.has_task {
            return false;
        }
        let is_pausing = matches!(&self.connection, Connection::Failed { retry_at, .. } if now < *retry_at);
        if !is_pausing {
            self.connection = Connection::opening(now);
        }
        // For a monitor, the task waits until the pause is over. A call fails instead.
        self.has_task = !is_pausing || self.is_monitored();
        self.has_task
    }

    /// The task is about to make an attempt. Returns whether it should. If not, it counts as ended.
    pub(super) fn begin_attempt(&mut self, now: Instant) -> bool {
        self.has_task = self.is_monitored() || !matches!(self.connection, Connection::Failed { .. });
        if self.has_task {
            self.connection = Connection::opening(now);
        }
        self.has_task
    }

    pub(super) fn opened(&mut self, connection: &Arc<Outbound>) {
        connection.monitor(self.silence());
        if std::mem::take(&mut self.is_reported) {
            tracing::info!(node = %self.target.id, address = self.target.address, "connected to the node again");
        }
        self.connection = Connection::Open(connection.clone());
        (self.reach, self.has_returned) = (Reach::Open, false);
    }

    /// The connection takes no new calls. If it has lasted, there is no pause. Returns whether the task continues.
    pub(super) fn closed(&mut self, has_lasted: bool, now: Instant, pause: impl Fn(Duration) -> Duration) -> bool {
        self.reach = Reach::Lost;
        self.has_task = self.is_monitored();
        if has_lasted {
            self.out_since = None;
        }
        self.connection = match self.out_since {
            Some(out_since) => {
                let problem = DialProblem::NotGreeted("the last connection ended soon after it was opened".to_owned());
                let error = DialError { address: self.target.address.clone(), problem };
                Connection::Failed { error, tried_at: now, retry_at: now + pause(now - out_since) }
            }
            None if self.has_task => Connection::opening(now),
            None => Connection::Closed,
        };
        self.out_since.get_or_insert(now);
        self.has_task
    }

    /// No connection could be opened. Returns whether the task continues.
    pub(super) fn failed(&mut self, error: DialError, now: Instant, pause: impl Fn(Duration) -> Duration) -> bool {
        (self.reach, self.has_returned) = (self.reach.after(&error.problem), false);
        if !std::mem::replace(&mut self.is_reported, true) {
            tracing::warn!(node = %self.target.id, "a node can't be reached: {error}");
        }
        let out_since = *self.out_since.get_or_insert(now);
        self.connection = Connection::Failed { error, tried_at: now, retry_at: now + pause(now - out_since) };
        self.has_task = self.is_monitored();
        self.has_task
    }

    pub(super) fn add_monitor(&mut self, silence: Duration) {
        if !self.is_monitored() && !matches!(self.connection, Connection::Open(_)) {
            // What happened before doesn't count.
            self.reach = Reach::Connecting;
        }
        self.silences.push(silence);
        self.apply_silence();
    }

    pub(super) fn remove_monitor(&mut self, silence: Duration) {
        if let Some(position) = self.silences.iter().position(|other| *other == silence) {
            self.silences.swap_remove(position);
        }
        self.apply_silence();
    }

    fn apply_silence(&self) {
        if let Connection::Open(connection) = &self.connection {
            connection.monitor(self.silence());
        }
    }

    fn is_monitored(&self) -> bool {
        !self.silences.is_empty()
    }

    fn silence(&self) -> Option<Duration> {
        self.silences.iter().min().copied()
    }
}

/// The backoff for a node that has been unreachable this long. It grows over time and is jittered.
pub(super) fn pause(out_for: Duration, caller: Role, random: &dyn Random) -> Duration {
    let wanted = match caller {
        Role::Server => out_for / SERVER_PAUSE_PART,
        // Twice as long each time: there are thousands of client agents, and they have other servers to turn to.
        Role::Client => out_for,
    };
    let longest = BACKOFF.after_time(wanted);
    // Between half of it and all of it; at most a second, so nothing is cut off.
    longest / 2 + Duration::from_micros(random.below(longest.as_micros() as u64 / 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Fixed(u64);

    impl Random for Fixed {
        fn fill(&self, bytes: &mut [u8]) {
            bytes.copy_from_slice(&self.0.to_le_bytes()[..bytes.len()]);
        }
    }

    /// How many attempts a caller makes if it always gets the shortest pause.
    fn attempts(within_ms: u64, caller: Role) -> u32 {
        let mut out_for = Duration::ZERO;
        let mut attempts = 0;
        while out_for < Duration::from_millis(within_ms) {
            out_for += pause(out_for, caller, &Fixed(0));
            attempts += 1;
        }
        attempts
    }

    #[test]
    fn a_dead_address_is_asked_less_and_less_often() {
        assert!(attempts(1_000, Role::Server) <= 70);
        assert!(attempts(60_000, Role::Server) <= 450);
        assert!(attempts(1_000, Role::Client) <= 12);
        assert!(attempts(60_000, Role::Client) <= 130);
    }

    #[test]
    fn pauses_differ_and_have_a_limit() {
        assert!(pause(Duration::ZERO, Role::Server, &Fixed(14_999)) < BACKOFF.min());
        assert!(pause(Duration::MAX, Role::Client, &Fixed(499_999)) < BACKOFF.max());
    }

    #[test]
    fn a_process_is_gone_until_something_answers() {
        let refused = |reach: Reach| reach.after(&DialProblem::NobodyListens);
        assert_eq!((refused(Reach::Connecting), refused(Reach::Lost)), (Reach::Connecting, Reach::Gone));
        assert_eq!(Reach::Gone.after(&DialProblem::Unreachable(String::new())), Reach::Gone);
        assert_eq!(Reach::Gone.after(&DialProblem::Denied(String::new())), Reach::Lost);
    }
}
