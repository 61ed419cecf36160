//! The protobuf messages of Proto.Actor's packages `remote` and `actor`, written by hand so that the build needs no
//! `protoc`. They keep Proto.Actor's names. `tests/protoactor/golden.txt` has the bytes that Go writes for each.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::{Message, Oneof};

use crate::remote::{Format, Name, Payload};

pub(super) fn payload(type_name: &'static str, message: &impl Message) -> Payload {
    Payload { type_name: Name::from_static(type_name), format: Format::Protobuf, body: message.encode_to_vec().into() }
}

/// All that goes over a `Receive` stream, in either direction.
#[derive(Clone, PartialEq, Message)]
pub(super) struct RemoteMessage {
    #[prost(oneof = "Content", tags = "1, 2, 3, 4")]
    pub content: Option<Content>,
}

#[derive(Clone, PartialEq, Oneof)]
pub(super) enum Content {
    /// A [`MessageBatch`]. It stays bytes here, so that its entries can be counted before they take memory.
    #[prost(bytes = "bytes", tag = "1")]
    Batch(Bytes),
    #[prost(message, tag = "2")]
    Connect(ConnectRequest),
    #[prost(message, tag = "3")]
    Connected(ConnectResponse),
    #[prost(message, tag = "4")]
    Disconnect(()),
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ConnectRequest {
    #[prost(oneof = "Connection", tags = "1, 2")]
    pub connection: Option<Connection>,
}

#[derive(Clone, PartialEq, Oneof)]
pub(super) enum Connection {
    #[prost(message, tag = "1")]
    Client(ClientConnection),
    #[prost(message, tag = "2")]
    Server(ServerConnection),
}

/// From a node that does not listen, and wants its answers on the same stream.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ClientConnection {
    #[prost(string, tag = "1")]
    pub member_id: String,
}

/// From a node that listens at `address`.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ServerConnection {
    #[prost(string, tag = "1")]
    pub member_id: String,
    #[prost(string, tag = "2")]
    pub address: String,
    /// The members that the sender has blocked. The old dialect neither sends nor reads it.
    #[prost(string, repeated, tag = "3")]
    pub block_list: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ConnectResponse {
    #[prost(string, tag = "2")]
    pub member_id: String,
    #[prost(bool, tag = "3")]
    pub blocked: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct MessageBatch {
    #[prost(string, repeated, tag = "1")]
    pub type_names: Vec<String>,
    /// Each is a [`Pid`] in the old dialect, and a name in the new one.
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub targets: Vec<Bytes>,
    #[prost(message, repeated, tag = "3")]
    pub envelopes: Vec<MessageEnvelope>,
    #[prost(message, repeated, tag = "4")]
    pub senders: Vec<Pid>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct MessageEnvelope {
    /// Counts from 0.
    #[prost(int32, tag = "1")]
    pub type_id: i32,
    #[prost(bytes = "bytes", tag = "2")]
    pub data: Bytes,
    /// Counts from 0.
    #[prost(int32, tag = "3")]
    pub target: i32,
    /// Counts from 1; 0 is nobody.
    #[prost(int32, tag = "4")]
    pub sender: i32,
    #[prost(int32, tag = "5")]
    pub serializer_id: i32,
    /// A [`MessageHeader`]. It stays bytes here, so that it can be measured before it takes memory.
    #[prost(bytes = "bytes", tag = "6")]
    pub header: Bytes,
    #[prost(uint32, tag = "7")]
    pub target_request_id: u32,
    #[prost(uint32, tag = "8")]
    pub sender_request_id: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct MessageHeader {
    #[prost(btree_map = "string, string", tag = "1")]
    pub entries: BTreeMap<String, String>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(super) struct Pid {
    #[prost(string, tag = "1")]
    pub address: String,
    #[prost(string, tag = "2")]
    pub id: String,
    /// Tells apart the requests that share one sender. A reply must carry it back.
    #[prost(uint32, tag = "3")]
    pub request_id: u32,
}

/// `Watch`, `Unwatch`, `Touched`, `DeadLetterResponse` and `GetProcessDiagnosticsRequest`: each is one PID.
#[derive(Clone, PartialEq, Message)]
pub(super) struct About {
    #[prost(message, optional, tag = "1")]
    pub pid: Option<Pid>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Terminated {
    #[prost(message, optional, tag = "1")]
    pub who: Option<Pid>,
    /// One of [`why`].
    #[prost(int32, tag = "2")]
    pub why: i32,
}

pub(super) mod why {
    pub(crate) const STOPPED: i32 = 0;
    pub(crate) const ADDRESS_TERMINATED: i32 = 1;
    pub(crate) const NOT_FOUND: i32 = 2;
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ActorPidRequest {
    /// Empty if the activator is to choose one.
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub kind: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ActorPidResponse {
    #[prost(message, optional, tag = "1")]
    pub pid: Option<Pid>,
    /// One of [`status`], or another reason for a failure.
    #[prost(int32, tag = "2")]
    pub status: i32,
}

pub(super) mod status {
    pub(crate) const OK: i32 = 0;
    pub(crate) const NAME_TAKEN: i32 = 3;
    pub(crate) const ERROR: i32 = 4;
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ListProcessesRequest {
    #[prost(string, tag = "1")]
    pub pattern: String,
    /// One of [`matching`].
    #[prost(int32, tag = "2")]
    pub matching: i32,
}

pub(super) mod matching {
    pub(crate) const PART: i32 = 0;
    pub(crate) const EXACT: i32 = 1;
    pub(crate) const REGEX: i32 = 2;
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ListProcessesResponse {
    #[prost(message, repeated, tag = "1")]
    pub pids: Vec<Pid>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct GetProcessDiagnosticsResponse {
    #[prost(string, tag = "1")]
    pub text: String,
}

/// The full names of the types that travel in envelopes.
pub(super) mod names {
    pub(crate) const WATCH: &str = "actor.Watch";
    pub(crate) const UNWATCH: &str = "actor.Unwatch";
    pub(crate) const TERMINATED: &str = "actor.Terminated";
    pub(crate) const STOP: &str = "actor.Stop";
    pub(crate) const POISON: &str = "actor.PoisonPill";
    pub(crate) const TOUCH: &str = "actor.Touch";
    pub(crate) const TOUCHED: &str = "actor.Touched";
    pub(crate) const DEAD_LETTER: &str = "actor.DeadLetterResponse";
    pub(crate) const SPAWN: &str = "remote.ActorPidRequest";
    pub(crate) const SPAWNED: &str = "remote.ActorPidResponse";
    pub(crate) const GOSSIP: &str = "cluster.GossipRequest";
    pub(crate) const GOSSIPED: &str = "cluster.GossipResponse";
    pub(crate) const DOTNET_GOSSIP: &str = "cluster.gossip.GossipRequest";
    pub(crate) const DOTNET_GOSSIPED: &str = "cluster.gossip.GossipResponse";

    /// Whether every node of Proto.Actor has this type. Those of gossip are only in programs with a cluster.
    pub(crate) fn is_built_in(name: &str) -> bool {
        [WATCH, UNWATCH, TERMINATED, STOP, POISON, TOUCH, TOUCHED, DEAD_LETTER, SPAWN, SPAWNED].contains(&name)
    }
}
