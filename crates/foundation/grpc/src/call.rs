//! One call at a server, with messages in both directions.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use h2::server::SendResponse;
use h2::{RecvStream, SendStream};
use http::{Request, Response};
use prost::Message;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout, timeout_at};

use crate::{CONTENT_TYPE, Code, PREFIX_BYTES, put_message, trailers};

/// The longest request. Envoy's first lists its extensions, which takes about 70 KB.
const MESSAGE_BYTES_MAX: usize = 1 << 20;
/// A request up to this size needs no share of [`ARRIVING_BYTES_MAX`], so large ones can't delay an acknowledgement.
const SMALL_BYTES_MAX: usize = 16 << 10;
/// How much the larger requests of all calls may take while they arrive.
const ARRIVING_BYTES_MAX: usize = 32 << 20;
/// How long a client may take to send a whole request, or to read a response.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest reason in a status, which may quote the request.
const REASON_CHARS_MAX: usize = 400;

/// The memory for large requests that are still arriving. Clones share it.
#[derive(Clone)]
pub struct Arrivals(Arc<Semaphore>);

impl Default for Arrivals {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(ARRIVING_BYTES_MAX)))
    }
}

/// Why a call ends.
#[derive(Debug)]
pub struct Status {
    pub code: Code,
    pub reason: String,
}

impl Status {
    pub fn new(code: Code, reason: impl ToString) -> Self {
        Self { code, reason: reason.to_string().chars().take(REASON_CHARS_MAX).collect() }
    }

    fn stalled() -> Self {
        Self::new(Code::Cancelled, "the client has stalled")
    }
}

impl From<h2::Error> for Status {
    fn from(error: h2::Error) -> Self {
        Self::new(Code::Cancelled, error)
    }
}

pub struct Call {
    pub method: String,
    /// The header `x-consul-token`, which may be empty.
    pub token: String,
    requests: RecvStream,
    responses: SendStream<Bytes>,
    /// The client has stopped reading.
    is_blocked: bool,
    received: BytesMut,
    /// When the request that has begun must be complete.
    deadline: Option<Instant>,
    arrivals: Arrivals,
    share: Option<OwnedSemaphorePermit>,
}

impl Call {
    pub(crate) fn open(
        request: Request<RecvStream>,
        mut respond: SendResponse<Bytes>,
        arrivals: Arrivals,
    ) -> Result<Self, h2::Error> {
        let mut head = Response::new(());
        head.headers_mut().insert("content-type", http::HeaderValue::from_static(CONTENT_TYPE));
        let token = request.headers().get("x-consul-token").map(|it| String::from_utf8_lossy(it.as_bytes()));
        Ok(Self {
            method: request.uri().path().to_owned(),
            token: token.unwrap_or_default().into_owned(),
            is_blocked: false,
            responses: respond.send_response(head, false)?,
            requests: request.into_body(),
            received: BytesMut::new(),
            deadline: Some(Instant::now() + STALL_TIMEOUT),
            arrivals,
            share: None,
        })
    }

    /// The next request. Nothing is lost if this is cancelled.
    pub async fn receive<M: Message + Default>(&mut self) -> Result<M, Status> {
        decode(&self.next(MESSAGE_BYTES_MAX).await?)
    }

    /// The next request of a caller whose token is not known yet.
    pub async fn receive_small<M: Message + Default>(&mut self) -> Result<M, Status> {
        decode(&self.next(SMALL_BYTES_MAX).await?)
    }

    /// The request of a method that takes only one.
    pub async fn receive_only(&mut self, bytes_max: usize) -> Result<Bytes, Status> {
        let message = self.next(bytes_max).await?;
        let deadline = Instant::now() + STALL_TIMEOUT;
        while self.received.is_empty() {
            let piece = timeout_at(deadline, self.requests.data()).await.map_err(|_| Status::stalled())?;
            let Some(piece) = piece else { return Ok(message) };
            self.received.extend_from_slice(&piece?);
        }
        Err(Status::new(Code::InvalidArgument, "the request must be one message"))
    }

    async fn next(&mut self, bytes_max: usize) -> Result<Bytes, Status> {
        loop {
            let length = self.announced_length(bytes_max)?;
            if let Some(length) = length.filter(|length| self.received.len() >= PREFIX_BYTES + length) {
                // A new buffer, so that an idle call holds none.
                let rest = BytesMut::from(&self.received[PREFIX_BYTES + length..]);
                let whole = std::mem::replace(&mut self.received, rest).freeze();
                self.deadline = None;
                self.share = None;
                return Ok(whole.slice(PREFIX_BYTES..PREFIX_BYTES + length));
            }
            if self.received.has_remaining() {
                self.deadline.get_or_insert_with(|| Instant::now() + STALL_TIMEOUT);
            }
            match self.deadline {
                Some(deadline) => timeout_at(deadline, self.read(length)).await.map_err(|_| Status::stalled())??,
                None => self.read(length).await?,
            }
        }
    }

    fn announced_length(&self, bytes_max: usize) -> Result<Option<usize>, Status> {
        let Some(&[is_compressed, length @ ..]) = self.received.first_chunk::<PREFIX_BYTES>() else { return Ok(None) };
        let length = u32::from_be_bytes(length) as usize;
        if is_compressed != 0 {
            return Err(Status::new(Code::Unimplemented, "compression is not supported"));
        }
        if length > bytes_max {
            let reason = format!("a request has {length} bytes, and the limit is {bytes_max}");
            return Err(Status::new(Code::ResourceExhausted, reason));
        }
        Ok(Some(length))
    }

    async fn read(&mut self, length: Option<usize>) -> Result<(), Status> {
        if let Some(length) = length.filter(|length| *length > SMALL_BYTES_MAX && self.share.is_none()) {
            self.share = self.arrivals.0.clone().acquire_many_owned(length as u32).await.ok();
        }
        let piece =
            self.requests.data().await.ok_or_else(|| Status::new(Code::Cancelled, "the client has ended"))??;
        self.received.extend_from_slice(&piece);
        Ok(self.requests.flow_control().release_capacity(piece.len())?)
    }

    /// Sends a response, once the client has read most of the one before. If this is cancelled, nothing was sent.
    pub async fn send(&mut self, response: &impl Message) -> Result<(), Status> {
        self.capacity(1).await?;
        let mut framed = Vec::new();
        put_message(&mut framed, &response.encode_to_vec());
        Ok(self.responses.send_data(framed.into(), false)?)
    }

    /// Sends messages that have their prefixes, as fast as the client reads. Only one piece is copied at a time.
    pub async fn stream(&mut self, mut messages: &[u8], piece_bytes: usize) -> Result<(), Status> {
        while !messages.is_empty() {
            let capacity = self.capacity(messages.len().min(piece_bytes)).await?;
            let (piece, rest) = messages.split_at(capacity.min(messages.len()));
            self.responses.send_data(Bytes::copy_from_slice(piece), false)?;
            messages = rest;
        }
        Ok(())
    }

    /// Waits until some bytes may be sent, and returns how many.
    async fn capacity(&mut self, wanted: usize) -> Result<usize, Status> {
        self.responses.reserve_capacity(wanted);
        while self.responses.capacity() == 0 {
            let granted = timeout(STALL_TIMEOUT, poll_fn(|context| self.responses.poll_capacity(context))).await;
            self.is_blocked = granted.is_err();
            granted.ok().flatten().ok_or_else(Status::stalled)??;
        }
        Ok(self.responses.capacity())
    }

    /// Waits until the client cancels the call.
    pub async fn cancelled(&mut self) -> Status {
        let reset = poll_fn(|context| self.responses.poll_reset(context)).await;
        reset.map_or_else(Status::from, |reason| Status::new(Code::Cancelled, reason))
    }

    pub fn end(mut self, status: &Status) {
        if self.is_blocked {
            // Trailers would wait behind data that nobody reads.
            return self.responses.send_reset(h2::Reason::CANCEL);
        }
        // An error means that the client has gone.
        let _ = self.responses.send_trailers(trailers(status.code, &status.reason));
    }
}

fn decode<M: Message + Default>(message: &[u8]) -> Result<M, Status> {
    M::decode(message).map_err(|error| Status::new(Code::InvalidArgument, error))
}
