//! Everything in an actor's life but plain messages: its start, its hooks, its failures, its children and its end.
//!
//! An actor applies its strategy itself. It waits for its parent only if the strategy involves the parent, so a parent
//! that is busy, or that waits for this very child, does not hold up a restart.

use std::any::type_name;
use std::future::poll_fn;
use std::ops::ControlFlow;
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Waker;
use std::time::Duration;

use tokio::time::{Instant, timeout};
use tracing::{Instrument as _, Span, error, warn};

use super::extras::{Sequel, Silence};
use super::keeper::queued;
use super::middleware::Next;
use super::props::CHILD_STOP_TIMEOUT_DEFAULT;
use super::{Actor, Context};
use crate::causes;
use crate::envelope::Envelope;
use crate::failure::{Failure, caught, guarded};
use crate::observer::Progress;
use crate::pid::{Pid, Process, Reason, Signal, Terminated};
use crate::send_error::SendError;
use crate::supervision::{Directive, Strategy, SupervisionEvent};
use crate::system::{DeadLetter, System};

/// How long a failed actor waits for its parent's word while others wait for it. The parent may be one of them.
const PARENT_TIMEOUT: Duration = Duration::from_secs(10);

/// What an actor has to attend to.
pub(super) enum Event<A: Actor> {
    Sequel(Sequel<A>),
    Signal(Box<Signal>),
    Terminated(Box<Terminated>),
    TimedOut,
    End(Reason),
}

/// What comes next.
enum Step {
    /// Take the next message.
    Work,
    Start,
    /// It has failed while working. If a child escalated the failure, that child waits for the outcome.
    Recover(Failure, Option<Pid>),
    RecoverFromStart(Failure),
    Restart(Failure, Duration),
    End(Reason),
}

impl From<Result<(), Failure>> for Step {
    fn from(outcome: Result<(), Failure>) -> Self {
        outcome.map_or_else(|failure| Self::Recover(failure, None), |()| Self::Work)
    }
}

/// Handles an event and all that follows from it, or starts the actor if there is none. Breaks when it has stopped.
pub(super) async fn attend<A: Actor>(
    actor: &mut Option<A>,
    cx: &mut Context<A>,
    event: Option<Box<Event<A>>>,
) -> ControlFlow<()> {
    let mut step = match (event, actor.as_mut()) {
        (Some(event), Some(actor)) => cx.handle(actor, *event).await,
        _ => Step::Start,
    };
    loop {
        cx.end_turn();
        step = match step {
            Step::Work => return ControlFlow::Continue(()),
            Step::Start => cx.start_actor(actor).await,
            Step::Recover(failure, child) => {
                let step = cx.recover(failure, |_| Step::Work).await;
                if let (Step::Work, Some(child)) = (&step, child) {
                    child.signal(Signal::Resume);
                }
                step
            }
            Step::RecoverFromStart(failure) => match cx.recover(failure, Step::RecoverFromStart).await {
                // It would only start in order to stop.
                Step::Restart(failure, _) if cx.is_drained() => Step::End(Reason::Failed(failure)),
                step => step,
            },
            Step::Restart(failure, delay) => cx.restart(actor, &failure, delay).await,
            Step::End(reason) => {
                cx.end(actor, reason).await;
                return ControlFlow::Break(());
            }
        };
    }
}

impl<A: Actor> Context<A> {
    async fn start_actor(&mut self, actor: &mut Option<A>) -> Step {
        if let Some(idle) = self.options().and_then(|options| options.passivate_after) {
            self.extras().passivation = Some(Silence::new(idle));
        }
        self.note_progress(Progress::Starting);
        let started = match caught(|| (self.props.produce)()) {
            Ok(state) => self.call_started(actor.insert(state)).await,
            Err(failure) => Err(failure),
        };
        self.note_progress(started.as_ref().map_or_else(Progress::FailedToStart, |()| Progress::Started));
        started.map_or_else(Step::RecoverFromStart, |()| Step::Work)
    }

    async fn handle(&mut self, actor: &mut A, event: Event<A>) -> Step {
        match event {
            Event::Sequel(Sequel::Receive(envelope)) => self.receive_through_middleware(actor, envelope).await.into(),
            Event::Sequel(Sequel::Piped(mut piped)) => {
                let Some(message) = piped.message.take() else { return Step::Work };
                self.extras().note(&message);
                let label = std::mem::take(&mut piped.label);
                self.receive_through_middleware(actor, Envelope { message, label }).await.into()
            }
            Event::Sequel(Sequel::Continue(then, label)) => {
                self.label = label;
                self.span().in_scope(|| caught(|| then(actor, self))).flatten().into()
            }
            Event::Sequel(Sequel::Fail(failure)) => Step::Recover(failure, None),
            Event::Sequel(Sequel::Nothing) => Step::Work,
            Event::Signal(signal) => self.handle_signal(actor, *signal).await,
            Event::Terminated(terminated) => match self.extras().watches.remove(&terminated.pid) {
                Some(_) => guarded(|| actor.terminated(self, *terminated)).await.into(),
                None => Step::Work,
            },
            Event::TimedOut => guarded(|| actor.timed_out(self)).await.into(),
            Event::End(reason) => Step::End(reason),
        }
    }

    async fn receive_through_middleware(
        &mut self,
        actor: &mut A,
        envelope: Envelope<A::Message>,
    ) -> Result<(), Failure> {
        self.label = envelope.label;
        let span = self.span();
        let options = self.props.options.clone();
        let next = Next { actor, rest: options.as_ref().map_or(&[], |options| &options.on_receive) };
        let outcome = guarded(|| span.in_scope(|| next.run(self, envelope.message))).instrument(span.clone()).await;
        outcome.inspect_err(|failure| self.report_failed(failure))
    }

    /// Makes a dead letter of the message that the handler has failed on.
    #[cold]
    pub(super) fn report_failed(&self, failure: &Failure) {
        let name = self.cell.name();
        let reason = self.keeper().map_or(Some(SendError::Failed), |keeper| keeper.note_failed(&name, failure));
        if let Some(reason) = reason {
            self.report_lost(reason);
        }
    }

    /// Makes a dead letter of the message that a virtual actor was handling when it was killed.
    pub(super) fn report_interrupted(&self) {
        if self.keeper().is_some() && self.extras.as_ref().is_some_and(|it| it.is_handling) {
            self.report_lost(SendError::Stopped);
        }
    }

    /// The handler has taken the message itself, so the letter has only its type and its sender.
    fn report_lost(&self, reason: SendError) {
        let mut letter = DeadLetter::new(self.cell.name(), type_name::<A::Message>(), reason);
        letter.sender = self.sender().cloned();
        self.system().dead_letter(letter);
    }

    /// A new span for the message being handled.
    fn span(&self) -> Span {
        self.system().span_for(self.cell.tracing, &self.label, &*self.cell)
    }

    async fn handle_signal(&mut self, actor: &mut A, signal: Signal) -> Step {
        match signal {
            Signal::Stop => return Step::End(Reason::Stopped),
            Signal::Restart(failure) => return Step::Restart(failure, Duration::ZERO),
            // A child from before a restart has no say any more.
            Signal::Failed(child, _)
            | Signal::Escalated(child, _)
            | Signal::RestartSiblings(child, _)
            | Signal::StopSiblings(child)
            | Signal::ChildEnded(Terminated { pid: child, .. })
                if !self.extras().children.contains(&child) => {}
            Signal::Failed(child, failure) => return self.supervise(actor, child, failure).await,
            Signal::Escalated(child, failure) => return Step::Recover(failure, Some(child)),
            Signal::RestartSiblings(child, failure) => {
                self.children().filter(|it| **it != child).for_each(|it| it.signal(Signal::Restart(failure.clone())));
            }
            Signal::StopSiblings(_) => self.children().for_each(Pid::stop),
            Signal::ChildEnded(terminated) => {
                self.extras().children.remove(&terminated.pid);
                self.extras().watches.insert(terminated.pid.clone(), None);
                self.cell.inbox.notify(terminated);
            }
            Signal::ReportIdle(token) => self.extras().idle_tokens.push(token),
            Signal::Ping => {
                // So that a host sees a slow actor's mailbox shrink.
                self.cell.inbox.recount(&self.batch);
                self.note_progress(Progress::Pong);
            }
            Signal::Finish => self.extras().is_finishing = true,
            Signal::HandOver => self.hand_over(),
            Signal::Resume | Signal::Retry => {}
        }
        Step::Work
    }

    /// Lets the actor decide about a child that waits.
    async fn supervise(&mut self, actor: &mut A, child: Pid, failure: Failure) -> Step {
        let deciding = guarded(|| async { Ok(actor.supervise(self, &child, &failure).await) });
        match deciding.await {
            Ok(Directive::Resume) => child.signal(Signal::Resume),
            Ok(Directive::Restart) => child.signal(Signal::Retry),
            Ok(Directive::Stop) => child.stop(),
            Ok(Directive::Escalate) => return Step::Recover(failure, Some(child)),
            Err(own) => return Step::Recover(own, Some(child)),
        }
        Step::Work
    }

    /// Applies the strategy to a failure. `resume` says what resuming means.
    async fn recover(&mut self, failure: Failure, resume: fn(Failure) -> Step) -> Step {
        self.system().0.causes.note(causes::Step::Handler, &self.cell.name(), &failure);
        let strategy = self.options().and_then(|options| options.strategy.clone()).unwrap_or_default();
        let mut directive = match strategy.directive(&failure) {
            _ if self.keeper().is_some_and(|keeper| keeper.is_fatal(&failure)) => Directive::Stop,
            Some(directive) => directive,
            None => self.consult_parent(Signal::Failed, &failure).await.unwrap_or(Directive::Restart),
        };
        let is_escalated = directive == Directive::Escalate;
        if is_escalated {
            report(self.system(), self.pid(), &failure, directive);
            directive = self.consult_parent(Signal::Escalated, &failure).await.unwrap_or(Directive::Stop);
        }
        let step = match directive {
            Directive::Resume if let Step::Work = resume(failure.clone()) => Step::Work,
            Directive::Resume | Directive::Restart => self.restart_within_limit(&strategy, failure.clone()),
            Directive::Stop | Directive::Escalate => Step::End(Reason::Failed(failure.clone())),
        };
        if !is_escalated {
            let directive = match step {
                Step::Work => Directive::Resume,
                Step::Restart(..) => Directive::Restart,
                _ => Directive::Stop,
            };
            report(self.system(), self.pid(), &failure, directive);
        }
        match (&step, self.parent().filter(|_| strategy.includes_siblings)) {
            (Step::Restart(..), Some(parent)) => parent.signal(Signal::RestartSiblings(self.pid(), failure)),
            (Step::End(_), Some(parent)) => parent.signal(Signal::StopSiblings(self.pid())),
            _ => {}
        }
        step
    }

    fn restart_within_limit(&mut self, strategy: &Strategy, failure: Failure) -> Step {
        let random = self.system().random();
        match strategy.admit(self.extras().restarts.get_or_insert_default(), Instant::now(), random) {
            Some(delay) => Step::Restart(failure, delay),
            None => Step::End(Reason::Failed(failure)),
        }
    }

    /// Whether it was poisoned, and has no message left.
    fn is_drained(&self) -> bool {
        self.cell.inbox.is_poisoned()
            && self.cell.inbox.counts().0 == 0
            && self.batch.is_empty()
            && self.stash_len() == 0
    }

    /// Tells the parent of a failure, and waits for its word. `None` if there is no parent.
    async fn consult_parent(&mut self, question: fn(Pid, Failure) -> Signal, failure: &Failure) -> Option<Directive> {
        self.parent()?.signal(question(self.pid(), failure.clone()));
        loop {
            let word = self.signal(|it| matches!(it, Signal::Resume | Signal::Retry | Signal::Stop));
            return Some(match timeout(PARENT_TIMEOUT, word).await {
                Ok(Signal::Resume) => Directive::Resume,
                Ok(Signal::Retry) => Directive::Restart,
                Ok(_) => Directive::Stop,
                Err(_) if self.cell.inbox.is_awaited() => {
                    warn!(actor = %self.cell.name(), "a failed actor stops: its parent is busy, and may be waiting for it");
                    Directive::Stop
                }
                Err(_) => continue,
            });
        }
    }

    fn signal(&self, is_wanted: fn(&Signal) -> bool) -> impl Future<Output = Signal> + use<'_, A> {
        let inbox = &self.cell.inbox;
        poll_fn(move |task| inbox.poll_signal(task.waker(), is_wanted))
    }

    async fn restart(&mut self, actor: &mut Option<A>, failure: &Failure, delay: Duration) -> Step {
        if let Some(old) = actor {
            let outcome = guarded(|| old.restarting(self, failure)).await;
            report_hook(self.system(), &*self.cell, "restarting", outcome);
        }
        self.stop_children().await;
        self.discard(actor);
        self.unstash_all();
        self.note_progress(Progress::BackingOff);
        // An actor that fails whenever it starts must not keep the thread to itself, and must be stoppable.
        tokio::task::yield_now().await;
        let mut stop = pin!(self.signal(|it| matches!(it, Signal::Stop)));
        let is_stopped = match delay {
            Duration::ZERO => futures_util::FutureExt::now_or_never(&mut stop).is_some(),
            delay => timeout(delay, stop).await.is_ok(),
        };
        if is_stopped {
            return Step::End(Reason::Stopped);
        }
        // This restart serves for those that siblings have asked for meanwhile.
        drop(self.cell.inbox.poll_signal(Waker::noop(), |it| matches!(it, Signal::Restart(_))));
        self.system().0.counters.restarts.fetch_add(1, Relaxed);
        Step::Start
    }

    async fn end(&mut self, actor: &mut Option<A>, reason: Reason) {
        self.note_progress(Progress::Stopping(self.extras.as_ref().map_or(0, |extras| extras.awaited_len())));
        self.close();
        if let Some(actor) = actor {
            let outcome = guarded(|| actor.stopping(self)).await;
            report_hook(self.system(), &*self.cell, "stopping", outcome);
        }
        if self.system().is_shutting_down() || self.is_finishing() {
            timeout(self.child_stop_timeout(), self.drain_children()).await.ok();
            self.note_progress(Progress::StopsChildren(queued(self.children())));
        }
        self.stop_children().await;
        if let Some(actor) = actor {
            let outcome = guarded(|| actor.stopped(self)).await;
            report_hook(self.system(), &*self.cell, "stopped", outcome);
        }
        self.discard(actor);
        self.extras().reason = Some(reason);
    }

    /// Drops the actor's state, and what it had started.
    fn discard(&mut self, actor: &mut Option<A>) {
        let extras = self.extras();
        extras.timers.clear();
        extras.generation += 1;
        // A new state would not know the children whose end is still in the mailbox.
        extras.watches.retain(|_, watch| watch.is_some());
        extras.receive_timeout = None;
        let awaited = extras.awaited.take();
        report_hook(self.system(), &*self.cell, "drop", caught(|| drop((awaited, actor.take()))));
    }

    /// Refuses all messages from now on, and makes dead letters of those that it has, unless a keeper takes them.
    pub(super) fn close(&mut self) {
        self.take_back();
        self.unstash_all();
        self.hand_over_mailbox();
        let batch = &mut self.batch;
        self.cell.close(std::iter::from_fn(|| batch.pop()));
    }

    fn child_stop_timeout(&self) -> Duration {
        self.options().map_or(CHILD_STOP_TIMEOUT_DEFAULT, |options| options.child_stop_timeout)
    }

    async fn stop_children(&mut self) {
        if self.children().next().is_none() {
            return;
        }
        self.children().for_each(Pid::stop);
        let limit = self.child_stop_timeout();
        self.cell.inbox.set_outliving(true);
        while timeout(limit, self.outlive_children()).await.is_err() {
            // A child that waits for its own children is about to kill those, and can then stop properly.
            let hung = self.children().filter(|child| child.0.as_local().is_none_or(|it| !it.is_outliving()));
            let children = hung.inspect(|child| child.kill()).count();
            self.note_progress(Progress::StopsChildren(children));
            warn!(actor = %self.cell.name(), children, "children did not stop within {limit:?}, and are killed");
        }
        self.cell.inbox.set_outliving(false);
    }

    /// If the actor was poisoned, poisons its children and waits for them, or until it is stopped.
    pub(crate) async fn drain_children(&mut self) {
        if !self.cell.inbox.is_poisoned() {
            return;
        }
        self.children().for_each(Pid::poison);
        while self.children().next().is_some() {
            match self.signal(|_| true).await {
                Signal::Stop => return,
                Signal::ChildEnded(terminated) => _ = self.extras().children.remove(&terminated.pid),
                Signal::ReportIdle(token) => self.extras().idle_tokens.push(token),
                // These children wait for a word.
                Signal::Failed(child, _) => child.signal(Signal::Retry),
                Signal::Escalated(child, _) => child.stop(),
                Signal::Restart(_) | Signal::Resume | Signal::Retry => {}
                Signal::RestartSiblings(..) | Signal::StopSiblings(_) => {}
                Signal::Ping | Signal::Finish | Signal::HandOver => {}
            }
        }
    }

    async fn outlive_children(&mut self) {
        while self.children().next().is_some() {
            let is_from_child = |it: &Signal| {
                !matches!(
                    it,
                    Signal::Stop
                        | Signal::Restart(_)
                        | Signal::ReportIdle(_)
                        | Signal::Ping
                        | Signal::Finish
                        | Signal::HandOver
                )
            };
            if let Signal::ChildEnded(terminated) = self.signal(is_from_child).await {
                self.extras().children.remove(&terminated.pid);
            }
        }
    }
}

/// Counts, logs and publishes a failure.
fn report(system: &System, actor: Pid, failure: &Failure, directive: Directive) {
    system.0.counters.failures.fetch_add(1, Relaxed);
    if let Some(suppressed) = system.0.failure_log.admit() {
        error!(actor = %actor.name(), ?directive, suppressed, "an actor failed: {failure}");
    }
    system.events().publish(&SupervisionEvent { actor, failure: failure.clone(), directive });
}

/// A failure in a hook is only counted and logged. The stop or restart goes on.
fn report_hook(system: &System, actor: &dyn Process, hook: &str, outcome: Result<(), Failure>) {
    let Err(failure) = outcome else { return };
    system.0.counters.failures.fetch_add(1, Relaxed);
    if let Some(suppressed) = system.0.failure_log.admit() {
        error!(actor = %actor.name(), suppressed, "an actor failed in `{hook}`: {failure}");
    }
}
