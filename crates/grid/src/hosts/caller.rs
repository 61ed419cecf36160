//! The caller's end of a channel. It is pure.

use super::channel::{Channel, Ledger, Outbox};
use super::messages::{Body, Frame, Generation, Lineage, Open, Progress, Route, SessionId};

/// After so many ticks without a frame, the caller opens a new session.
const SILENT_TICKS_MAX: u32 = 15;

/// The caller pings after so many ticks without a frame.
const PING_TICKS: u32 = 3;

/// It follows the callee's router, and keeps a session open.
pub(super) struct Caller {
    pub(super) channel: Channel,
    /// The last session that it has tried.
    id: SessionId,
    route: Option<Route>,
    needs_session: bool,
    silent_ticks: u32,
    /// What the callee has said last.
    callee: Option<Progress>,
}

impl Caller {
    pub(super) fn new(channel: Channel, generation: Generation) -> Self {
        let id = SessionId { caller: generation, ..SessionId::default() };
        Self { channel, id, route: None, needs_session: true, silent_ticks: 0, callee: None }
    }

    /// How many sessions it has tried.
    pub(super) fn tries(&self) -> u64 {
        self.id.attempt
    }

    /// One for a new series of calls to this instance. A callee ignores old sessions, so it counts on from `tries`.
    pub(super) fn successor(&self, instance: String, lineage: Lineage, tries: u64) -> Self {
        Self {
            id: SessionId { attempt: tries, ..self.id },
            ..Self::new(self.channel.sibling(instance, lineage), self.id.caller)
        }
    }

    pub(super) fn route(&mut self, route: Option<&Route>) {
        if self.route.as_ref() != route {
            self.route = route.cloned();
            self.reopen();
        }
    }

    fn reopen(&mut self) {
        self.channel.end_session();
        self.needs_session = true;
    }

    /// Begins a new series of calls.
    pub(super) fn restart(&mut self, lineage: Lineage) {
        self.channel.restart(lineage, 0);
        self.callee = None;
        self.reopen();
    }

    /// Whether the callee has been reached.
    pub(super) fn has_met(&self) -> bool {
        self.callee.is_some()
    }

    /// Whether the callee, or one further in, has run calls that we have yet to make again.
    pub(super) fn is_replaying(&self) -> bool {
        self.callee.is_some_and(|it| it.is_replaying || it.read > self.channel.ledger.written)
    }

    /// Whether all our calls have been run, also by the subsystems further in.
    pub(super) fn is_settled(&self) -> bool {
        self.channel.is_in(self.id)
            && self.callee.is_some_and(|it| it.is_settled && it.read >= self.channel.ledger.written)
    }

    /// Whether all our calls are covered by snapshots, also further in.
    pub(super) fn is_saved(&self) -> bool {
        self.callee.is_some_and(|it| it.is_saved && it.read >= self.channel.ledger.written)
    }

    pub(super) fn receive(&mut self, frame: Frame) {
        let Some(route) = self.route.clone().filter(|_| frame.session == self.id && !self.needs_session) else {
            return;
        };
        self.silent_ticks = 0;
        match frame.body {
            Body::Opened { progress, contacts, digest, reads_pieces } if !self.channel.is_in(self.id) => {
                self.channel.begin_session(self.id, route, progress.read, &contacts, reads_pieces);
                self.channel.expect(digest);
                self.callee = Some(progress);
            }
            Body::Data(data) if self.channel.receive(&data) => {
                self.callee = Some(data.progress);
                // A callee without snapshots can lose a call that it has released.
                self.channel.drop_before(data.released.min(self.channel.ledger.read));
            }
            _ => self.reopen(),
        }
    }

    pub(super) fn tick(&mut self) {
        self.silent_ticks += 1;
        self.channel.announce_release();
        if self.silent_ticks >= SILENT_TICKS_MAX {
            self.reopen();
        } else if self.silent_ticks.is_multiple_of(PING_TICKS) {
            self.channel.ping();
        }
    }

    pub(super) fn flush(&mut self, outbox: &mut Outbox) {
        if let Some(route) = self.route.as_ref().filter(|_| self.needs_session) {
            self.id = SessionId { attempt: self.id.attempt + 1, callee: route.generation, ..self.id };
            (self.needs_session, self.silent_ticks) = (false, 0);
            let Ledger { lineage, oldest, read, read_digest: digest, .. } = self.channel.ledger;
            let contacts = self.channel.contacts();
            let is_recovering = self.channel.is_caller_recovering;
            let open = Open { lineage, oldest, read, contacts, digest, is_recovering, reads_pieces: true };
            outbox.push(self.channel.frame(route, self.id, Body::Open(open)));
        }
        self.channel.flush(Progress::default(), outbox);
    }
}
