//! Spawning an actor on another node. It is an ordinary ask, to a service that every node has.

use serde::{Deserialize, Serialize};

use super::name::{ActorId, Name};
use super::packet::Packet;
use super::{Protocol, Remote};
use crate::{Actor, Address, AskError, Delivery, Pid, Props, Reply, SpawnError, System};

/// The target of requests to spawn.
pub(super) const SPAWNER: &str = "$spawn";

/// Spawns an actor of one kind, with a name or without.
pub(super) type Kind = Box<dyn Fn(&System, Option<&str>) -> Result<Pid, SpawnError> + Send + Sync>;

pub(super) fn kind<A: Actor>(kind: Name, props: Props<A>) -> Kind {
    Box::new(move |system, name| match name {
        Some(name) => system.spawn_named(name, props.clone()).map(|address| address.pid()),
        None => system.spawn_prefixed(&kind, props.clone()).map(|address| address.pid()),
    })
}

/// Why an actor was not spawned on another node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RemoteSpawnError {
    /// The node has no kind of this name.
    #[error("the node has no kind named {0}")]
    UnknownKind(String),
    /// This running actor has the name. [`Remote::resolve`] gives its address.
    #[error("an actor named {0} is running already")]
    NameTaken(ActorId),
    /// The node has refused, for this reason.
    #[error("the node refused: {0}")]
    Refused(String),
    /// The node did not answer. Unless the error says that the request was not delivered, the actor may be running.
    #[error(transparent)]
    Ask(#[from] AskError),
}

#[derive(Protocol)]
enum Spawner {
    #[protocol(name = "$spawn")]
    Spawn { kind: String, name: Option<String>, reply: Reply<Outcome> },
}

#[derive(Serialize, Deserialize)]
enum Outcome {
    Spawned(ActorId),
    NameTaken(ActorId),
    UnknownKind,
    Refused(String),
}

impl Remote {
    /// Spawns an actor on a node that has [registered its kind](super::Builder::kind).
    ///
    /// The actor has no parent, and outlives this node. Watch it to learn of its end. The address is tied to the
    /// node's incarnation. `M` is not checked here: with a wrong one, the messages are dead letters.
    pub async fn spawn<M: Protocol>(&self, node: impl Into<Name>, kind: &str) -> Result<Address<M>, RemoteSpawnError> {
        Ok(self.resolve(&self.spawn_on(node.into(), kind, None).await?))
    }

    /// Like [`spawn`](Self::spawn), with a name. After an error, this one is safe to try again.
    pub async fn spawn_named<M: Protocol>(
        &self,
        node: impl Into<Name>,
        kind: &str,
        name: &str,
    ) -> Result<Address<M>, RemoteSpawnError> {
        Ok(self.resolve(&self.spawn_on(node.into(), kind, Some(name)).await?))
    }

    /// The kinds that can be spawned on this node, sorted.
    pub fn kinds(&self) -> impl Iterator<Item = &Name> {
        self.0.kinds.keys()
    }

    async fn spawn_on(&self, node: Name, kind: &str, name: Option<&str>) -> Result<ActorId, RemoteSpawnError> {
        if let Some(spawning) = self.second_wire(&node).map(|wire| wire.spawn(&node, kind, name)) {
            return spawning.await;
        }
        let request = |reply| Spawner::Spawn { kind: kind.to_owned(), name: name.map(str::to_owned), reply };
        match self.address(node, Name::from_static(SPAWNER)).ask(request).await? {
            Outcome::Spawned(actor) => Ok(actor),
            Outcome::NameTaken(actor) => Err(RemoteSpawnError::NameTaken(actor)),
            Outcome::UnknownKind => Err(RemoteSpawnError::UnknownKind(kind.to_owned())),
            Outcome::Refused(reason) => Err(RemoteSpawnError::Refused(reason)),
        }
    }

    /// Spawns an actor here for another node.
    pub(crate) fn spawn_kind(&self, kind: &str, name: Option<&str>) -> Result<Pid, RemoteSpawnError> {
        let spawn = self.0.kinds.get(kind).ok_or_else(|| RemoteSpawnError::UnknownKind(kind.to_owned()))?;
        // No message would reach it, and it could take the name of a virtual actor.
        if name.is_some_and(|name| self.service(name).is_some()) {
            return Err(RemoteSpawnError::Refused("the name is reserved for one of its services".into()));
        }
        let Ok(permit) = self.0.spawn_permits.clone().try_acquire_owned() else {
            // A second try must still learn that the first has worked.
            return Err(match name.and_then(|name| self.system().lookup(name)) {
                Some(pid) => RemoteSpawnError::NameTaken(self.id_of(&pid)),
                None => RemoteSpawnError::Refused("it has reached its spawned_actors_max".into()),
            });
        };
        let pid = spawn(self.system(), name).map_err(|error| match error {
            SpawnError::NameTaken(pid) => RemoteSpawnError::NameTaken(self.id_of(&pid)),
            other => RemoteSpawnError::Refused(other.to_string()),
        })?;
        let ended = pid.terminated();
        self.spawn_task(async move {
            ended.await;
            drop(permit);
        });
        Ok(pid)
    }

    pub(super) fn serve_spawn(&self, packet: Packet) -> Delivery {
        Delivery::done(self.decode(packet).map(|envelope| {
            let Spawner::Spawn { kind, name, reply } = envelope.message;
            reply.send(match self.spawn_kind(&kind, name.as_deref()) {
                Ok(pid) => Outcome::Spawned(self.id_of(&pid)),
                Err(RemoteSpawnError::NameTaken(actor)) => Outcome::NameTaken(actor),
                Err(RemoteSpawnError::UnknownKind(_)) => Outcome::UnknownKind,
                Err(RemoteSpawnError::Refused(reason)) => Outcome::Refused(reason),
                Err(RemoteSpawnError::Ask(error)) => Outcome::Refused(error.to_string()),
            });
        }))
    }
}
