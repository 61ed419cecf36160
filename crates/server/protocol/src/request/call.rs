//! A request that knows the type of its reply.

use std::net::IpAddr;

use futures_util::FutureExt as _;
use quorate_state::{Operation, Response};

use super::body::calls;
use super::{Answered, Ask, Body, PoolRequest, Proposal, Reply, Request};
use crate::caller::Caller;
use crate::error::Refusal;
use crate::freshness::Consistency;
use crate::pool::{KeyRequest, PoolKeys, PoolReply};
use crate::query::Query;

/// A request whose reply is an `R`. [`calls`](crate::calls) has one function for each kind.
#[derive(Debug)]
#[must_use]
pub struct Call<R> {
    request: Request,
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

impl<R> Clone for Call<R> {
    fn clone(&self) -> Self {
        Self { request: self.request.clone(), reader: ReplyReader(self.reader.0) }
    }
}

impl<R> Call<R> {
    /// An anonymous request to the node's own datacenter.
    pub(crate) fn new(body: impl Into<Body>, read: fn(Reply) -> Option<R>) -> Self {
        Self { request: Request::local(body.into()), reader: ReplyReader(read) }
    }

    /// Sets the caller.
    pub fn by(mut self, caller: Caller) -> Self {
        self.request.caller = caller;
        self
    }

    /// Sets the datacenter that is asked.
    pub fn to(mut self, datacenter: &str) -> Self {
        self.request.datacenter = datacenter.into();
        self
    }

    /// Sets the [source address](Request::client).
    pub fn charged_to(mut self, client: Option<IpAddr>) -> Self {
        self.request.client = client;
        self
    }

    /// Sends a request that is meant for the LAN pool to a server's WAN pool instead.
    pub fn in_wan_pool(mut self) -> Self {
        if let Body::Pool(request) = self.request.body {
            self.request.body = PoolRequest::Wan(request.into()).into();
        }
        self
    }

    /// Has `send` deliver the request, and reads the reply.
    pub fn via<Sent, E>(self, send: impl FnOnce(Request) -> Sent) -> impl Future<Output = Result<R, E>>
    where
        Sent: Future<Output = Result<Reply, E>>,
        E: From<Refusal>,
    {
        let Self { request, reader } = self;
        send(request).map(move |reply| Ok(reader.read(reply?)?))
    }

    /// Splits the call, for a sender that has to look at the request or the reply itself.
    pub fn split(self) -> (Request, ReplyReader<R>) {
        (self.request, self.reader)
    }
}

/// Commits an operation in any term.
pub fn commit(operation: Operation) -> Call<Response> {
    calls::propose(Proposal { operation, term: None })
}

/// Answers a query without waiting for a change.
pub fn read(query: Query, consistency: Consistency) -> Call<Answered> {
    calls::ask(Ask { query, consistency, wait: None, near: None })
}

/// [`keys`](crate::calls::keys) for an agent that uses Consul's servers, which report on each pool.
pub fn keys_by_pool(request: KeyRequest, relay_factor: u8) -> Call<Vec<PoolKeys>> {
    Call::new(PoolRequest::Keys { request, relay_factor }, |reply| {
        if let Reply::Pool(PoolReply::KeysByPool(pools)) = reply { Some(pools) } else { None }
    })
}
