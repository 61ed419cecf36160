//! One request on one connection with hyper. The connection has no task of its own: it is polled together with the
//! work.

use std::error::Error as _;
use std::future::Future;
use std::io;
use std::pin::pin;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use quorate_base::network::Stream;

use super::body::{Body, BodyMode};
use super::dial;
use super::output::Tail;
use super::response_head::{Lenient, MALFORMED};

/// Polls a connection until the work is done.
pub(super) async fn while_connected<T>(connection: impl Future, work: impl Future<Output = T>) -> T {
    let mut connection = pin!(connection);
    let mut work = pin!(work);
    tokio::select! {
        biased;
        done = &mut work => done,
        // The work finds out by itself that the connection has ended.
        _ = &mut connection => work.await,
    }
}

/// The part of an answer that has arrived. It outlives the exchange, which may be cut off at any time.
pub(super) struct Received {
    /// The head, once it has arrived.
    pub(super) head: Option<Response<()>>,
    body: Body,
    bytes_max: usize,
    kept_max: usize,
}

impl Received {
    /// An empty answer. It reads up to `bytes_max` bytes of a body, and keeps the last `kept_max`.
    pub(super) fn new(bytes_max: usize, kept_max: usize) -> Self {
        Self { head: None, body: Body::new(BodyMode::Nothing, bytes_max, kept_max), bytes_max, kept_max }
    }

    /// The end of the body.
    pub(super) fn into_tail(self) -> Tail {
        self.body.into_tail()
    }
}

/// Sends a request by HTTP/1.1. `mode` decides by the head of the answer what to do with its body.
pub(super) async fn http1(
    stream: Box<dyn Stream>,
    request: Request<Full<Bytes>>,
    received: &mut Received,
    mode: &(dyn Fn(&Response<()>) -> BodyMode + Sync),
) -> Result<(), hyper::Error> {
    let mut builder = http1::Builder::new();
    builder.ignore_invalid_headers_in_responses(true);
    let (mut sender, connection) = builder.handshake(TokioIo::new(Lenient::new(stream))).await?;
    while_connected(connection, async {
        let (head, body) = sender.send_request(request).await?.into_parts();
        let head = received.head.insert(Response::from_parts(head, ()));
        let mode = mode(head);
        received.body = Body::new(mode, received.bytes_max, received.kept_max);
        if mode == BodyMode::Nothing { Ok(()) } else { read(body, &mut received.body).await }
    })
    .await
}

async fn read(mut from: Incoming, to: &mut Body) -> Result<(), hyper::Error> {
    while let Some(frame) = from.frame().await {
        if let Some(bytes) = frame?.data_ref()
            && to.push(bytes).is_err()
        {
            break;
        }
    }
    Ok(())
}

/// Why an exchange failed, in the words of Go's libraries.
pub(super) fn words(error: &hyper::Error) -> String {
    if error.is_parse() {
        return MALFORMED.to_owned();
    }
    let mut causes = std::iter::successors(error.source(), |&cause| cause.source());
    match causes.find_map(|cause| cause.downcast_ref::<io::Error>()) {
        Some(error) => dial::words(error),
        None => "EOF".to_owned(),
    }
}
