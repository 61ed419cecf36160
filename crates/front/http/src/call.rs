//! A request as its handler sees it: the rest of the path, the parameters, and who is asking.

mod body;
mod standby;

use std::borrow::Cow;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use hyper::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue};
use quorate_base::account::Charge;
use quorate_node::AgentToken;
use quorate_protocol as protocol;
use quorate_protocol::{Access, Caller, Consistency, Permissions, Refusal, Resource, Served, calls};

use crate::audit::Operations;
use crate::body::RequestBody;
use crate::encode;
use crate::go::quote;
use crate::options::Options;
use crate::path;
use crate::query::Parameters;
use crate::reply::{self, Refused, Reply};
use crate::shared::Shared;
use crate::stream::{Peer, client_of};

pub(crate) use self::body::{DECODE_FAILED, without_namespace};

/// A request on its route.
pub(crate) struct Call {
    pub(crate) server: Arc<Shared>,
    /// The client's address.
    pub(crate) peer: Peer,
    /// The memory that the server holds for it.
    pub(crate) held: Charge,
    pub(crate) head: hyper::http::request::Parts,
    pub(crate) body: RequestBody,
    /// Where the raw path continues after the route's pattern.
    pub(crate) rest_at: usize,
    /// Those that its route declares.
    pub(crate) parameters: Parameters,
}

/// The header with the client's token.
const TOKEN: HeaderName = HeaderName::from_static("x-consul-token");

/// The token in an `Authorization` header. Other schemes are meant for proxies, and have none.
fn bearer_token(header: &[u8]) -> &[u8] {
    let (scheme, token) = header.split_at(header.iter().position(u8::is_ascii_whitespace).unwrap_or(header.len()));
    if scheme.eq_ignore_ascii_case(b"bearer") {
        token.trim_ascii()
    } else if scheme.is_ascii() {
        &[]
    } else {
        // Nobody can say what it was meant to be.
        header
    }
}

/// The first value of a header that is not empty; empty if there is none.
fn first_value(headers: &HeaderMap, name: HeaderName) -> &[u8] {
    headers.get_all(name).into_iter().find(|value| !value.is_empty()).map_or(&[], HeaderValue::as_bytes)
}

/// The token that the client sent. As in Consul, one in the query comes before one in a header. One that can't be
/// read is unknown, never absent: that would give the client the agent's default token.
pub(crate) fn token_of<'a>(parameters: &'a Parameters, headers: &'a HeaderMap) -> Cow<'a, str> {
    String::from_utf8_lossy(match (parameters.first_bytes("token"), first_value(headers, TOKEN)) {
        ([], []) => bearer_token(first_value(headers, AUTHORIZATION)),
        ([], token) | (token, _) => token,
    })
}

/// The caller that sent this token. A request without one gets the agent's default token.
pub(crate) fn caller_with(token: &str, server: &Shared) -> Caller {
    Caller::with_token(token).or_else(|| server.node.acl().tokens().get(AgentToken::Default))
}

impl Call {
    /// The rest of the path, decoded. The escapes were checked earlier.
    pub(crate) fn rest(&self) -> Cow<'_, [u8]> {
        let raw = self.head.uri.path().as_bytes();
        path::decode(raw.get(self.rest_at..).unwrap_or(&[])).unwrap_or_default()
    }

    /// The rest of the path as text.
    pub(crate) fn rest_text(&self) -> Cow<'_, str> {
        match self.rest() {
            Cow::Borrowed(bytes) => encode::text_of(bytes),
            Cow::Owned(bytes) => Cow::Owned(encode::text_of(&bytes).into_owned()),
        }
    }

    /// The rest of the path as text; a refusal if it is empty.
    pub(crate) fn named(&self, missing: &'static str) -> Result<String, Refused> {
        match self.rest_text() {
            name if name.is_empty() => Err(Refused::bad_request(missing)),
            name => Ok(name.into_owned()),
        }
    }

    /// Whether to indent JSON.
    pub(crate) fn pretty(&self) -> bool {
        self.server.settings.pretty_always || self.parameters.has("pretty")
    }

    /// Encodes a value the way this request wants it.
    pub(crate) fn json<T: serde::Serialize + ?Sized>(&self, value: &T) -> Reply {
        reply::json(encode::json(value, self.pretty()))
    }

    /// The token that the client sent.
    pub(crate) fn token(&self) -> Cow<'_, str> {
        token_of(&self.parameters, &self.head.headers)
    }

    /// Who is asking.
    pub(crate) fn caller(&self) -> Caller {
        caller_with(&self.token(), &self.server)
    }

    /// The caller's permissions, for what the agent answers itself.
    pub(crate) async fn permissions(&self) -> Result<Permissions, Refused> {
        Ok(self.server.node.acl().permissions(&self.caller()).await?)
    }

    /// Ends when the caller may no longer read this, with the refusal. Boxed, because long requests keep it.
    pub(crate) fn read_permission_lost(&self, resource: Resource, name: &str) -> BoxFuture<'static, Refused> {
        let node = self.server.node.clone();
        let caller = self.caller();
        let name = name.to_owned();
        match node.acl().config() {
            Some(_) => {
                Box::pin(async move { node.acl().permission_lost(&caller, resource, Access::Read, &name).await.into() })
            }
            None => Box::pin(std::future::pending()),
        }
    }

    /// Asks this node on its own behalf, for parts of an answer that the caller may read as a whole.
    pub(crate) async fn ask_itself<R>(&self, request: protocol::Call<R>) -> Result<R, Refused> {
        Ok(self.server.node.call(request.by(Caller::itself()).charged_to(self.peer)).await?)
    }

    /// Asks on behalf of the client, in the datacenter that the query names, and waits for the reply.
    pub(crate) async fn ask<R>(&self, request: protocol::Call<R>) -> Result<R, Refused> {
        let (body, reader) = request.split();
        Ok(reader.read(self.serve(body).await.reply().await?)?)
    }

    /// Asks a datacenter on behalf of the client, and waits for the reply. An empty name means this datacenter.
    pub(crate) async fn ask_in<R>(&self, datacenter: &str, request: protocol::Call<R>) -> Result<R, Refusal> {
        let (body, reader) = request.split();
        reader.read(self.serve_in(datacenter, body).await.reply().await?)
    }

    /// Hands the client's request to the node, for the datacenter that the query names. The reply may come later.
    pub(crate) fn serve(&self, body: protocol::Body) -> BoxFuture<'_, Served> {
        self.serve_in(&self.parameters.first("dc"), body)
    }

    /// Hands the client's request to the node, for the given datacenter. An empty name means this one.
    pub(crate) fn serve_in(&self, datacenter: &str, body: protocol::Body) -> BoxFuture<'_, Served> {
        if let Some(operations) = self.head.extensions.get::<Operations>() {
            operations.note(&self.server.node, datacenter, &body);
        }
        let client = client_of(self.peer);
        let request = protocol::Request { datacenter: datacenter.into(), caller: self.caller(), client, body };
        if self.server.node.is_on_standby() && !self.server.node.is_remote(datacenter) {
            return Box::pin(self.serve_on_standby(request));
        }
        self.server.node.serve(request)
    }

    /// The datacenter that the query names, unless that is this one.
    pub(crate) fn remote_datacenter(&self) -> Option<Box<str>> {
        Some(self.parameters.first("dc")).filter(|name| self.server.node.is_remote(name)).map(Into::into)
    }

    /// The datacenter of a write whose body may name one, and may have a token. Both must agree with the request's.
    pub(crate) fn datacenter_with_body(&self, datacenter: &str, token: &str) -> Result<String, Refused> {
        if !token.is_empty() && token != self.token() {
            return Err(Refused::bad_request("The Token in the body is not that of the request; use X-Consul-Token"));
        }
        match &*self.parameters.first("dc") {
            "" => Ok(datacenter.to_owned()),
            named if datacenter.is_empty() || datacenter == named => Ok(named.to_owned()),
            named => Err(Refused::bad_request(format!(
                "The body is for the datacenter {}, but the request for {}",
                quote(datacenter),
                quote(named)
            ))),
        }
    }

    /// The caller's permissions there.
    pub(crate) async fn remote_permissions(&self) -> Result<Option<Permissions>, Refused> {
        let Some(datacenter) = self.remote_datacenter() else { return Ok(None) };
        Ok(Some(self.server.node.permissions_in(&datacenter, &self.caller()).await?))
    }

    /// This datacenter, then the others by distance.
    pub(crate) async fn datacenters(&self) -> Result<Vec<Box<str>>, Refused> {
        Ok(self.ask_in("", calls::datacenters()).await?)
    }

    /// Answers a query without waiting, as fresh as the request asks for.
    pub(crate) async fn read(&self, query: protocol::Query) -> Result<protocol::Answered, Refused> {
        self.ask(calls::read(query, self.options()?.consistency)).await
    }

    /// The permissions that the servers of the requested datacenter give a caller.
    pub(crate) async fn permissions_at_servers(&self, caller: &Caller) -> Result<Permissions, Refusal> {
        match self.remote_datacenter() {
            Some(datacenter) => self.server.node.permissions_in(&datacenter, caller).await,
            None => self.server.node.acl().cluster_permissions(caller).await,
        }
    }

    /// Builds and encodes an answer on another thread. It has no index, because it can't be waited for.
    pub(crate) async fn json_offloaded<T: serde::Serialize>(
        &self,
        freshness: protocol::Freshness,
        build: impl FnOnce() -> T + Send + 'static,
    ) -> Result<reply::Outcome, Refused> {
        let pretty = self.pretty();
        let mut reply = reply::json(self.server.node.workers().run(move || encode::json(&build(), pretty)).await?);
        reply.headers_mut().insert(reply::KNOWN_LEADER, reply::truth(freshness.known_leader));
        reply.headers_mut().insert(reply::LAST_CONTACT, freshness.last_contact_ms.into());
        Ok(reply::Outcome::Ready(reply))
    }

    /// A parameter that must be a whole number if it is present.
    pub(crate) fn number<T: std::str::FromStr>(&self, name: &str) -> Result<Option<T>, Refused> {
        let parsed = self.parameters.has(name).then(|| self.parameters.first(name).parse());
        parsed.transpose().map_err(|_| Refused::bad_request(format!("The parameter {name} must be a whole number")))
    }

    /// The options that most reads understand.
    pub(crate) fn options(&self) -> Result<Options, Refused> {
        Options::of(&self.parameters, &self.head.headers)
    }

    /// The options of a query about services or nodes. The agent may be configured to allow stale answers to these.
    pub(crate) fn discovery_options(&self) -> Result<Options, Refused> {
        Ok(self.for_discovery(self.options()?))
    }

    /// Applies `discovery_max_stale`, unless the request has chosen a consistency.
    pub(crate) fn for_discovery(&self, options: Options) -> Options {
        let age_max = self.server.in_force().terms.limits.discovery_max_stale;
        let is_chosen = options.consistency != Consistency::Default || options.cached || self.parameters.has("leader");
        if is_chosen || age_max.is_zero() {
            return options;
        }
        Options { consistency: Consistency::Stale(Some(age_max)), ..options }
    }
}
