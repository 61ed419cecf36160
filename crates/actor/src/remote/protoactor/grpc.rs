//! As much of gRPC as `remote.Remoting` needs, directly on HTTP/2.
//!
//! ```text
//! a message:  | compressed: u8 | length: u32, big-endian | protobuf |
//! ```
//!
//! HTTP/2's flow control is the backpressure. A [`Reader`] opens the window only for what it has been asked to read,
//! and a [`Writer`] hands over only what the peer's window has room for.

use std::future::poll_fn;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use h2::client::SendRequest;
use h2::server::SendResponse;
use h2::{RecvStream, SendStream};
use http::{HeaderMap, HeaderValue, Request, Response, header};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use prost::Message;

pub(super) const RECEIVE: &str = "/remote.Remoting/Receive";
pub(super) const LIST_PROCESSES: &str = "/remote.Remoting/ListProcesses";
pub(super) const GET_DIAGNOSTICS: &str = "/remote.Remoting/GetProcessDiagnostics";

/// What a peer may send on a stream beyond what we have read.
pub(super) const WINDOW_BYTES: u32 = 1 << 20;
/// gRPC's headers take some 200 bytes.
pub(super) const HEADERS_BYTES_MAX: u32 = 16 << 10;
/// The longest greeting, or request of a single call.
pub(super) const SMALL_BYTES_MAX: usize = 1 << 20;
/// The longest batch that we read. Proto.Actor makes batches of 1,000 messages, whatever their size.
pub(super) const BATCH_BYTES_MAX: usize = 64 << 20;

const HEAD_BYTES: usize = 5;
const CONTENT_TYPE: HeaderValue = HeaderValue::from_static("application/grpc");

/// The codes of gRPC that we send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Code {
    Ok = 0,
    InvalidArgument = 3,
    NotFound = 5,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    Unimplemented = 12,
    Unavailable = 14,
}

/// How a call ends. The text is for the peer and for our log alike.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub(super) struct Status {
    pub code: Code,
    pub text: String,
}

impl Status {
    pub(super) const OK: Self = Self { code: Code::Ok, text: String::new() };

    pub(super) fn new(code: Code, text: impl ToString) -> Self {
        Self { code, text: text.to_string() }
    }

    pub(super) fn invalid(text: impl ToString) -> Self {
        Self::new(Code::InvalidArgument, text)
    }

    pub(super) fn unavailable(text: impl ToString) -> Self {
        Self::new(Code::Unavailable, text)
    }

    fn trailers(&self) -> HeaderMap {
        const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", HeaderValue::from(self.code as u16));
        if let Ok(text) = HeaderValue::try_from(utf8_percent_encode(&self.text, ESCAPED).to_string()) {
            trailers.insert("grpc-message", text);
        }
        trailers
    }

    /// The failure that the peer reports in these headers or trailers, if any.
    fn check(headers: &HeaderMap) -> Result<(), Self> {
        let text = |name| headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()));
        match text("grpc-status") {
            Some(code) if code != "0" => {
                Err(Self::unavailable(format!("gRPC status {code}: {}", text("grpc-message").unwrap_or_default())))
            }
            _ => Ok(()),
        }
    }
}

impl From<h2::Error> for Status {
    fn from(error: h2::Error) -> Self {
        Self::unavailable(error)
    }
}

pub(super) fn frame(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut bytes = Vec::with_capacity(HEAD_BYTES + length);
    bytes.put_u8(0);
    bytes.put_u32(length as u32);
    message.encode(&mut bytes).expect("a Vec has room for everything");
    bytes.into()
}

/// Takes the first message from what has arrived, if all of it has.
pub(super) fn unframe(arrived: &mut BytesMut, bytes_max: usize) -> Result<Option<Bytes>, Status> {
    let Some(&[compressed, ref length @ ..]) = arrived.first_chunk::<HEAD_BYTES>() else { return Ok(None) };
    let length = u32::from_be_bytes(*length) as usize;
    if compressed != 0 {
        return Err(Status::new(Code::Unimplemented, "compressed messages are not supported"));
    }
    if length > bytes_max {
        let text = format!("a message of {length} bytes is longer than the limit of {bytes_max}");
        return Err(Status::new(Code::ResourceExhausted, text));
    }
    if arrived.len() - HEAD_BYTES < length {
        return Ok(None);
    }
    arrived.advance(HEAD_BYTES);
    Ok(Some(arrived.split_to(length).freeze()))
}

pub(super) struct Reader {
    stream: RecvStream,
    arrived: BytesMut,
}

impl Reader {
    pub(super) fn new(stream: RecvStream) -> Self {
        Self { stream, arrived: BytesMut::new() }
    }

    /// The next message, or `None` if the peer has ended the stream in good order. Safe to cancel.
    pub(super) async fn next<M: Message + Default>(&mut self, bytes_max: usize) -> Result<Option<M>, Status> {
        loop {
            if let Some(message) = unframe(&mut self.arrived, bytes_max)? {
                return M::decode(message).map(Some).map_err(Status::invalid);
            }
            let Some(chunk) = self.stream.data().await.transpose()? else { break };
            self.stream.flow_control().release_capacity(chunk.len())?;
            self.arrived.extend_from_slice(&chunk);
        }
        Status::check(&self.stream.trailers().await?.unwrap_or_default())?;
        if self.arrived.is_empty() { Ok(None) } else { Err(Status::invalid("the stream ends inside a message")) }
    }

    /// The next message, which must be there.
    pub(super) async fn expect<M: Message + Default>(&mut self, bytes_max: usize) -> Result<M, Status> {
        self.next(bytes_max).await?.ok_or_else(|| Status::invalid("the stream ends without a message"))
    }
}

pub(super) struct Writer(SendStream<Bytes>);

impl Writer {
    /// Starts the answer to a call.
    pub(super) fn respond(mut call: SendResponse<Bytes>) -> Result<Self, Status> {
        let mut response = Response::new(());
        response.headers_mut().insert(header::CONTENT_TYPE, CONTENT_TYPE);
        Ok(Self(call.send_response(response, false)?))
    }

    /// Waits while the peer's window is closed.
    pub(super) async fn send(&mut self, message: &impl Message) -> Result<(), Status> {
        self.send_unless(message, std::future::pending).await
    }

    /// Like [`send`](Self::send), but each wait for the window fails if `stalled` ends first.
    pub(super) async fn send_unless<F: Future<Output = Status>>(
        &mut self,
        message: &impl Message,
        stalled: impl Fn() -> F,
    ) -> Result<(), Status> {
        let mut rest = frame(message);
        while !rest.is_empty() {
            self.0.reserve_capacity(rest.len());
            while self.0.capacity() == 0 {
                tokio::select! {
                    biased;
                    room = poll_fn(|cx| self.0.poll_capacity(cx)) => {
                        room.ok_or(Status::unavailable("the stream is closed"))??;
                    }
                    status = stalled() => return Err(status),
                }
            }
            self.0.send_data(rest.split_to(self.0.capacity().min(rest.len())), false)?;
        }
        Ok(())
    }

    /// Ends when the stream is reset or its connection is gone, even if the other direction is not being read.
    pub(super) async fn broken(&mut self) {
        poll_fn(|cx| self.0.poll_reset(cx)).await.ok();
    }

    /// Ends a request.
    pub(super) fn close(&mut self) -> Result<(), Status> {
        Ok(self.0.send_data(Bytes::new(), true)?)
    }

    /// Ends an answer. If the stream is broken, nobody is left to tell.
    pub(super) fn finish(mut self, status: &Status) {
        let _ = self.0.send_trailers(status.trailers());
    }
}

/// Calls a method with its first message. A server answers only after it has read that.
pub(super) async fn call(
    client: SendRequest<Bytes>,
    origin: &str,
    method: &str,
    first: &impl Message,
) -> Result<(Writer, Reader), Status> {
    let request = Request::post(format!("{origin}{method}"));
    let request = request.header(header::CONTENT_TYPE, CONTENT_TYPE).header(header::TE, "trailers");
    let request = request.body(()).map_err(Status::invalid)?;
    let (response, stream) = client.ready().await?.send_request(request, false)?;
    let mut writer = Writer(stream);
    writer.send(first).await?;
    if method != RECEIVE {
        writer.close()?;
    }
    let response = response.await?;
    if !response.status().is_success() {
        return Err(Status::unavailable(format!("HTTP status {}", response.status())));
    }
    Status::check(response.headers())?;
    Ok((writer, Reader::new(response.into_body())))
}
