//! The calling side of a yamux session. Each call has a stream to itself, which a later call may reuse.
//!
//! ```text
//! caller   SYN, with a window for the longest answer   request          request          FIN
//! server   ACK                                                  answer           answer       FIN
//! ```
//!
//! **Invariants**
//! - A stream is opened together with its first bytes, and is not reset before some of its answer has arrived. Consul
//!   accepts no other stream until it has read from this one, and hangs up if it can't.
//! - A stream is not closed before it is accepted. Consul would then never say that it has accepted it.
//! - No call is started while a ping is waiting for a sign of life, and a session begins with a ping. So calls to a
//!   server that refuses us or has fallen silent stay [unsent](Session::is_unsent), and can go elsewhere.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use quorate_base::account::{Charge, NoRoom};

use super::frame::{ACK, BATCH_BYTES, Chunk, FIN, FrameReader, Header, Kind, RST, SYN, StreamId, WINDOW_BYTES};
use super::stream::{Framing, Phase, Progress, Stream};

/// How many streams may wait to be accepted. Consul resets those beyond its backlog, which has this size.
pub(super) const UNACCEPTED_MAX: usize = 256;
/// How many streams are kept for later calls. A new stream costs a server about as much as a small read.
const IDLE_STREAMS_MAX: usize = 64;
/// How long they are kept. Some releases of Consul close them after 5 s, which would lose a call that is on its way.
pub(super) const STREAM_IDLE_MAX: Duration = Duration::from_secs(2);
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
    /// The session, or the stream, takes no more calls. Nothing was sent.
    Draining,
    /// Too many calls are in progress. Nothing was sent.
    Full,
    /// The server ended the stream.
    Reset,
    /// There is no room for the answer.
    TooLong,
    /// Its client holds too much already.
    NoRoom(NoRoom),
}

/// How a call ended.
pub type Outcome = Result<Vec<u8>, Failure>;

/// A session, as a machine to feed and drain. Times count from its start. An error ends it, and describes the server.
pub struct Session<F> {
    limits: Limits,
    reader: FrameReader,
    /// `None` once no more calls are taken.
    next_stream: Option<StreamId>,
    streams: BTreeMap<StreamId, Stream<F>>,
    unsent: BTreeSet<StreamId>,
    unaccepted: BTreeSet<StreamId>,
    /// The streams that have more to send and room in their windows, in the order of their turns.
    sendable: VecDeque<StreamId>,
    /// The streams without a call, and when each expires. The oldest is first.
    idle: VecDeque<(StreamId, Duration)>,
    buffered_bytes: usize,
    outcomes: VecDeque<(StreamId, Outcome)>,
    /// Frames that end streams, at most two for each.
    endings: Vec<Header>,
    /// The next ping to send.
    ping: Option<Header>,
    /// The answer to the server's latest ping. It sends one at a time.
    pong: Option<Header>,
    heard_at: Duration,
    /// When the server was pinged, if it has been silent since.
    pinged_at: Option<Duration>,
}

impl<F: Framing> Session<F> {
    /// A session on a new connection.
    pub fn new(limits: Limits) -> Self {
        let mut session = Self {
            limits,
            reader: FrameReader::default(),
            next_stream: Some(1),
            streams: BTreeMap::new(),
            unsent: BTreeSet::new(),
            unaccepted: BTreeSet::new(),
            sendable: VecDeque::new(),
            idle: VecDeque::new(),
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

    /// Starts a call, which has its stream until it is [released](Session::release). The request must not be empty.
    pub fn call(&mut self, now: Duration, request: Vec<u8>) -> Result<StreamId, Failure> {
        let new = self.next_stream.ok_or(Failure::Draining)?;
        self.expire_streams(now);
        let id = match self.idle.pop_back() {
            Some((id, _)) => id,
            None if self.streams.len() >= self.limits.calls_max => return Err(Failure::Full),
            None => {
                self.next_stream = new.checked_add(2);
                new
            }
        };
        self.streams.entry(id).or_default().begin(request);
        self.unsent.insert(id);
        Ok(id)
    }

    /// Has the answer of a call charged until it is complete.
    pub fn charge(&mut self, id: StreamId, charge: Charge) {
        if let Some(stream) = self.streams.get_mut(&id) {
            stream.charge = Some(charge);
        }
    }

    /// Ends a call, once, whether it has an outcome or not. Consul can't cancel one, so a request that has begun is
    /// completed, and its answer discarded.
    pub fn release(&mut self, now: Duration, id: StreamId) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        if stream.is_sending() {
            stream.phase = Phase::Abandoned;
        } else if stream.phase == Phase::Answered && self.idle.len() < IDLE_STREAMS_MAX {
            self.idle.push_back((id, now + STREAM_IDLE_MAX));
        } else {
            self.close(id);
            self.remove(id);
        }
    }

    /// Whether none of a call has been handed out for sending.
    pub fn is_unsent(&self, stream: StreamId) -> bool {
        self.unsent.contains(&stream)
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
        self.idle.front().map_or(Duration::MAX, |(_, expiry)| *expiry).min(self.silence_deadline())
    }

    /// Does what is due.
    pub fn handle_timeout(&mut self, now: Duration) -> Result<(), &'static str> {
        self.expire_streams(now);
        if now < self.silence_deadline() {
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

    fn silence_deadline(&self) -> Duration {
        self.pinged_at.map_or(self.heard_at + PING_AFTER, |at| at + PING_TIMEOUT)
    }
}

/// Sending.
impl<F: Framing> Session<F> {
    /// Appends the next bytes to send, if there are any.
    pub fn poll_output(&mut self, out: &mut Vec<u8>) {
        for header in self.ping.take().into_iter().chain(self.pong.take()).chain(self.endings.drain(..)) {
            header.put(out);
        }
        while out.len() < BATCH_BYTES {
            let turns = [self.sendable.pop_front(), self.start_next(out)];
            if turns == [None, None] {
                return;
            }
            turns.into_iter().flatten().for_each(|stream| self.send_some(stream, out));
        }
    }

    fn start_next(&mut self, out: &mut Vec<u8>) -> Option<StreamId> {
        if self.pinged_at.is_some() || self.unaccepted.len() >= UNACCEPTED_MAX {
            return None;
        }
        let id = self.unsent.pop_first()?;
        let stream = self.streams.get_mut(&id)?;
        stream.phase = Phase::Waiting;
        if !stream.is_open {
            // This is on top of the initial window, so an answer that is too long shows itself instead of stalling.
            Header { kind: Kind::Window, flags: SYN, stream: id, length: self.limits.answer_bytes_max }.put(out);
            (stream.is_open, stream.window_bytes) = (true, WINDOW_BYTES);
            self.unaccepted.insert(id);
        }
        Some(id)
    }

    fn send_some(&mut self, id: StreamId, out: &mut Vec<u8>) {
        let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.can_send()) else { return };
        stream.send(id, out);
        if stream.can_send() {
            self.sendable.push_back(id);
        } else if stream.phase == Phase::Abandoned && !stream.is_sending() {
            self.close(id);
            self.remove(id);
        }
    }
}

/// Receiving.
impl<F: Framing> Session<F> {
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
        let id = header.stream;
        if header.has(SYN) {
            return Err("it opened a stream");
        }
        if self.unaccepted.remove(&id) && !self.streams.contains_key(&id) && !header.has(RST) {
            // Its call was abandoned in the meantime.
            self.endings.push(ending(id, FIN));
        }
        if header.kind == Kind::Window {
            self.widen(id, header.length);
        } else if !body.is_empty() {
            self.append(id, body)?;
        }
        if !is_last {
            return Ok(());
        }
        if header.has(RST) {
            self.end(id, Some(Failure::Reset));
        } else if header.has(FIN) {
            self.close(id);
            self.end(id, None);
        } else if !body.is_empty() {
            self.check_answer(id);
        }
        Ok(())
    }

    fn widen(&mut self, id: StreamId, bytes: u32) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        let was_blocked = stream.window_bytes == 0;
        stream.window_bytes = stream.window_bytes.saturating_add(bytes as usize);
        if was_blocked && stream.can_send() {
            self.sendable.push_back(id);
        }
    }

    fn append(&mut self, id: StreamId, body: &[u8]) -> Result<(), &'static str> {
        let Some(stream) = self.streams.get_mut(&id) else { return Ok(()) };
        let has_room = stream.answer.len() + body.len() <= self.limits.answer_bytes_max as usize
            && self.buffered_bytes + body.len() <= self.limits.buffered_bytes_max;
        let received = match stream.phase {
            Phase::Unsent | Phase::Answered => return Err("it answered a call that was not made"),
            Phase::Abandoned => return Ok(()),
            Phase::Waiting if has_room => stream.receive(body).map_err(Failure::NoRoom),
            Phase::Waiting => Err(Failure::TooLong),
        };
        match received {
            Ok(()) => self.buffered_bytes += body.len(),
            Err(failure) => {
                self.endings.push(ending(id, RST));
                self.end(id, Some(failure));
            }
        }
        Ok(())
    }

    fn check_answer(&mut self, id: StreamId) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        match stream.progress() {
            Progress::Incomplete => {}
            Progress::UntilClosed => self.close(id),
            Progress::Complete => {
                (stream.phase, stream.charge) = (Phase::Answered, None);
                self.buffered_bytes -= stream.answer.len();
                self.outcomes.push_back((id, Ok(std::mem::take(&mut stream.answer))));
            }
        }
    }
}

/// Ending streams.
impl<F: Framing> Session<F> {
    /// Tells the server that nothing more will be sent, or leaves that until it accepts the stream.
    fn close(&mut self, id: StreamId) {
        let was_open = self.streams.get_mut(&id).is_some_and(|stream| std::mem::take(&mut stream.is_open));
        if was_open && !self.unaccepted.contains(&id) {
            self.endings.push(ending(id, FIN));
        }
    }

    /// Forgets a stream. Whatever still arrives on it is discarded.
    fn remove(&mut self, id: StreamId) -> Option<Stream<F>> {
        self.unsent.remove(&id);
        self.idle.retain(|(idle, _)| *idle != id);
        self.streams.remove(&id).inspect(|stream| self.buffered_bytes -= stream.answer.len())
    }

    /// Forgets a stream, and reports the outcome of its call if that is still pending.
    fn end(&mut self, id: StreamId, failure: Option<Failure>) {
        let Some(stream) = self.remove(id) else { return };
        let outcome = match (stream.phase, failure) {
            (Phase::Abandoned | Phase::Answered, _) => return,
            (Phase::Unsent, _) => Err(Failure::Draining),
            (Phase::Waiting, Some(failure)) => Err(failure),
            (Phase::Waiting, None) if stream.answer.is_empty() => Err(Failure::Reset),
            (Phase::Waiting, None) => Ok(stream.answer),
        };
        self.outcomes.push_back((id, outcome));
    }

    fn expire_streams(&mut self, now: Duration) {
        while let Some(&(id, _)) = self.idle.front().filter(|(_, expiry)| *expiry <= now) {
            self.close(id);
            self.remove(id);
        }
    }

    fn drain(&mut self) {
        self.next_stream = None;
        while let Some(id) = self.unsent.pop_first() {
            self.close(id);
            self.end(id, None);
        }
    }
}

fn ending(stream: StreamId, flags: u16) -> Header {
    Header { kind: Kind::Window, flags, stream, length: 0 }
}
