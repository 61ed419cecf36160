//! The old start's side of a [move](crate::hosts::transfer).
//!
//! A start that has stopped never runs again: its successor may be running, or may have fenced it out of the journal.
//! It keeps its states until a later start runs. If the move fails, that is one in the same process.

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};

use super::Worker;
use crate::hosts::blocking::{guarded, unblock};
use crate::hosts::channel::Track;
use crate::hosts::demand::Demand;
use crate::hosts::messages::{Content, Page, ParcelId, Request, Response, Want};
use crate::hosts::part::Part;
use crate::hosts::post::Letter;
#[cfg(feature = "sabotage")]
use crate::hosts::sabotage::Sabotage;
use crate::hosts::transfer::{Recording, Tracks};

/// How many bytes one answer carries. Frames share the connection, and must not wait long for a page.
const PAGE_BYTES: usize = 256 << 10;

/// Smaller states are sent and decoded in about the time that the extra round trips of a copy would take.
const COPIED_BYTES_MIN: usize = 64 << 10;

/// After so many ticks without a demand, a copy counts as abandoned. Decoding a large one can take many seconds.
const ABANDONED_TICKS: u32 = 600;

#[derive(Default)]
pub(super) struct Handover {
    /// It waits until the part is idle. A start that gets no answer asks again.
    pub(super) demand: Option<Demand>,
    /// The last one that was packed.
    parcel: Option<(ParcelId, Parcel)>,
    /// The size of the last recording of this copy.
    recorded_bytes: Option<usize>,
    ticks_since_demand: u32,
    pub(super) has_stopped: bool,
}

#[derive(Clone)]
struct Parcel {
    content: Content,
    /// They are put together while the subsystem goes on.
    bytes: Shared<BoxFuture<'static, Result<Bytes, String>>>,
}

impl Parcel {
    fn new(content: Content, encode: impl FnOnce() -> Result<Vec<u8>, String> + Send + 'static) -> Self {
        Self { content, bytes: unblock(|| encode().map(Bytes::from)).boxed().shared() }
    }

    async fn page(self, offset: usize) -> Response {
        self.bytes.await.map_or_else(Response::Failed, |all| {
            let end = all.len().min(offset.saturating_add(PAGE_BYTES));
            Response::Page(self.content, Page { bytes: all.slice(offset.min(end)..end), is_last: end == all.len() })
        })
    }
}

impl Handover {
    /// Frees what a running start keeps for a move that has failed. A successor that was only slow gets a new image.
    pub(super) fn tick(&mut self, part: &mut Part) {
        self.ticks_since_demand = self.ticks_since_demand.saturating_add(1);
        if let Some((_, parcel)) = self.parcel.as_mut().filter(|_| self.ticks_since_demand == ABANDONED_TICKS) {
            *parcel = Parcel::new(parcel.content, || Err("its states were not fetched in time".into()));
            part.stop_recording();
        }
    }

    fn packed_for(&self, request: &Request) -> Option<&Parcel> {
        let (id, parcel) = self.parcel.as_ref()?;
        (*id == request.id || parcel.content == Content::Image).then_some(parcel)
    }

    /// Whether the part must finish its runs for the demand.
    fn needs_idle_part(&self) -> bool {
        self.demand.as_ref().is_some_and(|it| !matches!(it, Demand::Page(it, _) if self.packed_for(it).is_some()))
    }

    fn pack_recording(&mut self, part: &mut Part, tracks: Tracks) -> Parcel {
        // Once recordings no longer shrink by a quarter, the copy is as close as it will get.
        let bytes = tracks.values().map(Track::bytes).sum();
        self.has_stopped |= self.recorded_bytes.replace(bytes).is_some_and(|last| 4 * bytes >= 3 * last);
        let positions = self.has_stopped.then(|| part.positions());
        Parcel::new(Content::Recording, move || {
            let positions = positions.map(|image| image.encode()).transpose()?.map(Bytes::from);
            rmp_serde::to_vec_named(&Recording { tracks, positions }).map_err(|error| error.to_string())
        })
    }
}

impl Worker {
    /// Meets the demand, or has the part finish its runs for it.
    pub(super) fn meet_demand(&mut self, part: &mut Part) {
        if self.handover.needs_idle_part() && !part.is_idle() {
            return part.hold();
        }
        part.resume();
        match self.handover.demand.take() {
            Some(Demand::Page(request, reply)) => match self.parcel_for(part, request) {
                // A successor in this process shares the states, and may have changed them.
                _ if self.is_replaced() => reply.send(Response::Gone),
                Ok(parcel) => {
                    self.post.remote.system().spawn_task(parcel.page(request.offset).map(|page| reply.send(page)));
                }
                Err(problem) => reply.send(Response::Failed(problem)),
            },
            Some(Demand::States(heir)) if !self.is_replaced() => {
                self.handover.has_stopped = true;
                let positions = part.positions();
                #[cfg(feature = "sabotage")]
                if Sabotage::StaysWithoutStates.is_on() {
                    return drop(heir.send(positions));
                }
                drop(heir.send(part.lend_states(positions)));
            }
            Some(Demand::States(_)) | None => {}
        }
    }

    /// Serves later starts until the host ends this one.
    pub(super) async fn hand_over(&mut self, mut part: Part) {
        self.fate.stopped.get_or_init(|| ());
        while let Some(letter) = self.inbox.letters.recv().await {
            if let Letter::Demand(demand) = letter {
                self.handover.demand = Some(demand);
                self.meet_demand(&mut part);
            }
        }
    }

    fn is_replaced(&self) -> bool {
        self.post.guidance.borrow().routers.get(&self.name).is_some_and(|it| it.generation > self.order.to.generation)
    }

    fn parcel_for(&mut self, part: &mut Part, request: Request) -> Result<Parcel, String> {
        self.handover.ticks_since_demand = 0;
        if let Some(parcel) = self.handover.packed_for(&request) {
            return Ok(parcel.clone());
        }
        let next = self.handover.parcel.as_ref().map(|((start, count), _)| (*start, count.saturating_add(1)));
        if request.want != Want::Image && Some(request.id) < next {
            return Err("a later start has taken its place".into());
        }
        let is_sequel = request.want == Want::Recording && Some(request.id) == next;
        let parcel = match is_sequel.then(|| part.cut_recording()).flatten() {
            Some(tracks) => self.handover.pack_recording(part, tracks),
            // A recording may have been lost, so the last parcel must have no sequel.
            None => self.pack_image(part, request.want).inspect_err(|_| self.handover.parcel = None)?,
        };
        self.handover.parcel = Some((request.id, parcel.clone()));
        Ok(parcel)
    }

    fn pack_image(&mut self, part: &mut Part, want: Want) -> Result<Parcel, String> {
        let image = guarded(|| part.capture())?;
        let handover = &mut self.handover;
        let is_large = image.states_bytes() >= COPIED_BYTES_MIN;
        handover.has_stopped |= !(is_large && want == Want::Copy(self.post.build) && part.can_be_replayed());
        handover.recorded_bytes = None;
        part.cut_recording();
        Ok(Parcel::new(if handover.has_stopped { Content::Image } else { Content::Copy }, move || image.encode()))
    }
}
