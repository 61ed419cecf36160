//! Resolves cycles of actors that wait for room in each other's mailboxes.
//!
//! An actor's wait for room is listed in the same [graph](crate::cycles) as a slow ask, and searches it for a way
//! back to itself. If there is one, nobody will ever make room, so the target's mailbox is *stretched*. The wait fails
//! only if the target reports that it has reached its limit. A wait outside a cycle is backpressure, and is left alone.
//!
//! Once a wait has failed, the actors of its cycle search without a pause, so that the whole surplus fails promptly.
//! Each of those waits still has to find the cycle itself.

use std::sync::Arc;
use std::time::Duration;

use tokio::task;
use tokio::time::{Instant, sleep};

use crate::backoff::Backoff;
use crate::cycles::{Cycle, Listing, locate};
use crate::pid::Pid;
use crate::recipient::Recipient;
use crate::reply::ASK_TIMEOUT;
use crate::system::System;
use crate::system::recent_cycles::Resolution;

/// The pauses before the searches. Nearly all waits end within the first.
const BACKOFF: Backoff = Backoff::from_millis(50, 1_000);

/// How long a cycle may last in which the target is at its limit. The other waits in it get that time to resolve it.
const STUCK_TIME: Duration = Duration::from_secs(2);

/// Runs beside an actor's wait for room. Returns when the wait has to fail.
pub(crate) async fn resolve(recipient: Arc<dyn Recipient>) {
    let began = Instant::now();
    if recipient.system().0.recent_cycles.of_this_task() == Some(Resolution::Dropped) {
        // An actor that has been given room is listed as waiting until it runs.
        task::yield_now().await;
    } else {
        sleep(BACKOFF.min).await;
    }
    // On the heap, because few waits get this far.
    Box::pin(keep_searching(recipient, began)).await;
}

async fn keep_searching(recipient: Arc<dyn Recipient>, began: Instant) {
    let system = recipient.system().clone();
    let target = recipient.into_pid();
    let mut listing = Listing::new(&system, target.clone());
    let mut failures = 0_u32;
    let mut stuck_since = None;
    let mut is_logged = false;
    for search in 0..u64::MAX {
        listing.list_under(task::try_id());
        failures = failures.saturating_add(1);
        let recent = system.0.recent_cycles.of_this_task();
        let is_known = recent.is_some() || stuck_since.is_some();
        let stuck_time = if recent == Some(Resolution::Dropped) { Duration::ZERO } else { STUCK_TIME };
        let cycle = listing.own_cycle(if is_known { usize::MAX } else { listing.reach(search) }).await;
        let has_grown = match cycle {
            Some(_) => stretch(&target).await,
            None => None,
        };
        match (cycle, has_grown) {
            (Some(cycle), Some(true)) => {
                note_stretch(&system, &cycle, &target);
                (failures, stuck_since) = (0, None);
            }
            (Some(cycle), Some(false)) if stuck_since.get_or_insert_with(Instant::now).elapsed() >= stuck_time => {
                let Some(other) = stretch_other(&cycle).await else { return note_drop(&system, &cycle, &target) };
                note_stretch(&system, &cycle, other);
                failures = 0;
            }
            // A target that can't say may have room to grow, and an ask in the cycle may yet time out.
            (Some(_), _) => {}
            (None, _) => stuck_since = None,
        }
        // The search does not see everything, such as a lock or a node of an earlier release.
        if began.elapsed() >= ASK_TIMEOUT
            && !std::mem::replace(&mut is_logged, true)
            && let Some(suppressed) = system.0.wait_log.admit()
        {
            tracing::warn!(suppressed, "an actor has waited {ASK_TIMEOUT:?} for room in the mailbox of {target}");
        }
        sleep(BACKOFF.after(failures)).await;
    }
}

fn note_stretch(system: &System, cycle: &Cycle, target: &Pid) {
    if let Some(suppressed) = system.0.wait_log.admit() {
        let cycle = cycle.to_string();
        tracing::warn!(cycle, suppressed, "actors are waiting for each other; enlarging the mailbox of {target}");
    }
    if let Some(task) = task::try_id() {
        system.0.recent_cycles.note(task, Resolution::Stretched);
    }
}

fn note_drop(system: &System, cycle: &Cycle, target: &Pid) {
    if let Some(suppressed) = system.0.failure_log.admit() {
        let cycle = cycle.to_string();
        tracing::error!(cycle, suppressed, "actors are waiting for each other; dropping a message for {target}");
    }
    for task in cycle.0.iter().filter_map(|actor| actor.0.as_local()?.task()) {
        system.0.recent_cycles.note(task, Resolution::Dropped);
    }
}

/// Stretches the first mailbox after the target's that can still grow. Its sender may not have found the cycle yet.
async fn stretch_other(cycle: &Cycle) -> Option<&Pid> {
    for actor in &cycle.0[1..] {
        if stretch(actor).await == Some(true) {
            return Some(actor);
        }
    }
    None
}

/// Whether its mailbox could still grow. `None` if it needn't, or if that is unknown.
async fn stretch(target: &Pid) -> Option<bool> {
    let actor = locate(target)?;
    match actor.0.as_distant() {
        Some(distant) => distant.stretch().await,
        None => actor.0.as_local()?.stretch(),
    }
}
