//! The latest events that targeted this agent.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, OnceLock};

use quorate_base::panics::OrAbort as _;
use quorate_protocol::{AclFilter, Event, EventList, Permissions, Resource};
use tokio::sync::watch;
use uuid::Uuid;

/// How many events are kept, as in Consul.
const EVENTS_MAX: usize = 256;
/// How many ids of events are remembered, so that none is handled twice. Gossip itself remembers as many.
const HEARD_MAX: usize = 512;

/// A service of an agent: its name and its tags.
pub type OwnService = (String, Vec<String>);

/// The agent for which a node receives user events.
pub trait EventReceiver: Send + Sync + 'static {
    /// Its services. The filters of events are matched against them.
    fn services(&self) -> Vec<OwnService>;

    /// Handles an event that targets this agent, without blocking. Returns whether it belongs in the list that clients
    /// see.
    fn receive(&self, event: &Event) -> bool;
}

/// The two halves of an id, combined.
fn index_of(id: Uuid) -> u64 {
    let (high, low) = id.as_u64_pair();
    (high ^ low).max(1)
}

/// The events seen.
#[derive(Default)]
pub(crate) struct Events {
    seen: Mutex<Seen>,
    /// Wakes requests that are waiting for events. The value counts how often all waits were ended.
    pub(crate) news: watch::Sender<u64>,
    receiver: OnceLock<Arc<dyn EventReceiver>>,
    /// Events from the pool, buffered until there is a receiver.
    arriving: Mutex<Option<quorate_gossip::Events>>,
}

#[derive(Default)]
struct Seen {
    /// The ids of the last events, whether they concerned this agent or not.
    heard: VecDeque<Uuid>,
    listed: VecDeque<Event>,
}

impl Events {
    /// `arriving` is the pool's event stream.
    pub(crate) fn new(arriving: Option<quorate_gossip::Events>) -> Self {
        Self { arriving: Mutex::new(arriving), ..Self::default() }
    }

    /// Registers the receiver for all events and returns the pool's event stream. `None` if a receiver is already set,
    /// or there is no pool.
    pub(crate) fn begin(&self, receiver: Arc<dyn EventReceiver>) -> Option<quorate_gossip::Events> {
        self.receiver.set(receiver).ok()?;
        self.arriving.lock().or_abort().take()
    }

    /// The services of the agent.
    pub(crate) fn own_services(&self) -> Vec<OwnService> {
        self.receiver.get().map(|receiver| receiver.services()).unwrap_or_default()
    }

    /// Marks an event as seen. Returns whether it is new.
    pub(crate) fn hear(&self, id: Uuid) -> bool {
        let heard = &mut self.seen.lock().or_abort().heard;
        if heard.contains(&id) {
            return false;
        }
        if heard.len() == HEARD_MAX {
            heard.pop_front();
        }
        heard.push_back(id);
        true
    }

    /// Hands an event that concerns this agent to its receiver, and lists it if the receiver says so. If there are too
    /// many, the oldest is forgotten.
    pub(crate) fn take(&self, event: Event) {
        if self.receiver.get().is_some_and(|receiver| !receiver.receive(&event)) {
            return;
        }
        {
            let listed = &mut self.seen.lock().or_abort().listed;
            if listed.len() == EVENTS_MAX {
                listed.pop_front();
            }
            listed.push_back(event);
        }
        self.news.send_modify(|_| ());
    }

    /// The events with this name, or all if it is empty; oldest first.
    pub(crate) fn list(&self, name: &str, permissions: &Permissions) -> EventList {
        let listed = &self.seen.lock().or_abort().listed;
        let acl_filter = AclFilter::new(permissions);
        let named = listed.iter().filter(|event| name.is_empty() || event.name == name);
        let events: Vec<Event> =
            named.filter(|event| acl_filter.shows(Resource::Event, &event.name)).cloned().collect();
        EventList {
            index: events.last().map_or(1, |event| index_of(event.id)),
            events,
            is_filtered: acl_filter.is_filtered(),
        }
    }

    /// Ends all waits.
    pub(crate) fn nudge_all(&self) {
        self.news.send_modify(|nudges| *nudges += 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(number: u128, name: &str) -> Event {
        Event { id: Uuid::from_u128(number), name: name.into(), ..Event::default() }
    }

    #[test]
    fn the_oldest_events_are_forgotten_and_none_is_heard_twice() {
        let events = Events::new(None);
        for number in 0..600 {
            assert!(events.hear(Uuid::from_u128(number)) && !events.hear(Uuid::from_u128(number)));
            events.take(event(number, ""));
        }
        assert!(!events.hear(Uuid::from_u128(600 - HEARD_MAX as u128)));
        assert!(events.list("none", &Permissions::all(Default::default())).events.is_empty());
        let list = events.list("", &Permissions::all(Default::default())).events;
        assert_eq!((list.len(), list[0].id), (EVENTS_MAX, Uuid::from_u128(344)));
    }

    /// Has one service, and keeps events named `secret` to itself.
    struct Receiver;

    impl EventReceiver for Receiver {
        fn services(&self) -> Vec<OwnService> {
            vec![("web".into(), Vec::new())]
        }

        fn receive(&self, event: &Event) -> bool {
            event.name != "secret"
        }
    }

    #[test]
    fn the_receiver_decides_what_is_listed() {
        let events = Events::new(None);
        assert!(events.begin(Arc::new(Receiver)).is_none() && events.own_services().len() == 1);
        events.take(event(1, "secret"));
        events.take(event(2, "open"));
        let listed = events.list("", &Permissions::all(Default::default())).events;
        assert_eq!(listed.iter().map(|event| &*event.name).collect::<Vec<_>>(), ["open"]);
    }
}
