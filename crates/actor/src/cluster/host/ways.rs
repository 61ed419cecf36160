//! Keeps messages in order when the way to their actor changes.
//!
//! A member remembers where it has last sent the messages of each [`Lane`]. Before it sends one anywhere else, or delivers
//! one itself, it *flushes* the old way: a marker follows the earlier messages, and is answered where they have entered a
//! mailbox. From there on, [`backlog`](super::backlog) keeps them in order.
//!
//! A way can pass a member twice. That is why there are lanes: a flush waits only for lanes with more hops, and each has
//! its own queue and its own flow control. So no marker is stuck behind a message that waits for it.

use std::collections::HashMap;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::time::{Instant, sleep, timeout};

use super::homes::{PREFIX, shown};
use super::trail::{Note, Trail};
use super::{Host, Parcel, State};
pub(super) use crate::remote::housekeeping::FLUSH;
use crate::remote::{ANY_INCARNATION, Name, Packet, Protocol, Settings};
use crate::{AskError, Delivery, Envelope, Reply, SendError, lock};

/// In place of [`PREFIX`], and with the hops and a slash just as long. Connections control the flow by target.
pub(super) const RELAY: &str = "$relay";

/// How many ways a member remembers. One more, and it forgets the half that it has not used for longest.
const WAYS_MAX: usize = 1 << 17;
/// After this long, messages go on even if they may overtake. By default, an actor that hangs is replaced sooner.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(60);
/// A marker can be lost with its connection, while the messages before it are still held somewhere.
const MARKER_TRIES: usize = 3;
const MARKER_PAUSE: Duration = Duration::from_millis(20);
/// Its answer can be lost without a sign. So one more marker follows after this long, and then at growing intervals.
const MARKER_INTERVAL_MIN: Duration = Duration::from_millis(500);

#[derive(Protocol)]
enum Marker {
    #[protocol(name = "$flush")]
    Flush(Reply<()>),
}

/// The messages for one actor that have crossed the same number of connections.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Lane {
    pub(super) name: Name,
    pub(super) hops: u8,
}

#[derive(Default)]
pub(super) struct Ways {
    by_lane: HashMap<Lane, Way>,
    /// Counts the messages.
    pub(super) clock: u64,
}

struct Way {
    /// A clone is held while a message is between the host's lock and the connection's queue.
    node: Arc<Name>,
    used_at: u64,
}

impl Ways {
    pub(super) fn node(&self, lane: &Lane) -> Option<&Arc<Name>> {
        self.by_lane.get(lane).map(|way| &way.node)
    }

    /// Notes that a message goes to this node. `None` if a different way has to be flushed first.
    pub(super) fn take(&mut self, lane: &Lane, node: &Name) -> Option<Arc<Name>> {
        self.clock += 1;
        if let Some(way) = self.by_lane.get_mut(lane) {
            return (*way.node == *node).then(|| {
                way.used_at = self.clock;
                way.node.clone()
            });
        }
        if self.by_lane.len() >= WAYS_MAX {
            let mut times: Vec<u64> = self.by_lane.values().map(|way| way.used_at).collect();
            let median = *times.select_nth_unstable(WAYS_MAX / 2).1;
            self.by_lane.retain(|_, way| way.used_at >= median);
        }
        let node = Arc::new(node.clone());
        self.by_lane.insert(lane.clone(), Way { node: node.clone(), used_at: self.clock });
        Some(node)
    }

    /// The lanes that have not been flushed, in order.
    pub(super) fn lanes(&self, is_wanted: impl Fn(&Lane) -> bool) -> Vec<Lane> {
        let mut lanes: Vec<Lane> = self.by_lane.keys().filter(|lane| is_wanted(lane)).cloned().collect();
        lanes.sort_unstable();
        lanes
    }

    /// An actor whose messages have gone to this node since then, and may not have arrived.
    pub(super) fn unconfirmed(&self, node: &Name, since: u64) -> Option<Name> {
        let ways = self.by_lane.iter().filter(|(_, way)| *way.node == *node && way.used_at > since);
        ways.map(|(lane, _)| &lane.name).min().cloned()
    }
}

/// The name of the actor that a relayed packet is for.
pub(super) fn relayed_to(target: &str) -> Name {
    format!("{PREFIX}{}", target.split_once('/').unwrap_or_default().1).into()
}

impl Host {
    /// Releases the lock, and sends a message to a node.
    pub(super) fn forward(&self, state: MutexGuard<'_, State>, parcel: Parcel, node: &Name, note: Note) -> Delivery {
        let Parcel { mut packet, trail, lane } = parcel;
        let homes = state.table.homes();
        let view = homes.view.number;
        let is_relayed = lane.hops > 0 && homes.keeps_order(node);
        drop(state);
        // The receiver can tell all else about a message that comes straight from its sender.
        if lane.hops > 0 || note != Note::None || trail.is_delayed() {
            Trail { origin: trail.origin, view, hops: lane.hops, note }.put(&mut packet);
        }
        if is_relayed {
            packet.target =
                format!("{RELAY}{:02x}/{}", lane.hops, lane.name.strip_prefix(PREFIX).unwrap_or_default()).into();
        }
        self.remote.send(node, Packet { incarnation: ANY_INCARNATION, ..packet })
    }

    /// Sends a marker after the earlier messages of its lane, or answers it if there are none to follow.
    pub(super) fn pass_marker(&self, state: MutexGuard<'_, State>, marker: Parcel) -> Delivery {
        let next = state.ways.node(&marker.lane).filter(|node| state.table.homes().keeps_order(node));
        if let Some(node) = next.map(|node| Name::clone(node)) {
            return self.forward(state, marker, &node, Note::None);
        }
        drop(state);
        Delivery::done(
            self.remote.decode(marker.packet).map(|Envelope { message: Marker::Flush(reply), .. }| reply.send(())),
        )
    }

    /// Waits until all that has gone a lane's way is in a mailbox, or lost.
    pub(super) async fn flush(&self, lane: &Lane) {
        let began_at = lock(&self.state).ways.clock;
        while lock(&self.state).ways.node(lane).is_some_and(|node| Arc::strong_count(node) > 1) {
            tokio::task::yield_now().await;
        }
        if timeout(FLUSH_TIMEOUT, self.send_markers(lane)).await.is_err() {
            self.warn(
                &lane.name,
                format_args!("its messages have not arrived in {FLUSH_TIMEOUT:?}; later ones may overtake them"),
            );
            self.note_loss(1, format_args!("messages for {} have not arrived", shown(&lane.name)));
        }
        let ways = &mut lock(&self.state).ways.by_lane;
        if ways.get(lane).is_some_and(|way| way.used_at <= began_at) {
            ways.remove(lane);
        }
    }

    /// Sends a marker after this node's messages for an actor. The future ends when they are in its mailbox, or lost.
    pub(in crate::cluster) fn arrival(self: &Arc<Self>, name: &Name) -> impl Future<Output = ()> + use<> {
        let host = self.clone();
        let lane = Lane { name: name.clone(), hops: 0 };
        async move {
            let answered = host.send_marker(&lane, |marker| host.route(lock(&host.state), marker));
            _ = timeout(FLUSH_TIMEOUT, answered).await;
        }
    }

    async fn send_markers(&self, lane: &Lane) {
        let mut markers = FuturesUnordered::new();
        let mut interval = MARKER_INTERVAL_MIN;
        loop {
            markers.push(self.send_marker(lane, |marker| self.pass_marker(lock(&self.state), marker)));
            tokio::select! {
                biased;
                _ = markers.next() => return,
                () = self.way_has_left(lane) => return,
                () = sleep(interval) => interval += interval / 2,
            }
        }
    }

    /// Ends when it is answered, or the way is broken. Tells outlive a connection, so an outage counts only once they
    /// would have been given up.
    async fn send_marker(&self, lane: &Lane, send: impl Fn(Parcel) -> Delivery) {
        let Settings { peer_timeout, backoff_max, connect_timeout, .. } = *self.remote.settings();
        let mut tries = 0;
        let mut failing_since = None;
        while tries < MARKER_TRIES {
            let (reply, answer) = Reply::channel();
            let Ok(packet) = self.remote.encode(&lane.name, Envelope::new(Marker::Flush(reply))) else { return };
            let marker = Parcel { packet, trail: Trail::new(self.remote.node().clone()), lane: lane.clone() };
            let error = match send(marker).await {
                Ok(()) => match answer.await {
                    Ok(Ok(())) => return,
                    Ok(Err(error)) => error,
                    Err(_) => AskError::Unanswered,
                },
                Err(error) => error.into(),
            };
            let failing_for = failing_since.get_or_insert_with(Instant::now).elapsed();
            let is_outage = matches!(error, AskError::Undelivered(SendError::ConnectionLost | SendError::Unreachable));
            tries += usize::from(!is_outage || failing_for > peer_timeout + backoff_max + connect_timeout);
            sleep(MARKER_PAUSE.max(backoff_max.min(failing_for / 4))).await;
        }
    }

    /// A member that leaves has flushed its own ways, and one that is evicted may never answer.
    async fn way_has_left(&self, lane: &Lane) {
        let is_listed = |state: &State| state.ways.node(lane).is_some_and(|node| state.table.homes().keeps_order(node));
        let mut changed = self.changed.subscribe();
        while is_listed(&lock(&self.state)) {
            let _ = changed.changed().await;
        }
    }
}
