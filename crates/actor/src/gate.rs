//! Suspends the tasks of a virtual actor: its own, those of its descendants, and those of their futures.
#![cfg_attr(not(feature = "cluster"), allow(dead_code, reason = "only a cluster suspends actors"))]

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker, ready};

use tokio::task;

use crate::lock;

/// While it is closed, the tasks behind it are not polled. They can still be killed.
#[derive(Default)]
pub(crate) struct Gate {
    /// It is cleared only under the lock, so no task begins to wait at an open gate.
    is_closed: AtomicBool,
    /// Oldest first, so that a simulated run can be repeated.
    waiting: Mutex<BTreeMap<Option<task::Id>, Waker>>,
}

impl Gate {
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Relaxed);
    }

    pub(crate) fn open(&self) {
        let mut waiting = lock(&self.waiting);
        self.is_closed.store(false, Relaxed);
        let tasks = std::mem::take(&mut *waiting);
        drop(waiting);
        tasks.into_values().for_each(Waker::wake);
    }

    #[inline]
    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.load(Relaxed)
    }

    /// Whether the actor has a child or a future. Each of those holds the gate.
    pub(crate) fn is_shared(self: &Arc<Self>) -> bool {
        Arc::strong_count(self) > 1
    }

    #[inline]
    pub(crate) fn poll_open(&self, waker: &Waker) -> Poll<()> {
        if self.is_closed() {
            let mut waiting = lock(&self.waiting);
            if self.is_closed() {
                waiting.insert(task::try_id(), waker.clone());
                return Poll::Pending;
            }
        }
        Poll::Ready(())
    }
}

/// Runs a task behind a gate, if there is one.
pub(crate) async fn gated<F: Future>(gate: Option<Arc<Gate>>, task: F) -> F::Output {
    let mut task = pin!(task);
    poll_fn(|cx| {
        ready!(gate.as_ref().map_or(Poll::Ready(()), |gate| gate.poll_open(cx.waker())));
        task.as_mut().poll(cx)
    })
    .await
}
