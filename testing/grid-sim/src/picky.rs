//! A state that one machine can't decode for a while, so that moves to that machine fail.

use std::cell::Cell;
use std::future::poll_fn;

use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

thread_local! {
    /// The machine whose task is running.
    static CURRENT: Cell<usize> = const { Cell::new(0) };
    pub(crate) static REFUSING: Cell<Option<usize>> = const { Cell::new(None) };
}

/// It is encoded with the machine that does so. Each machine can read its own, or it could not store snapshots.
#[derive(Clone, Serialize, Deserialize)]
#[serde(into = "(u64, usize)", try_from = "(u64, usize)")]
pub(crate) struct Picky(pub(crate) u64);

impl From<Picky> for (u64, usize) {
    fn from(Picky(number): Picky) -> Self {
        (number, CURRENT.get())
    }
}

impl TryFrom<(u64, usize)> for Picky {
    type Error = &'static str;

    fn try_from((number, writer): (u64, usize)) -> Result<Self, Self::Error> {
        let refuses = REFUSING.get() == Some(CURRENT.get()) && writer != CURRENT.get();
        if refuses { Err("this machine refuses it") } else { Ok(Self(number)) }
    }
}

/// Marks a task as one of this machine.
pub(crate) fn on(machine: usize, mut task: BoxFuture<'static, ()>) -> impl Future<Output = ()> {
    poll_fn(move |context| {
        CURRENT.set(machine);
        task.as_mut().poll(context)
    })
}
