//! What a handler can start and hear of later, while the actor goes on with other messages.
//!
//! Each future is a task of its own. Polled by the actor, it would stand still during every handler, and could hold a
//! lock or a place in a queue that the handler waits for.

use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::sync::oneshot;
use tracing::{Instrument as _, Span};

use super::extras::{Piped, Sequel};
use super::{Actor, Context};
use crate::address::Address;
use crate::envelope::{Envelope, Label};
use crate::failure::{Failure, guarded};
use crate::gate::gated;
use crate::reply::{AskError, Reply};
use crate::schedule::Timer;
use crate::system::Task;
use crate::trace::Tracing;

impl<A: Actor> Context<A> {
    /// Runs a future while the actor handles other messages, and then calls `then` as a turn of the actor. It sees the
    /// sender and the headers of the message being handled now.
    ///
    /// The future is dropped when the actor stops or restarts, and a panic in it is a failure of the actor. While the
    /// actor has 10,000 such futures, it takes no messages from its mailbox.
    ///
    /// ```
    /// # use quorate_actor::*;
    /// # async fn download(url: String) -> String { url }
    /// struct Cache { last: String }
    /// struct Fetch(String, Reply<String>);
    ///
    /// impl Actor for Cache {
    ///     type Message = Fetch;
    ///
    ///     async fn receive(&mut self, cx: &mut Context<Self>, Fetch(url, reply): Fetch) -> Result<(), Failure> {
    ///         cx.reenter(download(url), |cache, _, page| {
    ///             cache.last = page.clone();
    ///             reply.send(page);
    ///             Ok(())
    ///         });
    ///         Ok(())
    ///     }
    /// }
    /// ```
    pub fn reenter<T: Send + 'static>(
        &mut self,
        future: impl Future<Output = T> + Send + 'static,
        then: impl FnOnce(&mut A, &mut Self, T) -> Result<(), Failure> + Send + 'static,
    ) {
        let mut label = self.label.passed_on();
        self.system().replace_trace(&mut label);
        self.start(async move {
            let output = future.await;
            Sequel::Continue(Box::new(move |actor, cx| then(actor, cx, output)), label)
        });
    }

    /// Like [`reenter`](Self::reenter), but the future's output is a message for the actor. It overtakes the mailbox.
    pub fn pipe_to_self(&mut self, future: impl Future<Output = A::Message> + Send + 'static) {
        let cell = self.cell.clone();
        let mut label = Label::default();
        self.system().start_trace(&mut label);
        self.start(async move { Sequel::Piped(Piped { message: Some(future.await), cell, label }) });
    }

    /// Like [`reenter`](Self::reenter), but the future's output is a message for `target`.
    pub fn pipe_to<M: Send + 'static>(
        &mut self,
        target: &Address<M>,
        future: impl Future<Output = M> + Send + 'static,
    ) {
        let target = target.clone();
        self.reenter(future, move |_, cx, message| {
            let delivery = cx.send(&target, Envelope::new(message).with_sender(cx.pid()));
            if delivery.outcome().is_none() {
                // If it is not delivered, it is a dead letter.
                cx.start(delivery.map(|_| Sequel::Nothing));
            }
            Ok(())
        });
    }

    /// [Asks](Self::ask) without waiting. The answer, or the reason why there is none, comes as the message that
    /// `answered` makes of it.
    pub fn request<M: Send + 'static, T: Send + 'static>(
        &mut self,
        target: &Address<M>,
        request: impl FnOnce(Reply<T>) -> M,
        answered: impl FnOnce(Result<T, AskError>) -> A::Message + Send + 'static,
    ) {
        let ask = self.ask(target, request);
        self.pipe_to_self(async move { answered(ask.await) });
    }

    fn start(&mut self, work: impl Future<Output = Sequel<A>> + Send + 'static) {
        let (sender, receiver) = oneshot::channel();
        let span = if self.cell.tracing == Tracing::Off { Span::none() } else { Span::current() };
        let work = gated(self.gate(), work, || false).instrument(span);
        let task = Task::from(self.system().spawn_task(async move {
            let sequel = guarded(|| async { Ok(work.await) }).await;
            drop(sender.send(sequel.unwrap_or_else(Sequel::Fail)));
        }));
        self.extras().awaited.get_or_insert_default().push(Box::pin(async move {
            let _task = task;
            receiver.await.unwrap_or(Sequel::Nothing)
        }));
    }

    /// Sends the actor a message after `delay`. A restart cancels it, even if it is already in the mailbox.
    pub fn schedule_once(&mut self, delay: Duration, message: A::Message) -> Timer {
        let label = Label::of_tick(self.extras().generation);
        self.keep(self.address().send_after(delay, Envelope { message, label }))
    }

    /// Sends the actor a message once in each `period`, until it stops or restarts. A restart also cancels those that
    /// are already in the mailbox.
    ///
    /// # Panics
    /// If `period` is zero.
    pub fn schedule_repeatedly(
        &mut self,
        period: Duration,
        message: impl FnMut() -> A::Message + Send + 'static,
    ) -> Timer {
        let label = Label::of_tick(self.extras().generation);
        self.keep(self.address().send_every(period, label, message))
    }

    fn keep(&mut self, timer: Timer) -> Timer {
        let timers = &mut self.extras().timers;
        if timers.len() == timers.capacity() {
            timers.retain(|task| !task.is_finished());
            // So that the next sweep is as far away as this one was long.
            timers.reserve(timers.len());
        }
        timers.push(timer.0.clone().into());
        timer
    }
}
