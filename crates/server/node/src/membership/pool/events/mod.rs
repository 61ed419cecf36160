//! User events: the latest ones that targeted this agent, in memory, oldest first. They are notifications, not state,
//! so a restart may forget them without breaking any promise of the log.
//!
//! They travel through the gossip pool. Each agent decides for itself whether it is a target (`audience`).

mod audience;
mod list;

use std::net::IpAddr;
use std::sync::Arc;

use quorate_gossip::wire::serf;
use quorate_protocol::events::{Unreadable, from_gossip, to_gossip};
use quorate_protocol::{AskEvents, Caller, Event, EventList, Refusal, Reply, Request, Served, Wait};
use quorate_state::{Key, Topic};
use tokio::time::Instant;

use self::audience::Audience;
pub(super) use self::list::Events;
pub use self::list::{EventReceiver, OwnService};
use super::Pool;
use crate::routing::LeaderWait;
use crate::store::watch::Woken;

impl Pool {
    /// Delivers the user events that target this agent to `receiver`. Call this once. Until then, events are buffered
    /// while there is room.
    pub(crate) fn receive_events(self: &Arc<Self>, receiver: Arc<dyn EventReceiver>) {
        let Some(mut arriving) = self.events.begin(receiver) else { return };
        let node = Arc::downgrade(self);
        self.local.host.spawn(async move {
            while let Some((time, event)) = arriving.next().await {
                let Some(node) = node.upgrade() else { return };
                node.hear(time, &event).await;
            }
        });
    }

    /// Broadcasts an event to all agents. If it targets this agent, it is delivered locally before this returns, so a
    /// client sees the event it fired.
    pub(crate) async fn fire(self: &Arc<Self>, event: &Event) -> Result<(), Refusal> {
        let gossip = self.gossip.as_ref().ok_or_else(Refusal::no_pool)?;
        let is_meant = match event.has_filters() {
            true => self.workers.run(self.targets_this_agent(event)).await??,
            false => true,
        };
        let sent = to_gossip(event)?;
        // The pool echoes the event back to this agent, so mark it as seen first.
        self.events.hear(event.id);
        let lamport_time = gossip.fire(sent).map_err(|error| Refusal::Rejected(error.to_string()))?;
        if is_meant {
            self.events.take(Event { lamport_time, ..event.clone() });
        }
        Ok(())
    }

    /// Refuses an event with invalid filters.
    pub(crate) async fn check_filters(self: &Arc<Self>, event: &Event) -> Result<(), Refusal> {
        if event.has_filters() {
            self.workers.run(self.targets_this_agent(event)).await??;
        }
        Ok(())
    }

    /// Deals with an event that the pool reports.
    async fn hear(self: &Arc<Self>, time: u64, event: &serf::Event) {
        let event = match from_gossip(time, event) {
            Ok(event) => event,
            Err(Unreadable::OtherKind) => return,
            Err(error) => return tracing::warn!(event = event.name, %error, "a user event can't be read; ignored"),
        };
        if !self.events.hear(event.id) {
            return;
        }
        let is_meant = match event.has_filters() {
            true => self.workers.run_always(self.targets_this_agent(&event)).await.unwrap_or(Ok(false)),
            false => Ok(true),
        };
        match is_meant {
            Ok(true) => self.events.take(event),
            Ok(false) => {}
            Err(error) => {
                tracing::warn!(event = event.name, id = %event.id, %error, "a user event has filters that can't be matched; ignored");
            }
        }
    }

    /// Finds out whether an event with filters concerns this agent. Even short patterns may take a long time.
    fn targets_this_agent(self: &Arc<Self>, event: &Event) -> impl FnOnce() -> Result<bool, Refusal> + Send + use<> {
        let node = self.clone();
        let event = event.clone();
        move || {
            let audience = Audience::of(&event)?;
            let includes = audience.includes(node.local.name(), &node.events.own_services());
            includes.map_err(|error| Refusal::TooCostly(error.to_string()))
        }
    }

    /// Lists the events, and may wait for a new one.
    pub(crate) async fn ask_events(
        self: &Arc<Self>,
        request: &Request,
        ask: &AskEvents,
        leader_wait: LeaderWait,
    ) -> Served {
        let list = match self.acl.admit(&request.caller, &request.body, leader_wait).await {
            Ok(permissions) => self.events.list(&ask.name, &permissions),
            Err(refusal) => return Served::Now(Err(refusal)),
        };
        let Some(wait) = ask.wait.filter(|wait| wait.seen == list.index) else {
            return Served::Now(Ok(Reply::Events(list)));
        };
        let node = self.clone();
        let client = request.client;
        let caller = request.caller.clone();
        let ask = ask.clone();
        Served::Later(Box::pin(
            async move { Ok(Reply::Events(node.wait_for_events(client, &caller, &ask, wait).await?)) },
        ))
    }

    /// Waits until the list of events changes, the whole state is replaced, or the wait times out.
    async fn wait_for_events(
        &self,
        client: Option<IpAddr>,
        caller: &Caller,
        ask: &AskEvents,
        wait: Wait,
    ) -> Result<EventList, Refusal> {
        let _permit = self.parked.take_permit(client)?;
        let deadline = Instant::now() + wait.at_most;
        let mut news = self.events.news.subscribe();
        let nudges = *news.borrow_and_update();
        // No command writes the empty key, so only the replacement of the whole state triggers that topic.
        let topics = self.acl.permissions(caller).await?.topics().chain([Topic::Key(Key::from(""))]);
        let mut restores = self.store.watch(&topics.collect::<Vec<_>>())?;
        loop {
            // The signal is cleared first, so that an event from a different thread is in the list or sets it again.
            let is_nudged = *news.borrow_and_update() != nudges;
            let list = self.events.list(&ask.name, &self.acl.permissions(caller).await?);
            if list.index != wait.seen || is_nudged {
                return Ok(list);
            }
            let is_over = tokio::select! {
                changed = news.changed() => changed.is_err(),
                woken = restores.changed() => woken == Woken::Replaced,
                () = self.acl.time_to_look_again() => false,
                () = tokio::time::sleep_until(deadline) => true,
            };
            if is_over {
                return Ok(self.events.list(&ask.name, &self.acl.permissions(caller).await?));
            }
        }
    }

    /// Ends all waits for events.
    pub(crate) fn end_waits(&self) {
        self.events.nudge_all();
    }
}
