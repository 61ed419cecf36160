//! One member's subscribers, and the last step of a batch: from the member into their mailboxes.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::messages::{DELIVERIES, Delivered, MemberMessage, Published, Virtual};
use crate::cluster::Cluster;
use crate::remote::{Name, Packet, Payload, Protocol};
use crate::{Address, Delivery, SendError, Watch, lock};

/// Sends one subscriber one message.
pub(super) type Sink = Arc<dyn Fn(Payload) -> Delivery + Send + Sync>;

/// The subscribers on this member.
#[derive(Default)]
pub(crate) struct Subscribers(Mutex<Table>);

#[derive(Default)]
struct Table {
    /// By topic and number.
    sinks: BTreeMap<(String, u64), Sink>,
    last_number: u64,
}

/// An actor's subscription to a [`Topic`](super::Topic). It ends when this is dropped, or when the actor has ended. A
/// batch that has already reached the member may still be delivered.
#[must_use = "dropping it unsubscribes"]
pub struct TopicSubscription {
    registration: Registration,
    _watch: Watch,
}

#[derive(Clone)]
struct Registration {
    subscribers: Weak<Subscribers>,
    key: (String, u64),
}

impl Subscribers {
    pub(super) fn add<T: Protocol>(
        self: &Arc<Self>,
        cluster: &Cluster,
        topic: &str,
        address: Address<T>,
    ) -> TopicSubscription {
        let pid = address.pid();
        let remote = cluster.remote().clone();
        let name = Name::from(&*pid.name());
        let sink = move |payload| remote.deliver_to(&address, Packet::new(&name, payload));
        let mut table = lock(&self.0);
        table.last_number += 1;
        let registration =
            Registration { subscribers: Arc::downgrade(self), key: (topic.to_owned(), table.last_number) };
        table.sinks.insert(registration.key.clone(), Arc::new(sink));
        drop(table);
        TopicSubscription { registration: registration.clone(), _watch: pid.watch(move |_| registration.remove()) }
    }

    /// Takes a batch from a topic. The delivery ends when the batch is done, which holds up the topic's next one.
    pub(super) fn take(&self, cluster: Cluster, wait_max: Duration, packet: Packet) -> Delivery {
        let topic = packet.target.strip_prefix(DELIVERIES).unwrap_or_default().to_owned();
        let Ok(envelope) = cluster.remote().decode(packet) else { return Delivery::done(Err(SendError::Undecodable)) };
        let MemberMessage::Deliver { batch, virtuals, reply } = envelope.message;
        let range = (topic.clone(), 0)..=(topic, u64::MAX);
        let mut sinks: Vec<_> = lock(&self.0).sinks.range(range).map(|(_, sink)| sink.clone()).collect();
        let is_listening = !sinks.is_empty();
        sinks.extend(virtuals.into_iter().map(|subscriber| virtual_sink(cluster.clone(), subscriber)));

        // In a task of its own, so that each message is delivered or counted even if the topic stops waiting.
        let (done, ended) = oneshot::channel::<()>();
        cluster.system().spawn_task(async move {
            reply.send(Delivered { published: pour_into_all(&batch, &sinks, wait_max).await, is_listening });
            drop(done);
        });
        Delivery::pending(async move {
            drop(ended.await);
            Ok(())
        })
    }
}

pub(super) fn virtual_sink(cluster: Cluster, (kind, identity): Virtual) -> Sink {
    Arc::new(move |payload| cluster.send_packet(&kind, &identity, Packet::new("", payload)))
}

/// No subscriber waits for another.
pub(super) async fn pour_into_all(batch: &[Payload], sinks: &[Sink], wait_max: Duration) -> Published {
    let dropped = join_all(sinks.iter().map(|sink| pour(batch, sink, wait_max))).await.into_iter().sum();
    Published { subscribers: sinks.len() as u64, dropped, members_missed: 0 }
}

/// Sends one subscriber a batch, and waits for room for `wait_max` in all. Returns how many messages were dropped.
async fn pour(batch: &[Payload], sink: &Sink, wait_max: Duration) -> u64 {
    let mut rest = batch.iter();
    let mut taken = 0;
    let sending = async {
        for payload in &mut rest {
            let delivery = sink(payload.clone());
            let outcome = if let Some(outcome) = delivery.outcome() { outcome } else { delivery.await };
            taken += usize::from(outcome.is_ok());
        }
    };
    drop(timeout(wait_max, sending).await);
    taken += rest.filter(|payload| sink((*payload).clone()).now().is_ok()).count();
    (batch.len() - taken) as u64
}

impl Registration {
    fn remove(&self) {
        let Some(subscribers) = self.subscribers.upgrade() else { return };
        let sink = lock(&subscribers.0).sinks.remove(&self.key);
        // Outside the lock: an adapter in it may own subscriptions.
        drop(sink);
    }
}

impl Drop for TopicSubscription {
    fn drop(&mut self) {
        self.registration.remove();
    }
}

impl fmt::Debug for TopicSubscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TopicSubscription({})", self.registration.key.0)
    }
}
