//! The messages of memberlist, as plain data. [`super::codec`] has their bytes.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;

/// A member's name. Many tables refer to it, so it is shared.
pub type Name = Arc<str>;

/// What members send each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// A liveness probe.
    Ping(Ping),
    /// Asks the receiver to ping a member on the sender's behalf.
    IndirectPing(IndirectPing),
    /// Acknowledges a ping. The payload belongs to the layer above.
    Ack {
        /// The sequence number of the ping.
        sequence: u32,
        /// Its coordinate, for example.
        payload: Bytes,
    },
    /// An indirect ping got no answer in time.
    Nack {
        /// The sequence number of the indirect ping.
        sequence: u32,
    },
    /// A member is suspected of having failed.
    Suspect(Claim),
    /// A member is alive, with these properties.
    Alive(Alive),
    /// A member is gone. It says so itself when it leaves.
    Dead(Claim),
    /// A message from the layer above.
    User(Bytes),
    /// The other side of a stream could not do what was asked.
    Error(String),
}

/// A liveness probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ping {
    /// Comes back in the answer.
    pub sequence: u32,
    /// The target member. After a restart, a different one may have the address. Empty matches any member.
    pub node: Name,
    /// The sender. Only newer releases include it.
    pub source: Option<Source>,
}

/// A request to ping a member on somebody's behalf.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndirectPing {
    /// Comes back in the answer.
    pub sequence: u32,
    /// Where the member is.
    pub target: SocketAddr,
    /// The target member.
    pub node: Name,
    /// Whether to answer if the member does not.
    pub wants_nack: bool,
    /// The sender. Only newer releases include it.
    pub source: Option<Source>,
}

/// Who sent a ping, and where the answer goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    pub address: SocketAddr,
    pub node: Name,
}

/// What one member says about another's absence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The incarnation that it is about.
    pub incarnation: u32,
    /// The member that it is about.
    pub node: Name,
    /// Who says so.
    pub from: Name,
}

/// A member as it describes itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alive {
    /// Only the member itself raises this number, to refute claims about it.
    pub incarnation: u32,
    pub node: Name,
    pub address: SocketAddr,
    /// What the layer above says about it: its tags. At most [`META_BYTES_MAX`].
    pub meta: Bytes,
    /// The protocols that it speaks.
    pub versions: Versions,
}

/// The maximum number of bytes of [`Alive::meta`].
pub const META_BYTES_MAX: usize = 512;

/// The minimum, maximum and current version of memberlist's protocol, then the same for the layer above.
pub type Versions = [u8; 6];

/// What a member thinks of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Condition {
    /// It answers.
    Alive = 0,
    /// It did not answer, and has some time to refute.
    Suspect = 1,
    /// It is gone.
    Dead = 2,
    /// It said that it would leave.
    Left = 3,
}

/// A member in a full state exchange.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeState {
    pub node: Alive,
    /// What the sender thinks of it.
    pub condition: Condition,
}

/// One side's full state, sent over a stream when a node joins, and periodically.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exchange {
    /// Whether the sender is joining.
    pub is_join: bool,
    /// All members.
    pub nodes: Vec<NodeState>,
    /// What the layer above adds.
    pub user_state: Bytes,
}
