//! What only some actors need. It is allocated on first use, which keeps the others small.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{self, Poll, ready};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, Sleep, sleep};

use super::winding_down::WindingDown;
use super::{Actor, Context};
use crate::cell::Cell;
use crate::envelope::{Envelope, Label};
use crate::failure::{Failure, caught};
use crate::pid::{IdleToken, Pid, Reason, Watch};
use crate::send_error::SendError;
use crate::supervision::Restarts;
use crate::system::Task;

pub(super) struct Extras<A: Actor> {
    pub(super) children: BTreeSet<Pid>,
    /// The actors whose end it wants to hear of. `None` for a child that has ended, whose letter is on its way.
    pub(super) watches: BTreeMap<Pid, Option<Watch>>,
    pub(super) stash: VecDeque<Envelope<A::Message>>,
    /// The futures that it waits to re-enter from.
    pub(super) awaited: Option<FuturesUnordered<BoxFuture<'static, Sequel<A>>>>,
    pub(super) timers: Vec<Task>,
    /// How many of its states have ended. A tick is only for the state that has scheduled it.
    pub(super) generation: u64,
    /// The shutdowns that wait for it to be idle.
    pub(super) idle_tokens: Vec<IdleToken>,
    pub(super) receive_timeout: Option<Silence>,
    pub(super) passivation: Option<Silence>,
    pub(super) restarts: Option<Box<Restarts>>,
    /// It stops as soon as it has nothing to do.
    pub(super) is_finishing: bool,
    pub(super) winding_down: Option<Box<WindingDown<A::Message>>>,
    /// It has taken a message from its mailbox, and has not finished with it.
    pub(super) is_handling: bool,
    /// How many letters it had taken when it last asked its children whether they are idle.
    pub(super) children_asked_at: Option<u64>,
    /// Why it ends, once it has begun to.
    pub(super) reason: Option<Reason>,
}

impl<A: Actor> Default for Extras<A> {
    fn default() -> Self {
        Self {
            children: BTreeSet::new(),
            watches: BTreeMap::new(),
            stash: VecDeque::new(),
            awaited: None,
            timers: Vec::new(),
            generation: 0,
            idle_tokens: Vec::new(),
            receive_timeout: None,
            passivation: None,
            restarts: None,
            is_finishing: false,
            winding_down: None,
            is_handling: false,
            children_asked_at: None,
            reason: None,
        }
    }
}

impl<A: Actor> Extras<A> {
    pub(super) fn awaited_len(&self) -> usize {
        self.awaited.as_ref().map_or(0, FuturesUnordered::len)
    }

    /// Whether it is a tick that an earlier state has scheduled.
    pub(super) fn is_stale(&self, label: &Label) -> bool {
        label.generation().is_some_and(|generation| generation != self.generation)
    }

    /// The mailbox is empty.
    pub(super) fn report_if_idle(&mut self) {
        if self.awaited_len() == 0 && self.stash.is_empty() {
            self.idle_tokens.clear();
        }
    }

    /// Puts off the receive time-out and passivation, if this message is activity.
    pub(super) fn note(&mut self, message: &A::Message) {
        if caught(|| A::is_activity(message)).unwrap_or(true) {
            self.receive_timeout.iter_mut().chain(&mut self.passivation).for_each(Silence::break_off);
        }
    }
}

pub(super) type Continuation<A> = Box<dyn FnOnce(&mut A, &mut Context<A>) -> Result<(), Failure> + Send>;

/// What an actor does when a future has ended.
pub(super) enum Sequel<A: Actor> {
    Receive(Envelope<A::Message>),
    Piped(Piped<A::Message>),
    /// With the label of the message that started the future.
    Continue(Continuation<A>, Label),
    Fail(Failure),
    Nothing,
}

/// The output of a future, on its way to the actor. If the actor stops or restarts first, it is a dead letter.
pub(super) struct Piped<M: Send + 'static> {
    pub(super) cell: Arc<Cell<M>>,
    pub(super) message: Option<M>,
    /// It has only the trace context.
    pub(super) label: Label,
}

impl<M: Send + 'static> Drop for Piped<M> {
    fn drop(&mut self) {
        if let Some(message) = self.message.take() {
            self.cell.dead_letter(Envelope::new(message), SendError::Stopped);
        }
    }
}

/// Fires once after a period without activity, and again only after new activity.
pub(super) struct Silence {
    period: Duration,
    timer: Pin<Box<Sleep>>,
    is_armed: bool,
    /// There was activity. The period starts anew when the actor has finished with it.
    is_broken: bool,
}

impl Silence {
    pub(super) fn new(period: Duration) -> Self {
        Self { period, timer: Box::pin(sleep(period)), is_armed: true, is_broken: true }
    }

    pub(super) fn break_off(&mut self) {
        self.is_broken = true;
    }

    /// Makes it fire again at the next poll, unless there is activity first.
    pub(super) fn stay_due(&mut self) {
        self.is_armed = true;
    }

    pub(super) fn poll(&mut self, task: &mut task::Context<'_>) -> Poll<()> {
        if std::mem::take(&mut self.is_broken) {
            let deadline = Instant::now().checked_add(self.period);
            self.is_armed = deadline.map(|deadline| self.timer.as_mut().reset(deadline)).is_some();
        }
        if !self.is_armed {
            return Poll::Pending;
        }
        ready!(self.timer.as_mut().poll(task));
        self.is_armed = false;
        Poll::Ready(())
    }
}
