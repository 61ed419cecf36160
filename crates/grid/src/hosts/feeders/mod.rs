//! Several senders whose signals are handled exactly once, whichever process dies.
//!
//! The *intake* runs beside the outermost system, and is its one caller. It puts the batches of all feeders into one
//! order, and hands each feeder the outputs of its own. It logs each batch, each answer and each acknowledgement before
//! it takes effect. So a new start makes the same calls and the same deliveries, whatever the sources do.

mod accounts;
mod check;
mod feeder;
mod intake;
mod log;
mod requests;
mod session;

use std::sync::Arc;

use quorate_actor::remote::Serving;
use quorate_actor::{SendError, Task};
use tokio::sync::mpsc;
use tokio::time::sleep;

pub(super) use self::check::check_log;
pub use self::feeder::{Deliveries, Delivery, Feeder};
use self::intake::Intake;
pub(crate) use self::requests::Milestone;
use self::requests::{INTAKE, ToIntake};
use super::messages::{FEEDERS, Generation};
use super::post::{Guidance, Post};
use super::retry::{FAILURE_PAUSE, OUTAGE_MAX};
use crate::deployment::TroubleKind;

/// How many requests may wait for the intake. One that is dropped is repeated.
const REQUESTS_MAX: usize = 256;

/// Runs the intake whenever this host runs the outermost system. `None` if the node has one already.
pub(super) fn serve(post: &Arc<Post>) -> Option<(Task, Serving)> {
    let (sender, requests) = mpsc::channel(REQUESTS_MAX);
    let remote = post.remote.clone();
    let serving = post.remote.serve(INTAKE, move |_, packet| {
        let request = remote.decode::<ToIntake>(packet);
        quorate_actor::Delivery::done(request.and_then(|it| sender.try_send(it.message).map_err(|_| SendError::Full)))
    });
    let serving = serving.ok()?;
    Some((post.remote.system().spawn_task(follow_root(post.clone(), requests)).into(), serving))
}

/// Each start has the generation of a start of the outermost system, which is also its fence in the journal.
async fn follow_root(post: Arc<Post>, mut requests: mpsc::Receiver<ToIntake>) {
    let (mut guidance, Some(journal)) = (post.guidance.subscribe(), &post.journal) else { return };
    let is_ours = |guidance: &Guidance, generation: Generation| {
        let newest = |name| guidance.routers.get(name).map(|route| route.generation);
        guidance.routers.get("/").is_some_and(|root| *root.node == **post.remote.node())
            && newest(FEEDERS) <= Some(generation)
    };
    let mut last = None;
    loop {
        let is_due = |it: &Guidance| {
            it.snapshot_every_ticks().is_some()
                && it.root_start > last
                && it.root_start.is_some_and(|start| is_ours(it, start))
        };
        let Ok(Some(generation)) = guidance.wait_for(is_due).await.map(|it| it.root_start) else { return };
        last = Some(generation);
        let problem = tokio::select! {
            biased;
            _ = guidance.wait_for(|it| !is_ours(it, generation)) => continue,
            Err(problem) = Intake::run(&post, journal, generation, &mut requests) => problem,
        };
        let grace = if problem.kind == TroubleKind::Journal { OUTAGE_MAX } else { FAILURE_PAUSE };
        // Mostly a later start has fenced it. Otherwise the feeders wait until the outermost system moves.
        while post.guidance.borrow().root_start == last && is_ours(&post.guidance.borrow(), generation) {
            post.troubles.note(FEEDERS, &problem);
            post.troubles.escalate(FEEDERS, problem.kind, grace);
            sleep(FAILURE_PAUSE).await;
        }
    }
}
