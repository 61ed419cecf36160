//! The addresses and pids of actors on other nodes.

use std::borrow::Cow;
use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::Remote;
use super::endpoint::Lane;
use super::name::{ANY_INCARNATION, ActorId, Name};
use super::packet::{Packet, Signal};
use super::protocol::Protocol;
use crate::causes::{Cause, Step};
use crate::pid::{DistantActor, SearchFor, SlowAsk};
use crate::{Address, Delivery, Envelope, Key, Pid, Process, Route, System, Watcher};

impl Remote {
    /// The address of whichever actor has this name on that node. It stays good when the node restarts.
    ///
    /// Nothing is checked or dialled until the first message. `node` must be spelled as that node advertises it.
    pub fn address<M: Protocol>(&self, node: impl Into<Name>, name: impl Into<Name>) -> Address<M> {
        self.route(ActorId::new(node, name), Lane::Ordinary)
    }

    /// Like [`address`](Self::address), for small and rare control messages. They need no credit, and do not wait
    /// for messages to other actors. But if their own actor's mailbox is full, they wait there behind what has arrived
    /// before. If the receiver is far behind, they are dead letters. They are not sent again if the connection breaks.
    pub fn urgent_address<M: Protocol>(&self, node: impl Into<Name>, name: impl Into<Name>) -> Address<M> {
        self.route(ActorId::new(node, name), Lane::Urgent)
    }

    /// A plain name for an actor, to put into a message. It never leads to an actor of a later incarnation, unless
    /// the pid came from [`address`](Self::address). A virtual actor has no node: send its address instead.
    pub fn id_of(&self, pid: &Pid) -> ActorId {
        match pid.0.key() {
            Key::Named { node, incarnation, name } => ActorId { node: node.into(), incarnation, name: name.into() },
            Key::Local { .. } => {
                ActorId { node: self.node().clone(), incarnation: self.incarnation(), name: (*pid.name()).into() }
            }
        }
    }

    /// The address of an actor. For one on this node, it leads straight to the mailbox.
    ///
    /// To answer the sender of a message: `remote.resolve(&remote.id_of(sender))`.
    pub fn resolve<M: Protocol>(&self, actor: &ActorId) -> Address<M> {
        self.local(actor).and_then(|pid| pid.address()).unwrap_or_else(|| self.route(actor.clone(), Lane::Ordinary))
    }

    /// The pid of an actor, to stop or watch it.
    pub fn pid(&self, actor: &ActorId) -> Pid {
        let remote_pid = || Pid::from_process(Arc::new(RemoteActor { remote: self.clone(), id: actor.clone() }));
        self.local(actor).unwrap_or_else(remote_pid)
    }

    fn local(&self, actor: &ActorId) -> Option<Pid> {
        let is_here = actor.incarnation != ANY_INCARNATION && self.is_meant(actor.incarnation);
        (is_here && actor.node == self.node()).then(|| self.system().lookup(&actor.name))?
    }

    fn route<M: Protocol>(&self, id: ActorId, lane: Lane) -> Address<M> {
        let actor = Arc::new(RemoteActor { remote: self.clone(), id });
        Address::from_named_route(RemoteRoute { actor, lane })
    }
}

struct RemoteActor {
    remote: Remote,
    id: ActorId,
}

impl Process for RemoteActor {
    fn key(&self) -> Key<'_> {
        Key::Named { node: &self.id.node, incarnation: self.id.incarnation, name: &self.id.name }
    }

    fn name(&self) -> Cow<'_, str> {
        Cow::Borrowed(&self.id.name)
    }

    fn stop(&self) {
        let ActorId { node, incarnation, name } = self.id.clone();
        self.remote.signal(&node, Signal::Stop { target: name, incarnation });
    }

    fn poison(&self) {
        // An error has been reported as a dead letter.
        self.remote.send_in(Lane::Reserved, &self.id.node, Packet::poison(&self.id)).now().ok();
    }

    fn kill(&self) {
        let ActorId { node, incarnation, name } = self.id.clone();
        self.remote.signal(&node, Signal::Kill { target: name, incarnation });
    }

    fn watch(&self, watcher: Watcher) -> u64 {
        self.remote.watch(&self.id, None, watcher)
    }

    fn unwatch(&self, number: u64) {
        self.remote.unwatch(&self.id, number);
    }

    fn as_distant(&self) -> Option<&dyn DistantActor> {
        Some(self)
    }
}

impl DistantActor for RemoteActor {
    fn describe(&self) -> String {
        format!("the actor {:?} on {}", self.id.name, self.id.node)
    }

    fn cause(&self, step: Step) -> BoxFuture<'_, Option<Cause>> {
        Box::pin(self.remote.cause(step, &self.id))
    }

    fn locate(&self) -> Option<Pid> {
        self.remote.locate(&self.id.node, &self.id.name)
    }

    fn waits(&self, purpose: SearchFor) -> BoxFuture<'_, Vec<SlowAsk>> {
        Box::pin(async move { self.remote.query_waits(&self.id, purpose).await.unwrap_or_default() })
    }

    fn stretch(&self) -> BoxFuture<'_, Option<bool>> {
        Box::pin(self.remote.stretch(&self.id))
    }

    fn watch_as(&self, name: &str, watcher: Watcher) -> u64 {
        self.remote.watch_as(&self.id, name.into(), watcher)
    }
}

struct RemoteRoute {
    actor: Arc<RemoteActor>,
    lane: Lane,
}

impl<M: Protocol> Route<M> for RemoteRoute {
    fn system(&self) -> &System {
        self.actor.remote.system()
    }

    fn pid(&self) -> Pid {
        Pid::from_process(self.actor.clone())
    }

    fn send(&self, envelope: Envelope<M>) -> Delivery {
        let RemoteActor { remote, id } = &*self.actor;
        match remote.encode_for(Some(&id.node), id.name.clone(), envelope) {
            Ok(mut packet) => {
                packet.incarnation = id.incarnation;
                remote.send_in(self.lane, &id.node, packet)
            }
            Err(error) => Delivery::done(Err(error)),
        }
    }
}
