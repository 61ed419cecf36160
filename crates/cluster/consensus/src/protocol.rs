//! The messages between servers and the content of the log, as plain data.
//!
//! These types are our own, not a library's. The log, the snapshots and the transport use no others. Everything is
//! `Clone`, so that a simulated network can duplicate messages. Commands are [`Bytes`], so clones share them.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use quorate_base::panics::OrAbort as _;

/// A server's identity, chosen at random once and kept in its data directory for good.
pub type NodeId = uuid::Uuid;

/// What the membership says about a server, besides its identity.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// A name for people to read.
    pub name: String,
    /// Where its peers reach it, as `host:port`.
    pub address: String,
}

/// An entry's place in history. Two logs that contain the same id agree on everything up to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
#[display("{term}-{index}")]
pub struct LogId {
    /// The term of the leader that created the entry.
    pub term: u64,
    /// The entry's position. The first is 0, which is always the first membership.
    pub index: u64,
}

/// Which server this one votes for. It is durable before any other server hears of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vote {
    pub term: u64,
    /// The candidate, or the leader.
    pub node: NodeId,
    /// Whether a majority is known to have given this vote, which makes `node` the term's leader.
    pub committed: bool,
}

/// Who belongs to the cluster, and who votes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    /// The voters. There is one set, or two while a change is in progress; then a decision needs a majority of each.
    pub voters: Vec<BTreeSet<NodeId>>,
    /// All servers: voters and learners.
    pub members: BTreeMap<NodeId, Member>,
}

impl Membership {
    /// Whether `id` votes in any of the sets.
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voters.iter().any(|set| set.contains(&id))
    }

    /// Whether these servers are a majority of every set of voters.
    pub fn is_majority(&self, ids: &BTreeSet<NodeId>) -> bool {
        let has_majority = |set: &BTreeSet<NodeId>| set.intersection(ids).count() > set.len() / 2;
        !self.voters.is_empty() && self.voters.iter().all(has_majority)
    }

    /// Whether `id` alone is a majority of every set.
    pub fn is_sole_voter(&self, id: NodeId) -> bool {
        !self.voters.is_empty() && self.voters.iter().all(|set| set.len() == 1 && set.contains(&id))
    }
}

/// A command for the application, encoded. On the server where it was created it also carries the original, so that it
/// needn't be decoded there to be applied.
#[derive(Clone, derive_more::Display, derive_more::Debug)]
// The content doesn't belong in logs; the checksum is enough to tell commands apart.
#[debug("{} bytes, {:08x}", bytes.len(), quorate_base::framing::checksum(bytes))]
#[display("{self:?}")]
pub struct Command {
    bytes: Bytes,
    /// A `Mutex<Option<C>>`, where `C` is the application's type. Empty once the command was applied.
    made_from: Option<Arc<dyn Any + Send + Sync>>,
    /// Whether it may use the last room of a full log. Only the proposer knows.
    pub(crate) frees_room: bool,
}

impl Command {
    /// A command in both forms: the application must be able to decode `bytes` to `command`.
    pub fn with_bytes<C: Send + 'static>(command: C, bytes: Bytes) -> Self {
        Self { bytes, made_from: Some(Arc::new(Mutex::new(Some(command)))), frees_room: false }
    }

    /// Marks a command that makes the state smaller. It is accepted for a while after the disk has filled up.
    #[must_use]
    pub fn freeing_room(self) -> Self {
        Self { frees_room: true, ..self }
    }

    /// The encoded command.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The original, if this server has it and nobody took it yet.
    pub(crate) fn take<C: Send + 'static>(&self) -> Option<C> {
        let slot = self.made_from.as_ref()?.downcast_ref::<Mutex<Option<C>>>()?;
        slot.lock().or_abort().take()
    }

    /// Drops the original and keeps the bytes, for a different server.
    pub(crate) fn bytes_alone(self) -> Self {
        self.bytes.into()
    }
}

impl From<Bytes> for Command {
    fn from(bytes: Bytes) -> Self {
        Self { bytes, made_from: None, frees_room: false }
    }
}

impl From<Vec<u8>> for Command {
    fn from(bytes: Vec<u8>) -> Self {
        Bytes::from(bytes).into()
    }
}

impl PartialEq for Command {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl Eq for Command {}

/// The content of an entry.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
#[display("{self:?}")]
pub enum Payload {
    /// Nothing: a new leader's first entry.
    Blank,
    /// A command for the application.
    Command(Command),
    /// The membership from here on.
    Membership(Membership),
}

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
#[display("{id}: {payload}")]
pub struct Entry {
    /// Its place in history.
    pub id: LogId,
    pub payload: Payload,
}

/// A request from one server to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rpc {
    /// Asks for a vote.
    Vote(VoteRequest),
    /// Asks whether a vote would be granted, so that a server that can't win doesn't disturb the others' term.
    PreVote(VoteRequest),
    /// Asks for a pre-vote when the leader seems to be gone, before its followers would miss it: see
    /// `Consensus::leader_gone`.
    EarlyPreVote(VoteRequest),
    /// Shows that the leader is alive. It has no entries, and the answer does not wait for the disk.
    Heartbeat(AppendEntries),
    /// Sends entries, or none to learn where the logs diverge or to pass on the commit index.
    AppendEntries(AppendEntries),
    /// Sends the next chunk of a snapshot.
    InstallSnapshot(SnapshotChunk),
    /// Hands over leadership.
    TransferLeader(TransferLeader),
    /// Asks whether the sender still belongs to the cluster.
    CheckMembership {
        /// The entry that set the newest membership that the sender knows.
        known: Option<LogId>,
    },
    /// Compares what the two servers remember of each other, to find out whether one of them went back in time.
    Compare {
        generations: Generations,
        /// Whether the receiver should first raise its own generation, and save both.
        renew: bool,
    },
}

/// The answer to an [`Rpc`], of the same kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RpcReply {
    /// Answers [`Rpc::Vote`].
    Vote(VoteReply),
    /// Answers [`Rpc::PreVote`].
    PreVote(VoteReply),
    /// Answers [`Rpc::EarlyPreVote`].
    EarlyPreVote(VoteReply),
    /// Answers [`Rpc::Heartbeat`].
    Heartbeat(AppendReply),
    /// Answers [`Rpc::AppendEntries`].
    AppendEntries(AppendReply),
    /// Answers [`Rpc::InstallSnapshot`].
    InstallSnapshot(SnapshotReply),
    /// Answers [`Rpc::TransferLeader`].
    TransferLeader(TransferReply),
    /// Answers [`Rpc::CheckMembership`].
    CheckMembership {
        /// The committed entry that removed the sender, if it was removed after the membership it knows.
        removed_at: Option<LogId>,
    },
    /// Answers [`Rpc::Compare`].
    Compare { generations: Generations, position: Position },
}

/// What a server knows about itself and one other server. See [`Rpc::Compare`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Generations {
    /// Its own generation for the other server. It is durable, and only grows.
    pub own: u64,
    /// The highest generation that it has heard from the other server.
    pub heard: u64,
}

/// How far a server has come. See [`Rpc::Compare`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    /// The newest term that it knows of.
    pub term: u64,
    /// The last entry of its log.
    pub last_log: Option<LogId>,
    /// Its newest membership, joined with the previous one until it is committed.
    pub members: Membership,
}

/// See [`Rpc::Vote`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoteRequest {
    /// The vote asked for.
    pub vote: Vote,
    /// The last entry of the candidate's log.
    pub last_log: Option<LogId>,
    /// Whether the current leader asked for this election, so that its lease is no reason to refuse.
    pub leadership_transfer: bool,
}

/// See [`Rpc::Vote`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoteReply {
    /// The answering server's vote after the request.
    pub vote: Vote,
    /// Whether the vote was granted.
    pub granted: bool,
    /// The last entry of the answering server's log.
    pub last_log: Option<LogId>,
}

/// See [`Rpc::AppendEntries`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppendEntries {
    /// The leader's vote.
    pub vote: Vote,
    /// The entry before the first of `entries`.
    pub previous: Option<LogId>,
    /// The entries, in order.
    pub entries: Vec<Entry>,
    /// The last entry that the leader knows to be committed.
    pub committed: Option<LogId>,
}

/// See [`Rpc::AppendEntries`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AppendReply {
    /// All entries are durable.
    Success,
    /// The entries up to this one are durable.
    PartialSuccess(Option<LogId>),
    /// The entry before the first one is not in this log.
    Conflict,
    /// The follower has seen a newer vote.
    HigherVote(Vote),
}

/// See [`Rpc::InstallSnapshot`]. The chunks of a snapshot are sent one after the other. The receiver says where to
/// continue, so a lost, repeated or late chunk costs only time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotChunk {
    /// The leader's vote.
    pub vote: Vote,
    pub snapshot: SnapshotIdentity,
    /// The position of the chunk in the file.
    pub offset: u64,
    /// The content, at most `Config::snapshot_chunk_bytes`.
    pub bytes: Bytes,
}

/// Identifies a snapshot file, so that a receiver never mixes up two of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SnapshotIdentity {
    /// The last entry that it covers.
    pub last: LogId,
    /// The file's length in bytes.
    pub length: u64,
    /// The checksum of the whole file, which is at its end.
    pub checksum: u32,
}

/// See [`Rpc::InstallSnapshot`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotReply {
    /// The receiver has all bytes before `offset` and wants the ones after it.
    Continue {
        /// Where to continue.
        offset: u64,
    },
    /// The snapshot is installed, or the receiver has seen a newer vote. Its vote shows which.
    Done {
        /// The receiver's vote.
        vote: Vote,
    },
}

/// See [`Rpc::TransferLeader`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransferLeader {
    /// The vote of the leader that steps down.
    pub from: Vote,
    /// The successor it chose. `None` if it just steps down and lets the others elect one.
    pub to: Option<NodeId>,
    /// The last log entry, which a chosen successor must have.
    pub last_log: Option<LogId>,
}

/// See [`Rpc::TransferLeader`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransferReply {
    /// The receiver will start an election.
    Accepted,
    /// The receiver refuses, for this reason.
    Refused(String),
}
