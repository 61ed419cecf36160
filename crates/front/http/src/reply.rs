//! Answers on their way out: status, headers and body. Refusals become answers in the last step.

use std::borrow::Cow;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use hyper::header::{self, HeaderName, HeaderValue};
use hyper::{HeaderMap, Method, Response, StatusCode};
use quorate_protocol::Freshness;
use tokio::sync::mpsc;

/// An answer.
pub(crate) type Reply = Response<Body>;

/// What a handler returns: an answer, or the future answer of a parked request.
pub(crate) enum Outcome {
    Ready(Reply),
    /// The request is parked; the answer may take minutes.
    Parked(Pin<Box<dyn Future<Output = Reply> + Send>>),
}

impl Outcome {
    /// Success, without a body.
    pub(crate) fn empty() -> Self {
        Self::Ready(empty(StatusCode::OK))
    }
}

/// `Content-Type` of JSON.
pub(crate) const JSON: HeaderValue = HeaderValue::from_static("application/json");
/// `Content-Type` of plain text, as Go's server detects it.
pub(crate) const TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");

/// The index that a blocking query waits to exceed.
pub(crate) const INDEX: HeaderName = HeaderName::from_static("x-consul-index");
/// Whether a leader is known.
pub(crate) const KNOWN_LEADER: HeaderName = HeaderName::from_static("x-consul-knownleader");
/// For how many milliseconds the answering server has not heard from the leader.
pub(crate) const LAST_CONTACT: HeaderName = HeaderName::from_static("x-consul-lastcontact");
/// The consistency that was in effect.
pub(crate) const EFFECTIVE_CONSISTENCY: HeaderName = HeaderName::from_static("x-consul-effective-consistency");
/// How the answer was found; always the same value.
pub(crate) const QUERY_BACKEND: HeaderName = HeaderName::from_static("x-consul-query-backend");
/// What applies where no ACL rule matches.
pub(crate) const DEFAULT_ACL_POLICY: HeaderName = HeaderName::from_static("x-consul-default-acl-policy");
/// A hash of a service's definition. Clients wait for it to change.
pub(crate) const CONTENT_HASH: HeaderName = HeaderName::from_static("x-consul-contenthash");
/// Why a service has this health.
pub(crate) const REASON: HeaderName = HeaderName::from_static("x-consul-reason");
/// Whether `?cached` was answered from the cache.
const X_CACHE: HeaderName = HeaderName::from_static("x-cache");

/// Says whether an answer came from a cache, and its age if it did.
pub(crate) fn show_cache(reply: &mut Reply, age_seconds: Option<u64>) {
    let word = if age_seconds.is_some() { "HIT" } else { "MISS" };
    reply.headers_mut().insert(X_CACHE, HeaderValue::from_static(word));
    if let Some(age_seconds) = age_seconds {
        reply.headers_mut().insert(header::AGE, age_seconds.into());
    }
}

/// Reports it if entries were left out of an answer because the caller may not read them.
pub(crate) fn show_filtered(reply: &mut Reply, is_filtered: bool) {
    if is_filtered {
        reply.headers_mut().insert(HeaderName::from_static("x-consul-results-filtered-by-acls"), truth(true));
    }
}

/// A boolean as a header value.
pub(crate) fn truth(value: bool) -> HeaderValue {
    HeaderValue::from_static(if value { "true" } else { "false" })
}

/// The body of an answer.
pub(crate) enum Body {
    /// Complete; may be empty.
    Whole(Bytes),
    /// In pieces, as they are produced. After an error the connection is cut, so that the client does not take the body
    /// for complete.
    Pieces(mpsc::Receiver<Result<Bytes, CutShort>>),
    /// In pieces, as things happen, until the client stops listening.
    Endless(mpsc::Receiver<Bytes>),
}

/// An answer ends early, because the client read too slowly or its source failed. The client must be able to tell.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the answer was cut short")]
pub(crate) struct CutShort;

impl hyper::body::Body for Body {
    type Data = Bytes;
    type Error = CutShort;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, CutShort>>> {
        match &mut *self {
            Self::Whole(bytes) if bytes.is_empty() => Poll::Ready(None),
            Self::Whole(bytes) => Poll::Ready(Some(Ok(Frame::data(std::mem::take(bytes))))),
            Self::Pieces(pieces) => pieces.poll_recv(cx).map(|piece| piece.map(|piece| piece.map(Frame::data))),
            Self::Endless(pieces) => pieces.poll_recv(cx).map(|piece| piece.map(|piece| Ok(Frame::data(piece)))),
        }
    }

    fn is_end_stream(&self) -> bool {
        matches!(self, Self::Whole(bytes) if bytes.is_empty())
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Whole(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Self::Pieces(_) | Self::Endless(_) => SizeHint::default(),
        }
    }
}

/// An answer without a body.
pub(crate) fn empty(status: StatusCode) -> Reply {
    whole(status, Bytes::new())
}

/// An answer of plain text.
pub(crate) fn text(status: StatusCode, text: impl Into<Bytes>) -> Reply {
    let mut reply = whole(status, text.into());
    reply.headers_mut().insert(header::CONTENT_TYPE, TEXT);
    reply
}

/// The answer to `OPTIONS`, or to a method that a path does not have. `allow` lists those that it has.
pub(crate) fn allowed_methods(method: &Method, allow: &str) -> Reply {
    let mut reply = match *method {
        Method::OPTIONS => empty(StatusCode::OK),
        _ => text(StatusCode::METHOD_NOT_ALLOWED, format!("method {method} not allowed")),
    };
    if let Ok(allow) = HeaderValue::from_str(allow) {
        reply.headers_mut().insert(header::ALLOW, allow);
    }
    reply
}

/// An answer of JSON.
pub(crate) fn json(body: impl Into<Bytes>) -> Reply {
    let mut reply = whole(StatusCode::OK, body.into());
    reply.headers_mut().insert(header::CONTENT_TYPE, JSON);
    reply
}

/// How many headers most answers get, so that their table needn't grow.
const HEADERS: usize = 10;

/// An answer without headers.
pub(crate) fn whole(status: StatusCode, body: Bytes) -> Reply {
    let mut reply = Response::new(Body::Whole(body));
    *reply.status_mut() = status;
    *reply.headers_mut() = HeaderMap::with_capacity(HEADERS);
    reply
}

/// A request that is refused or failed. The text is for the client; where clients act on it, it is Consul's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refused {
    pub(crate) status: StatusCode,
    pub(crate) text: Cow<'static, str>,
}

impl Refused {
    /// The request itself is wrong.
    pub(crate) fn bad_request(text: impl ToString) -> Self {
        Self { status: StatusCode::BAD_REQUEST, text: text.to_string().into() }
    }

    /// The server did not do it. Consul also answers this way to many client errors.
    pub(crate) fn internal(text: impl ToString) -> Self {
        Self { status: StatusCode::INTERNAL_SERVER_ERROR, text: text.to_string().into() }
    }

    /// The body is larger than allowed.
    pub(crate) fn too_large(text: impl Into<Cow<'static, str>>) -> Self {
        Self { status: StatusCode::PAYLOAD_TOO_LARGE, text: text.into() }
    }

    /// The server is at one of its limits.
    pub(crate) fn overloaded(text: impl Into<Cow<'static, str>>) -> Self {
        Self { status: StatusCode::TOO_MANY_REQUESTS, text: text.into() }
    }

    /// The caller's token is unknown, or lacks a permission.
    pub(crate) fn forbidden(text: impl Into<Cow<'static, str>>) -> Self {
        Self { status: StatusCode::FORBIDDEN, text: text.into() }
    }

    /// What was asked for does not exist.
    pub(crate) fn not_found(text: impl Into<Cow<'static, str>>) -> Self {
        Self { status: StatusCode::NOT_FOUND, text: text.into() }
    }

    /// The answer for the client.
    pub(crate) fn into_reply(self) -> Reply {
        let mut reply = match &*self.text {
            "" => empty(self.status),
            _ => text(
                self.status,
                match self.text {
                    Cow::Borrowed(text) => Bytes::from_static(text.as_bytes()),
                    Cow::Owned(text) => Bytes::from(text),
                },
            ),
        };
        if self.status == StatusCode::TOO_MANY_REQUESTS {
            reply.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        reply
    }

    /// The error reply to a query. On some routes, Consul sends an index even with an error.
    pub(crate) fn into_query_reply(self, shows_freshness: bool) -> Reply {
        let mut reply = self.into_reply();
        if shows_freshness && !reply.headers().contains_key(header::RETRY_AFTER) {
            show_freshness(&mut reply, 1, Freshness::UNKNOWN);
        }
        reply
    }
}

/// Puts the index and the freshness of an answer into its headers.
pub(crate) fn show_freshness(reply: &mut Reply, index: u64, freshness: Freshness) {
    let headers = reply.headers_mut();
    headers.insert(INDEX, HeaderValue::from(index));
    headers.insert(KNOWN_LEADER, truth(freshness.known_leader));
    headers.insert(LAST_CONTACT, HeaderValue::from(freshness.last_contact_ms));
    headers.insert(QUERY_BACKEND, HeaderValue::from_static("blocking-query"));
}
