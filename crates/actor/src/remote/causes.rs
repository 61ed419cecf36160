//! Finds the [cause](crate::causes) of an error, on this node or on that of the actor.

use super::{ActorId, Name, Packet, Protocol, Remote};
use crate::causes::{Cause, Step};
use crate::{Delivery, Reply};

/// The target of the queries.
pub(super) const CAUSES: &str = "$causes";

#[derive(Protocol)]
enum Query {
    #[protocol(name = "$causes")]
    Last(Step, Name, Reply<Option<Cause>>),
}

impl Remote {
    /// Logs why a message is dropped, and keeps that for its sender.
    #[cold]
    pub(super) fn note_cause(&self, step: Step, name: &str, text: std::fmt::Arguments<'_>) {
        self.system().0.causes.note(step, name, &text);
        self.warn(text);
    }

    /// Why this step has last failed for a message to the actor.
    pub(crate) async fn cause(&self, step: Step, ActorId { node, name, .. }: &ActorId) -> Option<Cause> {
        let name = match step {
            Step::Handler | Step::Encoding | Step::Decoding => name,
            Step::Answer => self.node(),
            Step::Connection => node,
        };
        let here = self.system().0.causes.last(step, name);
        match step {
            _ if node == self.node() => here,
            Step::Encoding | Step::Connection => here,
            Step::Handler | Step::Decoding => self.query_cause(node, step, name).await,
            Step::Answer => self.query_cause(node, step, name).await.into_iter().chain(here).min_by_key(|it| it.age),
        }
    }

    async fn query_cause(&self, node: &Name, step: Step, name: &Name) -> Option<Cause> {
        if self.second_wire(node).is_some() || self.is_down(node) {
            return None;
        }
        self.0.cause_queries.admit()?;
        self.urgent_address(node, CAUSES).ask(|reply| Query::Last(step, name.clone(), reply)).await.ok()?
    }

    pub(super) fn serve_causes(&self, packet: Packet) -> Delivery {
        Delivery::done(self.decode(packet).map(|envelope| {
            let Query::Last(step, name, reply) = envelope.message;
            reply.send(self.system().0.causes.last(step, &name));
        }))
    }
}
