//! The two ends of a feeder, as a program uses them.

use std::collections::BTreeMap;
use std::fmt;
use std::iter::once;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use bytes::Bytes;
use quorate_actor::cluster::membership::Membership;
use tokio::sync::watch;

use super::requests::{Action, BATCH_BYTES_MAX, Holder, Milestone, POSITION_BYTES_MAX, Parcel, Response};
use super::session::Session;
use crate::Error;
use crate::codec::from_message_pack;
use crate::engine::Machine;
use crate::flow::{ErrorKind, FlowError};
use crate::hosts::items::Items;
use crate::hosts::post::Post;
use crate::lags::LagEntry;
use crate::schema::{ROOT, UNHANDLED};
use crate::signals::{FOREIGN_PORT, Signals};

/// The longest name. It is logged with each batch.
const NAME_BYTES_MAX: usize = 256;

/// How many feeders this process has opened.
static OPENED: AtomicU64 = AtomicU64::new(0);

/// Sends batches of signals, each with the position that its source has reached. See
/// [`Host::feeder`](crate::hosts::Host::feeder).
pub struct Feeder {
    end: End,
    /// The number of the last batch that is stored.
    batches: watch::Sender<u64>,
    position: Option<Bytes>,
    /// Whether the next batch may or may not be stored.
    is_in_doubt: bool,
}

/// Receives the outputs that the signals of one [`Feeder`] have caused, in order.
pub struct Deliveries {
    end: End,
    batches: watch::Receiver<u64>,
    next: u64,
    /// No earlier holder of the name has received a later delivery.
    pub(crate) last_at_opening: u64,
}

/// Some outputs. Until they are [acknowledged](Deliveries::acknowledge), the next feeder of that name gets them again,
/// under the same number.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Delivery {
    /// Counts the deliveries to this name from 1, through all restarts.
    pub number: u64,
    /// The outputs, and the errors that no system has handled.
    pub signals: Signals,
}

struct End {
    session: Session,
    /// It runs no link, and only holds values.
    machine: Machine,
    items: Items,
}

impl Feeder {
    pub(in crate::hosts) async fn open(
        post: &Arc<Post>,
        membership: &Membership,
        name: &str,
    ) -> Result<(Self, Deliveries), FlowError> {
        let holder = Holder { term: 1, id: format!("{}/{}", membership.me().id, OPENED.fetch_add(1, Relaxed)) };
        let mut session = Session { post: post.clone(), name: name.to_owned(), holder };
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) {
            return Err(session.refused(&format!("a name must have 1 to {NAME_BYTES_MAX} bytes")));
        }
        let (batches, last_at_opening, position) = loop {
            match session.ask(Action::Join).await? {
                Response::Joined { batches, last_delivery, position } => {
                    break (watch::Sender::new(batches), last_delivery, position);
                }
                Response::Replaced(term) => session.holder.term = term + 1,
                other => return Err(session.refusal(other)),
            }
        };
        let deliveries =
            Deliveries { end: End::new(session.clone()), batches: batches.subscribe(), next: 1, last_at_opening };
        Ok((Self { end: End::new(session), batches, position, is_in_doubt: false }, deliveries))
    }

    /// The position of the last batch that is stored under this name. Resume the source there.
    pub fn position(&self) -> Option<&[u8]> {
        self.position.as_deref()
    }

    pub(crate) fn system(&self) -> &crate::StaticSystem {
        &self.end.session.post.system
    }

    /// Whether a host of release 0.1.2 may get its signals. With event time, that is a different build.
    pub(crate) fn may_reach_wire_1(&self) -> bool {
        let post = &self.end.session.post;
        let guidance = post.guidance.borrow();
        let is_rolling = guidance.descriptor.iter().flat_map(|it| &it.builds).any(|it| *it != post.build);
        is_rolling && guidance.wire_min < 2
    }

    /// Where a pipeline that uses it reports its lag.
    pub(crate) fn lag_entry(&self) -> LagEntry {
        self.end.session.post.lags.entry(&self.end.session.name)
    }

    /// Stores a batch and the position after it in the journal: both or neither. The batch may be empty.
    ///
    /// Each call waits for a write, so send many signals at a time. It also waits while 16 MiB of this feeder's inputs
    /// and outputs are under way or unacknowledged, so receive meanwhile.
    ///
    /// # Errors
    /// If a value can't be encoded, the signals have more than 16 MiB or the position more than 64 KiB, nothing has changed.
    /// After any other error, or if it is cancelled, the batch may be stored. Further calls then fail: open the feeder
    /// again, and go on from its [position](Self::position).
    ///
    /// # Panics
    /// If a port is not an input of this system.
    pub async fn send(&mut self, signals: Signals, position: impl Into<Vec<u8>>) -> Result<(), FlowError> {
        let calls = self.end.encode(signals);
        let position = Bytes::from(position.into());
        let session = &self.end.session;
        if self.is_in_doubt {
            return Err(session.error(ErrorKind::InDoubt, "its last batch may or may not be stored; open it again"));
        }
        for (what, bytes, max) in
            [("batch", &calls.bytes, BATCH_BYTES_MAX), ("position", &position, POSITION_BYTES_MAX)]
        {
            if bytes.len() > max {
                return Err(session.refused(&format!("the {what} has {} bytes, and the limit is {max}", bytes.len())));
            }
        }
        self.end.check_encoded(&calls)?;
        self.is_in_doubt = true;
        let number = *self.batches.borrow() + 1;
        let mut offset = 0;
        loop {
            let piece = calls.piece(number, offset);
            offset += piece.part.bytes.len();
            match session.ask(Action::Send { piece, position: position.clone() }).await? {
                Response::Done if offset == calls.bytes.len() => break,
                Response::Done => {}
                Response::StartOver => offset = 0,
                other => return Err(session.refusal(other)),
            }
        }
        self.batches.send_replace(number);
        (self.position, self.is_in_doubt) = (Some(position), false);
        Ok(())
    }
}

impl Deliveries {
    /// The next outputs. `None` once the [`Feeder`] is dropped and all have come. If it is cancelled, none is lost.
    ///
    /// # Errors
    /// If the name was opened again, if this build lacks one of the outputs, and as for
    /// [`Host::feeder`](crate::hosts::Host::feeder).
    /// If the error [is a stall](ErrorKind::Stuck), call it again to keep waiting.
    pub async fn recv(&mut self) -> Result<Option<Delivery>, FlowError> {
        let mut bytes = Vec::new();
        loop {
            let last_batch = self.batches.has_changed().is_err().then(|| *self.batches.borrow());
            let response = tokio::select! {
                biased;
                it = self.end.session.ask(Action::Receive { number: self.next, offset: bytes.len(), last_batch }) => it?,
                _ = self.batches.wait_for(|_| false), if last_batch.is_none() => continue,
            };
            match response {
                // Those before it were acknowledged.
                Response::Piece(piece) if piece.number != self.next => (self.next, bytes) = (piece.number, Vec::new()),
                Response::Piece(piece) => {
                    bytes.extend_from_slice(&piece.part.bytes);
                    if piece.is_last {
                        self.end.check_outputs(&piece.part, &bytes)?;
                        if piece.number <= self.last_at_opening {
                            self.end.check_stored(&piece.part, &bytes)?;
                        }
                        self.next += 1;
                        return Ok(Some(Delivery {
                            number: piece.number,
                            signals: self.end.decode(&piece.part.paths, &bytes),
                        }));
                    }
                }
                Response::Drained => return Ok(None),
                other => return Err(self.end.session.refusal(other)),
            }
        }
    }

    /// Stores that the deliveries up to this number are no longer needed. None of them comes again.
    ///
    /// # Errors
    /// If there has been no such delivery yet, and as for [`recv`](Self::recv).
    pub async fn acknowledge(&mut self, number: u64) -> Result<(), FlowError> {
        match self.end.session.ask(Action::Acknowledge(number)).await? {
            Response::Done => self.next = self.next.max(number + 1),
            other => return Err(self.end.session.refusal(other)),
        }
        Ok(())
    }

    /// Stores a milestone of the pipeline that uses the feeder.
    pub(crate) async fn record(&mut self, milestone: Milestone) -> Result<(), FlowError> {
        self.end.session.record(milestone).await
    }
}

impl End {
    fn new(session: Session) -> Self {
        let machine = Machine::new(&session.post.system, &session.post.system.initial_states());
        Self { items: Items::new(&machine), machine, session }
    }

    fn encode(&mut self, signals: Signals) -> Parcel {
        assert!(self.machine.system().takes(&signals), "{FOREIGN_PORT}");
        let layout = &self.session.post.layout;
        let mut bytes = Vec::new();
        let inputs = layout.inputs(ROOT);
        let numbers = BTreeMap::from_iter(inputs.iter().map(|input| *input as u32).zip(0..));
        for (contact, count) in self.machine.load(signals) {
            for _ in 0..count {
                let signal = self.machine.admit(contact);
                self.items.write(&mut self.machine, &numbers, once(signal), &mut bytes);
            }
        }
        Parcel {
            paths: inputs.iter().map(|it| layout.schema().contacts[*it].path.clone()).collect(),
            bytes: bytes.into(),
        }
    }

    /// A value that can't be encoded was written as an error.
    fn check_encoded(&self, calls: &Parcel) -> Result<(), FlowError> {
        let errors = &self.session.post.layout.schema().contacts[UNHANDLED].path;
        let Some((_, error)) = calls.calls().find(|(path, _)| path == errors) else { return Ok(()) };
        Err(self.session.refused(&from_message_pack::<Error>(error).map_or_else(|it| it, |it| it.to_string())))
    }

    /// A delivery that left signals out would be acknowledged with them.
    fn check_outputs(&self, parcel: &Parcel, bytes: &[u8]) -> Result<(), FlowError> {
        let mut unknown = parcel.unknown_paths(self.session.post.layout.schema());
        match unknown.find(|path| parcel.signals_in(bytes).any(|it| it.0 == *path)) {
            Some(path) => {
                Err(self.session.refused(&format!("this build lacks the output {path} of its next delivery")))
            }
            None => Ok(()),
        }
    }

    /// A delivery from before this opening may be that of an earlier build.
    fn check_stored(&self, parcel: &Parcel, bytes: &[u8]) -> Result<(), FlowError> {
        let post = &self.session.post;
        let Some(discards) = post.guidance.borrow().signal_discards() else { return Ok(()) };
        parcel.signals_in(bytes).filter(|(path, _)| !discards.covers(path)).try_for_each(|(path, value)| {
            let outcome = self.items.check_stored(post.layout.schema(), path, value);
            outcome.map_err(|problem| self.session.refused(&format!("{path}: {problem}, or add it to `discard`")))
        })
    }

    fn decode(&mut self, paths: &[String], bytes: &[u8]) -> Signals {
        let schema = self.session.post.layout.schema();
        let mut made = Vec::new();
        let mut outputs = Signals::new();
        let contacts = Vec::from_iter(paths.iter().map(|path| schema.contact(path).map(|it| it as u32)));
        self.items.read(&mut self.machine, &contacts, bytes, &mut made);
        made.into_iter().for_each(|signal| self.machine.gather(signal, &mut outputs));
        self.machine.unload(outputs)
    }
}

impl fmt::Debug for Feeder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Feeder").field(&self.end.session.name).finish()
    }
}

impl fmt::Debug for Deliveries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Deliveries").field(&self.end.session.name).finish()
    }
}
