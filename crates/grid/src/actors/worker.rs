//! The actor of one system.
//!
//! Calls go inwards and answers outwards, both in order, so an answer needs no number. A caller has at most a window of
//! calls open with each callee, and keeps the others itself. That bounds each mailbox, which is made large enough. So
//! no actor ever waits to send, and there can be no deadlock.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::task::Poll;

use quorate_actor::{
    Actor, Address, Context, Directive, Failure, Mailbox, Overflow, Props, SendError, SpawnError, Strategy, System,
};
use tokio::task::yield_now;
use tokio::time::Instant;
use tracing::Span;

use super::inputs::Inputs;
use super::monitor::Gauge;
use crate::engine::{Call, Machine, Stage, TURN};
use crate::flow::{Feed, batch_max, panic_text};
use crate::link::AnyState;
use crate::lock;
use crate::signals::{Signals, each_contact};
use crate::system::StaticSystem;

pub(super) enum Message {
    /// Each signal begins a run.
    Calls(Caller, Signals),
    /// From the actor of this detached system.
    Answers(usize, Answers),
}

pub(super) enum Caller {
    Boundary(Feed),
    Actor(Address<Message>),
}

/// The outputs of the oldest open calls.
#[derive(Default)]
pub(super) struct Answers {
    /// For each call, how many outputs it has.
    counts: Vec<usize>,
    outputs: Signals,
}

/// What all actors of a flow are made from.
#[derive(Clone)]
pub(super) struct Setup {
    system: StaticSystem,
    name: String,
    /// The systems that have an actor.
    pub(super) tops: Arc<[usize]>,
    /// Each is used by one actor only.
    states: Arc<[AnyState]>,
    window: usize,
    pub(super) quotes_signals: bool,
}

impl Setup {
    pub(super) fn new(system: &StaticSystem, name: &str, tops: Vec<usize>, window: usize) -> Self {
        let states = system.initial_states().into();
        Self { system: system.clone(), name: name.to_owned(), tops: tops.into(), states, window, quotes_signals: false }
    }

    /// The nearest system around this one that has an actor.
    pub(super) fn caller_of(&self, system: usize) -> Option<usize> {
        self.system.schema().outwards(system).skip(1).find(|around| self.tops.contains(around))
    }

    pub(super) fn spawn(
        &self,
        actors: &System,
        top: usize,
        callees: Vec<(usize, Address<Message>)>,
        gauge: Gauge,
    ) -> Result<Address<Message>, SpawnError> {
        let path = &self.system.schema().systems[top].path;
        // A window of messages from its caller and from each callee. Twice that, because a mailbox frees the room of
        // handled messages a little late.
        let capacity = self.window.saturating_mul(2 * (1 + callees.len()));
        // Answers finish runs, and calls only add more.
        let mailbox =
            Mailbox::bounded(capacity, Overflow::Wait).priority(|it| matches!(it, Message::Answers(..)).into());
        let setup = self.clone();
        let span = tracing::debug_span!("system", flow = self.name, path);
        let props = Props::new(move || {
            let machine = Machine::new(&setup.system, &setup.states);
            let is_copied = machine.slots.iter().map(|it| setup.quotes_signals || it.has_small_values()).collect();
            Worker {
                stage: Stage::new(machine, top, &setup.tops),
                top,
                tops: setup.tops.clone(),
                window: setup.window,
                caller: None,
                inputs: Inputs::new(is_copied),
                callees: callees.iter().map(|(system, address)| Callee::new(*system, address)).collect(),
                gauge: gauge.clone(),
                span: span.clone(),
            }
        });
        let props = props.mailbox(mailbox).supervised(Strategy::one_for_one().always(Directive::Stop));
        actors.spawn_named(&format!("{}{}", self.name, path.trim_end_matches('/')), props)
    }
}

struct Worker {
    stage: Stage,
    top: usize,
    /// The systems that have an actor.
    tops: Arc<[usize]>,
    window: usize,
    /// It is always the same one.
    caller: Option<Caller>,
    inputs: Inputs,
    callees: Vec<Callee>,
    gauge: Gauge,
    span: Span,
}

struct Callee {
    system: usize,
    address: Address<Message>,
    waiting: VecDeque<Call>,
    /// The numbers of the calls that it has to answer.
    sent: VecDeque<u32>,
}

impl Callee {
    fn new(system: usize, address: &Address<Message>) -> Self {
        Self { system, address: address.clone(), waiting: VecDeque::new(), sent: VecDeque::new() }
    }

    fn of(callees: &mut [Self], system: usize) -> &mut Self {
        callees.iter_mut().find(|callee| callee.system == system).expect("a detached system has an actor")
    }
}

impl Actor for Worker {
    type Message = Message;

    async fn receive(&mut self, cx: &mut Context<Self>, message: Message) -> Result<(), Failure> {
        let span = self.span.clone();
        let own = cx.address();
        let mut start = Instant::now();
        match message {
            Message::Calls(caller, signals) => self.admit(caller, signals),
            Message::Answers(system, answers) => self.take_answers(system, answers),
        }
        while span.in_scope(|| self.turn(&own, start))? {
            // Unlike `step_aside`, this also lets timers fire and sockets be read.
            yield_now().await;
            start = Instant::now();
        }
        step_aside().await;
        Ok(())
    }
}

impl Worker {
    /// Works for about a [`TURN`]. Returns whether that was too short.
    fn turn(&mut self, own: &Address<Message>, start: Instant) -> Result<bool, SendError> {
        let is_cut_short = self.work(start).is_some();
        self.send_calls(own)?;
        let finished = self.take_finished();
        self.stage.charge(start.elapsed());
        // Before the answers, so that the numbers are complete when the flow is quiescent.
        self.report();
        for answers in finished {
            match self.caller.as_ref().expect("a run has a caller") {
                Caller::Boundary(feed) => feed.deliver(answers.counts.len(), answers.outputs),
                Caller::Actor(address) => tell(address, Message::Answers(self.top, answers))?,
            }
        }
        Ok(is_cut_short)
    }

    /// Adds the signal to the message of a panic.
    fn work(&mut self, start: Instant) -> Option<usize> {
        catch_unwind(AssertUnwindSafe(|| self.stage.work(|| start.elapsed() > TURN))).unwrap_or_else(|panic| match self
            .stage
            .advancing
            .and_then(|position| self.inputs.name(&self.stage.machine, position))
        {
            Some(signal) => resume_unwind(Box::new(format!("{}; the signal is {signal}", panic_text(&*panic)))),
            None => resume_unwind(panic),
        })
    }

    fn admit(&mut self, caller: Caller, signals: Signals) {
        self.caller = Some(caller);
        self.inputs.push(&signals);
        for contact in each_contact(self.stage.machine.load(signals)) {
            let signal = self.stage.machine.admit(contact);
            self.stage.admit(signal);
        }
    }

    fn take_answers(&mut self, system: usize, Answers { counts, outputs }: Answers) {
        let mut contacts = each_contact(self.stage.machine.load(outputs));
        for (call, count) in Callee::of(&mut self.callees, system).sent.drain(..counts.len()).zip(counts) {
            self.stage.answer(call, |machine, outputs| {
                outputs.extend(contacts.by_ref().take(count).map(|contact| machine.admit(contact)));
            });
        }
    }

    fn send_calls(&mut self, own: &Address<Message>) -> Result<(), SendError> {
        for call in self.stage.take_calls() {
            Callee::of(&mut self.callees, call.system).waiting.push_back(call);
        }
        for Callee { address, waiting, sent, .. } in &mut self.callees {
            while let count @ 1.. = waiting.len().min(self.window - sent.len()).min(batch_max(self.window)) {
                let mut signals = Signals::new();
                for call in waiting.drain(..count) {
                    self.stage.machine.gather(call.signal, &mut signals);
                    sent.push_back(call.number);
                }
                tell(address, Message::Calls(Caller::Actor(own.clone()), self.stage.machine.unload(signals)))?;
            }
        }
        Ok(())
    }

    /// The answers of the runs that have finished, with those to different batches apart.
    fn take_finished(&mut self) -> Vec<Answers> {
        let mut finished = Vec::new();
        let mut open = Answers::default();
        let unload =
            |machine: &mut Machine, Answers { counts, outputs }| Answers { counts, outputs: machine.unload(outputs) };
        self.stage.take_finished(|machine, outputs| {
            open.counts.push(outputs.len());
            outputs.for_each(|signal| machine.gather(signal, &mut open.outputs));
            if self.inputs.answer() {
                finished.push(unload(machine, mem::take(&mut open)));
            }
        });
        if !open.counts.is_empty() {
            finished.push(unload(&mut self.stage.machine, open));
        }
        finished
    }

    fn report(&self) {
        let report = &mut *lock(&self.gauge);
        report.counts.copy_from_slice(self.stage.machine.counts());
        report.mean_tick_seconds = self.stage.mean_tick_seconds();
        report.load.runs = self.stage.len();
        report.load.calls_sent = self.callees.iter().map(|callee| callee.sent.len()).sum();
        report.load.calls_waiting = self.callees.iter().map(|callee| callee.waiting.len()).sum();
        report.queues.clear();
        report.queues.extend(self.callees.iter().map(|it| (it.system, it.sent.len() + it.waiting.len())));
        let schema = self.stage.machine.system().schema();
        let is_own = |system| schema.outwards(system).find(|it| self.tops.contains(it)) == Some(self.top);
        report.watermarks = self.stage.machine.watermarks(is_own).collect();
    }
}

/// An actor that has ended is no error here, so that the flow's error names that one and not this one.
fn tell(address: &Address<Message>, message: Message) -> Result<(), SendError> {
    address.try_tell(message).or_else(|error| if error == SendError::Full { Err(error) } else { Ok(()) })
}

/// Goes to the back of the runtime's queue. Tokio keeps the task that was woken last for the thread that woke it, so
/// that actor would wait for this one's next batches. With `yield_now`, no other thread could take this one meanwhile.
async fn step_aside() {
    let mut has_waited = false;
    poll_fn(|task| {
        if mem::replace(&mut has_waited, true) {
            return Poll::Ready(());
        }
        task.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
