//! What a node needs to know about a request before it answers it. Each request declares its own rules.

use quorate_state::{Key, Operation, SessionId};

use crate::freshness::Consistency;
use crate::permissions::{Access, Resource};
use crate::query::Query;
use crate::replication::Pull;
use crate::txn::Txn;

/// How a request is admitted, limited and retried.
#[derive(Clone, Copy, Debug)]
pub struct Rules<'a> {
    /// Whether it may be sent again.
    pub effect: Effect,
    /// The rate limit that it counts against.
    pub limit: Limit,
    /// What it is about.
    pub scope: Scope,
    /// Which node looks at the caller's token.
    pub checked_by: CheckedBy,
    /// What that token must allow.
    pub need: Need<'a>,
}

impl<'a> Rules<'a> {
    /// There are no defaults, so that none can be forgotten.
    pub(crate) fn new(effect: Effect, limit: Limit, scope: Scope, checked_by: CheckedBy, need: Need<'a>) -> Self {
        Self { effect, limit, scope, checked_by, need }
    }
}

/// What happens if a request is carried out twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Nothing. A client is waiting for this read, so it should fail fast during an outage.
    Read,
    /// Nothing that matters.
    Idempotent,
    /// It may take effect twice, so it is retried only if it definitely was not applied.
    Write,
    /// A write of [`Scope::Global`] that may take permissions away. A server applies it before it passes on the reply.
    MayRevoke,
}

/// A class of a server's rate limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Limit {
    /// For what keeps a cluster alive, or lets an operator repair it.
    Unlimited,
    /// `limits.request_limits.read_rate`.
    ReadRate,
    /// `limits.request_limits.write_rate`.
    WriteRate,
}

/// What a request is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The servers or the gossip pool. It is answered even by a server that doesn't have the data.
    Cluster,
    /// This datacenter's data.
    Data,
    /// Data that the primary datacenter may own.
    Global,
}

/// Whose knowledge of the caller's token decides about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckedBy {
    /// No token is enough, even while ACLs are off: only a server may send this, on its own behalf.
    OnlyServers,
    /// Nobody's: the token is not even looked at.
    Nobody,
    Agent,
    /// This agent's if it enforces ACLs, so that it works during an outage. Otherwise a server's.
    AgentOrServer,
    /// That of a server, although this agent carries out the request: it acts on the whole cluster.
    RemoteServer,
    /// That of a server whose state is this fresh.
    Server(Consistency),
    Leader,
}

/// What a caller must be allowed to do.
#[derive(Clone, Copy, Debug)]
pub enum Need<'a> {
    /// Nothing: it is public, or the request carries its own proof.
    Nothing,
    /// Nothing up front. The request is checked step by step, or its answer is filtered.
    CheckedLater,
    /// No rule grants it.
    Forbidden,
    /// Access to the resource with this name.
    Permission(Resource, Access, &'a str),
    /// Access to the agent that answers.
    ThisAgent(Access),
    /// Write access to a node, under this name and the one that is stored.
    Node(&'a str),
    /// Write access to a session.
    Session(SessionId),
    /// Write access to all that an operation names or would replace.
    Operation(&'a Operation),
    /// What a query needs as a whole. Its answer is filtered, too.
    Query(&'a Query),
    /// A transaction that is sent as a write must write. Its steps are checked one by one.
    Txn(&'a Txn),
    /// Read access to all of a feed.
    Feed(&'a Pull),
    /// `operator:write`, and write access to all keys with this prefix.
    OperatorAndKeys(&'a Key),
    /// `operator:write` and `acl:write`.
    OperatorAndAcl,
}

impl Need<'_> {
    pub(crate) const OPERATOR_READ: Self = Self::Permission(Resource::Operator, Access::Read, "");
    pub(crate) const OPERATOR_WRITE: Self = Self::Permission(Resource::Operator, Access::Write, "");
    pub(crate) const ACL_READ: Self = Self::Permission(Resource::Acl, Access::Read, "");
    pub(crate) const ACL_WRITE: Self = Self::Permission(Resource::Acl, Access::Write, "");
}
