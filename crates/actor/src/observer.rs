//! How code that runs in an actor's task reports the actor's progress to an [`Observer`].

use std::convert::Infallible;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Waker, ready};

use futures_util::future::BoxFuture;
use tokio::sync::mpsc::WeakSender;
use tokio::time::Instant;

use crate::epoch::Epoch;
use crate::exempt::suspendable;
use crate::failure::Failure;
use crate::gate::{self, Gate};
use crate::pid::Pid;
use crate::stall::{Period, Stall};
#[cfg(feature = "persistence")]
use crate::system::System;

tokio::task_local! {
    /// That of the actor which runs in this task.
    static OBSERVER: Arc<dyn Observer>;
}

/// Follows an actor's life. It is called from the actor's task.
pub(crate) trait Observer: Send + Sync {
    fn note(&self, progress: Progress<'_>);
    /// Its task is about to run.
    fn note_poll(&self);
    /// What suspends the actor.
    fn gate(&self) -> &Arc<Gate>;
    fn stall(&self) -> &Stall;
    /// When a journal has lately held up this other actor, or one that it waits for.
    fn find_stall(&self, actor: Pid) -> BoxFuture<'_, Option<Period>>;
    #[cfg(feature = "persistence")]
    fn system(&self) -> &System;
}

#[cfg_attr(not(feature = "cluster"), expect(dead_code, reason = "only a cluster has keepers"))]
pub(crate) enum Progress<'a> {
    Starting,
    Started,
    /// It has read a page of its journal.
    Replayed,
    /// Its journal has this fence. The failure would not do: the actor may wrap the error, or turn it into text.
    Fenced(Epoch),
    /// A call of its journal has failed for no fault of the actor's.
    JournalFailed,
    FailedToStart(&'a Failure),
    /// It waits for its restart.
    BackingOff,
    /// It is held up by a full queue, an ask or a write, and so does not hang itself. It says so again when it is woken.
    Waiting(&'a Waker),
    /// No member hosts the virtual actor that it has sent a message to.
    Unrouted {
        target: &'a str,
        type_name: &'a str,
    },
    /// The answer to a ping.
    Pong,
    /// It stops, and cancels so many futures that it wanted to re-enter from.
    Stopping(usize),
    /// It would stop, but lets these children finish their work. Each holds a sender until it is idle.
    AwaitsChildren(Vec<Pid>, WeakSender<Infallible>),
    /// It has given up its mailbox.
    HandedOver,
    /// It stops its children, which still have so many messages.
    StopsChildren(usize),
}

/// Runs an actor's task, so that what it calls can reach its observer.
pub(crate) fn observed(observer: Arc<dyn Observer>, mut actor: BoxFuture<'static, ()>) -> impl Future<Output = ()> {
    let scoped = observer.clone();
    let task = poll_fn(move |task| {
        ready!(observer.gate().poll_open(task.waker()));
        observer.note_poll();
        actor.as_mut().poll(task)
    });
    OBSERVER.scope(scoped, suspendable(task))
}

/// Whether an actor with a keeper runs in this task.
#[cfg(feature = "persistence")]
pub(crate) fn is_observed() -> bool {
    OBSERVER.try_with(|_| ()).is_ok()
}

/// The system of the actor with a keeper that runs in this task.
#[cfg(feature = "persistence")]
pub(crate) fn observed_system() -> Option<System> {
    OBSERVER.try_with(|observer| observer.system().clone()).ok()
}

/// Counts the actor of this task as waiting for a journal, until it is dropped.
#[cfg(feature = "persistence")]
pub(crate) struct JournalCall(Arc<dyn Observer>);

#[cfg(feature = "persistence")]
impl JournalCall {
    /// `None` unless an actor with a keeper runs in this task.
    pub(crate) fn begin() -> Option<Self> {
        let observer = OBSERVER.try_with(Arc::clone).ok()?;
        observer.stall().begin_call();
        Some(Self(observer))
    }
}

#[cfg(feature = "persistence")]
impl Drop for JournalCall {
    fn drop(&mut self) {
        self.0.stall().end_call();
    }
}

/// The last stall that has held up `target`. `None` unless an actor with a keeper runs in this task.
pub(crate) async fn share_stall_of(target: Pid) -> Option<Period> {
    let observer = OBSERVER.try_with(Arc::clone).ok()?;
    observer.find_stall(target).await.inspect(|period| observer.stall().inherit(*period))
}

/// When the last suspension of this task ended.
pub(crate) fn resumed_at() -> Option<Instant> {
    OBSERVER.try_with(|observer| observer.gate().opened_at()).unwrap_or_else(|_| gate::opened_at())
}

/// Does nothing, unless an actor with a keeper runs in this task.
#[cold]
pub(crate) fn note_in_task(progress: Progress<'_>) {
    let _ = OBSERVER.try_with(|observer| observer.note(progress));
}
