//! The one task of a membership. It runs the machine, calls the provider and carries the heartbeats.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join};
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::MembershipError;
use super::detector::Heartbeat;
use super::machine::{Effect, Event, Machine};
use super::provider::{Call, Provider};
use super::settings::Settings;
use super::view::{MEMBERS_MAX, Member, Standing};
use crate::remote::housekeeping::HEARTBEATS;
use crate::remote::{Name, Packet, PeerEvent, Remote, Serving};
use crate::{Delivery, SendError, Subscription, Task, lock};

/// How many events may wait for the machine: several heartbeats from each member.
const EVENTS_MAX: usize = 8 * MEMBERS_MAX;

/// How often a member announces itself, as in Proto.Actor.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(1);

/// How long announcing or withdrawing may take. An announcement counts for no longer than that.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(3);

/// The pause after each discovery.
const DISCOVER_PAUSE: Duration = Duration::from_millis(500);

/// How long a discovery may wait for a change.
const DISCOVER_TIMEOUT: Duration = Duration::from_secs(30);

/// The handle of the task. Dropping it ends the task.
pub(super) struct Driver {
    shared: Arc<Shared>,
    _task: Task,
}

struct Shared {
    remote: Remote,
    provider: Box<dyn Provider>,
    settings: Settings,
    events: mpsc::Sender<Event>,
    /// What feeds `events`, until the member has left or is dropped. Then the node can join again.
    feeds: Mutex<Option<(Serving, Subscription)>>,
    refresh: Notify,
    standing: watch::Sender<Standing>,
    uncontested_until: Mutex<Instant>,
    /// Whom the provider should know.
    announced: watch::Sender<Option<Member>>,
    /// Whether the provider has taken a first announcement.
    is_announced: watch::Sender<bool>,
    /// Whether the member has left the view.
    has_left: watch::Sender<bool>,
    /// Whether it has left the provider, too.
    has_ended: watch::Sender<bool>,
    /// Why each kind of call to the provider failed, if its last one did.
    problems: Mutex<BTreeMap<&'static str, String>>,
}

impl Driver {
    pub(super) fn start(
        remote: &Remote,
        provider: Box<dyn Provider>,
        settings: Settings,
        kinds: Vec<String>,
    ) -> Result<Self, MembershipError> {
        let me = Member { node: remote.node().to_string(), kinds, ..Member::default() };
        let machine = Machine::new(Instant::now(), settings, provider.outage(), remote.system().random(), me);
        let (events, inbox) = mpsc::channel(EVENTS_MAX);
        let feeds = (take_heartbeats(remote, events.clone())?, take_refusals(remote, events.clone()));
        let shared = Arc::new(Shared {
            remote: remote.clone(),
            provider,
            settings,
            events,
            feeds: Mutex::new(Some(feeds)),
            refresh: Notify::new(),
            standing: watch::Sender::new(machine.standing().clone()),
            uncontested_until: Mutex::new(machine.uncontested_until()),
            announced: watch::Sender::new(machine.announced().cloned()),
            is_announced: watch::Sender::new(false),
            has_left: watch::Sender::new(false),
            has_ended: watch::Sender::new(false),
            problems: Mutex::default(),
        });
        let _task = remote.spawn_task(Arc::clone(&shared).run(machine, inbox)).into();
        Ok(Self { shared, _task })
    }

    pub(super) fn standing(&self) -> watch::Receiver<Standing> {
        self.shared.standing.subscribe()
    }

    pub(super) fn uncontested_until(&self) -> Instant {
        *lock(&self.shared.uncontested_until)
    }

    pub(super) fn refresh(&self) {
        self.shared.refresh.notify_one();
    }

    pub(super) async fn send(&self, event: Event) {
        // After the member has left, there is nothing to change.
        let _ = self.shared.events.send(event).await;
    }

    pub(super) async fn ended(&self) {
        until_set(&self.shared.has_ended).await;
    }

    /// What is wrong with the provider, if anything is.
    pub(super) fn problem(&self) -> Option<String> {
        lock(&self.shared.problems).iter().next().map(|(action, problem)| format!("can't {action}: {problem}"))
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.shared.end_feeds();
    }
}

fn take_heartbeats(remote: &Remote, events: mpsc::Sender<Event>) -> Result<Serving, MembershipError> {
    let node = remote.clone();
    let take = move |_: &Name, packet: Packet| {
        let Ok(room) = events.try_reserve() else {
            let reason = if events.is_closed() { SendError::Stopped } else { SendError::Full };
            return Delivery::done(Err(node.refuse(packet, reason)));
        };
        Delivery::done(node.decode::<Heartbeat>(packet).map(|envelope| room.send(Event::Heartbeat(envelope.message))))
    };
    remote.serve(HEARTBEATS, take).map_err(|_| MembershipError::Invalid("the node is already in a cluster".into()))
}

fn take_refusals(remote: &Remote, events: mpsc::Sender<Event>) -> Subscription {
    remote.system().events().subscribe(move |event: &PeerEvent| {
        if let PeerEvent::Unreachable { node, kind: std::io::ErrorKind::ConnectionRefused, .. } = event {
            // If there is no room, the next dial reports it again.
            let _ = events.try_send(Event::Refused(node.to_string()));
        }
    })
}

async fn until_set(flag: &watch::Sender<bool>) {
    let _ = flag.subscribe().wait_for(|is_set| *is_set).await;
}

impl Shared {
    async fn run(self: Arc<Self>, machine: Machine, inbox: mpsc::Receiver<Event>) {
        let membership = async {
            // Others may evict a member that the provider doesn't know, so it joins only once it is known.
            until_set(&self.is_announced).await;
            tokio::select! {
                biased;
                () = self.drive(machine, inbox) => {}
                () = self.discover() => {}
            }
            self.has_left.send_replace(true);
        };
        join(self.announce(), membership).await;
        self.end_feeds();
        self.has_ended.send_replace(true);
    }

    fn end_feeds(&self) {
        let feeds = lock(&self.feeds).take();
        drop(feeds);
    }

    /// Feeds and drains the machine until the member has left.
    async fn drive(&self, mut machine: Machine, mut inbox: mpsc::Receiver<Event>) {
        let mut exchange = pending().boxed();
        while !machine.has_left() {
            let event = tokio::select! {
                biased;
                event = &mut exchange => {
                    exchange = pending().boxed();
                    Some(event)
                }
                Some(event) = inbox.recv() => Some(event),
                () = self.refresh.notified() => Some(Event::Refresh),
                () = sleep_until(machine.poll_timeout()) => None,
            };
            match event {
                Some(event) => machine.handle_event(Instant::now(), event),
                None => machine.handle_timeout(Instant::now()),
            }
            *lock(&self.uncontested_until) = machine.uncontested_until();
            // First the standing, so that whoever gets an event finds it up to date.
            publish(&self.standing, machine.standing());
            publish(&self.announced, &machine.announced().cloned());
            while let Some(effect) = machine.poll_effect() {
                exchange = self.perform(effect).unwrap_or(exchange);
            }
        }
    }

    /// Returns the exchange with the register, if the effect begins one.
    fn perform(&self, effect: Effect) -> Option<BoxFuture<'_, Event>> {
        let limit = self.settings.register_timeout();
        let events = self.remote.system().events();
        match effect {
            Effect::Read => {
                let read = self.call("read the view", limit, self.provider.read());
                return Some(read.map(|stored| stored.map_or(Event::Failed, Event::Read)).boxed());
            }
            Effect::Swap { version, view } => {
                let swap = self.call("write the view", limit, self.provider.swap(version, view));
                return Some(swap.map(|done| done.map_or(Event::Failed, |()| Event::Swapped)).boxed());
            }
            Effect::Send { node, heartbeat } => {
                // A heartbeat that can't be sent is a dead letter, and the next one is soon due.
                let _ = self.remote.urgent_address(node, HEARTBEATS).try_tell(heartbeat);
            }
            Effect::Changed(change) => {
                for member in &change.joined {
                    tracing::info!(id = member.id, node = member.node, view = change.view.number, "member joined");
                }
                for Member { id, node, .. } in &change.left {
                    match change.view.eviction(id) {
                        Some(eviction) => tracing::warn!(id, node, reason = %eviction.reason, "member evicted"),
                        None => tracing::info!(id, node, view = change.view.number, "member left"),
                    }
                }
                events.publish(&change);
            }
            Effect::Evicted(evicted) => {
                tracing::warn!(id = evicted.id, reason = %evicted.reason, "this member was evicted");
                events.publish(&evicted);
            }
        }
        None
    }

    async fn discover(&self) {
        loop {
            let discovered = self.call("discover members", DISCOVER_TIMEOUT, self.provider.discover()).await;
            let _ = self.events.send(Event::Discovered(discovered)).await;
            sleep(DISCOVER_PAUSE).await;
        }
    }

    /// Keeps the provider informed until the member has left.
    async fn announce(&self) {
        let mut wanted = self.announced.subscribe();
        let mut known: Option<Member> = None;
        loop {
            let me = wanted.borrow_and_update().clone();
            let again_at = Instant::now() + ANNOUNCE_INTERVAL;
            if let Some(former) = known.take_if(|known| me.as_ref().is_none_or(|me| me.id != known.id)) {
                // If this fails, the announcement runs out by itself.
                self.call("withdraw this member", ANNOUNCE_TIMEOUT, self.provider.withdraw(&former)).await;
            }
            if let Some(me) = me {
                let announce = self.provider.announce(known.insert(me));
                if self.call("announce this member", ANNOUNCE_TIMEOUT, announce).await.is_some() {
                    self.is_announced.send_replace(true);
                }
            }
            tokio::select! {
                biased;
                _ = wanted.changed() => {}
                () = until_set(&self.has_left) => return,
                () = sleep_until(again_at) => {}
            }
        }
    }

    /// Waits for a call to the provider. Only the first failure in a row is logged, and the recovery.
    async fn call<T>(&self, action: &'static str, limit: Duration, call: Call<'_, T>) -> Option<T> {
        let outcome = timeout(limit, call).await.unwrap_or_else(|_| Err(format!("no answer within {limit:?}").into()));
        let mut problems = lock(&self.problems);
        match &outcome {
            Ok(_) if problems.remove(action).is_some() => tracing::info!("can {action} again"),
            Err(error) if problems.insert(action, error.to_string()).is_none() => {
                tracing::warn!(%error, "can't {action}; trying again");
            }
            _ => {}
        }
        outcome.ok()
    }
}

/// Wakes the receivers only if the value is new.
fn publish<T: Clone + PartialEq>(sender: &watch::Sender<T>, value: &T) {
    if *sender.borrow() != *value {
        sender.send_replace(value.clone());
    }
}
