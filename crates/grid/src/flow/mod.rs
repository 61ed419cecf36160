//! The async boundary of a running system: an [`Inlet`] to send to, and an [`Outlet`] to receive from. It needs the
//! feature `actors`, and [`Actors::start`](crate::actors::Actors::start) makes both. So does `hosts::Host::open`.
//!
//! | to | see |
//! |---|---|
//! | send values, a stream, a channel or the ticks of a timer | [`Inlet`] |
//! | wait until all that was sent has been run | [`Inlet::quiescent`] |
//! | receive all outputs in order | [`Outlet::recv`] |
//! | read one output as a stream, or pass it to a channel | [`Outlet::stream`] |
//! | pass an output through an async function | [`Outlet::link`] |
//!
//! # Backpressure
//!
//! The runner's *window* bounds the signals that wait to be run, and those that are being run. While the outlet, a
//! stream or an async link has a window of signals waiting, no new one from an inlet is run, so senders soon wait too.
//! Therefore read the outputs while you send, in a different task or with `join!`, or drop the outlet. For the same
//! reason, a reader that sends what it reads to an inlet can wait for itself; [`AsyncLink::back_to`] can't.
//!
//! A queue is also full at 16 MiB, by the known or estimated [size](crate::Contact::weighed_by) of its signals. On actors,
//! signals start in batches of an eighth of the window, and those that have started always finish. So choose a smaller
//! window if small inputs have very large outputs.
//!
//! # Stalls
//!
//! When a deployment on hosts is stuck, each reader gets one [error](FlowError) that says why, and so does each sender that
//! would have to wait. The flow stays open and keeps its signals: receive again to wait for the fix.
//! The [kind](ErrorKind) of the error distinguishes a stall from a failure.
//!
//! # The end
//!
//! A flow ends when all its inlets are dropped and all that they have sent has been run. If it [fails](ErrorKind::Failed) before
//! that, each sender and each reader gets the error.

mod error;
mod inlet;
mod link;
mod outlet;
mod queues;
mod sampler;
mod shared;
mod weights;

use std::any::Any;
use std::sync::Arc;

use futures_util::future::BoxFuture;

pub use self::error::{ErrorKind, FlowError};
pub use self::inlet::Inlet;
pub use self::link::{AsyncLink, CallError, LinkOptions};
pub use self::outlet::{Outlet, Output};
pub use self::queues::Queued;
pub(crate) use self::queues::batch_max;
use self::shared::Shared;
pub(crate) use self::weights::weigh_as;
#[cfg(feature = "hosts")]
pub(crate) use self::weights::weigh_plain;
use crate::lags::Lags;
use crate::signals::Signals;
use crate::system::StaticSystem;

/// Makes a boundary. `spawn` runs the tasks of async links.
pub(crate) fn boundary(
    system: &StaticSystem,
    window: usize,
    lags: Lags,
    spawn: impl Fn(BoxFuture<'static, ()>) + Send + Sync + 'static,
) -> (Inlet, Outlet, Feed) {
    let shared = Arc::new(Shared::new(system, window, lags, Box::new(spawn)));
    (Inlet::new(shared.clone()), Outlet::new(shared.clone()), Feed(shared))
}

/// The runner's side of a boundary. The runner must call [`end`](Self::end) or [`fail`](Self::fail) in the end.
#[derive(Clone)]
pub(crate) struct Feed(Arc<Shared>);

impl Feed {
    /// The next batch to run, as soon as it fits into the window. `None` once the flow has drained or failed.
    #[cfg(feature = "hosts")]
    pub(crate) async fn next(&self) -> Option<Signals> {
        self.next_within(|_| usize::MAX).await
    }

    /// The next batch for a runner that can't hold its outputs back. Fewer run at once while those are large.
    pub(crate) async fn next_paced(&self) -> Option<Signals> {
        self.next_within(|queues| queues.runs_to_fill).await
    }

    async fn next_within(&self, runs_max: fn(&queues::Queues) -> usize) -> Option<Signals> {
        self.0.when(|it| if it.is_drained() { Some(None) } else { it.start(runs_max(it)).map(Some) }).await.ok()?
    }

    /// Takes the outputs of the oldest `runs` signals that are being run. Those must all be of one batch.
    pub(crate) fn deliver(&self, runs: usize, outputs: Signals) {
        self.0.change(|queues| queues.finish(runs, outputs));
    }

    /// Whether the readers can take more outputs.
    #[cfg(feature = "hosts")]
    pub(crate) fn has_room(&self) -> bool {
        self.0.look(queues::Queues::readers_have_room)
    }

    /// Waits until they can.
    #[cfg(feature = "hosts")]
    pub(crate) async fn room(&self) {
        self.0.until(|queues| queues.readers_have_room().then_some(())).await;
    }

    /// Says why the runner is stuck, or that it no longer is.
    #[cfg(feature = "hosts")]
    pub(crate) fn set_stall(&self, stall: Option<FlowError>) {
        self.0.change(|queues| {
            if queues.stall != stall {
                queues.lanes.iter_mut().for_each(|lane| lane.knows_stall = false);
                queues.stall = stall;
            }
        });
    }

    /// Says that the runner has stopped because the flow has drained.
    pub(crate) fn end(&self) {
        self.0.change(|queues| queues.has_ended = true);
    }

    /// Ends the flow with an error, unless it has failed before.
    pub(crate) fn fail(&self, failed: FlowError) {
        self.0.change(|queues| queues.fail(failed));
    }

    pub(crate) fn lags(&self) -> &Lags {
        &self.0.lags
    }

    pub(crate) fn queued(&self) -> Queued {
        self.0.look(queues::Queues::queued)
    }
}

pub(crate) fn panic_text(panic: &(dyn Any + Send)) -> &str {
    panic.downcast_ref::<&str>().copied().or(panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("no message")
}
