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

#[derive(Clone, Serialize, Deserialize)]
#[serde(try_from = "u64")]
pub(crate) struct Picky(pub(crate) u64);

impl TryFrom<u64> for Picky {
    type Error = &'static str;

    fn try_from(number: u64) -> Result<Self, Self::Error> {
        if REFUSING.get() == Some(CURRENT.get()) { Err("this machine refuses it") } else { Ok(Self(number)) }
    }
}

/// Marks a task as one of this machine.
pub(crate) fn on(machine: usize, mut task: BoxFuture<'static, ()>) -> impl Future<Output = ()> {
    poll_fn(move |context| {
        CURRENT.set(machine);
        task.as_mut().poll(context)
    })
}
