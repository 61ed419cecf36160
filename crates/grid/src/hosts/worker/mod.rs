//! The task of one start of a subsystem: it gets its image, runs its [`Part`], and hands its image on.

mod blocking;
mod handover;
mod takeover;

use std::future::ready;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, OptionFuture};
use quorate_actor::persistence::PersistenceError;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};
use tracing::{error, warn};

pub(super) use self::handover::Demand;
use self::handover::Handover;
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
    /// The version of the messages of the host that the subsystem comes from.
    source_wire: u32,
    handover: Handover,
    pub(super) fate: Arc<Fate>,
}

/// What a start lets its host know.
#[derive(Default)]
pub(super) struct Fate {
    /// It has stopped for a successor.
    pub(super) stopped: OnceLock<()>,
    /// Why it could not take over from a different host.
    pub(super) failed_move: OnceLock<String>,
}

impl Worker {
    pub(super) fn new(post: &Arc<Post>, subsystem: usize, name: &str, order: Order, source_wire: u32) -> Self {
        let (stream, generation) = (format!("$grid/{}{name}", post.layout.schema().name), order.to.generation);
        let snapshots = post.journal.clone().map(|journal| Snapshots::new(journal, stream, generation));
        Self {
            post: post.clone(),
            subsystem,
            name: name.to_owned(),
            order,
            inbox: post.inbox(name, generation),
            snapshots,
            source_wire,
            handover: Handover::default(),
            fate: Arc::default(),
        }
    }

    /// Ends only after a failure. The host then starts the subsystem again.
    pub(super) async fn run(self) {
        let problem = match AssertUnwindSafe(self.start_and_serve()).catch_unwind().await {
            Ok(Ok(())) => return sleep(FAILURE_PAUSE).await,
            Ok(Err(problem)) => problem,
            Err(_) => "a link has panicked".into(),
        };
        error!("the subsystem has failed, and will be started again: {problem}");
        sleep(FAILURE_PAUSE).await;
    }

    async fn start_and_serve(mut self) -> Result<(), String> {
        let part = match self.start().await {
            Err(problem) if self.order.from.as_ref().is_some_and(|from| from.node != self.order.to.node) => {
                error!("the subsystem can't move here, and stays where it was: {problem}");
                self.fate.failed_move.get_or_init(|| problem);
                return Ok(());
            }
            part => part?,
        };
        self.post.register_here(&self.name, self.order.to.generation);
        self.serve(part).await
    }

    fn snapshots(&self) -> Result<Snapshots, String> {
        self.snapshots.clone().ok_or_else(|| "the descriptor asks for snapshots, but this host has no journal".into())
    }

    async fn serve(&mut self, mut part: Part) -> Result<(), String> {
        let (mut guidance, mut ticks, mut letters) = (self.post.guidance.subscribe(), ticks(), Vec::new());
        let mut saving = None::<Saving>;
        guidance.mark_changed();
        while !self.handover.has_stopped {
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
                    Letter::Demand(demand) => self.handover.demand = Some(demand),
                }
            }
            self.work(&mut part).await;
            // If this fails, the part is the only copy of its states, and so it must not end.
            match part.take_snapshot().and_then(|image| image.map(|image| self.store(image)).transpose()) {
                Ok(None) => {}
                Ok(started) => {
                    saving = started;
                    self.work(&mut part).await;
                }
                Err(problem) => error!("can't take a snapshot; if that lasts, signals will wait: {problem}"),
            }
            self.meet_demand(&mut part);
        }
        self.hand_over(part).await;
        Ok(())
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
