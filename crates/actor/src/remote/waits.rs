//! Lets the search for a [cycle of asks](crate::cycles) cross nodes: each says what its actors are waiting for.

use std::time::Duration;

use super::{ActorId, Name, Packet, Protocol, Remote};
use crate::cycles::slow_asks_of;
use crate::pid::SlowAsk;
use crate::{Delivery, Pid, Reply, Throttle};

/// The target of the queries.
pub(super) const WAITS: &str = "$waits";

/// Asks time out in masses when a peer is overloaded, and the search must not add much to that.
pub(super) fn throttle() -> Throttle {
    Throttle::new(256, Duration::from_secs(1))
}

#[derive(Protocol)]
enum Query {
    /// Answered with the id and the target of each slow ask of the actor with this name.
    #[protocol(name = "$waits")]
    Waits(Name, Reply<Vec<(u64, ActorId)>>),
    /// Enlarges the mailbox of an actor that is part of a [deadlock](crate::deadlock). Answered with whether it could
    /// still grow, if any sender waits for it.
    #[protocol(name = "$stretch")]
    Stretch(Name, Reply<Option<bool>>),
}

impl Remote {
    pub(crate) fn locate(&self, node: &Name, name: &Name) -> Option<Pid> {
        if node == self.node() { self.system().lookup(name) } else { Some(self.pid(&ActorId::new(node, name))) }
    }

    /// The activation that this node's requests for a virtual actor have gone to.
    #[cfg(feature = "cluster")]
    pub(crate) fn locate_virtual(&self, name: &Name) -> Option<Pid> {
        self.system().lookup(name).or_else(|| {
            self.0.searches.admit()?;
            self.locate(&self.holder_of_request_for(name)?, name)
        })
    }

    pub(super) async fn query_waits(&self, actor: &ActorId) -> Option<Vec<SlowAsk>> {
        let waits = self.query(actor, Query::Waits).await?;
        let located =
            |(id, target): (u64, ActorId)| Some(SlowAsk { id, target: self.locate(&target.node, &target.name)? });
        Some(waits.into_iter().filter_map(located).collect())
    }

    pub(super) async fn stretch(&self, actor: &ActorId) -> Option<bool> {
        self.query(actor, Query::Stretch).await.flatten()
    }

    async fn query<T>(&self, actor: &ActorId, query: fn(Name, Reply<T>) -> Query) -> Option<T> {
        if self.second_wire(&actor.node).is_some() || self.is_down(&actor.node) {
            return None;
        }
        self.0.searches.admit()?;
        // An `Ask` would start a search of its own when it is late.
        let (reply, answer) = Reply::channel();
        self.urgent_address(&actor.node, WAITS).try_tell(query(actor.name.clone(), reply)).ok()?;
        answer.await.ok()?.ok()
    }

    pub(super) fn serve_waits(&self, packet: Packet) -> Delivery {
        Delivery::done(self.decode(packet).map(|envelope| match envelope.message {
            Query::Waits(name, reply) => {
                let asks = self.system().lookup(&name).map(|pid| slow_asks_of(&pid)).unwrap_or_default();
                reply.send(asks.iter().map(|ask| (ask.id, self.id_of(&ask.target))).collect());
            }
            Query::Stretch(name, reply) => {
                reply.send(self.system().lookup(&name).and_then(|pid| pid.0.as_local()?.stretch()));
            }
        }))
    }
}
