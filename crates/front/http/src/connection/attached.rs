//! A connection while hyper drives it: requests are dispatched, slow clients are dropped, and parked requests and quiet
//! connections are taken away from hyper.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body as _, Frame, Incoming, SizeHint};
use hyper::header::{CONNECTION, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::{HttpService, service_fn};
use hyper::{Request, Response, Version};
use hyper_util::rt::TokioIo;
use tokio::time::Instant;

use super::audited;
use super::wire::{Answer, Traffic, Waiting, Wire};
use crate::body::Unread;
use crate::dispatch;
use crate::places::Place;
use crate::reply::{Body, CutShort, Outcome, Refused};
use crate::settings::Settings;
use crate::shared::{Shared, stopping};
use crate::stream::Stream;

/// A connection outside hyper.
pub(super) enum Detached {
    /// A request that waits for its answer.
    Parked(Parked),
    /// A connection that has had no request since then.
    Quiet { stream: Stream, since: Instant },
    /// A connection whose next request has begun to arrive.
    Begun(Wire),
}

impl Detached {
    /// A connection that is quiet from now on.
    pub(super) fn quiet(stream: Stream) -> Self {
        Self::Quiet { stream, since: Instant::now() }
    }
}

/// A parked request.
pub(super) struct Parked {
    pub(super) stream: Stream,
    /// What the client sent after it.
    pub(super) rest: Bytes,
    pub(super) answer: Answer,
}

/// The most headers in a request. This is hyper's own default; its parser reserves stack space for them.
const HEADERS_MAX: usize = 100;
/// The smallest limit for a head that hyper accepts, in bytes.
const HEAD_BYTES_FLOOR: usize = 8 << 10;

/// How often a connection checks what it is waiting for. A client that asks more often stays with hyper, since setting
/// hyper up costs half a request; one that asks less often holds no buffers in between.
const LOOK: Duration = Duration::from_millis(100);

/// A request that takes this long counts as one that waits.
const SLOW: Duration = Duration::from_millis(300);

/// How late an expired timeout may be noticed on a connection that stays with hyper, as a fraction of the shortest
/// one.
pub(super) const LOOKS_IN_TIMEOUT: u32 = 4;

/// Serves requests until the connection ends, a request is parked, or none has come for a while.
pub(super) async fn run(server: &Arc<Shared>, wire: Wire, place: &Arc<Place>) -> Option<Detached> {
    let is_plain = wire.is_plain();
    let traffic = wire.traffic();
    let port = audited::client_port(server, wire.stream());
    let service = {
        let server = server.clone();
        let traffic = traffic.clone();
        let place = place.clone();
        service_fn(move |request| {
            let can_leave = is_plain && can_leave(&request);
            // Before hyper reads again: what is read depends on it.
            traffic.begin(can_leave);
            serve(server.clone(), traffic.clone(), place.clone(), port, can_leave, request)
        })
    };
    let mut builder = http1::Builder::new();
    let head_bytes_max = server.in_force().terms.head_bytes_max.max(HEAD_BYTES_FLOOR);
    builder.title_case_headers(true).max_headers(HEADERS_MAX).max_buf_size(head_bytes_max).header_read_timeout(None);
    builder.keep_alive(!server.is_draining());
    let mut connection = Box::new(builder.serve_connection(TokioIo::new(wire), service));
    let mut draining = server.draining.subscribe();
    let mut is_stopping = false;
    let mut timers = Timers::new(traffic.waiting());
    // A connection that stays with hyper is checked for its timeouts alone.
    let shortest = server.settings.head_timeout.min(server.settings.idle_or_write_timeout());
    let look = if is_plain { LOOK } else { (shortest / LOOKS_IN_TIMEOUT).max(LOOK) };
    let answer = loop {
        tokio::select! {
            biased;
            left = std::future::poll_fn(|cx| poll(&mut connection, &traffic, cx)) => break Some(left?),
            () = stopping(&mut draining), if !is_stopping => {
                // hyper would close the connection immediately, although a request may be on its way.
                if is_plain && traffic.is_between_requests() {
                    break None;
                }
                is_stopping = true;
                Pin::new(&mut *connection).graceful_shutdown();
            }
            () = tokio::time::sleep(look) => {
                if timers.is_over(&traffic, &server.settings) || timers.has_slow_head() && !place.move_back() {
                    return None;
                }
                if traffic.is_servers_turn() && timers.since.elapsed() >= SLOW {
                    // If there is no room, it stays where it is.
                    place.move_to_waiting();
                }
                // It was already quiet at the last check.
                if !timers.is_fresh && traffic.is_between_requests() {
                    break None;
                }
            }
        }
    };
    let parts = connection.into_parts();
    let (stream, rest) = parts.io.into_inner().into_parts(&parts.read_buf);
    Some(match answer {
        Some(answer) => Detached::Parked(Parked { stream, rest, answer }),
        None if !rest.is_empty() => Detached::Begun(Wire::new(stream, rest)),
        None => Detached::Quiet { stream, since: timers.since },
    })
}

/// Drives hyper. Ready with `None` when the connection has ended, or with the answer of a request that was parked.
fn poll<S>(
    connection: &mut http1::Connection<TokioIo<Wire>, S>,
    traffic: &Traffic,
    cx: &mut Context<'_>,
) -> Poll<Option<Answer>>
where
    S: HttpService<Incoming, ResBody = Sent, Error = Infallible>,
{
    match Pin::new(connection).poll(cx) {
        Poll::Ready(ended) => {
            if let Err(error) = ended {
                tracing::debug!(%error, "a connection failed");
            }
            Poll::Ready(None)
        }
        Poll::Pending if traffic.is_abandoned() => Poll::Ready(None),
        Poll::Pending => traffic.take_parked().map_or(Poll::Pending, |answer| Poll::Ready(Some(answer))),
    }
}

async fn serve(
    server: Arc<Shared>,
    traffic: Arc<Traffic>,
    place: Arc<Place>,
    port: u16,
    can_leave: bool,
    request: Request<Incoming>,
) -> Result<Response<Sent>, Infallible> {
    let (request, mut unread) = Unread::of(request);
    let peer = place.peer;
    let mut goes_on = true;
    let outcome = match &server.auditor {
        None => dispatch::answer(server.clone(), peer, request).await,
        Some(auditor) => audited::answer(&server, auditor, (peer, port), request).await,
    };
    let waits = match &outcome {
        Outcome::Ready(reply) => matches!(reply.body(), Body::Endless(_)),
        Outcome::Parked(_) => true,
    };
    let mut reply = match outcome {
        _ if waits && !place.move_to_waiting() => {
            goes_on = false;
            Refused::overloaded("Too many blocking queries and streams are open; try again later.\n").into_reply()
        }
        Outcome::Ready(reply) => reply,
        Outcome::Parked(answer) if can_leave => {
            traffic.wait_long();
            traffic.park(answer);
            std::future::pending().await
        }
        Outcome::Parked(answer) => {
            // Hyper notices that a client leaves only once it has read the whole request.
            goes_on = unread.discard(&server.settings).await;
            traffic.wait_long();
            answer.await
        }
    };
    if !(unread.discard(&server.settings).await && goes_on) || place.is_needed() {
        reply.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    server.date(&mut reply);
    let is_made = matches!(reply.body(), Body::Whole(_));
    if matches!(reply.body(), Body::Endless(_)) {
        traffic.wait_long();
    }
    let in_progress = AnswerInProgress(traffic);
    Ok(reply.map(|body| Sent { body, _in_progress: (!is_made).then_some(in_progress) }))
}

/// A body on its way out. If it is still being produced, it marks the request as unfinished.
struct Sent {
    body: Body,
    _in_progress: Option<AnswerInProgress>,
}

impl hyper::body::Body for Sent {
    type Data = Bytes;
    type Error = CutShort;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, CutShort>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// An answer that is being produced; the request is over when this is dropped.
struct AnswerInProgress(Arc<Traffic>);

impl Drop for AnswerInProgress {
    fn drop(&mut self) {
        self.0.end();
    }
}

/// Whether the whole request has arrived and the connection stays open after it.
fn can_leave(request: &Request<Incoming>) -> bool {
    let closes = |value: &HeaderValue| {
        value.to_str().is_ok_and(|text| text.split(',').any(|option| option.trim().eq_ignore_ascii_case("close")))
    };
    request.version() == Version::HTTP_11
        && request.body().is_end_stream()
        && !request.headers().get_all(CONNECTION).iter().any(closes)
}

/// How long the client has kept the connection waiting for the same thing.
struct Timers {
    waiting: Waiting,
    since: Instant,
    /// Whether the connection was waiting for something else at the last check.
    is_fresh: bool,
    /// [`Traffic::progress`] at the last check. Whole requests come and go between two checks.
    progress: u64,
    /// Since when the client has been behind in reading its answer.
    behind_since: Option<Instant>,
}

impl Timers {
    fn new(waiting: Waiting) -> Self {
        Self { waiting, since: Instant::now(), is_fresh: true, progress: 0, behind_since: None }
    }

    /// Whether the last check found a head unfinished that had already begun at the one before.
    fn has_slow_head(&self) -> bool {
        self.waiting == Waiting::Head && self.since.elapsed() >= LOOK
    }

    /// Checks what the connection is waiting for; true if it has waited too long.
    fn is_over(&mut self, traffic: &Traffic, settings: &Settings) -> bool {
        let waiting = traffic.waiting();
        let now = Instant::now();
        let is_same_request = std::mem::replace(&mut self.progress, traffic.progress()) == traffic.progress();
        self.is_fresh = std::mem::replace(&mut self.waiting, waiting) != waiting;
        if self.is_fresh || !is_same_request {
            self.since = now;
        }
        let behind_since = self.behind_since.filter(|_| is_same_request).unwrap_or(now);
        self.behind_since = matches!(waiting, Waiting::Client { .. }).then_some(behind_since);
        if self.behind_since.zip(settings.write_timeout).is_some_and(|(since, timeout)| now - since >= timeout) {
            return true;
        }
        let limit = match waiting {
            Waiting::Request => settings.idle_timeout,
            Waiting::Head => settings.head_timeout,
            Waiting::Client { .. } => settings.stall_timeout,
            Waiting::Handler if traffic.has_ended() => settings.stall_timeout,
            // Handlers have limits of their own.
            Waiting::Handler => return false,
        };
        self.since.elapsed() >= limit
    }
}
