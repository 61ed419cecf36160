//! Publish and subscribe within one process.

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, Weak};

use crate::failure::caught;
use crate::lock;

type Subscriber = Arc<dyn Fn(&dyn Any) + Send + Sync>;

/// Hands each event to all subscribers of its type. It keeps no event and has no queue.
///
/// The system publishes [`DeadLetter`](crate::DeadLetter)s and [`SupervisionEvent`](crate::SupervisionEvent)s here, and
/// a program can publish any type of its own. [`Address::subscribe`](crate::Address::subscribe) turns events into
/// messages.
///
/// ```
/// use quorate_actor::EventStream;
///
/// struct Temperature(i32);
///
/// let events = EventStream::default();
/// let _frost = events.subscribe_if(|it: &Temperature| it.0 < 0, |it| println!("frost: {} °C", it.0));
/// events.publish(&Temperature(-3));
/// ```
#[derive(Clone, Default)]
pub struct EventStream(Arc<Mutex<Subscribers>>);

#[derive(Default)]
struct Subscribers {
    /// Each list is copied on change, so that no lock is held while subscribers run.
    by_type: BTreeMap<TypeId, Arc<Vec<(u64, Subscriber)>>>,
    last_id: u64,
}

impl EventStream {
    /// Calls the subscribers of this type, on this thread, in the order in which they subscribed. A panic in one is
    /// logged, and harms neither the others nor the publisher.
    pub fn publish<E: Any>(&self, event: &E) {
        let Some(subscribers) = lock(&self.0).by_type.get(&TypeId::of::<E>()).cloned() else { return };
        for (_, subscriber) in subscribers.iter() {
            if let Err(failure) = caught(|| subscriber(event)) {
                tracing::error!(event = std::any::type_name::<E>(), %failure, "a subscriber failed");
            }
        }
    }

    /// Calls `handle` for each event of this type, until the subscription is dropped. It must not block.
    pub fn subscribe<E: Any>(&self, handle: impl Fn(&E) + Send + Sync + 'static) -> Subscription {
        let subscriber = Arc::new(move |event: &dyn Any| event.downcast_ref().into_iter().for_each(&handle));
        let mut subscribers = lock(&self.0);
        subscribers.last_id += 1;
        let event_type = TypeId::of::<E>();
        let id = subscribers.last_id;
        Arc::make_mut(subscribers.by_type.entry(event_type).or_default()).push((id, subscriber));
        Subscription { subscribers: Arc::downgrade(&self.0), event_type, id }
    }

    /// Like [`subscribe`](Self::subscribe), for the events that `predicate` accepts.
    pub fn subscribe_if<E: Any>(
        &self,
        predicate: impl Fn(&E) -> bool + Send + Sync + 'static,
        handle: impl Fn(&E) + Send + Sync + 'static,
    ) -> Subscription {
        self.subscribe(move |event| {
            if predicate(event) {
                handle(event);
            }
        })
    }
}

impl fmt::Debug for EventStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("EventStream")
    }
}

/// A subscription to an [`EventStream`]. Dropping it unsubscribes.
#[derive(Debug)]
#[must_use = "dropping it unsubscribes"]
pub struct Subscription {
    subscribers: Weak<Mutex<Subscribers>>,
    event_type: TypeId,
    id: u64,
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let Some(subscribers) = self.subscribers.upgrade() else { return };
        let removed = lock(&subscribers).by_type.get_mut(&self.event_type).and_then(|list| {
            let position = list.iter().position(|(id, _)| *id == self.id)?;
            Some(Arc::make_mut(list).remove(position))
        });
        // Outside the lock: it may own subscriptions.
        drop(removed);
    }
}
