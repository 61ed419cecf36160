//! Fires user events and receives those of the whole pool.

use std::sync::Arc;

use quorate_gossip::wire::serf;

use crate::error::Refusal;
use crate::events::{Audience, Event, EventReceiver, Unreadable, from_gossip, to_gossip};
use crate::handle::Handle;

impl Handle {
    /// Delivers the user events that target this agent to `receiver`. Call this once. Until then, events are buffered
    /// while there is room.
    pub fn receive_events(&self, receiver: Arc<dyn EventReceiver>) {
        let Some(mut arriving) = self.events().begin(receiver) else { return };
        let node = self.downgrade();
        self.host().spawn(async move {
            while let Some((time, event)) = arriving.next().await {
                let Some(node) = node.upgrade() else { return };
                node.hear(time, &event).await;
            }
        });
    }

    /// Broadcasts an event to all agents. If it targets this agent, it is delivered locally before this returns, so a
    /// client sees the event it fired.
    pub(crate) async fn fire(&self, event: &Event) -> Result<(), Refusal> {
        let gossip = self.gossip().ok_or_else(Refusal::no_pool)?;
        let is_meant = match event.has_filters() {
            true => self.in_turn(self.judgement(event)).await??,
            false => true,
        };
        let sent = to_gossip(event).map_err(Refusal::Other)?;
        // The pool echoes the event back to this agent, so mark it as seen first.
        self.events().hear(event.id);
        let lamport_time = gossip.fire(sent).map_err(|error| Refusal::Other(error.to_string()))?;
        if is_meant {
            self.events().take(Event { lamport_time, ..event.clone() });
        }
        Ok(())
    }

    /// Deals with an event that the pool reports.
    async fn hear(&self, time: u64, event: &serf::Event) {
        let event = match from_gossip(time, event) {
            Ok(event) => event,
            Err(Unreadable::OtherKind) => return,
            Err(error) => return tracing::warn!(event = event.name, %error, "a user event can't be read; ignored"),
        };
        if !self.events().hear(event.id) {
            return;
        }
        let is_meant = match event.has_filters() {
            true => self.in_turn_always(self.judgement(&event)).await.unwrap_or(Ok(false)),
            false => Ok(true),
        };
        match is_meant {
            Ok(true) => self.events().take(event),
            Ok(false) => {}
            Err(error) => {
                tracing::warn!(event = event.name, id = %event.id, %error, "a user event has filters that can't be matched; ignored");
            }
        }
    }

    /// Finds out whether an event with filters concerns this agent. Even short patterns may take a long time.
    fn judgement(&self, event: &Event) -> impl FnOnce() -> Result<bool, Refusal> + Send + use<> {
        let (node, event) = (self.clone(), event.clone());
        move || {
            let audience = Audience::of(&event).map_err(Refusal::Other)?;
            let includes = audience.includes(node.name(), &node.events().own_services());
            includes.map_err(|error| Refusal::TooCostly(error.to_string()))
        }
    }
}
