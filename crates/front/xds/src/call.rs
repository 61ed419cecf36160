//! One call of gRPC, with messages in both directions.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use h2::server::SendResponse;
use h2::{RecvStream, SendStream};
use http::{Request, Response};
use prost::Message;
use quorate_grpc::{CONTENT_TYPE, Code, PREFIX_BYTES, put_message, trailers};
use quorate_protocol::{Caller, Denial, Refusal};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout, timeout_at};

/// The longest request. Envoy's first lists its extensions, which takes about 70 KB.
const MESSAGE_BYTES_MAX: usize = 1 << 20;
/// A request up to this size needs no share of [`ARRIVING_BYTES_MAX`], so large ones can't delay an acknowledgement.
const SMALL_BYTES_MAX: usize = 16 << 10;
/// How much the larger requests of all calls may take while they arrive.
pub(crate) const ARRIVING_BYTES_MAX: usize = 32 << 20;
/// How long a client may take to send a whole request, or to read a response.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest reason in a status, which may quote the request.
const REASON_CHARS_MAX: usize = 400;

/// Why a call ends.
pub(crate) struct Status {
    pub(crate) code: Code,
    pub(crate) reason: String,
}

impl Status {
    pub(crate) fn new(code: Code, reason: impl ToString) -> Self {
        Self { code, reason: reason.to_string().chars().take(REASON_CHARS_MAX).collect() }
    }

    fn stalled() -> Self {
        Self::new(Code::Cancelled, "the client has stalled")
    }
}

impl From<Refusal> for Status {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Denied(Denial::UnknownToken) => Self::new(Code::Unauthenticated, refusal),
            Refusal::Denied(Denial::Other(_)) => Self::new(Code::PermissionDenied, refusal),
            _ => Self::new(Code::Unavailable, refusal),
        }
    }
}

impl From<h2::Error> for Status {
    fn from(error: h2::Error) -> Self {
        Self::new(Code::Cancelled, error)
    }
}

pub(crate) struct Call {
    pub(crate) method: String,
    /// Without a token it is anonymous. The agent's default token doesn't apply, since schedulers pass this port on to
    /// their workloads.
    pub(crate) caller: Caller,
    requests: RecvStream,
    responses: SendStream<Bytes>,
    received: BytesMut,
    /// When the request that has begun must be complete.
    deadline: Option<Instant>,
    room: Arc<Semaphore>,
    share: Option<OwnedSemaphorePermit>,
}

impl Call {
    pub(crate) fn open(
        request: Request<RecvStream>,
        mut respond: SendResponse<Bytes>,
        room: Arc<Semaphore>,
    ) -> Result<Self, h2::Error> {
        let mut head = Response::new(());
        head.headers_mut().insert("content-type", http::HeaderValue::from_static(CONTENT_TYPE));
        let token = request.headers().get("x-consul-token").map(|it| String::from_utf8_lossy(it.as_bytes()));
        Ok(Self {
            method: request.uri().path().to_owned(),
            caller: Caller::with_token(&token.unwrap_or_default()),
            responses: respond.send_response(head, false)?,
            requests: request.into_body(),
            received: BytesMut::new(),
            deadline: Some(Instant::now() + STALL_TIMEOUT),
            room,
            share: None,
        })
    }

    /// The next request. Nothing is lost if this is cancelled.
    pub(crate) async fn receive<M: Message + Default>(&mut self) -> Result<M, Status> {
        self.receive_up_to(MESSAGE_BYTES_MAX).await
    }

    /// The next request of a caller whose token is not known yet.
    pub(crate) async fn receive_small<M: Message + Default>(&mut self) -> Result<M, Status> {
        self.receive_up_to(SMALL_BYTES_MAX).await
    }

    async fn receive_up_to<M: Message + Default>(&mut self, bytes_max: usize) -> Result<M, Status> {
        loop {
            let length = self.announced_length(bytes_max)?;
            if let Some(length) = length.filter(|length| self.received.len() >= PREFIX_BYTES + length) {
                let message = M::decode(&self.received[PREFIX_BYTES..][..length]);
                // A new buffer, so that an idle call holds none.
                self.received = BytesMut::from(&self.received[PREFIX_BYTES + length..]);
                self.deadline = None;
                self.share = None;
                return message.map_err(|error| Status::new(Code::InvalidArgument, error));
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
            self.share = self.room.clone().acquire_many_owned(length as u32).await.ok();
        }
        let piece =
            self.requests.data().await.ok_or_else(|| Status::new(Code::Cancelled, "the client has ended"))??;
        self.received.extend_from_slice(&piece);
        Ok(self.requests.flow_control().release_capacity(piece.len())?)
    }

    /// Sends a response, once the client has read most of the one before.
    pub(crate) async fn send(&mut self, response: &impl Message) -> Result<(), Status> {
        self.responses.reserve_capacity(1);
        while self.responses.capacity() == 0 {
            let room = timeout(STALL_TIMEOUT, poll_fn(|context| self.responses.poll_capacity(context))).await;
            room.ok().flatten().ok_or_else(Status::stalled)??;
        }
        let mut framed = Vec::new();
        put_message(&mut framed, &response.encode_to_vec());
        Ok(self.responses.send_data(framed.into(), false)?)
    }

    pub(crate) fn end(&mut self, status: &Status) {
        // An error means that the client has gone.
        let _ = self.responses.send_trailers(trailers(status.code, &status.reason));
    }
}
