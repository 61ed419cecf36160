//! A connection that speaks HTTP/2. Its requests wait inside hyper, since many of them share the connection.

use std::convert::Infallible;
use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body as _, Frame, Incoming, SizeHint};
use hyper::header::{CONNECTION, CONTENT_LENGTH};
use hyper::rt::Executor;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_base::Host;
use quorate_base::clients::ClientGuard;
use tokio::time::Instant;

use super::attached::LOOKS_IN_TIMEOUT;
use super::audited;
use crate::body::RequestBody;
use crate::dispatch;
use crate::reply::{Body, CutShort, Outcome, Refused, Reply};
use crate::shared::{Shared, stopping};
use crate::stream::{Peer, Stream};

/// The most concurrent requests on a connection; Go's server allows as many.
const STREAMS_MAX: u32 = 250;

/// How much of a connection's request bodies may arrive before a handler reads them. Together with one unfinished head
/// of up to 256 KiB, the 200 connections of a client hold at most 75 MB; whatever is complete is charged to the client.
const UNREAD_BYTES_MAX: u32 = 128 << 10;

/// How much of an answer hyper gets at a time. It keeps what it gets whether the client has room or not, and takes the
/// next piece when there is room.
const PIECE_BYTES: usize = 16 << 10;

/// HTTP/2 counts 32 extra bytes for each header. Like Go's server, this allows for ten headers.
fn header_list_bytes_max(head_bytes_max: usize) -> u32 {
    u32::try_from(head_bytes_max.saturating_add(10 * 32)).unwrap_or(u32::MAX)
}

/// Runs hyper's tasks on the server's host.
#[derive(Clone)]
struct Tasks(Host);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for Tasks {
    fn execute(&self, task: F) {
        self.0.spawn(task);
    }
}

/// Serves requests until the connection ends, has been idle for too long, or its client has read nothing for too long.
pub(super) async fn run(server: &Arc<Shared>, stream: Stream, peer: Peer) {
    let progress = Arc::new(Progress::default());
    let port = audited::client_port(server, &stream);
    let service = {
        let server = server.clone();
        let progress = progress.clone();
        service_fn(move |request| serve(server.clone(), progress.clone(), peer, port, request))
    };
    let settings = &server.settings;
    let mut builder = http2::Builder::new(Tasks(server.node.host().clone()));
    builder.timer(TokioTimer::new()).max_concurrent_streams(STREAMS_MAX);
    builder.max_header_list_size(header_list_bytes_max(server.in_force().terms.head_bytes_max));
    builder.initial_connection_window_size(UNREAD_BYTES_MAX).initial_stream_window_size(UNREAD_BYTES_MAX);
    // This is how a client that vanished is noticed.
    builder.keep_alive_interval(settings.stall_timeout).keep_alive_timeout(settings.stall_timeout);
    let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
    let mut draining = server.draining.subscribe();
    let mut is_stopping = false;
    let mut timers = Timers::new();
    let look = settings.head_timeout.min(settings.idle_or_write_timeout() / LOOKS_IN_TIMEOUT);
    let stall_timeout = settings.stall_timeout.min(settings.write_timeout.unwrap_or(Duration::MAX));
    loop {
        tokio::select! {
            biased;
            ended = connection.as_mut() => {
                if let Err(error) = ended {
                    tracing::debug!(%error, "a connection failed");
                }
                return;
            }
            () = stopping(&mut draining), if !is_stopping => {
                is_stopping = true;
                connection.as_mut().graceful_shutdown();
            }
            () = tokio::time::sleep(look) => {
                timers.look(&progress);
                if timers.read.elapsed() >= stall_timeout {
                    tracing::debug!(?peer, "a client was disconnected because it does not read its answers");
                    return;
                }
                if timers.asked.elapsed() >= settings.idle_timeout {
                    if is_stopping {
                        // Hyper would wait for a client that never sent anything.
                        return;
                    }
                    is_stopping = true;
                    connection.as_mut().graceful_shutdown();
                }
            }
        }
    }
}

/// What the requests of a connection are doing.
#[derive(Default)]
struct Progress {
    /// Requests that are not fully answered.
    under_way: AtomicUsize,
    /// Whether a request has ended since the last check.
    has_answered: AtomicBool,
    /// Answers that are complete, but not yet fully taken by hyper.
    unsent: AtomicUsize,
    /// How many pieces of answers hyper has taken.
    pieces: AtomicU64,
}

/// How long a client has kept the connection waiting.
struct Timers {
    asked: Instant,
    read: Instant,
    pieces: u64,
}

impl Timers {
    fn new() -> Self {
        let now = Instant::now();
        Self { asked: now, read: now, pieces: 0 }
    }

    fn look(&mut self, progress: &Progress) {
        let pieces = progress.pieces.load(Ordering::Relaxed);
        if pieces != self.pieces || progress.unsent.load(Ordering::Relaxed) == 0 {
            self.pieces = pieces;
            self.read = Instant::now();
        }
        if progress.has_answered.swap(false, Ordering::Relaxed) || progress.under_way.load(Ordering::Relaxed) > 0 {
            self.asked = Instant::now();
        }
    }
}

async fn serve(
    server: Arc<Shared>,
    progress: Arc<Progress>,
    peer: Peer,
    port: u16,
    request: Request<Incoming>,
) -> Result<Response<Sent>, Infallible> {
    let counted = RequestInProgress::new(progress);
    let is_head = request.method() == Method::HEAD;
    let Some(place) = server.enter_stream(peer) else {
        let refused = Refused::overloaded("This client has too many concurrent requests; try again later.\n");
        let mut reply = refused.into_reply();
        server.date(&mut reply);
        return Ok(reply.map(|body| Sent::new(body, counted, None, None)));
    };
    let outcome = match &server.auditor {
        None => dispatch::answer(server.clone(), peer, request.map(RequestBody::new)).await,
        Some(auditor) => audited::answer(&server, auditor, (peer, port), request.map(RequestBody::new)).await,
    };
    let mut reply = match outcome {
        Outcome::Ready(reply) => reply,
        Outcome::Parked(answer) => answer.await,
    };
    server.date(&mut reply);
    // HTTP/2 has no such header, and closes its connections differently.
    reply.headers_mut().remove(CONNECTION);
    if is_head {
        leave_out_body(&mut reply);
    }
    let deadline = server.settings.write_timeout.map(|timeout| Instant::now() + timeout);
    Ok(reply.map(|body| Sent::new(body, counted, Some(place), deadline)))
}

/// Replaces the body by its length. Hyper does that for HTTP/1.1 only.
fn leave_out_body(reply: &mut Reply) {
    if let Some(length) = reply.body().size_hint().exact() {
        reply.headers_mut().entry(CONTENT_LENGTH).or_insert(length.into());
    }
    *reply.body_mut() = Body::Whole(Bytes::new());
}

/// Counts a request until it is fully answered.
struct RequestInProgress(Arc<Progress>);

impl RequestInProgress {
    fn new(progress: Arc<Progress>) -> Self {
        progress.under_way.fetch_add(1, Ordering::Relaxed);
        Self(progress)
    }
}

impl Drop for RequestInProgress {
    fn drop(&mut self) {
        self.0.has_answered.store(true, Ordering::Relaxed);
        self.0.under_way.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A body on its way out, which holds the places of its request.
struct Sent {
    body: Body,
    /// Whether the body is complete, so that only the client can hold it up.
    is_made: bool,
    /// When the client must have read a complete body.
    deadline: Option<Instant>,
    counted: RequestInProgress,
    _place: Option<ClientGuard>,
}

impl Sent {
    fn new(body: Body, counted: RequestInProgress, place: Option<ClientGuard>, deadline: Option<Instant>) -> Self {
        let is_made = matches!(body, Body::Whole(_));
        if is_made {
            counted.0.unsent.fetch_add(1, Ordering::Relaxed);
        }
        Self { body, is_made, deadline: deadline.filter(|_| is_made), counted, _place: place }
    }
}

impl Drop for Sent {
    fn drop(&mut self) {
        if self.is_made {
            self.counted.0.unsent.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

impl hyper::body::Body for Sent {
    type Data = Bytes;
    type Error = CutShort;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, CutShort>>> {
        self.counted.0.pieces.fetch_add(1, Ordering::Relaxed);
        if self.deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            return Poll::Ready(Some(Err(CutShort)));
        }
        match &mut self.body {
            Body::Whole(rest) if rest.len() > PIECE_BYTES => {
                Poll::Ready(Some(Ok(Frame::data(rest.split_to(PIECE_BYTES)))))
            }
            body => Pin::new(body).poll_frame(cx),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
