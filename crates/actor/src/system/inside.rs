//! Tells the tasks of a system from all others. During a shutdown, only they may send.

use std::cell::Cell;
use std::pin::Pin;
use std::task::{Context, Poll};

/// What a thread is running.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Running {
    Other,
    Task,
    Actor,
}

thread_local! {
    static RUNNING: Cell<Running> = const { Cell::new(Running::Other) };
}

pub(super) fn is_inside() -> bool {
    RUNNING.get() != Running::Other
}

/// Whether this is the task of an actor, which handles no message while it waits.
pub(crate) fn is_in_actor() -> bool {
    RUNNING.get() == Running::Actor
}

/// The thread works for a system until this is dropped.
pub(crate) struct Inside {
    before: Running,
}

impl Inside {
    #[inline]
    pub(crate) fn enter() -> Self {
        Self { before: RUNNING.replace(Running::Task) }
    }
}

impl Drop for Inside {
    #[inline]
    fn drop(&mut self) {
        RUNNING.set(self.before);
    }
}

pin_project_lite::pin_project! {
    /// A task of a system. An `async` block in its place would hold the future twice.
    pub(super) struct OwnTask<F> {
        #[pin]
        pub(super) task: F,
    }
}

pin_project_lite::pin_project! {
    /// The task of an actor. An `async` block in its place would hold the future twice.
    pub(super) struct ActorTask<F> {
        #[pin]
        pub(super) task: F,
    }
}

impl<F: Future> Future for OwnTask<F> {
    type Output = F::Output;

    #[inline]
    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<F::Output> {
        let _inside = Inside::enter();
        self.project().task.poll(task)
    }
}

impl<F: Future> Future for ActorTask<F> {
    type Output = F::Output;

    #[inline]
    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<F::Output> {
        let _inside = Inside { before: RUNNING.replace(Running::Actor) };
        self.project().task.poll(task)
    }
}
