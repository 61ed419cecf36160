//! The accepting side of a yamux session. Each stream carries one call at a time.
//!
//! **Invariants**
//! - An idle stream is never closed from here. Consul keeps it for a later call, which would then fail.
//! - A request that is refused is still read to its end, because Consul reads no answer before it has sent all.
//! - Whatever is held is charged to the caller, and a transfer that stalls is ended.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes};
use quorate_base::account::Charge;

use super::frame::{
    ACK, BATCH_BYTES, BODY_BYTES_MAX, Chunk, FIN, FrameReader, Header, Kind, RST, SYN, StreamId, WINDOW_BYTES,
};
use crate::request::{Budget, Request, Unread};

/// What an open stream is charged: its state, and room for a refusal.
const STREAM_BYTES: usize = 512;
/// While this many frames without a body wait to be sent, no more input is wanted.
const SIGNALS_MAX: usize = 1_024;
/// How long a caller may be silent. Consul pings every 30 s.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(75);
/// How long a request may take to arrive, and an answer to be read. Consul gives up on a call after half of that.
pub(crate) const TRANSFER_MAX: Duration = Duration::from_secs(120);

/// What has happened on a stream.
pub enum Event {
    /// A request has arrived or was refused. Either needs an [answer](Answerer::answer).
    Called(Result<Request, Unread>),
    /// That answer is no longer wanted.
    Abandoned,
}

/// An encoded answer.
pub struct Answer {
    /// Its header and its result.
    pub bytes: bytes::buf::Chain<Bytes, Bytes>,
    /// What pays for them until they are sent.
    pub charge: Option<Charge>,
}

/// Where the latest call of a stream stands. A transfer has a deadline.
enum Phase {
    Idle,
    Receiving(Box<Request>, Duration),
    Working,
    Sending(Box<Answer>, Duration),
}

struct Stream {
    phase: Phase,
    /// Whether a request was refused, so that all further bytes are discarded.
    is_spoiled: bool,
    /// How much may be sent.
    window_bytes: usize,
    /// How much has arrived since the caller's window was last widened.
    received_bytes: usize,
    _charge: Charge,
}

/// A session, as a machine to feed and drain. Times count from its start. An error ends it, and describes the caller.
pub struct Answerer {
    budget: Budget,
    reader: FrameReader,
    /// Whether the next chunk continues a frame.
    is_within_frame: bool,
    streams: BTreeMap<StreamId, Stream>,
    /// The streams that have more to send and room in their windows, in the order of their turns.
    sendable: VecDeque<StreamId>,
    /// The frames without a body that are to be sent.
    signals: Vec<Header>,
    events: VecDeque<(StreamId, Event)>,
    heard_at: Duration,
}

impl Answerer {
    /// A session on a new connection.
    pub fn new(budget: Budget) -> Self {
        Self {
            budget,
            reader: FrameReader::default(),
            is_within_frame: false,
            streams: BTreeMap::new(),
            sendable: VecDeque::new(),
            signals: Vec::new(),
            events: VecDeque::new(),
            heard_at: Duration::ZERO,
        }
    }

    /// The next event. All must be taken before a call is answered, since a caller may reuse the id of a stream.
    pub fn poll_event(&mut self) -> Option<(StreamId, Event)> {
        self.events.pop_front()
    }

    /// Ends what is overdue. To be called every few seconds.
    pub fn handle_timeout(&mut self, now: Duration) -> Result<(), &'static str> {
        if now >= self.heard_at + SILENCE_MAX {
            return Err("it fell silent");
        }
        let overdue = self.streams.iter().filter_map(|(id, stream)| match stream.phase {
            Phase::Receiving(_, deadline) | Phase::Sending(_, deadline) => (deadline <= now).then_some(*id),
            Phase::Idle | Phase::Working => None,
        });
        for id in overdue.collect::<Vec<_>>() {
            self.remove(id);
            self.signal(id, RST, 0);
        }
        Ok(())
    }

    /// Whether no call is in progress.
    pub fn is_idle(&self) -> bool {
        self.streams.values().all(|stream| matches!(stream.phase, Phase::Idle))
    }

    pub(crate) fn set_budget(&mut self, budget: Budget) {
        self.budget = budget;
    }

    /// Forgets a stream, and returns whether it was open. Whatever still arrives on it is discarded.
    fn remove(&mut self, id: StreamId) -> bool {
        let Some(stream) = self.streams.remove(&id) else { return false };
        match stream.phase {
            Phase::Working => self.events.push_back((id, Event::Abandoned)),
            Phase::Sending(..) => self.sendable.retain(|sendable| *sendable != id),
            Phase::Idle | Phase::Receiving(..) => {}
        }
        true
    }
}

/// Sending.
impl Answerer {
    /// Answers the call of a stream, unless it was abandoned.
    pub fn answer(&mut self, now: Duration, id: StreamId, answer: Answer) {
        let Some(stream @ Stream { phase: Phase::Working, .. }) = self.streams.get_mut(&id) else { return };
        stream.phase = Phase::Sending(Box::new(answer), now + TRANSFER_MAX);
        if stream.window_bytes > 0 {
            self.sendable.push_back(id);
        }
    }

    /// Appends the next bytes to send, if there are any.
    pub fn poll_output(&mut self, out: &mut Vec<u8>) {
        self.signals.drain(..).for_each(|header| header.put(out));
        while out.len() < BATCH_BYTES
            && let Some(id) = self.sendable.pop_front()
        {
            self.send_some(id, out);
        }
    }

    fn send_some(&mut self, id: StreamId, out: &mut Vec<u8>) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        let Phase::Sending(answer, _) = &mut stream.phase else { return };
        let length = answer.bytes.remaining().min(stream.window_bytes).min(BODY_BYTES_MAX);
        Header { kind: Kind::Data, flags: 0, stream: id, length: length as u32 }.put(out);
        out.put((&mut answer.bytes).take(length));
        stream.window_bytes -= length;
        if !answer.bytes.has_remaining() {
            stream.phase = Phase::Idle;
        } else if stream.window_bytes > 0 {
            self.sendable.push_back(id);
        }
    }

    fn signal(&mut self, stream: StreamId, flags: u16, length: u32) {
        self.signals.push(Header { kind: Kind::Window, flags, stream, length });
    }
}

/// Receiving.
impl Answerer {
    /// Whether to read on. A caller that reads nothing must not make acknowledgements pile up.
    pub fn wants_input(&self) -> bool {
        self.signals.len() < SIGNALS_MAX
    }

    /// Takes bytes that have arrived.
    pub fn handle_input(&mut self, now: Duration, mut input: &[u8]) -> Result<(), &'static str> {
        while let Some(chunk @ Chunk { header, .. }) = self.reader.next(&mut input)? {
            self.heard_at = now;
            match header.kind {
                Kind::Data | Kind::Window => self.handle_stream(now, chunk)?,
                Kind::Ping if header.has(SYN) => self.signals.push(Header { flags: ACK, ..header }),
                Kind::GoAway if header.length != 0 => return Err("it ended the session with an error"),
                // This side neither pings nor opens streams.
                Kind::Ping | Kind::GoAway => {}
            }
            self.is_within_frame = !chunk.is_last;
        }
        Ok(())
    }

    fn handle_stream(&mut self, now: Duration, Chunk { header, body, is_last }: Chunk<'_>) -> Result<(), &'static str> {
        let id = header.stream;
        if header.has(SYN) && !self.is_within_frame {
            self.open(id)?;
        }
        if header.kind == Kind::Window {
            self.widen(id, header.length);
        } else if header.length as usize > WINDOW_BYTES {
            return Err("it sent more than its window allows");
        } else if !body.is_empty() {
            self.receive(now, id, body)?;
            self.replenish(id, body.len());
        }
        // Consul reads nothing more from a stream that it has closed.
        if is_last && header.has(FIN | RST) && self.remove(id) && !header.has(RST) {
            self.signal(id, FIN, 0);
        }
        Ok(())
    }

    fn open(&mut self, id: StreamId) -> Result<(), &'static str> {
        if id.is_multiple_of(2) || self.streams.contains_key(&id) {
            return Err("it opened a stream with an invalid id");
        }
        let mut charge = self.budget.streams.open(self.budget.client);
        if charge.add(STREAM_BYTES).is_err() {
            self.signal(id, RST, 0);
            return Ok(());
        }
        let phase = Phase::Idle;
        let window_bytes = WINDOW_BYTES;
        self.streams.insert(id, Stream { phase, is_spoiled: false, window_bytes, received_bytes: 0, _charge: charge });
        self.signal(id, ACK, 0);
        Ok(())
    }

    fn widen(&mut self, id: StreamId, bytes: u32) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        if stream.window_bytes == 0 && bytes > 0 && matches!(stream.phase, Phase::Sending(..)) {
            self.sendable.push_back(id);
        }
        stream.window_bytes = stream.window_bytes.saturating_add(bytes as usize);
    }

    fn receive(&mut self, now: Duration, id: StreamId, body: &[u8]) -> Result<(), &'static str> {
        let Some(stream) = self.streams.get_mut(&id).filter(|stream| !stream.is_spoiled) else { return Ok(()) };
        let (mut request, deadline) = match std::mem::replace(&mut stream.phase, Phase::Working) {
            Phase::Idle => (Box::new(Request::new(&self.budget)), now + TRANSFER_MAX),
            Phase::Receiving(request, deadline) => (request, deadline),
            Phase::Working | Phase::Sending(..) => return Err("it made two calls at once on one stream"),
        };
        match request.feed(body) {
            Ok(false) => stream.phase = Phase::Receiving(request, deadline),
            ended => {
                stream.is_spoiled = ended.is_err();
                self.events.push_back((id, Event::Called(ended.map(|_| *request))));
            }
        }
        Ok(())
    }

    /// Widens the caller's window once half of it is used.
    fn replenish(&mut self, id: StreamId, received_bytes: usize) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        stream.received_bytes += received_bytes;
        if stream.received_bytes >= WINDOW_BYTES / 2 {
            let length = std::mem::take(&mut stream.received_bytes);
            self.signal(id, 0, length as u32);
        }
    }
}
