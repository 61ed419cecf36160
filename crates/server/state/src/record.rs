//! The state as a sequence of records, which is what snapshot files and archives hold.

use std::sync::Arc;

use uuid::Uuid;

use crate::{
    AclEntry, Autopilot, BuiltInCa, Change, Check, ConfigEntry, FederationMember, Feed, Index, Key, KeyEntry,
    Migration, Node, NodeCoordinate, PreparedQuery, Replaced, Replica, Revocation, Secret, Service, ServiceCa, Session,
    Topic, VirtualIp,
};

/// One piece of the state. Records can be in any order, except that services, sessions and coordinates come after their
/// node, and checks after their node and service.
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    /// The state's header.
    Header(Header),
    Key(Key, Arc<KeyEntry>),
    /// A key that was deleted at an index.
    Tombstone(Key, Index),
    Node(Arc<Node>),
    /// A service on a node.
    Service(Arc<Service>),
    /// A check of a node.
    Check(Arc<Check>),
    Session(Arc<Session>),
    /// A key that can't be locked before this time, in milliseconds of the state's clock.
    LockDelay(Key, u64),
    /// The last change to a topic, whether or not it still exists.
    Mark(Topic, Index),
    /// A restore has begun, and this many steps of it arrived.
    Staging(Uuid, u64),
    /// A record of the state that the last [`Record::Staging`] or [`Record::Kept`] began.
    Staged(Box<Record>),
    /// A network coordinate of a node. Exists since format 3.
    Coordinate(Arc<NodeCoordinate>),
    /// How autopilot looks after the servers. Exists since format 3.
    Autopilot(Arc<Autopilot>),
    /// A prepared query. Exists since format 4.
    Query(Arc<PreparedQuery>),
    /// The built-in certificate authority. Exists since format 5.
    Ca(Arc<BuiltInCa>),
    /// The nodes that have joined with a token. Exists since format 19.
    Roster(Arc<crate::Roster>),
    /// A token, a policy, a role, an auth method or a binding rule. Exists since format 5, like the next.
    Acl(AclEntry),
    /// The index at which the ACL system was last bootstrapped.
    AclBootstrap(Index),
    /// A document of the failover controller. Exists since format 6, like the next.
    Document(Key, Arc<[u8]>),
    /// The index at which a document was last written or deleted.
    DocumentsChanged(Index),
    /// Something about other datacenters. Exists since format 7.
    Federation(Box<FederationRecord>),
    /// A config entry. Exists since format 9, like the next.
    Config(Arc<ConfigEntry>),
    /// The certificate authority of services.
    ServiceCa(Arc<ServiceCa>),
    /// How far a migration from Consul has come. Exists since format 11.
    Migration(Arc<Migration>),
    /// The virtual IP of a service. Exists since format 15, like the next.
    VirtualIp(Arc<VirtualIp>),
    /// The virtual IP that was given out last, as an offset in their network.
    LastVirtualIp(u32),
    /// A piece of the history. Archives have only its settings. Exists since format 16.
    History(Box<crate::history::Record>),
    /// A state that a restore has replaced. Exists since format 22, like the next.
    Kept(Replaced),
    /// What the cluster remembers about tokens. Archives don't have it.
    Tokens(TokenRecord),
}

/// What the cluster remembers about tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenRecord {
    /// A token that was deleted.
    Deleted(DeletedToken),
    /// The secret of the token that was deleted at an index, while that can be undone.
    Secret(Index, Secret),
    /// The accessor of a token that came with a different cluster's snapshot.
    Imported(Uuid),
}

/// A token that no restore may bring back. When there are too many, the smallest are forgotten first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DeletedToken {
    /// Whether an operator had created it. Logins come and go in large numbers, and must not push these out.
    pub was_static: bool,
    /// When it was deleted.
    pub index: Index,
    /// The [id](crate::SecretDigest::id) of its secret.
    pub secret_id: Uuid,
}

/// Something about other datacenters. It belongs to the cluster, so archives don't have it.
#[derive(Clone, Debug, PartialEq)]
pub enum FederationRecord {
    /// This datacenter and its federation.
    Member(FederationMember),
    /// A copy.
    Replica(Feed, Replica),
    /// The next step of an unfinished update of a copy.
    Step(Feed, Arc<[Change]>),
    /// A token that was revoked at an index.
    Revoked(Revocation, Index),
}

/// The number of an encoding of commands and records, on disk and between servers. Higher ones can express more.
pub type Format = u8;

/// The format of an empty state, and of the first release.
pub const FORMAT_FIRST: Format = 1;

/// The newest format of the previous release. Every node reads it, and a leader activates it before it serves.
pub const FORMAT_BASELINE: Format = 17;

/// The newest format that this Quorate can read and write.
pub const FORMAT_NEWEST: Format = 23;

/// The first format in which every refusal travels with its kind. It adds nothing that is stored.
pub const FORMAT_OF_REFUSAL_KINDS: Format = 21;

/// The first format in which nodes join with tokens.
pub const FORMAT_OF_JOINING: Format = 19;

/// The first format in which datacenters join with tokens, and so do the nodes of a cluster that is in use.
pub const FORMAT_OF_JOINING_LATER: Format = 20;

/// The first format whose commands have [premises](crate::Premise).
pub const FORMAT_OF_PREMISES: Format = 19;

/// The first format in which a restore can be rolled back, deleted tokens are remembered, and the history keeps old ACL
/// entries and the last large change. Deleting the key of a lock starts its lock delay, and no election shortens one.
pub const FORMAT_OF_ROLLBACKS: Format = 22;

/// The state's header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The largest index given out.
    pub index: Index,
    /// Added to a position in the log to get an index. It grows when a restore brings larger indices.
    pub offset: u64,
    /// The largest index that was forgotten. Answers about anything absent have at least this index.
    pub reaped: Index,
    /// The index of the last restore. All answers have at least this index.
    pub restored: Index,
    /// The state's clock in milliseconds since the Unix epoch.
    pub clock_ms: u64,
    /// The active format, in which the leader writes commands. It only ever goes up.
    pub format: Format,
}

impl Default for Header {
    fn default() -> Self {
        Self { index: 0, offset: 0, reaped: 0, restored: 0, clock_ms: 0, format: FORMAT_FIRST }
    }
}
