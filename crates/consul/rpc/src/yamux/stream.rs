//! One stream of the calling side. It carries one call at a time.

use quorate_base::account::{COUNTED_BYTES_MIN, Charge, NoRoom};

use super::frame::{BODY_BYTES_MAX, Header, Kind, StreamId, WINDOW_BYTES};

/// Finds the end of one answer, which yamux does not mark.
pub trait Framing: Default {
    /// Looks at all that has arrived of the answer.
    fn progress(&mut self, answer: &[u8]) -> Progress;
}

/// How far an answer is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// More must arrive.
    Incomplete,
    /// It ends here, and the stream can carry another call.
    Complete,
    /// The stream is to be closed, and the answer ends with it.
    UntilClosed,
}

/// Where the latest call of a stream stands.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Phase {
    #[default]
    Unsent,
    /// Some of the request is sent, and the answer is wanted.
    Waiting,
    /// The rest of the request is being sent, but the answer is not wanted.
    Abandoned,
    Answered,
}

#[derive(Default)]
pub(super) struct Stream<F> {
    pub(super) phase: Phase,
    /// Whether this side has sent its `SYN`, and not yet its `FIN`.
    pub(super) is_open: bool,
    /// Empty once all of it is sent.
    request: Vec<u8>,
    sent_bytes: usize,
    pub(super) window_bytes: usize,
    pub(super) answer: Vec<u8>,
    /// What pays for a long answer while it arrives.
    pub(super) charge: Option<Charge>,
    framing: F,
    /// The length of all its answers together.
    received_bytes: usize,
}

impl<F: Framing> Stream<F> {
    pub(super) fn begin(&mut self, request: Vec<u8>) {
        (self.phase, self.request, self.sent_bytes, self.framing) = (Phase::Unsent, request, 0, F::default());
    }

    pub(super) fn is_sending(&self) -> bool {
        self.is_open && self.phase != Phase::Unsent && !self.request.is_empty()
    }

    pub(super) fn can_send(&self) -> bool {
        self.is_sending() && self.window_bytes > 0
    }

    /// Appends the next frame of the request. It never has `FIN`, because Consul acts on flags before it reads a body.
    pub(super) fn send(&mut self, id: StreamId, out: &mut Vec<u8>) {
        let rest = &self.request[self.sent_bytes..];
        let length = rest.len().min(self.window_bytes).min(BODY_BYTES_MAX);
        Header { kind: Kind::Data, flags: 0, stream: id, length: length as u32 }.put(out);
        out.extend_from_slice(&rest[..length]);
        self.sent_bytes += length;
        self.window_bytes -= length;
        if self.sent_bytes == self.request.len() {
            self.request = Vec::new();
        }
    }

    pub(super) fn receive(&mut self, body: &[u8]) -> Result<(), NoRoom> {
        if let Some(charge) = self.charge.as_mut().filter(|_| self.answer.len() + body.len() >= COUNTED_BYTES_MIN) {
            charge.add(body.len())?;
        }
        self.answer.extend_from_slice(body);
        self.received_bytes += body.len();
        Ok(())
    }

    pub(super) fn progress(&mut self) -> Progress {
        // A server that can't decode a request answers without reading the rest. And the server's window is never
        // widened, so after the initial one it has room for just one more answer.
        if !self.is_open || self.is_sending() || self.received_bytes >= WINDOW_BYTES {
            return Progress::UntilClosed;
        }
        self.framing.progress(&self.answer)
    }
}
