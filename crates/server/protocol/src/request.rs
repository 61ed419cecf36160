//! What a node can be asked, and what it answers: one value for everything that HTTP, DNS, the agent or a different
//! server wants of it.
//!
//! A request names the caller, the datacenter and the action. A node answers it or hands it to the leader, so the
//! caller need not know which server that is. Permissions are checked in the same place.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_consensus::NodeId;
use quorate_mesh::ConfigRequest;
use quorate_state::{
    AclEntry, AclId, Index, NodeCoordinate, Operation, Response, Root, Secret, Session, SessionId, Token,
};
use tokio::sync::mpsc;
use uuid::Uuid;

use crate::caller::Caller;
use crate::certificates::{CaRequest, Grant};
use crate::config::Configured;
use crate::events::{Event, EventList};
use crate::execute::Execute;
use crate::federation::{FederationReply, FederationRequest};
use crate::freshness::{Consistency, Freshness};
use crate::inspect::{Inspect, Inspected};
use crate::permissions::{Access, Holder};
use crate::pool::{PoolReply, PoolRequest};
use crate::query::{Indexed, Query};
use crate::service_ca::{ServiceCaReply, ServiceCaRequest};
use crate::status::{Counts, ServerHealth, Status};
use crate::txn::{Txn, TxnAnswer};

/// A request.
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    /// The datacenter that is asked; empty for the node's own.
    pub datacenter: Box<str>,
    /// The caller.
    pub caller: Caller,
    /// The source address, which is charged for the memory held for the request; `None` for the host's own requests.
    pub client: Option<IpAddr>,
    /// What is requested.
    pub body: Body,
}

impl Request {
    /// An anonymous request to the node's own datacenter.
    pub fn local(body: Body) -> Self {
        Self::by(Caller::anonymous(), body)
    }

    /// A request of this caller to the node's own datacenter.
    pub fn by(caller: Caller, body: Body) -> Self {
        Self { datacenter: "".into(), caller, client: None, body }
    }

    /// The same request to this datacenter.
    pub fn to(self, datacenter: &str) -> Self {
        Self { datacenter: datacenter.into(), ..self }
    }
}

/// What is asked.
#[derive(Clone, Debug, PartialEq)]
pub enum Body {
    /// Commits an operation. Answered by [`Reply::Written`]. Foreign servers choose the id of a new prepared query
    /// themselves, and answer with that query in [`Reply::Answered`].
    Propose(Proposal),
    /// Carries out a transaction, or only reads it. Answered by [`Reply::Txn`].
    Txn(Txn),
    /// Reads, and may wait for a change. Answered by [`Reply::Answered`].
    Ask(Ask),
    /// Gives a session its full time to live again. Answered by [`Reply::Session`].
    RenewSession(SessionId),
    /// Fires a user event, for all agents that its filters match. Answered by [`Reply::Done`].
    Fire(Event),
    /// Lists the user events seen, and may wait for a new one. Answered by [`Reply::Events`].
    Events(AskEvents),
    /// Saves the whole state. Answered by [`Reply::Archive`].
    Save(Consistency),
    /// The leader and the membership. Answered by [`Reply::Status`].
    Status(StatusFreshness),
    /// The number of entries of each kind. Answered by [`Reply::Counts`].
    Counts,
    /// The datacenters that can be asked: this one, then the others by distance. Answered by [`Reply::Datacenters`].
    Datacenters,
    /// The read index for a read of this consistency. Servers ask the leader. Answered by [`Reply::ReadIndex`].
    ReadIndex(Consistency),
    /// Changes the membership or the leader. Answered by [`Reply::Done`] when that has happened.
    Govern(Govern),
    /// The health of all servers, as the leader sees it. Answered by [`Reply::Servers`].
    Servers,
    /// A node reports its network coordinate, which a server will write to the catalog together with others. Answered
    /// by [`Reply::Done`].
    ReportCoordinate(NodeCoordinate),
    /// Finds the prepared query for a name or id, and fills it in if it is a template. Answered by
    /// [`Reply::Answered`] with [`Answer::Queries`](crate::Answer::Queries).
    Explain(Box<str>, Consistency),
    /// Runs a prepared query. Answered by [`Reply::Answered`] with [`Answer::Execution`](crate::Answer::Execution).
    Execute(Box<Execute>, Consistency),
    /// A request to the agent's own gossip pool. Only foreign servers are ever asked instead, about keys.
    /// Answered by [`Reply::Pool`].
    Pool(PoolRequest),
    /// A request to the built-in CA.
    Ca(CaRequest),
    /// Changes the ACL system. Answered by [`Reply::Acl`].
    Acl(AclRequest),
    /// The rules of the caller's own token. Client agents ask servers. Answered by [`Reply::Holder`].
    Resolve,
    /// A step of logging in. Answered by [`Reply::Acl`] with the new token, or by [`Reply::AuthUrl`].
    Login(Box<Login>),
    /// Deletes the caller's token, if it came from a login. Answered by [`Reply::Done`].
    Logout,
    /// A message from a server to the leader's failover controller. Answered by [`Reply::Control`].
    Control(Bytes),
    /// A request about several datacenters.
    Federation(Box<FederationRequest>),
    /// Searches or explains something. Answered by [`Reply::Inspected`].
    Inspect(Box<Inspect>, Consistency),
    /// An operator's request about databases, which may do no more than this access to `operator` allows. Any server
    /// answers it with [`Reply::Control`], which is empty if that server runs no failover.
    Failover(Access, Bytes),
    /// A request to the CA of services.
    ServiceCa(Box<ServiceCaRequest>),
    /// Changes a config entry or an intention, in the primary datacenter. Answered by [`Reply::Configured`].
    Config(Box<ConfigRequest>),
}

/// A step of logging in.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Login {
    /// The name of the auth method.
    pub method: String,
    /// What the client wants noted in the description of its token.
    pub meta: BTreeMap<String, String>,
    /// What it presents.
    pub step: LoginStep,
}

/// What a client presents to an auth method.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LoginStep {
    /// A third party's token.
    Bearer(Secret),
    /// The wish to log in with a browser.
    StartOidc {
        /// Where the provider sends the browser afterwards.
        redirect_uri: String,
        /// What the client will repeat when it finishes.
        client_nonce: Secret,
    },
    /// What the browser brought back.
    FinishOidc {
        /// Names the login.
        state: Secret,
        /// The provider exchanges it for an ID token.
        code: Secret,
        /// As at the start.
        client_nonce: Secret,
    },
}

/// A change to the ACL system, as a client asks for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AclRequest {
    /// Creates the first management token, with this secret unless it is empty.
    Bootstrap(Secret),
    /// Creates a token that expires after this many nanoseconds, unless that is 0. A nil accessor and an empty secret
    /// are replaced by fresh ones.
    CreateToken(Arc<Token>, i64),
    /// Creates a token like the one with this accessor, with this description unless it is empty.
    CloneToken(Uuid, String),
    /// Replaces an entry. A policy, a role or a binding rule with a nil id is created, and so is an unknown auth
    /// method.
    Write(AclEntry),
    /// Deletes an entry, if it exists.
    Delete(AclId),
}

/// Changes the membership or the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Govern {
    /// Removes the server with this id, if there is one.
    Remove(NodeId),
    /// Hands leadership to this server, or to the best candidate.
    TransferLeadership(Option<NodeId>),
}

/// An operation to commit.
#[derive(Clone, Debug, PartialEq)]
pub struct Proposal {
    /// The operation.
    pub operation: Operation,
    /// The only term in which it may be committed. For a leader's own duties, which must not take place once a
    /// different leader may have begun its own.
    pub term: Option<u64>,
}

/// A query, and how to answer it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Ask {
    /// The query.
    pub query: Query,
    /// How fresh the answer must be.
    pub consistency: Consistency,
    /// Waits for an answer newer than one that was seen. `None` answers immediately.
    pub wait: Option<Wait>,
    /// Sorts a list of nodes, or of what is on them, by the estimated round-trip time from this node. Entries without a
    /// coordinate come last. If this node has none, or doesn't exist, nothing is sorted.
    pub near: Option<Box<str>>,
}

/// A wait for an answer that the caller does not have yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Wait {
    /// The index of the answer that the caller has; at least 1.
    pub seen: Index,
    /// How long to wait at most. Then the answer is sent as it is.
    pub at_most: Duration,
}

/// A query for user events. Each agent keeps its own list, so the index implies no ordering.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AskEvents {
    /// Only events of this name; empty for all.
    pub name: Box<str>,
    /// Waits until the list's index changes.
    pub wait: Option<Wait>,
}

/// How fresh a node's status of the cluster must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusFreshness {
    /// Whatever the node knows now.
    Local,
    /// What it knows once its state is as fresh as this.
    After(Consistency),
}

/// The reply to a request.
#[derive(Debug)]
pub enum Reply {
    /// The state's answer to an operation.
    Written(Response),
    /// The outcome of a transaction.
    Txn(TxnAnswer),
    /// The answer to a query.
    Answered(Answered),
    /// The session, if there is one.
    Session(Option<Arc<Session>>),
    /// It is done.
    Done,
    /// The events seen.
    Events(EventList),
    /// A point-in-time copy of the state.
    Archive(Archive),
    /// The node and the cluster as the node knows it.
    Status(Box<Status>),
    /// The number of entries of each kind.
    Counts(Counts),
    /// The datacenters.
    Datacenters(Vec<Box<str>>),
    /// An index in the log.
    ReadIndex(u64),
    /// The health of all servers.
    Servers(Vec<ServerHealth>),
    /// What the pool answered.
    Pool(PoolReply),
    /// The trusted roots of the built-in CA.
    Roots(Vec<Root>),
    /// A certificate for a client agent.
    Grant(Box<Grant>),
    /// The ACL entry that was written; `None` after a delete.
    Acl(Option<AclEntry>),
    /// The rules of a token.
    Holder(Holder),
    /// Where to log in with a browser.
    AuthUrl(Secret),
    /// What the controller answered.
    Control(Bytes),
    /// Something about several datacenters.
    Federation(Box<FederationReply>),
    /// What was found, or the explanation.
    Inspected(Box<Inspected>, Freshness),
    /// What the CA of services answered.
    ServiceCa(Box<ServiceCaReply>),
    /// The outcome of a change to a config entry or an intention.
    Configured(Configured),
}

impl From<ConfigRequest> for Body {
    fn from(request: ConfigRequest) -> Self {
        Self::Config(Box::new(request))
    }
}

impl From<FederationRequest> for Body {
    fn from(request: FederationRequest) -> Self {
        Self::Federation(Box::new(request))
    }
}

impl From<FederationReply> for Reply {
    fn from(reply: FederationReply) -> Self {
        Self::Federation(Box::new(reply))
    }
}

impl Reply {
    /// Its content, if it is about several datacenters.
    pub fn into_federation(self) -> Option<FederationReply> {
        if let Self::Federation(reply) = self { Some(*reply) } else { None }
    }
}

/// The answer to a query.
#[derive(Clone, Debug)]
pub struct Answered {
    /// The answer with its index. Pointer equality implies the same answer.
    pub answer: Arc<Indexed>,
    /// How fresh it is.
    pub freshness: Freshness,
    /// Whether the answer may be shared with other callers, which makes anything derived from it worth caching.
    pub is_shared: bool,
    /// Whether it was computed for an earlier caller.
    pub is_cached: bool,
    /// Whether a wait ended because the caller's permissions changed. The answer may then differ although its index
    /// doesn't.
    pub has_new_permissions: bool,
}

impl Answered {
    /// An answer for one caller only.
    pub fn new(answer: Arc<Indexed>, freshness: Freshness) -> Self {
        Self { answer, freshness, is_shared: false, is_cached: false, has_new_permissions: false }
    }
}

/// The state as an archive.
#[derive(Debug)]
pub struct Archive {
    /// The largest index in it; at least 1.
    pub index: Index,
    /// How fresh it is.
    pub freshness: Freshness,
    /// Its bytes.
    pub pieces: mpsc::Receiver<Bytes>,
}

impl Archive {
    /// Splits the archive into its metadata and its bytes.
    pub fn split(self) -> (Self, mpsc::Receiver<Bytes>) {
        (Self { pieces: mpsc::channel(1).1, ..self }, self.pieces)
    }
}
