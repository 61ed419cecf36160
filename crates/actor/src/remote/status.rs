//! What a node reports about its peers: events, counters, and the state of each endpoint.

use std::io::ErrorKind;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::Remote;
use super::name::Name;
use crate::causes::Step;

/// Published on the system's [event stream](crate::System::events) when something happens to a peer.
///
/// ```
/// # fn example(system: quorate_actor::System) {
/// use quorate_actor::remote::PeerEvent;
///
/// let _subscription = system.events().subscribe(|event: &PeerEvent| {
///     if let PeerEvent::BlockedBy { node, reason, remaining } = event {
///         eprintln!("{node} won't talk to us for {remaining:?}: {reason}");
///     }
/// });
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PeerEvent {
    /// A connection is open, whichever node has dialled.
    Connected {
        /// The peer.
        node: Name,
        /// Its incarnation.
        incarnation: u64,
    },
    /// A connection has ended. The asks that were written to it have failed.
    Lost {
        /// The peer.
        node: Name,
        /// Why.
        reason: String,
        /// How many messages and answers were written and not confirmed. Each may or may not have arrived. The tells
        /// among them are sent again unless the [peer is given up](super#a-peer-that-goes-away).
        in_doubt: u64,
    },
    /// A dial has failed. The messages that waited for it are dead letters, except tells for a peer that may come back.
    Unreachable {
        /// The peer.
        node: Name,
        /// [`ErrorKind::ConnectionRefused`] means that its host is up and nothing listens there.
        kind: ErrorKind,
        /// The error in words.
        reason: String,
    },
    /// The peer has shut down, has restarted, is blocked, or was away for too long. The watches of its actors have
    /// fired. The next message dials it again.
    Gone {
        /// The peer.
        node: Name,
        /// Why.
        reason: String,
    },
    /// The peer refuses to talk to this node.
    BlockedBy {
        /// The peer.
        node: Name,
        /// The reason that it gave.
        reason: String,
        /// How much longer the block lasts, unless it is cleared.
        remaining: Duration,
    },
}

/// The state of the endpoint for one peer.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct PeerStatus {
    /// The peer.
    pub node: Name,
    /// Its incarnation, or `None` if there is no connection now.
    pub incarnation: Option<u64>,
    /// What waits to be sent to it.
    pub queued_bytes: usize,
    /// What has come from it and waits for room in mailboxes.
    pub parked_bytes: usize,
}

/// Counts since the node started. Dead letters are counted in the system's [`Metrics`](crate::Metrics).
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct Statistics {
    /// Messages and answers written to connections.
    pub sent: u64,
    /// Messages and answers read from connections.
    pub received: u64,
    /// Messages and answers that may have been lost with a connection, and are not sent again. Peers confirm with each
    /// heartbeat, so most of these have arrived. None was lost uncounted.
    pub in_doubt: u64,
    /// Connections that were opened.
    pub connections: u64,
    /// Callers that were turned away: not a node, a bad certificate, no common version, too slow.
    pub handshakes_failed: u64,
    /// Answers that came after their ask had failed, or for an earlier incarnation.
    pub late_answers: u64,
}

#[derive(Default)]
pub(super) struct Counters {
    pub(super) sent: AtomicU64,
    pub(super) received: AtomicU64,
    pub(super) in_doubt: AtomicU64,
    pub(super) connections: AtomicU64,
    pub(super) handshakes_failed: AtomicU64,
    pub(super) late_answers: AtomicU64,
}

impl Remote {
    /// The peers that this node has a connection to, or has tried to reach lately, sorted by name.
    pub fn peers(&self) -> Vec<PeerStatus> {
        self.0.endpoints.statuses()
    }

    /// Whether the last dial of this node, or the last connection to it, has failed. A caller that has a choice can
    /// then hold its messages, which might become dead letters.
    ///
    /// If it is down, asking leads to another dial, so a [`PeerEvent::Connected`] or [`PeerEvent::Unreachable`]
    /// follows. A node that nobody has asked about for [`peer_timeout`](super::Settings::peer_timeout) is forgotten,
    /// and no longer down.
    pub fn is_down(&self, node: &str) -> bool {
        self.0.endpoints.is_down(node)
    }

    /// Its counters.
    pub fn statistics(&self) -> Statistics {
        let counters = &self.0.counters;
        Statistics {
            sent: counters.sent.load(Relaxed),
            received: counters.received.load(Relaxed),
            in_doubt: counters.in_doubt.load(Relaxed),
            connections: counters.connections.load(Relaxed),
            handshakes_failed: counters.handshakes_failed.load(Relaxed),
            late_answers: counters.late_answers.load(Relaxed),
        }
    }

    /// Logs and publishes an event.
    pub(crate) fn report(&self, event: PeerEvent) {
        let me = self.node();
        match &event {
            PeerEvent::Connected { node, incarnation } => tracing::info!(%me, %node, incarnation, "connected"),
            PeerEvent::Lost { node, reason, in_doubt: in_doubt @ 1.. } => {
                tracing::warn!(%me, %node, in_doubt, "disconnected: {reason}")
            }
            PeerEvent::Lost { node, reason, in_doubt } => {
                tracing::info!(%me, %node, in_doubt, "disconnected: {reason}")
            }
            PeerEvent::Gone { node, reason } => tracing::info!(%me, %node, "peer is gone: {reason}"),
            PeerEvent::Unreachable { node, reason, .. } => self.warn(format_args!("can't reach {node}: {reason}")),
            PeerEvent::BlockedBy { node, reason, remaining } => {
                self.warn(format_args!("{node} has blocked this node for {remaining:.1?}: {reason}"));
            }
        }
        self.note_connection(&event);
        self.system().events().publish(&event);
    }

    fn note_connection(&self, event: &PeerEvent) {
        let causes = &self.system().0.causes;
        match event {
            PeerEvent::Connected { node, .. } => causes.forget(Step::Connection, node),
            PeerEvent::Lost { node, reason, .. }
            | PeerEvent::Gone { node, reason }
            | PeerEvent::Unreachable { node, reason, .. }
            | PeerEvent::BlockedBy { node, reason, .. } => causes.note(Step::Connection, node, reason),
        }
    }

    /// Logs what a peer can cause any number of times.
    pub(crate) fn warn(&self, text: std::fmt::Arguments<'_>) {
        if let Some(suppressed) = self.0.log.admit() {
            tracing::warn!(me = %self.node(), suppressed, "{text}");
        }
    }
}
