//! One call of gRPC with a stream of answers.

use std::future::poll_fn;
use std::time::Duration;

use bytes::Bytes;
use h2::server::SendResponse;
use h2::{RecvStream, SendStream};
use http::{Request, Response};
use quorate_grpc::{CONTENT_TYPE, Code, only_message, trailers};
use quorate_protocol::Refusal;
use tokio::time::timeout;

use crate::request::CALL_BYTES;
use crate::serve::refusal;

/// How much of a stream may wait for the socket. The charge for its call covers that.
pub(super) const PIECE_BYTES: usize = CALL_BYTES;
/// How long an agent may take to send its request, or to make room for the next piece.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest request. It has a token and two names.
const REQUEST_BYTES_MAX: usize = 4 << 10;
/// The longest reason in a status, which may quote the request.
const REASON_CHARACTERS_MAX: usize = 400;

pub(super) struct Status(pub(super) Code, pub(super) String);

impl Status {
    pub(super) fn new(code: Code, reason: impl ToString) -> Self {
        Self(code, reason.to_string().chars().take(REASON_CHARACTERS_MAX).collect())
    }
}

impl From<Refusal> for Status {
    fn from(refusal: Refusal) -> Self {
        Self::new(Code::Unknown, refusal::text(&refusal))
    }
}

impl From<h2::Error> for Status {
    fn from(error: h2::Error) -> Self {
        Self::new(Code::Cancelled, error)
    }
}

pub(super) struct Exchange {
    pub(super) method: String,
    request: RecvStream,
    answers: SendStream<Bytes>,
}

impl Exchange {
    /// `None` if the stream has been reset already.
    pub(super) fn open(request: Request<RecvStream>, mut respond: SendResponse<Bytes>) -> Option<Self> {
        let head = Response::builder().header("content-type", CONTENT_TYPE).body(()).ok()?;
        let answers = respond.send_response(head, false).ok()?;
        Some(Self { method: request.uri().path().to_owned(), request: request.into_body(), answers })
    }

    /// Reads the one message of the request.
    pub(super) async fn request(&mut self) -> Result<Vec<u8>, Status> {
        let body = timeout(STALL_TIMEOUT, self.body()).await.map_err(|_| stalled())??;
        let invalid = || Status::new(Code::InvalidArgument, "the request must be one message without compression");
        only_message(&body).map(<[u8]>::to_vec).ok_or_else(invalid)
    }

    async fn body(&mut self) -> Result<Vec<u8>, Status> {
        let mut body = Vec::new();
        while let Some(piece) = self.request.data().await.transpose()? {
            self.request.flow_control().release_capacity(piece.len())?;
            if body.len() + piece.len() > REQUEST_BYTES_MAX {
                let reason = format!("the request exceeds {REQUEST_BYTES_MAX} bytes");
                return Err(Status::new(Code::InvalidArgument, reason));
            }
            body.extend_from_slice(&piece);
        }
        Ok(body)
    }

    /// Sends messages as fast as the agent reads them.
    pub(super) async fn send(&mut self, mut messages: &[u8]) -> Result<(), Status> {
        while !messages.is_empty() {
            self.answers.reserve_capacity(messages.len().min(PIECE_BYTES));
            while self.answers.capacity() == 0 {
                let room = timeout(STALL_TIMEOUT, poll_fn(|context| self.answers.poll_capacity(context))).await;
                room.ok().flatten().ok_or_else(stalled)??;
            }
            let (piece, rest) = messages.split_at(self.answers.capacity().min(messages.len()));
            self.answers.send_data(Bytes::copy_from_slice(piece), false)?;
            messages = rest;
        }
        Ok(())
    }

    /// Waits until the agent has lost interest.
    pub(super) async fn cancelled(&mut self) -> Status {
        let reset = poll_fn(|context| self.answers.poll_reset(context)).await;
        reset.map_or_else(Status::from, |reason| Status::new(Code::Cancelled, reason))
    }

    pub(super) fn end(mut self, Status(code, reason): Status) {
        if let Code::Cancelled = code {
            // Trailers would wait behind data that nobody reads.
            return self.answers.send_reset(h2::Reason::CANCEL);
        }
        // An error means that the agent has gone.
        let _ = self.answers.send_trailers(trailers(code, &reason));
    }
}

fn stalled() -> Status {
    Status::new(Code::Cancelled, "the agent has stalled")
}
