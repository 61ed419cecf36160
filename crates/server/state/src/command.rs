//! Everything that can be asked of the state. The log consists of commands.

use std::net::IpAddr;
use std::sync::Arc;

use uuid::Uuid;

use crate::history::{self, Author};
use crate::record::Record;
use crate::{
    AclOperation, Autopilot, BuiltInCa, Check, ConfigChange, FederationOperation, Format, Index, Key, Node,
    NodeCoordinate, Phase, PreparedQuery, Replacement, RosterOperation, Service, ServiceCa, Session, SessionId,
    parse_id,
};

/// One entry of the log.
#[derive(Clone, Debug, PartialEq)]
pub struct Command {
    /// When the leader proposed the command, in milliseconds since the Unix epoch. The state's clock is the largest
    /// time seen so far. A leader whose clock is slow makes it stand still, but never turns it back.
    pub now_ms: u64,
    /// What to do.
    pub operation: Operation,
    /// Who has asked for it. Exists since format 16.
    pub author: Author,
    /// How far the leader's wall clock was ahead of `now_ms`, which never follows a step. The history shows the wall
    /// clock. Exists since format 16.
    pub wall_offset_ms: i64,
    /// It is refused unless these hold. Exists since format 19.
    pub premises: Vec<crate::Premise>,
    /// Where the leader's clock began its term, if the state's clock may be behind that; otherwise 0. Exists since format
    /// 22.
    pub term_start_ms: u64,
}

impl Command {
    /// A command without an author, from a leader whose clocks agree.
    pub fn new(now_ms: u64, operation: Operation) -> Self {
        Self { now_ms, operation, author: Author::Unknown, wall_offset_ms: 0, premises: Vec::new(), term_start_ms: 0 }
    }
}

/// What to do.
#[derive(Clone, Debug, PartialEq)]
pub enum Operation {
    /// Write one key. Answered with [`crate::Response::Flag`]: whether the condition held.
    Key(KeyOperation),
    /// Carry out several operations, all of them or nothing. Answered with [`crate::Response::Txn`].
    Txn(Vec<TxnOperation>),
    /// Create a session; its stamp is ignored. Answered with [`crate::Response::Session`].
    SessionCreate(Session),
    /// End a session; no error if there is none. Answered with [`crate::Response::Done`].
    SessionDestroy(SessionId),
    /// Register a node, and optionally a service and checks on it. Answered with [`crate::Response::Done`].
    Register(Box<Registration>),
    /// Remove a node, or one of its services or checks. Answered with [`crate::Response::Done`].
    Deregister(Deregistration),
    /// Forget tombstones and dead marks up to this index. Answered with [`crate::Response::Done`].
    Reap(Index),
    /// Replace the whole state, in steps. Answered with [`crate::Response::Done`].
    Restore(RestoreStep),
    /// Raise the active format to this one, which every server of the cluster knows. Exists since format 2; the command
    /// itself is written in the format that it activates. Answered with [`crate::Response::Done`].
    ActivateFormat(Format),
    /// Replace the network coordinates of nodes, at most [`COORDINATES_MAX`] of them; `modified` is ignored. Those of
    /// unknown nodes are skipped: a node may send its first before it is in the catalog, and it sends more. Exists since
    /// format 3. Answered with [`crate::Response::Done`].
    UpdateCoordinates(Vec<NodeCoordinate>),
    /// Set how autopilot looks after the servers; its stamp is ignored. With an index only if it was last changed there; 0
    /// means that it was never set. Exists since format 3. Answered with [`crate::Response::Flag`]: whether that held.
    SetAutopilot(Autopilot, Option<Index>),
    /// Create a prepared query; its stamp is ignored. Exists since format 4, like the next two. All three are answered
    /// with [`crate::Response::Done`].
    QueryCreate(Box<PreparedQuery>),
    /// Replace the prepared query with the same id; an error if there is none.
    QueryUpdate(Box<PreparedQuery>),
    /// Delete a prepared query; an error if there is none.
    QueryDelete(Uuid),
    /// Replace the built-in certificate authority, if this is its next revision. Exists since format 5. Answered with
    /// [`crate::Response::Flag`]: whether it is.
    SetCa(Box<BuiltInCa>),
    /// Change who may do what. Exists since format 5.
    Acl(AclOperation),
    /// Change documents. Exists since format 6. Answered with [`crate::Response::Flag`]: whether they were still as the
    /// proposer knew them.
    Documents(Box<DocumentChange>),
    /// Change this datacenter's part in a federation. Exists since format 7.
    Federation(Box<FederationOperation>),
    /// Change config entries. Exists since format 9, like the next. Both are answered with [`crate::Response::Flag`]:
    /// whether what they replace was still as the proposer knew it.
    Config(Box<ConfigChange>),
    /// Replace the certificate authority of services.
    SetServiceCa(Box<ServiceCa>),
    /// Take a step of a migration, if that is in this epoch. Exists since format 11. Answered with
    /// [`crate::Response::Done`].
    Migrate(u64, Box<MigrationStep>),
    /// Change nothing but the state's index, which then numbers a certificate for one of Consul's agents. Exists since
    /// format 12. Answered with [`crate::Response::Done`].
    AdvanceIndex,
    /// Replace the manual virtual IPs of a service, and take them from any other. Exists since format 15. Answered with
    /// [`crate::Response::Flag`]: whether the service has a virtual IP. If not, nothing changes.
    SetManualIps(String, Vec<IpAddr>),
    /// Change the history, or take a change back. Exists since format 16. Answered with [`crate::Response::Done`].
    History(Box<history::Operation>),
    /// Change who belongs to the cluster. Exists since format 19. Answered with [`crate::Response::Done`].
    Roster(Box<RosterOperation>),
    /// Move or delete all keys with a prefix. Exists since format 22. Answered with [`crate::Response::Done`].
    Folder(Box<FolderChange>),
}

impl Operation {
    /// Whether it is a way for an operator or the leader to make the state smaller, and so must work on a full disk.
    pub fn frees_room(&self) -> bool {
        use history::Operation::{Configure, FitDisk, ForgetLarge, Purge};
        match self {
            Self::Key(KeyOperation { verb, .. }) => *verb == KeyVerb::DeleteTree,
            Self::Restore(step) => matches!(step, RestoreStep::Abandon(_) | RestoreStep::DiscardKept),
            Self::History(operation) => matches!(**operation, Configure(_) | Purge(_) | FitDisk(_) | ForgetLarge),
            _ => false,
        }
    }
}

/// Moves or deletes all keys with a prefix, however many there are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FolderChange {
    pub prefix: Key,
    /// The prefix that they get instead; `None` deletes them.
    pub target: Option<Key>,
    /// It is refused if one of them was written after this index.
    pub seen: Index,
}

/// A step of a [migration](crate::Migration). All but those of a restore begin the next epoch.
#[derive(Clone, Debug, PartialEq)]
pub enum MigrationStep {
    /// Enter a phase, or stay in it.
    Enter {
        phase: Phase,
        /// How long a move may stay in the new epoch.
        hold_ms: u64,
        /// Replaces the note.
        note: String,
    },
    /// Copy Consul's state.
    Restore(RestoreStep),
    /// Note the server of Consul that is about to be sent the state, or that it has certainly not taken it.
    Upload(Option<Uuid>),
    /// Send the agents to Consul's servers, which all have the state.
    HandBack,
    /// Give up the way back. Exists since format 12.
    Finish,
}

/// A change of the documents, in which the failover controller keeps its data. The state doesn't look into them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DocumentChange {
    /// [`State::documents_changed`](crate::State::documents_changed) as the proposer knows it. If that is out of date,
    /// nothing changes.
    pub since: Index,
    /// The new content of each document; `None` deletes it.
    pub documents: Vec<(Key, Option<Arc<[u8]>>)>,
    /// What is carried out together with that, as in a transaction. If a step fails, the whole change is refused.
    pub steps: Vec<TxnOperation>,
    /// What the change adds to the history. Exists since format 16.
    pub events: Vec<history::Event>,
}

/// The most coordinates in one command, so that applying it stays short. Consul has the same limit.
pub const COORDINATES_MAX: usize = 128;

/// One verb on one key, or on all keys under a prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyOperation {
    /// The key or prefix.
    pub key: Key,
    /// What to do with it.
    pub verb: KeyVerb,
}

/// What to do with a key. The verbs that read or check are only for transactions.
#[derive(Clone, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum KeyVerb {
    /// Write unconditionally.
    Set(KeyValue),
    /// Write if the key was last changed at this index; 0 means that it must not exist.
    Cas(KeyValue, Index),
    /// Write and take the lock for the session.
    Lock(KeyValue, SessionReference),
    /// Write and release the lock.
    Unlock(KeyValue, SessionReference),
    Delete,
    /// Delete if the key was last changed at this index.
    DeleteCas(Index),
    /// Delete all keys under the prefix.
    DeleteTree,
    /// Read; an error if the key doesn't exist.
    Get,
    /// Read; an empty entry if the key doesn't exist.
    GetOrEmpty,
    /// Read all keys under the prefix.
    GetTree,
    /// Fail unless the key was last changed at this index.
    CheckIndex(Index),
    /// Fail unless this session holds the lock.
    CheckSession(SessionReference),
    /// Fail if the key exists.
    CheckNotExists,
}

impl KeyVerb {
    /// Its word in Consul's API.
    pub fn word(&self) -> &'static str {
        self.into()
    }

    /// Whether it can change anything.
    pub fn writes(&self) -> bool {
        match self {
            Self::Set(_)
            | Self::Cas(..)
            | Self::Lock(..)
            | Self::Unlock(..)
            | Self::Delete
            | Self::DeleteCas(_)
            | Self::DeleteTree => true,
            Self::Get
            | Self::GetOrEmpty
            | Self::GetTree
            | Self::CheckIndex(_)
            | Self::CheckSession(_)
            | Self::CheckNotExists => false,
        }
    }
}

/// A session as a client names it. It may not even be a UUID, in which case no session matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionReference(pub String);

impl SessionReference {
    /// The id, if the text is a UUID in the form that clients get their sessions in. Case does not matter.
    pub fn id(&self) -> Option<SessionId> {
        parse_id(&self.0).and_then(SessionId::new)
    }
}

/// What a write puts into a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyValue {
    pub value: Box<[u8]>,
    /// A number that means something to the client only.
    pub flags: u64,
}

/// One step of a transaction.
#[derive(Clone, Debug, PartialEq)]
pub enum TxnOperation {
    /// On keys.
    Key(KeyOperation),
    Node(CatalogVerb, Box<Node>),
    /// On a service of a node, named by `service.node`.
    Service(CatalogVerb, Box<Service>),
    /// On a check of a node, named by `check.node`.
    Check(CatalogVerb, Box<Check>),
}

/// What a transaction may do with a catalog entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum CatalogVerb {
    /// Write unconditionally.
    Set,
    /// Write if the entry was last changed at this index; 0 means that it must not exist.
    Cas(Index),
    /// Read; an error if the entry doesn't exist.
    Get,
    Delete,
    /// Delete if the entry was last changed at this index.
    DeleteCas(Index),
}

impl CatalogVerb {
    /// Its word in Consul's API.
    pub fn word(self) -> &'static str {
        self.into()
    }
}

/// A node, optionally with a service and checks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Registration {
    /// The node. Its stamp is ignored, as are those of the service and the checks.
    pub node: Node,
    /// Leave the node as it is if it already exists.
    pub skip_node_update: bool,
    pub service: Option<Service>,
    /// Checks of the node or of its services.
    pub checks: Vec<Check>,
}

/// What to remove: the service with its checks if one is named, otherwise the check if one is named, otherwise the node
/// with everything on it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Deregistration {
    /// The node's name.
    pub node: String,
    /// A service's id, or empty.
    pub service_id: String,
    /// A check's id, or empty.
    pub check_id: String,
}

/// A restore arrives in steps, because a state is larger than a log entry may be. Nothing is visible until the last
/// step. Starting a new restore discards an unfinished one.
#[derive(Clone, Debug, PartialEq)]
pub enum RestoreStep {
    /// Start a restore.
    Begin(Uuid),
    /// Add records. Steps are numbered from 0 and refused out of order.
    Add { id: Uuid, number: u64, records: Vec<Record> },
    /// Replace the state with what was added, if all `steps` arrived. Migrations end their restores with this, and so
    /// does release 0.1.3.
    Commit {
        id: Uuid,
        /// How many [`RestoreStep::Add`] there were.
        steps: u64,
    },
    /// Give up this restore.
    Abandon(Uuid),
    /// Replace the state, and keep the present one. Exists since format 22, like the next.
    Replace(Replacement),
    /// Forget the states that were kept.
    DiscardKept,
}
