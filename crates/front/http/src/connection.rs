//! One connection: hyper reads its requests, but parked requests wait without hyper.
//!
//! A client that waits minutes for an answer should cost little. Hyper keeps two buffers and a state machine per
//! connection, so a parked request is taken away from it: only the stream is kept, the answer is written here, and then
//! a new instance of hyper takes the stream over.
//!
//! That is done only if it loses nothing: the stream is plain TCP, the request has no body and keeps the connection
//! open, and all earlier answers have been written. Otherwise the request waits inside hyper, which costs memory and
//! nothing else. Over TLS, clients may speak HTTP/2 ([`multiplexed`]).
//!
//! For the same reason, a plain connection gets hyper only once its client has sent something, and loses it after the
//! client has been quiet for a while.

mod attached;
mod audited;
mod head;
mod multiplexed;
mod request_line;
mod wire;

use std::io::IoSlice;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::io::AsyncWriteExt as _;
use tokio::time::Instant;

use crate::places::Place;
use crate::reply::Reply;
use crate::settings::Settings;
use crate::shared::{Shared, stopping};
use crate::stream::{Arrival, Peer, Stream};
use attached::{Detached, Parked};
use wire::Wire;

/// Serves a connection until it ends, then frees its places.
pub(crate) async fn run(server: Arc<Shared>, arrival: Arrival, peer: Peer, _counted: ConnectionGuard, place: Place) {
    // Boxed like each step, so that they take no room while another one waits.
    let Some(stream) = Box::pin(begin(&server, arrival, peer)).await else { return };
    if stream.is_http2() {
        return Box::pin(multiplexed::run(&server, stream, peer)).await;
    }
    let place = Arc::new(place);
    let mut state = Detached::quiet(stream);
    while let Some(next) = step(&server, state, &place).await {
        state = next;
    }
}

/// Takes a connection to its next state outside hyper; `None` when it has ended.
fn step<'a>(server: &'a Arc<Shared>, state: Detached, place: &'a Arc<Place>) -> BoxFuture<'a, Option<Detached>> {
    match state {
        Detached::Begun(wire) => Box::pin(attached::run(server, wire, place)),
        Detached::Quiet { stream, since } => Box::pin(next_request(server, stream, since)),
        Detached::Parked(parked) => Box::pin(answer_parked(server, parked)),
    }
}

/// Starts TLS where it is spoken.
async fn begin(server: &Shared, arrival: Arrival, peer: Peer) -> Option<Stream> {
    let handshake_timeout = server.in_force().terms.limits.handshake_timeout;
    match tokio::time::timeout(handshake_timeout, arrival.open()).await {
        Ok(Ok(stream)) => return Some(stream),
        Ok(Err(error)) => {
            let error = quorate_tls::explain_io(&error);
            tracing::debug!(%error, ?peer, "a connection failed before its first request");
        }
        Err(_) => tracing::debug!(?peer, "a client took too long for the TLS handshake"),
    }
    None
}

/// How long a quiet connection stays open when the server stops. Its client may have sent a request by then.
const LAST_REQUEST: Duration = Duration::from_millis(100);

/// Waits for the first byte of a request on a connection that has been quiet since then. `None` if none comes in time,
/// or soon after the server begins to stop. Only a plain stream can be peeked at.
async fn next_request(server: &Shared, stream: Stream, since: Instant) -> Option<Detached> {
    let Some(plain) = stream.as_tcp() else { return Some(Detached::Begun(Wire::new(stream, Bytes::new()))) };
    let mut draining = server.draining.subscribe();
    let arrived = tokio::select! {
        readable = plain.readable() => readable.is_ok(),
        // Boxed so that it takes no room before.
        () = stopping(&mut draining) => Box::pin(tokio::time::timeout(LAST_REQUEST, plain.readable())).await.is_ok(),
        () = tokio::time::sleep_until(since + server.settings.idle_timeout) => false,
    };
    arrived.then(|| Detached::Begun(Wire::new(stream, Bytes::new())))
}

/// Waits for the answer of a parked request and writes it. Returns the connection if it stays open.
#[allow(clippy::manual_async_fn, reason = "an async function stores its arguments twice")]
fn answer_parked(server: &Shared, mut parked: Parked) -> impl Future<Output = Option<Detached>> {
    async move {
        let reply = tokio::select! {
            biased;
            reply = &mut parked.answer => reply,
            () = closed(&parked.stream) => return None,
        };
        // Boxed so that it takes no room during the long wait.
        Box::pin(send(server, parked, reply)).await
    }
}

async fn send(server: &Shared, parked: Parked, mut reply: Reply) -> Option<Detached> {
    let Parked { mut stream, rest, answer } = parked;
    drop(answer);
    server.date(&mut reply);
    let stay_open = !server.is_draining();
    let (head, body) = head::encode(reply, stay_open);
    if !write(&mut stream, &head, &body, &server.settings).await || !stay_open {
        return None;
    }
    Some(if rest.is_empty() { Detached::quiet(stream) } else { Detached::Begun(Wire::new(stream, rest)) })
}

/// Resolves when the client has closed its side. Further bytes are its next request, which has to wait for this answer.
/// Only plain streams are parked: the others can't be peeked at.
async fn closed(stream: &Stream) {
    let Some(stream) = stream.as_tcp() else { return std::future::pending().await };
    if let Ok(1..) = stream.peek(&mut [0]).await {
        std::future::pending::<()>().await;
    }
}

/// Writes an answer; `false` if the client did not read it.
async fn write(stream: &mut Stream, head: &[u8], body: &[u8], settings: &Settings) -> bool {
    let end = settings.write_timeout.map(|timeout| Instant::now() + timeout);
    let mut written = 0;
    while written < head.len() + body.len() {
        let rest_of_head = head.get(written..).unwrap_or(&[]);
        let rest_of_body = &body[written.saturating_sub(head.len())..];
        let rest = [IoSlice::new(rest_of_head), IoSlice::new(rest_of_body)];
        let stalled = Instant::now() + settings.stall_timeout;
        match tokio::time::timeout_at(end.map_or(stalled, |end| end.min(stalled)), stream.write_vectored(&rest)).await {
            Ok(Ok(count @ 1..)) => written += count,
            _ => return false,
        }
    }
    true
}

/// Counts a connection for as long as it exists.
pub(crate) struct ConnectionGuard(Arc<Shared>);

impl ConnectionGuard {
    pub(crate) fn enter(shared: &Arc<Shared>) -> Option<Self> {
        if shared.connections.fetch_add(1, Ordering::Relaxed) >= shared.settings.connections_max {
            shared.connections.fetch_sub(1, Ordering::Relaxed);
            return None;
        }
        Some(Self(shared.clone()))
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Ordering::Relaxed);
    }
}
