//! From a request to its answer: the checks before any route, the route, and what all answers have in common.
//!
//! The order of the checks is Consul's, since it decides which of several errors a client sees: unprintable characters,
//! a path that is not clean, an unknown path, an unreadable query, `OPTIONS` and other methods, then the route.
//! Before its handler runs, the request is held to what the route declares.

mod declaration;

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{FutureExt as _, TryFutureExt as _};
use hyper::header::{
    CONNECTION, CONTENT_ENCODING, CONTENT_TYPE, EXPECT, HOST, HeaderValue, LOCATION, TRANSFER_ENCODING, VARY,
    X_CONTENT_TYPE_OPTIONS,
};
use hyper::http::request::Parts;
use hyper::{Method, Request, StatusCode, Version};
use quorate_base::panics::{Panicked, contain};
use quorate_node::Workers;
use quorate_protocol::Refusal;
use tokio::time::Instant;

use crate::acl;
use crate::ask;
use crate::body::RequestBody;
use crate::call::Call;
use crate::encode;
use crate::gzip;
use crate::large::LargeAnswers;
use crate::measure::RouteName;
use crate::origins::Permission;
use crate::path;
use crate::query::Parameters;
use crate::reply::{self, Body, Outcome, Refused, Reply};
use crate::request_log::RequestLog;
use crate::routes::{self, Action, Found, Needs, Route};
use crate::shared::Shared;
use crate::stream::Peer;
use crate::ui;

/// Answers a request, or parks it.
pub(crate) async fn answer(server: Arc<Shared>, peer: Peer, request: Request<RequestBody>) -> Outcome {
    let last_step = LastStep {
        log: RequestLog::new(&request, peer, &server.node),
        permission: server.in_force().rules.pages.permission(&request),
    };
    let outcome = contain(pin!(answer_without_headers(server.clone(), peer, request))).await;
    let answer = match outcome.unwrap_or_else(|panicked| Outcome::Ready(internal_error(panicked))) {
        Outcome::Ready(reply) => return Outcome::Ready(last_step.finish(&server, reply)),
        Outcome::Parked(answer) => contain(answer).unwrap_or_else(internal_error),
    };
    // Many queries are parked, so one keeps its last step only if there is something to add or to log.
    if last_step.is_empty(&server) {
        return Outcome::Parked(Box::pin(answer));
    }
    Outcome::Parked(Box::pin(answer.map(move |reply| last_step.finish(&server, reply))))
}

fn internal_error(panicked: Panicked) -> Reply {
    Refused::internal(panicked.to_string()).into_reply()
}

/// What happens to every answer, whether it came from a route or not.
struct LastStep {
    log: Option<RequestLog>,
    /// For the browser of a web page.
    permission: Option<Permission>,
}

impl LastStep {
    /// Whether there is nothing to add or to log.
    fn is_empty(&self, server: &Shared) -> bool {
        self.log.is_none() && self.permission.is_none() && !server.in_force().rules.has_headers()
    }

    fn finish(self, server: &Shared, mut reply: Reply) -> Reply {
        server.in_force().rules.add_headers_to(&mut reply);
        if let Some(permission) = self.permission {
            permission.add_to(&mut reply);
        }
        if let Some(log) = self.log {
            log.finish(reply.status());
        }
        reply
    }
}

async fn answer_without_headers(server: Arc<Shared>, peer: Peer, request: Request<RequestBody>) -> Outcome {
    let (head, body) = request.into_parts();
    if let Some(ui) = ui::at(&server, head.uri.path()) {
        return Outcome::Ready(match admit_to_ui(&server, &head) {
            Ok(()) => Box::pin(ui::answer(&server, ui, peer, &head)).await,
            Err(reply) => *reply,
        });
    }
    let Admitted { route, rest_at, place, parameters, common } = match admit(&server, peer, &head) {
        Ok(admitted) => admitted,
        Err(reply) => return Outcome::Ready(*reply),
    };
    let is_read = head.method == Method::GET;
    let is_watcher = is_read && ["index", "hash"].iter().any(|name| !matches!(&*parameters.first(name), "" | "0"));
    let answered = Answered { started: Instant::now(), route, place, peer, is_read, is_watcher, common };
    let held = server.node.workers().account().open(peer);
    let mut call = Call { held, server: server.clone(), peer, head, body, rest_at, parameters };
    // Over HTTP/2, thousands of large heads may be waiting for their bodies.
    if let Err(error) = call.charge(head_memory_bytes(&call.head)).await {
        return Outcome::Ready(common.add_to(Refused::from(error).into_reply()));
    }
    let verb = &route.verbs[place];
    let checked = match declaration::enforce(&mut call, verb).await {
        Ok(()) => check_own_permission(&call, route, place).await,
        refused => refused,
    };
    let outcome = match checked {
        Err(refused) => Outcome::Ready(refused.into_reply()),
        // Boxed, so that other requests don't pay for the size of this future.
        Ok(()) if is_watcher => Box::pin(Workers::for_watcher(act(call, verb.action, common))).await,
        Ok(()) => act(call, verb.action, common).await,
    };
    match outcome {
        Outcome::Ready(reply) => Outcome::Ready(answered.finish(&server, reply).await),
        Outcome::Parked(answer) => Outcome::Parked(Box::pin(async move {
            let reply = Workers::for_watcher(answer).await;
            // Boxed so that it takes no room during the long wait.
            Box::pin(async move { answered.finish(&server, reply).await }).await
        })),
    }
}

async fn act(call: Call, action: Action, common: CommonHeaders) -> Outcome {
    match action {
        Action::Ask(parse) => ask::answer(call, &parse, common.gzip).await,
        Action::Refuse(refusal) => Outcome::Ready(refusal(&call).into_reply()),
        Action::Do(handler) => handler(call).await.unwrap_or_else(|refused| Outcome::Ready(refused.into_reply())),
    }
}

/// Checks the permissions that nobody checks later. All others are checked where the request is carried out.
async fn check_own_permission(call: &Call, route: &Route, place: usize) -> Result<(), Refused> {
    let node = &call.server.node;
    if route.is_about_acls && node.acl().config().is_none() {
        return Err(Refusal::AclsDisabled.into());
    }
    // Boxed, so that other requests don't pay for the size of these futures.
    let (permissions, resource, access) = match route.verbs[place].needs {
        Needs::Own(resource, access) => (Box::pin(call.permissions()).await?, resource, access),
        Needs::Cluster(resource, access) => match Box::pin(call.remote_permissions()).await? {
            Some(permissions) => (permissions, resource, access),
            None => (Box::pin(node.acl().cluster_permissions(&call.caller())).await?, resource, access),
        },
        Needs::Nothing | Needs::To(..) | Needs::Sees(_) => return Ok(()),
    };
    Ok(permissions.require(resource, access, &*call.server.settings.node_name)?)
}

/// A request that has passed all checks before its route.
struct Admitted {
    route: &'static Route,
    /// Where the path continues after the route's pattern.
    rest_at: usize,
    place: usize,
    parameters: Parameters,
    common: CommonHeaders,
}

/// Checks a request, in Consul's order.
fn admit(server: &Shared, peer: Peer, head: &Parts) -> Result<Admitted, Box<Reply>> {
    let in_force = server.in_force();
    check_size(head, in_force.terms.head_bytes_max)?;
    let (route, rest_at) = find_route(server, head)?;
    let common = CommonHeaders {
        gzip: gzip::is_accepted(&head.headers),
        default_policy: acl::default_policy(&server.node),
        translates_addresses: server.settings.translates_addresses,
    };
    let refused = |reply: Reply| Box::new(common.add_to(reply));
    if let Some(refusal) = in_force.rules.blocked(head.uri.path()) {
        return Err(refused(refusal));
    }
    let parameters = Parameters::parse(head.uri.query().unwrap_or(""))
        .map_err(|_| refused(reply::empty(StatusCode::INTERNAL_SERVER_ERROR)))?;
    let place =
        route.place_of(&head.method).ok_or_else(|| refused(reply::allowed_methods(&head.method, &route.allow())))?;
    let refusal = in_force.rules.refuse_write(&head.method, peer).or_else(|| in_force.rules.pages.refuse(head));
    match refusal {
        Some(refusal) => Err(refused(refusal)),
        None => Ok(Admitted { route, rest_at, place, parameters, common }),
    }
}

/// Checks a request for the web UI. Its paths contain keys, so they needn't be clean or printable.
fn admit_to_ui(server: &Shared, head: &Parts) -> Result<(), Box<Reply>> {
    let in_force = server.in_force();
    check_size(head, in_force.terms.head_bytes_max)?;
    check_headers(head)?;
    in_force.rules.blocked(head.uri.path()).map_or(Ok(()), |refusal| Err(Box::new(refusal)))
}

fn check_size(head: &Parts, bytes_max: usize) -> Result<(), Box<Reply>> {
    if head_bytes(head) > bytes_max {
        let status = StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE;
        return Err(Box::new(last(status, "431 Request Header Fields Too Large")));
    }
    Ok(())
}

/// A request that a route answers, and what happens to the answer on its way to the client.
struct Answered {
    started: Instant,
    route: &'static Route,
    place: usize,
    peer: Peer,
    is_read: bool,
    /// Whether it is a blocking query.
    is_watcher: bool,
    common: CommonHeaders,
}

impl Answered {
    async fn finish(self, server: &Shared, reply: Reply) -> Reply {
        let method = &self.route.verbs[self.place].method;
        let name = RouteName { number: self.route.number, pattern: self.route.pattern, method, place: self.place };
        server.route_metrics.record(name, self.started.elapsed());
        let compressed = self.common.compress_long(server, reply).await;
        self.common.add_to(self.count(server, compressed))
    }

    /// Counts the answer until it is read, or refuses it if the client already has too much to read. The result of a
    /// write is always reported.
    fn count(&self, server: &Shared, mut reply: Reply) -> Reply {
        let Body::Whole(body) = reply.body_mut() else { return reply };
        let send = if self.is_watcher { LargeAnswers::send_to_watcher } else { LargeAnswers::send };
        match send(&server.large, self.peer, body.clone()) {
            Ok(counted) => *body = counted,
            Err(error) if self.is_read => return Refused::from(error).into_reply(),
            Err(_) => {}
        }
        reply
    }
}

/// The memory that the head of a request takes.
fn head_memory_bytes(head: &Parts) -> usize {
    /// What a header takes on top of its text.
    const HEADER_BYTES: usize = 128;
    head_bytes(head) + head.headers.len() * HEADER_BYTES
}

/// The size of a request's head as HTTP/1.1 writes it. Hyper's own limit is that of a buffer, and a head that arrives
/// in one piece may be larger.
fn head_bytes(head: &Parts) -> usize {
    const LINE_ENDS: usize = " HTTP/1.1\r\n\r\n".len();
    let target = head.uri.path_and_query().map_or(0, |target| target.as_str().len());
    let headers = head.headers.iter().map(|(name, value)| name.as_str().len() + value.len() + ": \r\n".len());
    head.method.as_str().len() + 1 + target + LINE_ENDS + headers.sum::<usize>()
}

/// The route of a request, or the answer if there is none.
fn find_route(server: &Shared, head: &Parts) -> Result<(&'static Route, usize), Box<Reply>> {
    let raw = head.uri.path();
    let Ok(decoded) = path::decode(raw.as_bytes()) else {
        return Err(Box::new(last(StatusCode::BAD_REQUEST, "400 Bad Request")));
    };
    check_headers(head)?;
    if head.method == Method::CONNECT && !raw.starts_with('/') {
        let mut reply = reply::text(StatusCode::NOT_FOUND, "404 page not found\n");
        reply.headers_mut().insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        return Err(Box::new(reply));
    }
    if !path::is_printable(&decoded) {
        return Err(Box::new(reply::empty(StatusCode::BAD_REQUEST)));
    }
    if raw == "*" && head.method == Method::OPTIONS {
        return Err(Box::new(reply::empty(StatusCode::OK)));
    }
    if let Some(clean) = path::cleaned(raw) {
        return Err(Box::new(redirect_to_clean(head, clean)));
    }
    match routes::find(raw) {
        Found::Route(route, rest_at) => Ok((route, rest_at)),
        Found::SlashMissing => Err(Box::new(redirect(head, &format!("{raw}/")))),
        Found::Nothing => Err(Box::new(no_route(server, raw))),
    }
}

/// Refuses what Go's server refuses before it looks at a request of HTTP/1.1: a transfer encoding other than `chunked`,
/// an expectation that it can't meet, and a `Host` that is missing, repeated or malformed.
fn check_headers(head: &Parts) -> Result<(), Box<Reply>> {
    if head.version != Version::HTTP_11 {
        return Ok(());
    }
    // Nothing here would decode `gzip, chunked`, and the value of a key would be stored compressed.
    let mut encodings = head.headers.get_all(TRANSFER_ENCODING).iter();
    let is_chunked = |encoding: &HeaderValue| encoding.as_bytes().eq_ignore_ascii_case(b"chunked");
    if encodings.next().is_some_and(|encoding| !is_chunked(encoding)) || encodings.next().is_some() {
        return Err(Box::new(last(StatusCode::NOT_IMPLEMENTED, "Unsupported transfer encoding")));
    }
    let mut hosts = head.headers.get_all(HOST).iter();
    let refusal = match (hosts.next(), hosts.next()) {
        (None, _) if head.method == Method::CONNECT => None,
        (None, _) => Some("400 Bad Request: missing required Host header"),
        (Some(_), Some(_)) => Some("400 Bad Request"),
        (Some(host), None) if host.as_bytes().iter().all(|byte| is_host_byte(*byte)) => None,
        (Some(_), None) => Some("400 Bad Request: malformed Host header"),
    };
    if let Some(text) = refusal {
        return Err(Box::new(last(StatusCode::BAD_REQUEST, text)));
    }
    let is_known = |value: &HeaderValue| value.is_empty() || value.as_bytes().eq_ignore_ascii_case(b"100-continue");
    if head.headers.get(EXPECT).is_some_and(|value| !is_known(value)) {
        let mut reply = reply::empty(StatusCode::EXPECTATION_FAILED);
        reply.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        return Err(Box::new(reply));
    }
    Ok(())
}

/// Whether a byte may be in a `Host`, by the table of Go's `golang.org/x/net/http/httpguts`.
fn is_host_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"!$%&()*+,-.:;=[']_~".contains(&byte)
}

/// A refusal that closes the connection: Go's server does not continue after a request that it can't read.
fn last(status: StatusCode, text: &'static str) -> Reply {
    let mut reply = reply::text(status, text);
    reply.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    reply
}

fn no_route(server: &Shared, path: &str) -> Reply {
    // People look for the web UI there.
    if server.settings.ui.is_none() && matches!(path, "/" | "/ui" | "/ui/") {
        const INDEX: &str = "This is a Quorate agent. Its HTTP API is under /v1/. To turn on the web UI, start it \
                             with -ui or set ui_config.enabled = true.\n";
        return reply::text(StatusCode::OK, INDEX);
    }
    let text = match path.contains("/v1/") {
        true => "Invalid URL path: not a recognized HTTP API endpoint\n",
        false => "Invalid URL path: if attempting to use the HTTP API, ensure the path starts with '/v1/'\n",
    };
    reply::text(StatusCode::NOT_FOUND, text)
}

/// Redirects a client whose path is not clean, as Go's server does.
///
/// But a write is refused if the clean path names something else: after a redirect, `DELETE /v1/kv/a//b` would delete
/// `a/b`, and `DELETE /v1/kv/a/..?recurse` all keys. No client can rely on that redirect: with Consul, it makes them
/// turn the write into a read (hashicorp/consul #15933), or repeat it without its body (python-consul #141).
fn redirect_to_clean(head: &Parts, mut clean: String) -> Reply {
    let raw = head.uri.path();
    let is_read = matches!(head.method, Method::GET | Method::HEAD | Method::OPTIONS);
    let (pattern_bytes, lacks_slash) = match routes::find(&clean) {
        Found::Route(_, rest_at) => (Some(rest_at), false),
        Found::SlashMissing => (Some(clean.len()), true),
        Found::Nothing => (None, false),
    };
    if !is_read && pattern_bytes.is_some_and(|length| !path::has_same_name(raw, &clean, length)) {
        let text = format!(
            "Nothing was changed: after cleaning, this path is {clean}, which names something else. For a name with an \
             empty part, escape its slashes as %2F; for a part . or .., escape the dots as %2E."
        );
        return Refused::bad_request(text).into_reply();
    }
    if lacks_slash {
        clean.push('/');
    }
    redirect(head, &clean)
}

/// Redirects the client to a different path with the same query.
fn redirect(head: &Parts, path: &str) -> Reply {
    let target = match head.uri.query() {
        Some(query) => format!("{path}?{query}"),
        None => path.to_owned(),
    };
    let mut reply = reply::empty(StatusCode::TEMPORARY_REDIRECT);
    if head.method == Method::GET || head.method == Method::HEAD {
        let escaped = encode::html(&target);
        let body = format!("<a href=\"{escaped}\">Temporary Redirect</a>.\n\n");
        *reply.body_mut() = Body::Whole(Bytes::from(body));
        reply.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8"));
    }
    match HeaderValue::from_str(&target) {
        Ok(location) => {
            reply.headers_mut().insert(LOCATION, location);
            reply
        }
        Err(_) => Refused::bad_request("the path can't be cleaned").into_reply(),
    }
}

/// What all answers of routes have in common.
#[derive(Clone, Copy)]
struct CommonHeaders {
    /// Whether the client accepts gzip.
    gzip: bool,
    /// What holds where no ACL rule applies.
    default_policy: &'static str,
    translates_addresses: bool,
}

impl CommonHeaders {
    fn add_to(self, reply: Reply) -> Reply {
        let mut reply = self.compress(reply);
        reply.headers_mut().insert(VARY, HeaderValue::from_static("Accept-Encoding"));
        reply.headers_mut().insert(reply::DEFAULT_ACL_POLICY, HeaderValue::from_static(self.default_policy));
        if self.translates_addresses {
            reply.headers_mut().insert("x-consul-translate-addresses", reply::truth(true));
        }
        reply
    }

    fn compress(self, reply: Reply) -> Reply {
        match self.to_compress(&reply).map(|bytes| gzip::compress(bytes)) {
            Some(compressed) => with_compressed(reply, compressed),
            None => reply,
        }
    }

    /// Compresses the reply if appropriate. A large body is compressed on a different thread.
    async fn compress_long(self, server: &Shared, reply: Reply) -> Reply {
        let Some(bytes) = self.to_compress(&reply).filter(|bytes| bytes.len() >= gzip::LONG_BYTES).cloned() else {
            return self.compress(reply);
        };
        match server.node.workers().run_always(move || gzip::compress(&bytes)).await {
            Some(compressed) => with_compressed(reply, server.large.count_written(compressed)),
            // The process is ending.
            None => reply,
        }
    }

    /// The body, if it is worth compressing, is not compressed yet, and the client accepts that.
    fn to_compress(self, reply: &Reply) -> Option<&Bytes> {
        let is_open = self.gzip && !reply.headers().contains_key(CONTENT_ENCODING);
        match reply.body() {
            Body::Whole(bytes) if is_open && bytes.len() >= gzip::BYTES_MIN => Some(bytes),
            _ => None,
        }
    }
}

fn with_compressed(mut reply: Reply, compressed: Bytes) -> Reply {
    *reply.body_mut() = Body::Whole(compressed);
    reply.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    reply
}
