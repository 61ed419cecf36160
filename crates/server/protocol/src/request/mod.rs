//! What a node can be asked, and what it answers: one value for everything that HTTP, DNS, the agent or a different
//! server wants of it.
//!
//! A request names the caller, the datacenter and the action. A node answers it or hands it to the leader, so the
//! caller need not know which server that is. Permissions are checked in the same place.

mod agent_ca;
mod body;
pub mod calls;
mod doctor;
mod federation;
mod pool;
mod reply;
mod rules;
mod service_ca;
mod table;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_consensus::NodeId;
use quorate_state::{AclEntry, AclId, Index, Operation, Secret, Token};
use uuid::Uuid;

pub use self::agent_ca::CaRequest;
pub use self::body::{Body, LoginOutcome};
pub use self::doctor::DoctorRequest;
pub use self::federation::FederationRequest;
pub use self::pool::PoolRequest;
pub use self::reply::{Answered, Archive, Reply};
pub use self::rules::{CheckedBy, Effect, Limit, Need, Rules, Scope};
pub use self::service_ca::{ServiceCaRequest, Signed};
use crate::caller::Caller;
use crate::error::Refusal;
use crate::freshness::Consistency;
use crate::query::Query;

#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    /// The datacenter that is asked; empty for the node's own.
    pub datacenter: Box<str>,
    pub caller: Caller,
    /// The source address, which is charged for the memory held for the request; `None` for the host's own requests.
    pub client: Option<IpAddr>,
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

    /// Sets the datacenter that is asked.
    pub fn to(self, datacenter: &str) -> Self {
        Self { datacenter: datacenter.into(), ..self }
    }
}

impl From<Body> for Request {
    fn from(body: Body) -> Self {
        Self::local(body)
    }
}

/// A request whose reply is an `R`. [`calls`] has one function for each kind.
///
/// It starts as a bare [`Body`], and becomes a whole [`Request`] when it is given a caller or a datacenter. A front end
/// that fills those in itself takes only the bare kind, so it can't drop them.
#[derive(Debug)]
#[must_use]
pub struct Call<R, Content = Body> {
    request: Content,
    reader: ReplyReader<R>,
}

/// Takes the `R` out of a reply. A node of any release may have sent that, so its kind is checked.
#[derive(Debug)]
pub struct ReplyReader<R>(fn(Reply) -> Option<R>);

impl<R> ReplyReader<R> {
    /// Fails if the reply doesn't belong to the request.
    pub fn read(&self, reply: Reply) -> Result<R, Refusal> {
        self.0(reply).ok_or_else(Refusal::wrong_reply)
    }
}

impl<R, Content: Clone> Clone for Call<R, Content> {
    fn clone(&self) -> Self {
        Self { request: self.request.clone(), reader: ReplyReader(self.reader.0) }
    }
}

impl<R> Call<R> {
    pub(crate) fn new(body: impl Into<Body>, read: fn(Reply) -> Option<R>) -> Self {
        Self { request: body.into(), reader: ReplyReader(read) }
    }

    /// Sends a request that is meant for the LAN pool to a server's WAN pool instead.
    pub fn in_wan_pool(mut self) -> Self {
        if let Body::Pool(request) = self.request {
            self.request = PoolRequest::Wan(request.into()).into();
        }
        self
    }
}

impl<R, Content: Into<Request>> Call<R, Content> {
    /// Sets the caller. Without one, the request is anonymous.
    pub fn by(self, caller: Caller) -> Call<R, Request> {
        Call { request: Request { caller, ..self.request.into() }, reader: self.reader }
    }

    /// Sets the datacenter that is asked. Without one, it is the node's own.
    pub fn to(self, datacenter: &str) -> Call<R, Request> {
        Call { request: self.request.into().to(datacenter), reader: self.reader }
    }

    /// Sets the [source address](Request::client).
    pub fn charged_to(self, client: Option<IpAddr>) -> Call<R, Request> {
        Call { request: Request { client, ..self.request.into() }, reader: self.reader }
    }

    /// Has `send` deliver the request, and reads the reply.
    pub fn via<Sent, E>(self, send: impl FnOnce(Request) -> Sent) -> impl Future<Output = Result<R, E>>
    where
        Sent: Future<Output = Result<Reply, E>>,
        E: From<Refusal>,
    {
        let Self { request, reader } = self;
        send(request.into()).map(move |reply| Ok(reader.read(reply?)?))
    }

    /// Splits the call, for a sender that has to look at the request or the reply itself.
    pub fn split(self) -> (Content, ReplyReader<R>) {
        (self.request, self.reader)
    }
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
    pub operation: Operation,
    /// The only term in which it may be committed. For a leader's own duties, which must not take place once a
    /// different leader may have begun its own.
    pub term: Option<u64>,
}

/// A query, and how to answer it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Ask {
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

impl Wait {
    /// A wait for the next batch of the change feed, whose cursor says what the caller has seen.
    pub fn for_batch(at_most: Duration) -> Self {
        Self { seen: 1, at_most }
    }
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
