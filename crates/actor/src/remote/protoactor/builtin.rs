//! What every node of Proto.Actor answers, in both directions: touches, and requests to spawn. Also their gossip.

use prost::Message;

use super::dial::PROBE;
use super::messages::{self, About, ActorPidRequest, ActorPidResponse, names, status};
use super::{Dialect, ProtoActor, address_of, node};
use crate::remote::{ANY_INCARNATION, ActorId, Name, Packet, Protocol, RemoteSpawnError};
use crate::{AskError, Reply, SendError};

const GO_ACTIVATOR: &str = "activator";
const DOTNET_ACTIVATOR: &str = "$activator";

#[derive(Protocol)]
#[protocol(protobuf)]
enum BuiltIn {
    #[protocol(name = "actor.Touch", answer = "actor.Touched")]
    Touch((), Reply<About>),
    #[protocol(name = "remote.ActorPidRequest", answer = "remote.ActorPidResponse")]
    Spawn(ActorPidRequest, Reply<ActorPidResponse>),
}

impl ProtoActor {
    /// Asks whether an actor is there. Every actor of Proto.Actor answers this, after the messages before it.
    ///
    /// Returns what the actor calls itself. If there is none, it fails with [`SendError::Stopped`].
    pub async fn touch(&self, node: &str, name: impl Into<Name>) -> Result<ActorId, AskError> {
        let node = super::node(address_of(node));
        let touched = self.remote.address(&node, name).ask(|reply| BuiltIn::Touch((), reply)).await?;
        touched.pid.map(|pid| self.id_of(pid)).ok_or(AskError::Unanswered)
    }

    pub(super) async fn spawn_on(self, node: Name, request: ActorPidRequest) -> Result<ActorId, RemoteSpawnError> {
        let ask = |activator| self.remote.address(&node, activator).ask(|reply| BuiltIn::Spawn(request.clone(), reply));
        let response = match ask(GO_ACTIVATOR).await {
            Err(AskError::Undelivered(SendError::Stopped)) if self.dialect_of(&node) == Some(Dialect::New) => {
                ask(DOTNET_ACTIVATOR).await?
            }
            outcome => outcome?,
        };
        match (response.status, response.pid) {
            (status::OK, Some(pid)) => Ok(self.id_of(pid)),
            (status::NAME_TAKEN, Some(pid)) => Err(RemoteSpawnError::NameTaken(self.id_of(pid))),
            (code, _) => Err(RemoteSpawnError::Refused(format!("status {code}; has it the kind {}?", request.kind))),
        }
    }

    /// Ties a PID to the incarnation that is connected at its address, if one is.
    pub(super) fn id_of(&self, pid: messages::Pid) -> ActorId {
        let node = node(&pid.address);
        let incarnation = self.current_link(&node).and_then(|link| Some(link.member.get()?.incarnation));
        ActorId { node, incarnation: incarnation.unwrap_or(ANY_INCARNATION), name: pid.id.into() }
    }

    /// The PID of an actor of this node.
    pub(super) fn pid_here(&self, name: &str) -> messages::Pid {
        messages::Pid { address: self.remote.node().to_string(), id: name.into(), request_id: 0 }
    }

    /// Gives the packet back unless it is one of those that the node answers itself.
    pub(super) fn serve_built_in(&self, packet: Packet) -> Option<Packet> {
        let is_there = |name| name == PROBE || self.remote.system().lookup(name).is_some();
        let answer = match (&*packet.payload.type_name, &*packet.target) {
            (names::TOUCH, name) if is_there(name) => {
                messages::payload(names::TOUCHED, &About { pid: Some(self.pid_here(name)) })
            }
            (names::SPAWN, GO_ACTIVATOR | DOTNET_ACTIVATOR) => {
                messages::payload(names::SPAWNED, &self.activate(&packet.payload.body))
            }
            // A member that finds ours in its topology gossips to it. Our cluster has no use for its state. An empty
            // answer says that it has arrived, so that it is not sent again and again.
            (names::GOSSIP, "gossip") => messages::payload(names::GOSSIPED, &()),
            (names::DOTNET_GOSSIP, "$gossip") => messages::payload(names::DOTNET_GOSSIPED, &()),
            _ => return Some(packet),
        };
        if let Some(to) = packet.reply_to {
            self.answer(to, answer);
        }
        None
    }

    fn activate(&self, request: &[u8]) -> ActorPidResponse {
        let request = ActorPidRequest::decode(request).map_err(|error| RemoteSpawnError::Refused(error.to_string()));
        let spawn = |ActorPidRequest { name, kind }| self.remote.spawn_kind(&kind, (!name.is_empty()).then_some(&name));
        let (pid, status) = match request.and_then(spawn) {
            Ok(pid) => (Some(self.pid_here(&pid.name())), status::OK),
            Err(RemoteSpawnError::NameTaken(actor)) => (Some(self.pid_here(&actor.name)), status::NAME_TAKEN),
            Err(error) => {
                // The answer has no place for the reason.
                self.remote.warn(format_args!("can't spawn an actor for Proto.Actor: {error}"));
                (None, status::ERROR)
            }
        };
        ActorPidResponse { pid, status }
    }
}
