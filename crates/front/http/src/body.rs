//! The body of a request on its way in, and how fast it has to arrive.
//!
//! Many handlers ignore the body, or refuse it halfway. Over HTTP/1.1 it still has to be read: the next request comes
//! after it on the same connection. So what a handler leaves goes back to the connection ([`Unread`]), which reads and
//! discards it before it answers. Without that, a client that sends head and body in two packets, as Python's
//! `http.client` does, finds its connection closed after an answer that did not say so.

use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body as _, Incoming};
use hyper::header::EXPECT;
use hyper::{Request, StatusCode};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::reply::Refused;
use crate::settings::Settings;

/// The body of a request as its handler reads it.
pub(crate) struct RequestBody {
    state: State,
    /// Whether the client sends it only after a `100 Continue`. Hyper sends that when the body is first read.
    awaits_continue: bool,
    /// Where the connection gets what is left; `None` if that can't be read.
    rest: Option<oneshot::Sender<Option<Incoming>>>,
}

enum State {
    Open(Incoming),
    /// All of it has been read.
    Ended,
    /// It ended early, or was too slow.
    Lost,
}

impl RequestBody {
    /// The body of a request over HTTP/2. Each request has a stream of its own, so the rest need not be read.
    pub(crate) fn new(incoming: Incoming) -> Self {
        Self { state: State::Open(incoming), awaits_continue: false, rest: None }
    }

    /// Whether all of it has been read.
    pub(crate) fn is_at_end(&self) -> bool {
        match &self.state {
            State::Open(incoming) => incoming.is_end_stream(),
            State::Ended => true,
            State::Lost => false,
        }
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        let Some(sender) = self.rest.take().filter(|_| !self.is_at_end()) else { return };
        let rest = match std::mem::replace(&mut self.state, State::Ended) {
            State::Open(incoming) if !self.awaits_continue => Some(incoming),
            _ => None,
        };
        // The receiver is gone if the connection has ended.
        let _ = sender.send(rest);
    }
}

/// What a handler leaves of a request's body; empty if the request has none.
pub(crate) struct Unread(Option<oneshot::Receiver<Option<Incoming>>>);

impl Unread {
    /// Separates a request from what its handler will leave.
    pub(crate) fn of(request: Request<Incoming>) -> (Request<RequestBody>, Self) {
        if request.body().is_end_stream() {
            return (request.map(RequestBody::new), Self(None));
        }
        let (sender, receiver) = oneshot::channel();
        let awaits_continue = request.headers().contains_key(EXPECT);
        let body = |incoming| RequestBody { state: State::Open(incoming), awaits_continue, rest: Some(sender) };
        (request.map(body), Self(Some(receiver)))
    }

    /// Reads and discards what has been left so far. Returns whether the connection can serve another request.
    pub(crate) async fn discard(&mut self, settings: &Settings) -> bool {
        match self.0.as_mut().and_then(|rest| rest.try_recv().ok()) {
            None => true,
            Some(None) => false,
            Some(Some(incoming)) => discard(RequestBody::new(incoming), settings).await,
        }
    }
}

/// Reads a body to its end; false if it is too long or too slow for that.
async fn discard(mut body: RequestBody, settings: &Settings) -> bool {
    // A client that sends even more is disconnected.
    const BYTES_MAX: usize = 256 << 20;
    let mut pace = Pace::new(settings.stall_timeout).within(settings.read_timeout);
    let mut bytes = 0;
    while bytes < BYTES_MAX {
        match pace.next_piece(&mut body).await {
            Ok(Some(piece)) => bytes += piece.len(),
            Ok(None) => return true,
            Err(_) => return false,
        }
    }
    false
}

/// The least a client has to send of a body per second. It may fall short of that by [`Pace::stall_timeout`].
/// Otherwise a byte now and then would hold memory for as long as the client likes.
const BYTES_PER_SECOND_MIN: u64 = 16 << 10;

/// The minimum transfer rate for an archive. At this rate, 100 MB take less than half an hour.
const ARCHIVE_BYTES_PER_SECOND_MIN: u64 = 64 << 10;

/// How fast a body arrives, or is read by the client.
pub(crate) struct Pace {
    started: Instant,
    deadline: Instant,
    bytes: u64,
    bytes_per_second_min: u64,
    /// How long the transfer may stall.
    stall_timeout: Duration,
    /// How long all of it may take.
    timeout: Option<Duration>,
}

impl Pace {
    pub(crate) fn new(stall_timeout: Duration) -> Self {
        let started = Instant::now();
        Self {
            started,
            deadline: started + stall_timeout,
            bytes: 0,
            bytes_per_second_min: BYTES_PER_SECOND_MIN,
            stall_timeout,
            timeout: None,
        }
    }

    pub(crate) fn of_archive(stall_timeout: Duration) -> Self {
        Self { bytes_per_second_min: ARCHIVE_BYTES_PER_SECOND_MIN, ..Self::new(stall_timeout) }
    }

    /// Sets a timeout for the whole transfer.
    pub(crate) fn within(self, timeout: Option<Duration>) -> Self {
        Self { timeout, ..self }
    }

    /// Counts a piece. A fast start earns no time for later.
    pub(crate) fn add(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
        self.extend(Duration::from_secs_f64(bytes as f64 / self.bytes_per_second_min as f64));
    }

    /// Gives the client more time, for example as much as it had to wait for the server.
    pub(crate) fn extend(&mut self, time: Duration) {
        self.deadline = (self.deadline + time).min(Instant::now() + self.stall_timeout);
    }

    /// When the next piece must have arrived.
    pub(crate) fn deadline(&self) -> Instant {
        self.timeout.map_or(self.deadline, |timeout| self.deadline.min(self.started + timeout))
    }

    /// The next piece of a body; `None` at its end.
    pub(crate) async fn next_piece(&mut self, body: &mut RequestBody) -> Result<Option<Bytes>, Refused> {
        let State::Open(incoming) = &mut body.state else { return Ok(None) };
        body.awaits_continue = false;
        let mut incoming = std::pin::Pin::new(incoming);
        let (state, outcome) = loop {
            let frame = std::future::poll_fn(|cx| incoming.as_mut().poll_frame(cx));
            match tokio::time::timeout_at(self.deadline(), frame).await {
                Ok(None) => break (State::Ended, Ok(None)),
                Ok(Some(Ok(frame))) => {
                    if let Ok(data) = frame.into_data() {
                        self.add(data.len());
                        return Ok(Some(data));
                    }
                }
                Ok(Some(Err(error))) => {
                    let text = format!("the request's body ended early: {error}");
                    break (State::Lost, Err(Refused::bad_request(text)));
                }
                Err(_) => break (State::Lost, Err(self.too_slow())),
            }
        };
        body.state = state;
        outcome
    }

    fn too_slow(&self) -> Refused {
        if let Some(timeout) = self.timeout.filter(|timeout| self.started.elapsed() >= *timeout) {
            let text = format!("the request's body did not arrive within http_config.read_timeout ({timeout:?})");
            return Refused { status: StatusCode::REQUEST_TIMEOUT, text: text.into() };
        }
        let Self { started, bytes, bytes_per_second_min, .. } = self;
        let text = format!(
            "the request's body arrives too slowly: {bytes} bytes in {} s; after {} s it must be at least \
             {bytes_per_second_min} per second",
            started.elapsed().as_secs(),
            self.stall_timeout.as_secs()
        );
        Refused { status: StatusCode::REQUEST_TIMEOUT, text: text.into() }
    }
}
