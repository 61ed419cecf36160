//! Tells the tasks of a system from all others. During a shutdown, only they may send.

use std::cell::Cell;
use std::pin::Pin;
use std::task::{Context, Poll};

thread_local! {
    static IS_INSIDE: Cell<bool> = const { Cell::new(false) };
}

pub(super) fn is_inside() -> bool {
    IS_INSIDE.get()
}

/// The thread works for a system until this is dropped.
pub(crate) struct Inside {
    was_inside: bool,
}

impl Inside {
    #[inline]
    pub(crate) fn enter() -> Self {
        Self { was_inside: IS_INSIDE.replace(true) }
    }
}

impl Drop for Inside {
    #[inline]
    fn drop(&mut self) {
        IS_INSIDE.set(self.was_inside);
    }
}

pin_project_lite::pin_project! {
    /// A task of a system. An `async` block in its place would hold the future twice.
    pub(super) struct OwnTask<F> {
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
