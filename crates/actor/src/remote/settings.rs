//! The times and sizes of a node.

use std::time::Duration;

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;

/// The times and sizes of a node. The defaults suit one data centre. The sizes apply to each peer.
///
/// Nodes with different settings can talk to each other, but see `silence_timeout`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// How often a node shows a sign of life on a connection. Default: 250 ms.
    pub heartbeat_interval: Duration,
    /// A connection that is silent for this long is closed and dialled again. It must be at least twice the
    /// `heartbeat_interval` of both ends. A short one takes a pause for a failure, and fails the asks that are under
    /// way. Default: 2 s.
    pub silence_timeout: Duration,
    /// How long connecting may take, with TLS and the handshake. Asks for a node that does not answer wait this
    /// long before they fail. Default: 2 s.
    pub connect_timeout: Duration,
    /// The longest pause between two dials. Pauses start at a thirty-second of it and double. Default: 500 ms.
    pub backoff_max: Duration,
    /// A peer is given up at the first dial that fails after it has been away for this long. It then counts as
    /// crashed: the watches of its actors fire, and the tells for it are dead letters. Raise it on both nodes to ride out
    /// longer pauses and partitions. The next message dials the peer again. Default: 5 s.
    pub peer_timeout: Duration,
    /// How long [`Remote::shutdown`](super::Remote::shutdown) may take to send what is queued. Default: 2 s.
    pub shutdown_timeout: Duration,
    /// The largest message or answer that this node sends or takes, as [`Packet::cost`](super::Packet::cost) counts
    /// it. From 4 KiB to 1 GiB. A large message delays everything after it on its connection. Default: 4 MiB.
    pub message_bytes_max: usize,
    /// How much may be queued for a peer before senders have to wait. At least 4 KiB. Default: 1 MiB.
    pub queue_bytes: usize,
    /// The credit that a peer gets: how much it may send before this node has read it. A connection carries at most
    /// this much per round trip. From 4 KiB to 1 GiB. Above 64 MiB, give both nodes the same, or the peer may keep too
    /// little to send again after a broken connection. Default: 1 MiB.
    pub window_bytes: usize,
    /// How much of a peer's messages may wait here for room in mailboxes. An actor that is stuck holds up to one
    /// window. When all of it is taken, the peer gets no more credit, and its other messages wait too. At least
    /// `window_bytes`. Default: 32 MiB.
    pub parked_bytes_max: usize,
    /// How many running actors all other nodes together may have [spawned](super::Remote::spawn) here. One more is
    /// refused. Default: 100,000.
    pub spawned_actors_max: usize,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            heartbeat_interval: Duration::from_millis(250),
            silence_timeout: Duration::from_secs(2),
            connect_timeout: Duration::from_secs(2),
            backoff_max: Duration::from_millis(500),
            peer_timeout: Duration::from_secs(5),
            shutdown_timeout: Duration::from_secs(2),
            message_bytes_max: 4 * MIB,
            queue_bytes: MIB,
            window_bytes: MIB,
            parked_bytes_max: 32 * MIB,
            spawned_actors_max: 100_000,
        }
    }
}

impl Settings {
    /// Says which rule is broken, if any.
    pub(super) fn check(&self) -> Result<(), &'static str> {
        let times = [self.heartbeat_interval, self.connect_timeout, self.backoff_max, self.peer_timeout];
        let longest = times.into_iter().fold(self.silence_timeout.max(self.shutdown_timeout), Duration::max);
        let sizes = 4 * KIB..=1024 * MIB;
        let rules = [
            (!times.contains(&Duration::ZERO), "no time but shutdown_timeout may be zero"),
            (longest <= Duration::from_secs(86_400), "no time may be longer than a day"),
            (self.silence_timeout / 2 >= self.heartbeat_interval, "silence_timeout must be at least two heartbeats"),
            (sizes.contains(&self.message_bytes_max), "message_bytes_max must be from 4 KiB to 1 GiB"),
            (sizes.contains(&self.window_bytes), "window_bytes must be from 4 KiB to 1 GiB"),
            (self.queue_bytes >= 4 * KIB, "queue_bytes must be at least 4 KiB"),
            (self.parked_bytes_max >= self.window_bytes, "parked_bytes_max must be at least window_bytes"),
        ];
        rules.into_iter().try_for_each(|(holds, rule)| if holds { Ok(()) } else { Err(rule) })
    }
}
