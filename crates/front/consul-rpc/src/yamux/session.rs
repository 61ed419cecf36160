//! The calling side of a yamux session. Each call has its own stream: a request goes out, and an answer comes back.
//!
//! ```text
//! caller   SYN, with a window for the whole answer   request   FIN
//! server   ACK                                       answer    FIN
//! ```
//!
//! **Invariants**
//! - A stream is opened together with its first bytes, and is not reset before some of its answer has arrived. Consul
//!   accepts no other stream until it has read from this one, and hangs up if it can't.
//! - No stream is opened while a ping is waiting for a sign of life, and a session begins with a ping. So calls to a
//!   server that refuses us or has fallen silent stay [unsent](Session::is_unsent), and can go elsewhere.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::frame::{ACK, Chunk, FIN, FrameReader, Header, Kind, RST, SYN, StreamId};

/// How much each side may send on a new stream, by the specification.
pub(super) const WINDOW_BYTES: usize = 256 << 10;
/// How many streams may wait to be accepted. Consul resets those beyond its backlog, which has this size.
pub(super) const UNACCEPTED_MAX: usize = 256;
/// The longest body that is sent. Long requests take turns with others after each.
const BODY_BYTES_MAX: usize = 16 << 10;
/// About how much is handed out for one write. A ping waits behind no more than this.
const BATCH_BYTES: usize = 64 << 10;
/// A server is pinged after this much silence.
pub(super) const PING_AFTER: Duration = Duration::from_secs(3);
/// It is given up after this much more. Together they stay below the 10 s that holders of locks usually have.
pub(super) const PING_TIMEOUT: Duration = Duration::from_secs(3);

/// What a session may hold.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The most calls in progress.
    pub calls_max: usize,
    /// The longest answer.
    pub answer_bytes_max: u32,
    /// The most bytes in all incomplete answers together.
    pub buffered_bytes_max: usize,
}

/// Why a call has no answer, although its session goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The session takes no more calls. Nothing was sent.
    Draining,
    /// Too many calls are in progress. Nothing was sent.
    Full,
    /// The server ended the stream.
    Reset,
    /// There is no room for the answer.
    TooLong,
}

/// How a call ended.
pub type Outcome = Result<Vec<u8>, Failure>;

/// A request on an open stream.
struct Outgoing {
    request: Vec<u8>,
    sent_bytes: usize,
    window_bytes: usize,
}

/// A session, as a machine to feed and drain. Times count from its start. An error ends it, and describes the server.
pub struct Session {
    limits: Limits,
    reader: FrameReader,
    /// `None` once no more calls are taken.
    next_stream: Option<StreamId>,
    /// The requests whose streams are not open yet.
    unopened: BTreeMap<StreamId, Vec<u8>>,
    unaccepted: BTreeSet<StreamId>,
    outgoing: BTreeMap<StreamId, Outgoing>,
    /// Those of `outgoing` that have room in their windows, in the order of their turns.
    sendable: VecDeque<StreamId>,
    /// What has arrived for each call that is still wanted.
    answers: BTreeMap<StreamId, Vec<u8>>,
    buffered_bytes: usize,
    outcomes: VecDeque<(StreamId, Outcome)>,
    /// Frames that end streams early, at most one for each.
    endings: Vec<Header>,
    /// The next ping to send.
    ping: Option<Header>,
    /// The answer to the server's latest ping. It sends one at a time.
    pong: Option<Header>,
    heard_at: Duration,
    /// When the server was pinged, if it has been silent since.
    pinged_at: Option<Duration>,
}

impl Session {
    /// A session on a new connection.
    pub fn new(limits: Limits) -> Self {
        let mut session = Self {
            limits,
            reader: FrameReader::default(),
            next_stream: Some(1),
            unopened: BTreeMap::new(),
            unaccepted: BTreeSet::new(),
            outgoing: BTreeMap::new(),
            sendable: VecDeque::new(),
            answers: BTreeMap::new(),
            buffered_bytes: 0,
            outcomes: VecDeque::new(),
            endings: Vec::new(),
            ping: None,
            pong: None,
            heard_at: Duration::ZERO,
            pinged_at: None,
        };
        session.probe(Duration::ZERO);
        session
    }

    /// Starts a call. The request must not be empty.
    pub fn call(&mut self, request: Vec<u8>) -> Result<StreamId, Failure> {
        let stream = self.next_stream.ok_or(Failure::Draining)?;
        if self.answers.len().max(self.outgoing.len()) >= self.limits.calls_max {
            return Err(Failure::Full);
        }
        self.next_stream = stream.checked_add(2);
        self.unopened.insert(stream, request);
        self.answers.insert(stream, Vec::new());
        Ok(stream)
    }

    /// Gives up a call. Consul can't cancel one, so a request that has begun is completed, and its answer discarded.
    pub fn abandon(&mut self, stream: StreamId) {
        self.unopened.remove(&stream);
        self.take_answer(stream);
    }

    /// Whether none of a call has been handed out for sending.
    pub fn is_unsent(&self, stream: StreamId) -> bool {
        self.unopened.contains_key(&stream)
    }

    /// Whether new calls need a new session.
    pub fn is_draining(&self) -> bool {
        self.next_stream.is_none()
    }

    /// Pings the server, unless a ping is waiting already.
    pub fn probe(&mut self, now: Duration) {
        if self.pinged_at.is_none() {
            self.pinged_at = Some(now);
            self.ping = Some(Header { kind: Kind::Ping, flags: SYN, stream: 0, length: 0 });
        }
    }

    /// When to call [`Session::handle_timeout`].
    pub fn poll_timeout(&self) -> Duration {
        self.pinged_at.map_or(self.heard_at + PING_AFTER, |at| at + PING_TIMEOUT)
    }

    /// Does what is due.
    pub fn handle_timeout(&mut self, now: Duration) -> Result<(), &'static str> {
        if now < self.poll_timeout() {
            return Ok(());
        }
        if self.pinged_at.is_some() {
            return Err("it did not answer a ping");
        }
        self.probe(now);
        Ok(())
    }

    /// The next call that has ended.
    pub fn poll_outcome(&mut self) -> Option<(StreamId, Outcome)> {
        self.outcomes.pop_front()
    }
}

/// Sending.
impl Session {
    /// Appends the next bytes to send, if there are any.
    pub fn poll_output(&mut self, out: &mut Vec<u8>) {
        for header in self.ping.take().into_iter().chain(self.pong.take()).chain(self.endings.drain(..)) {
            header.put(out);
        }
        while out.len() < BATCH_BYTES {
            let turns = [self.sendable.pop_front(), self.open_next(out)];
            if turns == [None, None] {
                return;
            }
            turns.into_iter().flatten().for_each(|stream| self.send_some(stream, out));
        }
    }

    fn open_next(&mut self, out: &mut Vec<u8>) -> Option<StreamId> {
        if self.pinged_at.is_some() || self.unaccepted.len() >= UNACCEPTED_MAX {
            return None;
        }
        let (stream, request) = self.unopened.pop_first()?;
        // This is on top of the initial window, so an answer that is too long shows itself instead of stalling.
        Header { kind: Kind::Window, flags: SYN, stream, length: self.limits.answer_bytes_max }.put(out);
        self.unaccepted.insert(stream);
        self.outgoing.insert(stream, Outgoing { request, sent_bytes: 0, window_bytes: WINDOW_BYTES });
        Some(stream)
    }

    fn send_some(&mut self, stream: StreamId, out: &mut Vec<u8>) {
        let Some(outgoing) = self.outgoing.get_mut(&stream) else { return };
        let rest = &outgoing.request[outgoing.sent_bytes..];
        let length = rest.len().min(outgoing.window_bytes).min(BODY_BYTES_MAX);
        Header { kind: Kind::Data, flags: 0, stream, length: length as u32 }.put(out);
        out.extend_from_slice(&rest[..length]);
        outgoing.sent_bytes += length;
        outgoing.window_bytes -= length;
        if length == rest.len() {
            // In a frame of its own, because Consul acts on a frame's flags before it reads the body.
            ending(stream, FIN).put(out);
            self.outgoing.remove(&stream);
        } else if outgoing.window_bytes > 0 {
            self.sendable.push_back(stream);
        }
    }
}

/// Receiving.
impl Session {
    /// Takes bytes that have arrived.
    pub fn handle_input(&mut self, now: Duration, mut input: &[u8]) -> Result<(), &'static str> {
        while let Some(chunk @ Chunk { header, .. }) = self.reader.next(&mut input)? {
            (self.heard_at, self.pinged_at) = (now, None);
            match header.kind {
                Kind::Data | Kind::Window => self.handle_stream(chunk)?,
                Kind::Ping if header.has(SYN) => self.pong = Some(Header { flags: ACK, ..header }),
                Kind::Ping => {}
                Kind::GoAway if header.length == 0 => self.drain(),
                Kind::GoAway => return Err("it ended the session with an error"),
            }
        }
        Ok(())
    }

    fn handle_stream(&mut self, Chunk { header, body, is_last }: Chunk<'_>) -> Result<(), &'static str> {
        let stream = header.stream;
        if header.has(SYN) || self.is_unsent(stream) {
            return Err("it used a stream that this agent has not opened");
        }
        self.unaccepted.remove(&stream);
        match header.kind {
            Kind::Window => self.widen(stream, header.length),
            _ => self.append(stream, body),
        }
        if is_last && header.has(RST) {
            self.fail(stream, Failure::Reset);
        } else if is_last && header.has(FIN) {
            self.finish(stream);
        }
        Ok(())
    }

    fn widen(&mut self, stream: StreamId, bytes: u32) {
        let Some(outgoing) = self.outgoing.get_mut(&stream) else { return };
        if outgoing.window_bytes == 0 && bytes > 0 {
            self.sendable.push_back(stream);
        }
        outgoing.window_bytes = outgoing.window_bytes.saturating_add(bytes as usize);
    }

    fn append(&mut self, stream: StreamId, body: &[u8]) {
        let Some(answer) = self.answers.get_mut(&stream) else { return };
        if answer.len() + body.len() > self.limits.answer_bytes_max as usize
            || self.buffered_bytes + body.len() > self.limits.buffered_bytes_max
        {
            self.endings.push(ending(stream, RST));
            return self.fail(stream, Failure::TooLong);
        }
        answer.extend_from_slice(body);
        self.buffered_bytes += body.len();
    }

    fn finish(&mut self, stream: StreamId) {
        // A server that can't decode a request answers without reading the rest.
        if self.outgoing.remove(&stream).is_some() {
            self.endings.push(ending(stream, FIN));
        }
        if let Some(answer) = self.take_answer(stream) {
            self.outcomes.push_back((stream, if answer.is_empty() { Err(Failure::Reset) } else { Ok(answer) }));
        }
    }

    fn fail(&mut self, stream: StreamId, failure: Failure) {
        self.outgoing.remove(&stream);
        if self.take_answer(stream).is_some() {
            self.outcomes.push_back((stream, Err(failure)));
        }
    }

    fn drain(&mut self) {
        self.next_stream = None;
        while let Some((stream, _)) = self.unopened.pop_first() {
            self.fail(stream, Failure::Draining);
        }
    }

    fn take_answer(&mut self, stream: StreamId) -> Option<Vec<u8>> {
        self.answers.remove(&stream).inspect(|answer| self.buffered_bytes -= answer.len())
    }
}

fn ending(stream: StreamId, flags: u16) -> Header {
    Header { kind: Kind::Window, flags, stream, length: 0 }
}
