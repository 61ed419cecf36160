//! The task of one start of a subsystem: it gets its image, runs its [`Part`], and hands its image on.

mod handover;

use std::future::ready;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, OptionFuture};
use quorate_actor::persistence::PersistenceError;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};
use tracing::{error, info, warn};

use self::handover::page_of;
use super::image::Image;
use super::messages::Order;
use super::part::Part;
use super::post::{Inbox, LETTERS_MAX, Letter, Post, ticks};
use super::snapshots::Snapshots;
use crate::engine::TURN;

/// The pause before a subsystem that has failed is started again, and before a journal is tried again.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);

/// How often a start tries to read its snapshot. The coordinator can't place its subsystem anew until it gives up.
const LOAD_TRIES_MAX: usize = 5;

type Saving = BoxFuture<'static, Result<(), String>>;

pub(super) struct Worker {
    post: Arc<Post>,
    subsystem: usize,
    /// The name of the instance.
    name: String,
    order: Order,
    inbox: Inbox,
    snapshots: Option<Snapshots>,
}

impl Worker {
    pub(super) fn new(post: &Arc<Post>, subsystem: usize, name: &str, order: Order) -> Self {
        let (stream, generation) = (format!("$grid/{}{name}", post.layout.schema().name), order.to.generation);
        let snapshots = post.journal.clone().map(|journal| Snapshots::new(journal, stream, generation));
        Self {
            post: post.clone(),
            subsystem,
            name: name.to_owned(),
            order,
            inbox: post.inbox(name, generation),
            snapshots,
        }
    }

    /// Ends only after a failure. The host then starts the subsystem again.
    pub(super) async fn run(self) {
        let problem = match AssertUnwindSafe(self.start_and_serve()).catch_unwind().await {
            Ok(outcome) => outcome.err().unwrap_or_else(|| "the host has stopped".into()),
            Err(_) => "a link has panicked".into(),
        };
        error!("the subsystem has failed, and will be started again: {problem}");
        sleep(FAILURE_PAUSE).await;
    }

    async fn start_and_serve(mut self) -> Result<(), String> {
        let moved = OptionFuture::from(self.order.from.as_ref().map(|from| self.fetch(from))).await.flatten();
        let mut stored = None;
        if self.post.guidance.borrow().snapshot_every_ticks().is_some() {
            let snapshots = self.snapshots()?;
            stored = patiently(LOAD_TRIES_MAX, || snapshots.load()).await?;
        }
        let [moved, stored] = [moved, stored].map(|bytes| bytes.as_deref().map(Image::decode).transpose());
        let image = Image::newest(moved?, stored.map_err(|problem| format!("can't read its snapshot: {problem}"))?);
        let (layout, generation) = (self.post.layout.clone(), self.order.to.generation);
        info!(has_image = image.is_some(), "the subsystem starts");
        let part = Part::new((&self.post.system, layout), (self.subsystem, &self.name), generation, image)?;
        self.post.register_here(&self.name, generation);
        self.serve(part).await
    }

    fn snapshots(&self) -> Result<Snapshots, String> {
        self.snapshots.clone().ok_or_else(|| "the descriptor asks for snapshots, but this host has no journal".into())
    }

    async fn serve(&mut self, mut part: Part) -> Result<(), String> {
        let (mut guidance, mut ticks, mut letters) = (self.post.guidance.subscribe(), ticks(), Vec::new());
        let (mut saving, mut fetch) = (None::<Saving>, None);
        guidance.mark_changed();
        loop {
            tokio::select! {
                biased;
                changed = guidance.changed() => {
                    changed.map_err(|error| error.to_string())?;
                    let guidance = guidance.borrow();
                    let place_of = |path: &str| guidance.descriptor.as_ref()?.place_of(path);
                    part.configure(&guidance.routers, place_of, guidance.snapshot_every_ticks());
                }
                Some(outcome) = OptionFuture::from(saving.as_mut()) => {
                    saving = None;
                    outcome.map(|()| part.saved())?;
                }
                _ = ticks.tick() => {
                    part.tick();
                    self.inbox.report(part.reading());
                }
                _ = self.inbox.letters.recv_many(&mut letters, LETTERS_MAX) => {}
                () = ready(()), if part.has_backlog() => {}
            }
            for letter in letters.drain(..) {
                match letter {
                    Letter::Frame(node, frame) => part.receive(node, frame),
                    // One that gets no answer asks again.
                    Letter::Fetch(offset, reply) => fetch = part.leave().then_some((offset, reply)),
                }
            }
            self.work(&mut part).await;
            // If either of these fails, the part is the only copy of its states, and so it must not end.
            match part.take_snapshot().and_then(|image| image.map(|image| self.store(image)).transpose()) {
                Ok(None) => {}
                Ok(started) => {
                    saving = started;
                    self.work(&mut part).await;
                }
                Err(problem) => error!("can't take a snapshot; if that lasts, signals will wait: {problem}"),
            }
            if let Some((offset, reply)) = fetch.take_if(|_| part.is_idle()) {
                match part.image().map(Bytes::from) {
                    Ok(image) => {
                        reply.send(Some(page_of(&image, offset)));
                        return self.hand_over(image).await;
                    }
                    Err(problem) => error!("the subsystem can't move yet: {problem}"),
                }
            }
        }
    }

    async fn work(&self, part: &mut Part) {
        let start = Instant::now();
        let frames = part.work(|| start.elapsed() > TURN);
        part.charge(start.elapsed());
        self.post.send(frames).await;
        if part.has_backlog() {
            yield_now().await;
        }
    }

    fn store(&self, image: Vec<u8>) -> Result<Saving, String> {
        let snapshots = self.snapshots()?;
        Ok(Box::pin(async move { patiently(usize::MAX, || snapshots.save(&image)).await }))
    }
}

/// Tries until the journal answers, unless it refuses.
async fn patiently<T, F>(tries_max: usize, call: impl Fn() -> F) -> Result<T, String>
where
    F: Future<Output = Result<T, PersistenceError>>,
{
    for _ in 1..tries_max {
        match call().await {
            // A write whose answer was lost can arrive late, and then the next one is in conflict.
            Err(error @ (PersistenceError::Storage(_) | PersistenceError::Conflict { .. })) => warn!("{error}"),
            outcome => return outcome.map_err(|error| error.to_string()),
        }
        sleep(FAILURE_PAUSE).await;
    }
    call().await.map_err(|error| error.to_string())
}
