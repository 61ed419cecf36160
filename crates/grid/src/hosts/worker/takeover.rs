//! The new start's side of a [move](crate::hosts::transfer), and starting from a snapshot.
//!
//! Nothing here changes the old start's states, so any step may fail.

use std::time::Duration;

use quorate_actor::AskError;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};
use tracing::info;

use super::{LOAD_TRIES_MAX, Worker};
use crate::Descriptor;
use crate::codec::from_message_pack;
use crate::hosts::backlog::Backlog;
use crate::hosts::blocking::unblock;
use crate::hosts::demand::Demand;
use crate::hosts::image::{Image, Stored};
use crate::hosts::messages::{Content, Page, Request, Response, Route, ToHost, Want};
use crate::hosts::part::Part;
use crate::hosts::post::{Letter, TICK};
use crate::hosts::retry::Retry;
#[cfg(feature = "sabotage")]
use crate::hosts::sabotage::Sabotage;
use crate::hosts::transfer::Recording;
use crate::hosts::troubles::Problem;

/// A move fails if the old host or the journal is silent for this long. A dead host is usually evicted sooner.
const SILENCE_MAX: Duration = Duration::from_secs(15);

impl Worker {
    /// Makes its part from the start before it or from a snapshot, whichever is newer.
    pub(super) async fn start(&self) -> Result<Part, Problem> {
        let mut moved = None;
        let mut stored = None;
        if let Some(from) = &self.order.from {
            self.check_journal(from).await?;
            moved = self.take_over(from).await?;
        }
        if self.has_snapshots() {
            let snapshots = self.snapshots()?;
            let known = moved.as_ref().map(|image| image.generation);
            stored = self.retry().call(|| snapshots.load_after(known)).await?;
        }
        if let (None, Some(Stored { image: Ok(image), .. })) = (&moved, &stored) {
            for backlog in Backlog::in_image(&self.post.system, &self.post.layout, self.subsystem, image) {
                self.post.check_backlog(&backlog, self.retry()).await?;
            }
        }
        info!(has_image = moved.is_some() || stored.is_some(), "the subsystem starts");
        Ok(self.part(|| Ok(Image::newest(moved, stored.map(Image::from_stored).transpose()?))).await?)
    }

    fn retry(&self) -> Retry<'_> {
        Retry {
            troubles: &self.post.troubles,
            name: &self.name,
            tries_max: LOAD_TRIES_MAX,
            holds_up: !self.is_moving(),
        }
    }

    /// Whether it takes over from a different host, where the subsystem goes on if that fails.
    pub(super) fn is_moving(&self) -> bool {
        self.order.from.as_ref().is_some_and(|from| from.node != self.order.to.node)
    }

    fn has_snapshots(&self) -> bool {
        self.post.guidance.borrow().snapshot_every_ticks().is_some()
    }

    /// The old start must not stop for one that can't reach the journal.
    async fn check_journal(&self, from: &Route) -> Result<(), Problem> {
        if self.has_snapshots() {
            let snapshots = self.snapshots()?;
            let peek = self.retry().call(|| snapshots.peek(from.generation));
            timeout(SILENCE_MAX, peek).await.map_err(|_| "the journal does not answer".to_owned())??;
        }
        Ok(())
    }

    async fn part(
        &self,
        image: impl FnOnce() -> Result<Option<Image>, String> + Send + 'static,
    ) -> Result<Part, String> {
        let post = self.post.clone();
        let name = self.name.clone();
        let subsystem = self.subsystem;
        let generation = self.order.to.generation;
        let discards = post.guidance.borrow().descriptor.as_ref().map(Descriptor::discards).unwrap_or_default();
        unblock(move || {
            Part::new((&post.system, post.layout.clone()), (subsystem, &name), generation, image()?, &discards)
        })
        .await
    }

    /// `None` if the old start has ended. If its host is evicted instead, this task is ended.
    async fn take_over(&self, from: &Route) -> Result<Option<Image>, String> {
        if let Some(image) = self.inherit(from).await {
            return Ok(Some(image));
        }
        let mut id = (self.order.to.generation, 0);
        let mut want = Want::Copy(self.post.build);
        let mut copy = None;
        while let Some((content, bytes)) = self.fetch(from, Request { id, want, offset: 0 }).await? {
            match content {
                Content::Image => return Image::decode(&bytes).map(Some),
                Content::Copy => copy = Some(self.part(move || Image::decode(&bytes).map(Some)).await?),
                Content::Recording => {
                    let part = copy.take().ok_or("a recording has come without a copy")?;
                    match unblock(move || replay(part, &bytes)).await {
                        Ok((part, Some(positions))) => return Ok(Some(part.lend_states(positions))),
                        Ok((part, None)) => copy = Some(part),
                        Err(problem) => info!("the subsystem will pause while its states move: {problem}"),
                    }
                }
            }
            (id.1, want) = (id.1 + 1, if copy.is_some() { Want::Recording } else { Want::Image });
        }
        Ok(None)
    }

    /// Takes the states of a start in this process as they are. That is how a subsystem goes on after a failed move.
    async fn inherit(&self, from: &Route) -> Option<Image> {
        let (heir, image) = (from.node == self.order.to.node).then(oneshot::channel)?;
        self.post.deliver(&(self.name.clone(), from.generation), Letter::Demand(Demand::States(heir)));
        image.await.ok()
    }

    /// Fetches all pages of a parcel.
    async fn fetch(&self, from: &Route, request: Request) -> Result<Option<(Content, Vec<u8>)>, String> {
        let mut parcel = Vec::new();
        let mut expected = None;
        let mut heard = Instant::now();
        loop {
            match self.ask(from, Request { offset: parcel.len(), ..request }).await {
                Ok(Response::Page(content, Page { bytes, is_last })) => {
                    if *expected.get_or_insert(content) != content {
                        return Err("a different start has interrupted it".into());
                    }
                    parcel.extend_from_slice(&bytes);
                    if is_last {
                        return Ok(Some((content, parcel)));
                    }
                }
                Ok(Response::Gone) => return Ok(None),
                Ok(Response::Failed(problem)) => return Err(problem),
                Err(_) if heard.elapsed() < SILENCE_MAX => {
                    sleep(TICK).await;
                    continue;
                }
                // The old start may take any time to finish its runs, as long as its host is there.
                Err(_) => {
                    let answer = self.post.host_at(&from.node).ask(ToHost::Introduce).await;
                    answer.map_err(|error| format!("{} does not answer: {error}", from.node))?;
                }
            }
            heard = Instant::now();
        }
    }

    async fn ask(&self, from: &Route, request: Request) -> Result<Response, AskError> {
        let host = self.post.host_at(&from.node);
        let path = self.name.clone();
        let generation = from.generation;
        if self.source_wire > 0 {
            return host.ask(|reply| ToHost::Transfer { path, generation, request, reply }).await;
        }
        let page = host.ask(|reply| ToHost::Fetch { path, generation, offset: request.offset, reply }).await?;
        Ok(page.map_or(Response::Gone, |page| Response::Page(Content::Image, page)))
    }
}

/// Returns the copy, and the positions if that was the last recording.
fn replay(mut copy: Part, recording: &[u8]) -> Result<(Part, Option<Image>), String> {
    let Recording { tracks, positions } = from_message_pack(recording)?;
    let positions = positions.as_deref().map(Image::decode).transpose()?;
    #[cfg(feature = "sabotage")]
    if Sabotage::SkipsReplay.is_on() {
        return Ok((copy, positions));
    }
    if copy.replay(&tracks) { Ok((copy, positions)) } else { Err("a copy of it has given different results".into()) }
}
