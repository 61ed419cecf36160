//! The task of one start of a subsystem: it gets its image, runs its [`Part`], and hands its image on.

mod handover;
mod health;
mod saving;
mod takeover;

use std::future::ready;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};

use futures_util::FutureExt as _;
use futures_util::future::OptionFuture;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};
use tracing::{error, info};

use self::handover::Handover;
use self::saving::Saving;
use super::blocking::guarded;
use super::demand::Demand;
use super::messages::{Order, Response};
use super::part::Part;
use super::post::{Inbox, LETTERS_MAX, Letter, Post, ticks};
use super::retry::FAILURE_PAUSE;
use super::snapshots::Snapshots;
use super::troubles::Problem;
use crate::deployment::TroubleKind;
use crate::engine::TURN;
use crate::flow::panic_text;

/// How often a start tries to read its snapshot. The coordinator can't reassign its subsystem until it gives up.
const LOAD_TRIES_MAX: usize = 5;

pub(super) struct Worker {
    post: Arc<Post>,
    subsystem: usize,
    /// The name of the instance.
    name: String,
    order: Order,
    inbox: Inbox,
    snapshots: Option<Snapshots>,
    /// For how many ticks in a row its part has been sound.
    sound_ticks: u32,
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
        let system = &post.layout.schema().name;
        let generation = order.to.generation;
        let snapshots = post.journal.as_ref().map(|journal| Snapshots::new(journal, system, name, generation));
        Self {
            post: post.clone(),
            subsystem,
            name: name.to_owned(),
            order,
            inbox: post.inbox(name, generation),
            snapshots,
            sound_ticks: 0,
            source_wire,
            handover: Handover::default(),
            fate: Arc::default(),
        }
    }

    /// Ends only after a failure. The host then starts the subsystem again.
    pub(super) async fn run(mut self) {
        let problem = match AssertUnwindSafe(self.start_and_serve()).catch_unwind().await {
            // The host has to see why a move has failed before it sees this task end.
            Ok(Ok(())) if self.fate.failed_move.get().is_some() => return sleep(FAILURE_PAUSE).await,
            Ok(Ok(())) => return,
            Ok(Err(problem)) => problem,
            Err(panic) => Problem::new(TroubleKind::Poison, format!("it has panicked: {}", panic_text(&*panic))),
        };
        error!(problem = ?problem.message, "the subsystem has failed, and will be started again");
        self.report_failure(&problem);
        drop(self);
        sleep(FAILURE_PAUSE).await;
    }

    async fn start_and_serve(&mut self) -> Result<(), Problem> {
        let part = match self.start().await {
            Err(Problem { message: problem, .. }) if self.is_moving() => {
                error!("the subsystem can't move here, and stays where it was: {problem}");
                self.fate.failed_move.get_or_init(|| problem);
                return Ok(());
            }
            part => part?,
        };
        self.post.troubles.clear(&self.name, TroubleKind::State);
        // The coordinator must know which build it needs before it may move it.
        self.inbox.report(part.reading());
        self.post.register_here(&self.name, self.order.to.generation);
        self.serve(part).await
    }

    fn snapshots(&self) -> Result<Snapshots, String> {
        self.snapshots.clone().ok_or_else(|| "the descriptor asks for snapshots, but this host has no journal".into())
    }

    async fn serve(&mut self, mut part: Part) -> Result<(), Problem> {
        let mut guidance = self.post.guidance.subscribe();
        let mut ticks = ticks();
        let mut letters = Vec::new();
        let mut saving = None::<Saving>;
        guidance.mark_changed();
        while !self.handover.has_stopped {
            tokio::select! {
                biased;
                Ok(()) = guidance.changed() => {
                    let guidance = guidance.borrow();
                    let place_of = |path: &str| guidance.descriptor.as_ref()?.place_of(path);
                    part.configure(&guidance.routers, place_of, guidance.snapshot_every_ticks());
                    part.follow(&guidance);
                }
                Some(outcome) = OptionFuture::from(saving.as_mut()) => {
                    saving = None;
                    match outcome {
                        Ok(chain) => part.saved(chain),
                        Err(problem) if problem.kind == TroubleKind::State => self.give_up_snapshot(&mut part, &problem),
                        Err(problem) => return Err(problem),
                    }
                }
                _ = ticks.tick() => {
                    part.tick();
                    self.handover.tick(&mut part);
                    self.check_health(&part)?;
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
            if let Some(snapshot) = guarded(|| part.take_snapshot()).transpose() {
                match snapshot {
                    Ok(snapshot) => saving = Some(self.store(snapshot)),
                    Err(problem) => self.give_up_snapshot(&mut part, &problem.into()),
                }
                self.work(&mut part).await;
            }
            if part.is_beyond_repair() {
                if let Some(Demand::Page(_, reply)) = self.handover.demand.take() {
                    reply.send(Response::Failed("it has panicked, and has no snapshot of its states".into()));
                }
            } else if self.handover.demand.is_some() && part.is_spoiled() {
                info!("the subsystem moves without its image");
                return Ok(());
            } else if !part.should_stay() {
                self.meet_demand(&mut part);
            }
        }
        // A write that is no longer polled may hold a lock of the journal, which the successor needs.
        drop(saving);
        self.hand_over(part).await;
        Ok(())
    }

    async fn work(&self, part: &mut Part) {
        let start = Instant::now();
        let frames = part.work(move || start.elapsed() > TURN);
        part.charge(start.elapsed());
        self.post.dispatch(frames).await;
        if part.has_backlog() {
            yield_now().await;
        }
    }

    /// The part is the only copy of its states, and so it must not end.
    fn give_up_snapshot(&self, part: &mut Part, problem: &Problem) {
        self.post.troubles.note(&self.name, problem);
        part.not_saved();
    }
}
