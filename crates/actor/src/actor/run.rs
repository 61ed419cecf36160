//! An actor's task: takes what is next, and handles plain messages.
//!
//! The task is most of an idle actor's memory, and it is as large as the largest thing that it awaits. So all but plain
//! messages becomes an [`Event`], which [`lifecycle`](super::lifecycle) handles in a future on the heap.

use std::future::poll_fn;
use std::task::{self, Poll, ready};

use futures_util::StreamExt as _;
use tokio::task::coop;

use super::extras::{Extras, Sequel};
use super::lifecycle::{Event, attend};
use super::{Actor, Context};
use crate::envelope::{Envelope, Label};
use crate::failure::{caught, guarded};
use crate::mailbox::inbox::{Letter, Next};
use crate::pid::{Pid, Reason};
use crate::system::Inside;
use crate::trace::Tracing;

/// How many futures an actor may wait to re-enter from before it stops taking messages.
const AWAITED_MAX: usize = 10_000;

struct Running<A: Actor> {
    /// It comes first, so that it is dropped before the context tells the watchers.
    actor: Option<A>,
    cx: Context<A>,
    /// What has interrupted the plain messages. `None` at the start.
    event: Option<Box<Event<A>>>,
}

/// It is no `async fn`, which would keep its argument in the task twice.
pub(super) fn run<A: Actor>(cx: Context<A>) -> impl Future<Output = ()> + Send {
    let mut it = Running { actor: None, cx, event: None };
    async move {
        // Captures all of it, so that its fields are dropped in their order.
        let _ = &it;
        while Box::pin(attend(&mut it.actor, &mut it.cx, it.event.take())).await.is_continue() {
            while it.event.is_none() {
                let handling = {
                    let Some(message) = poll_fn(|task| it.poll_message(task)).await else { break };
                    let (Some(actor), cx) = (&mut it.actor, &mut it.cx) else { break };
                    guarded(move || actor.receive(cx, message))
                };
                if let Err(failure) = handling.await {
                    it.cx.report_failed(&failure);
                    it.event = Some(Box::new(Event::Sequel(Sequel::Fail(failure))));
                }
            }
        }
    }
}

impl<A: Actor> Running<A> {
    /// The next message if it is plain. Otherwise `None`, with `event` set.
    #[inline]
    fn poll_message(&mut self, task: &mut task::Context<'_>) -> Poll<Option<A::Message>> {
        self.cx.end_turn();
        let budget = ready!(coop::poll_proceed(task));
        let event = ready!(self.cx.poll_event(task));
        budget.made_progress();
        match event {
            Event::Sequel(Sequel::Receive(Envelope { message, label })) if self.cx.is_plain() => {
                self.cx.label = label;
                Poll::Ready(Some(message))
            }
            event => {
                self.event = Some(Box::new(event));
                Poll::Ready(None)
            }
        }
    }
}

impl<A: Actor> Context<A> {
    #[inline]
    pub(super) fn end_turn(&mut self) {
        self.label = Label::default();
        if let Some(extras) = &mut self.extras {
            extras.is_handling = false;
        }
    }

    /// Whether messages go straight to the handler.
    #[inline]
    fn is_plain(&self) -> bool {
        self.cell.tracing == Tracing::Off && self.options().is_none_or(|options| options.on_receive.is_empty())
    }

    /// Signals come first, then futures that have ended, then time-outs, then the mailbox.
    #[inline]
    fn poll_event(&mut self, task: &mut task::Context<'_>) -> Poll<Event<A>> {
        if self.extras.is_some()
            && !self.cell.inbox.has_signal()
            && let Poll::Ready(event) = self.poll_extras(task)
        {
            return Poll::Ready(event);
        }
        let awaited = self.extras.as_deref().map_or(0, Extras::awaited_len);
        let next = match () {
            () if self.cell.inbox.has_signal() || awaited >= AWAITED_MAX => Next::Signal,
            () if let Some(letter) = self.batch.pop() => Next::Letter(letter),
            () if let Poll::Ready(next) = self.cell.inbox.poll_next(task.waker(), &mut self.batch) => next,
            () => {
                self.extras.iter_mut().for_each(|extras| extras.report_if_idle());
                if awaited == 0 && self.is_finishing() {
                    self.finish(task.waker());
                }
                return Poll::Pending;
            }
        };
        Poll::Ready(match next {
            Next::Letter(Letter::Message(mut envelope)) => {
                if let Some(extras) = &mut self.extras {
                    if extras.is_stale(&envelope.label) {
                        drop(caught(|| drop(envelope)));
                        return Poll::Ready(Event::Sequel(Sequel::Nothing));
                    }
                    if extras.winding_down.is_some() || self.cell.system.is_shutting_down() {
                        let Some(due) = self.sort_out(envelope) else {
                            return Poll::Ready(Event::Sequel(Sequel::Nothing));
                        };
                        envelope = due;
                    }
                    let extras = self.extras();
                    extras.is_handling = true;
                    extras.note(&envelope.message);
                }
                Event::Sequel(Sequel::Receive(envelope))
            }
            Next::Letter(Letter::Terminated(terminated)) => Event::Terminated(terminated),
            Next::Signal => Event::Signal(Box::new(ready!(self.cell.inbox.poll_signal(task.waker(), |_| true)))),
            Next::Drained if awaited > 0 => return Poll::Pending,
            Next::Drained if self.keeper().is_none() && self.take_back() => Event::Sequel(Sequel::Nothing),
            Next::Drained => Event::End(Reason::Stopped),
        })
    }

    fn poll_extras(&mut self, task: &mut task::Context<'_>) -> Poll<Event<A>> {
        let extras = self.extras.get_or_insert_default();
        if let Some(Poll::Ready(Some(sequel))) = extras.awaited.as_mut().map(|it| it.poll_next_unpin(task)) {
            extras.passivation.iter_mut().for_each(|it| it.break_off());
            return Poll::Ready(Event::Sequel(sequel));
        }
        if extras.receive_timeout.as_mut().is_some_and(|it| it.poll(task).is_ready()) {
            return Poll::Ready(Event::TimedOut);
        }
        let has_work = extras.awaited_len() > 0 || !extras.stash.is_empty() || !self.batch.is_empty();
        if let Some(passivation) = &mut extras.passivation
            && passivation.poll(task).is_ready()
        {
            let has_work = has_work || extras.winding_down.as_ref().is_some_and(|it| it.has_work());
            if !has_work && self.cell.inbox.drain_if_empty() {
                return Poll::Ready(Event::End(Reason::Passivated));
            }
            // What is in the way may be no activity, so it looks again as soon as that is done.
            passivation.stay_due();
        }
        Poll::Pending
    }
}

/// The end of every actor, also of one that was killed or whose runtime shut down.
impl<A: Actor> Drop for Context<A> {
    fn drop(&mut self) {
        // The runtime drops a killed task without polling it.
        let _inside = Inside::enter();
        self.report_interrupted();
        self.close();
        let mut reason = Reason::Killed;
        if let Some(mut extras) = self.extras.take() {
            extras.children.iter().for_each(Pid::kill);
            reason = extras.reason.take().unwrap_or(reason);
            drop(caught(|| drop(extras)));
        }
        self.cell.end(reason);
    }
}
