//! The packets of one stream that wait for room in a mailbox.
//!
//! A full mailbox holds up only its own packets, so an actor that awaits an answer still gets it. Proto.Actor can't be
//! asked to pause one target. When too much is parked, the whole stream is no longer read, and its window closes.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::task::Poll;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};

use crate::SendError;
use crate::failure::caught;
use crate::remote::backlog::Backlog;
use crate::remote::{Name, Packet, Remote};

pub(super) struct Parked {
    remote: Remote,
    /// The node whose stream it is.
    from: Name,
    /// One for each target that has to wait. It yields the target, and the cost of its packet.
    deliveries: FuturesUnordered<BoxFuture<'static, (Name, usize)>>,
    /// For the same targets: what comes after that delivery.
    followers: BTreeMap<Name, (VecDeque<Packet>, Backlog)>,
    bytes: usize,
}

impl Parked {
    pub(super) fn new(remote: Remote, from: Name) -> Self {
        Self { remote, from, deliveries: FuturesUnordered::new(), followers: BTreeMap::new(), bytes: 0 }
    }

    pub(super) fn has_room(&self) -> bool {
        self.bytes < self.remote.settings().parked_bytes_max
    }

    /// Delivers a packet now, or after those that wait for its target.
    pub(super) fn deliver(&mut self, packet: Packet) {
        if let Some((followers, backlog)) = self.followers.get_mut(&packet.target) {
            self.bytes += packet.cost();
            followers.push_back(packet);
            backlog.push();
        } else if let Some(target) = self.begin(packet) {
            let backlog = self.remote.0.backlogs.open(&self.from, &target);
            self.followers.insert(target, (VecDeque::new(), backlog));
        }
    }

    /// Starts a delivery. Returns the target if it has to wait. Whoever fails a delivery reports the dead letter.
    fn begin(&mut self, packet: Packet) -> Option<Name> {
        let target = packet.target.clone();
        let type_name = packet.payload.type_name.clone();
        let cost = packet.cost();
        let mut delivery = self.remote.deliver(&self.from, packet);
        if delivery.outcome().is_some() {
            return None;
        }
        self.bytes += cost;
        let remote = self.remote.clone();
        let own_target = target.clone();
        self.deliveries.push(Box::pin(async move {
            // A delivery can be a user's code. If it panics, that harms only this packet.
            poll_fn(|task| {
                let polled = caught(|| delivery.poll_unpin(task).map(drop));
                polled.unwrap_or_else(|failure| {
                    remote.report_panic(&own_target, &type_name, &failure);
                    Poll::Ready(())
                })
            })
            .await;
            (own_target, cost)
        }));
        Some(target)
    }

    /// Waits until a delivery has ended, and goes on with its target. Safe to cancel.
    pub(super) async fn advance(&mut self) {
        let Some((target, cost)) = self.deliveries.next().await else { return std::future::pending().await };
        self.bytes -= cost;
        let Some((mut followers, mut backlog)) = self.followers.remove(&target) else { return };
        while let Some(packet) = followers.pop_front() {
            backlog.advance(1);
            self.bytes -= packet.cost();
            if let Some(target) = self.begin(packet) {
                self.followers.insert(target, (followers, backlog));
                return;
            }
        }
    }

    /// Waits until all are delivered.
    pub(super) async fn flush(&mut self) {
        while !self.deliveries.is_empty() {
            self.advance().await;
        }
    }
}

impl Drop for Parked {
    fn drop(&mut self) {
        for packet in std::mem::take(&mut self.followers).into_values().flat_map(|(packets, _)| packets) {
            self.remote.refuse(packet, SendError::Full);
        }
    }
}
