//! The part of a local actor that others hold: its inbox, its name and its watchers.

use std::any::{TypeId, type_name};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};

use tokio::task::AbortHandle;

use crate::delivery::{Delivery, Wait};
use crate::envelope::{Envelope, Label, Origin};
use crate::failure::caught;
use crate::lock;
use crate::mailbox::inbox::{Inbox, Letter, Offer};
use crate::mailbox::{Mailbox, Overflow};
use crate::pid::{ActorStatus, Key, LocalActor, Pid, Process, Reason, Signal, Terminated, Watcher};
use crate::send_error::SendError;
use crate::system::{DeadLetter, Name, SpawnError, System};
use crate::trace::Tracing;

pub(crate) struct Cell<M> {
    pub(crate) inbox: Inbox<M>,
    pub(crate) system: System,
    pub(crate) parent: Option<Pid>,
    pub(crate) tracing: Tracing,
    pub(crate) has_keeper: AtomicBool,
    /// It is starting and has a keeper, so what it sends itself is marked.
    pub(crate) marks_own: AtomicBool,
    /// It has a keeper and has spawned a child, so what comes through its local address is marked.
    pub(crate) marks_local: AtomicBool,
    id: u64,
    /// `None` if it is anonymous.
    name: Option<Arc<str>>,
    life: Mutex<Life>,
}

struct Life {
    stage: Stage,
    watchers: Option<Box<Watchers>>,
}

enum Stage {
    /// It is in the directory, but has no task yet.
    Spawning,
    /// It was killed before it had a task.
    Doomed,
    Running(AbortHandle),
    Ended(Reason),
}

#[derive(Default)]
struct Watchers {
    by_number: BTreeMap<u64, Watcher>,
    last_number: u64,
}

impl<M: Send + 'static> Cell<M> {
    /// Makes a cell, and enters it in the directory. Whoever calls this must [end](Self::end) it.
    pub(crate) fn register(
        system: &System,
        parent: Option<&Pid>,
        name: Name,
        mailbox: Mailbox<M>,
        tracing: Tracing,
    ) -> Result<Arc<Self>, SpawnError> {
        if parent.is_none() && system.refuses_caller() {
            return Err(SpawnError::ShuttingDown);
        }
        system.0.directory.insert(name, parent, |id, name| {
            let life = Mutex::new(Life { stage: Stage::Spawning, watchers: None });
            Self {
                inbox: Inbox::new(mailbox),
                system: system.clone(),
                parent: parent.cloned(),
                tracing,
                has_keeper: AtomicBool::new(false),
                marks_own: AtomicBool::new(false),
                marks_local: AtomicBool::new(false),
                id,
                name,
                life,
            }
        })
    }

    pub(crate) fn pid(self: &Arc<Self>) -> Pid {
        Pid(self.clone())
    }

    pub(crate) fn runs_as(&self, task: AbortHandle) {
        let mut life = lock(&self.life);
        match life.stage {
            Stage::Spawning => life.stage = Stage::Running(task),
            _ => task.abort(),
        }
    }

    #[inline]
    pub(crate) fn offer(&self, mut envelope: Envelope<M>) -> Offer<M> {
        if self.system.is_shutting_down() {
            if self.system.refuses_caller() {
                return Offer::Closed(envelope);
            }
            if self.is_caller() {
                envelope.label.set_origin(Origin::Itself);
            }
        }
        if self.tracing != Tracing::Off {
            self.note_trace(&mut envelope.label);
        }
        if self.marks_own.load(Relaxed) && self.is_caller() {
            envelope.label.mark_as_from_start();
        }
        self.inbox.offer(envelope)
    }

    /// Makes the current span the parent of the one in which the actor will handle a message.
    pub(crate) fn note_trace(&self, label: &mut Label) {
        if self.tracing == Tracing::Always {
            label.note_current_span();
        }
        self.system.start_trace(label);
    }

    #[cold]
    fn is_caller(&self) -> bool {
        self.task().is_some_and(|own| tokio::task::try_id() == Some(own))
    }

    #[inline]
    pub(crate) fn send(self: &Arc<Self>, mut envelope: Envelope<M>) -> Delivery {
        if self.marks_local.load(Relaxed) && envelope.label.generation().is_none() && !self.is_caller() {
            envelope.label.set_origin(Origin::Local);
        }
        match self.offer(envelope) {
            Offer::Accepted => Delivery::done(Ok(())),
            offer => self.settle(offer),
        }
    }

    /// Reports what an offer has dropped, or waits for room.
    pub(crate) fn settle(self: &Arc<Self>, offer: Offer<M>) -> Delivery {
        let (envelope, reason, is_error) = match offer {
            Offer::Accepted => return Delivery::done(Ok(())),
            Offer::Waiting(ticket) => return Delivery::waiting(Admission { cell: self.clone(), ticket: Some(ticket) }),
            Offer::Displaced(older) => (older, SendError::Displaced, false),
            Offer::Full(envelope) => (envelope, SendError::Full, self.inbox.overflow() == Overflow::Fail),
            // The timers of an actor that is stopping are as good as cancelled.
            Offer::Closed(tick) if tick.label.generation().is_some() => return Delivery::done(Err(SendError::Stopped)),
            Offer::Closed(envelope) => (envelope, SendError::Stopped, true),
        };
        self.dead_letter(envelope, reason);
        Delivery::done(if is_error { Err(reason) } else { Ok(()) })
    }

    pub(crate) fn dead_letter(&self, envelope: Envelope<M>, reason: SendError) {
        self.system.dead_letter(DeadLetter::of(self.name(), envelope, reason));
    }

    /// Refuses all messages from now on. Those that the actor still `holds`, and those in its mailbox, are dead
    /// letters.
    pub(crate) fn close(&self, holds: impl IntoIterator<Item = Letter<M>>) {
        for letter in holds.into_iter().chain(self.inbox.close()) {
            if let Letter::Message(envelope) = letter {
                self.dead_letter(envelope, SendError::Stopped);
            }
        }
    }

    /// Frees its name, and then tells its parent and its watchers.
    pub(crate) fn end(self: &Arc<Self>, reason: Reason) {
        let shared = &self.system.0;
        shared.directory.remove(self.id, self.name.as_deref());
        shared.counters.stopped.fetch_add(1, Relaxed);
        shared.counters.received.fetch_add(self.inbox.counts().1, Relaxed);
        if let Some(parent) = &self.parent {
            parent.signal(Signal::ChildEnded(Terminated { pid: self.pid(), reason: reason.clone() }));
        }
        let ended = Life { stage: Stage::Ended(reason.clone()), watchers: None };
        let watchers = std::mem::replace(&mut *lock(&self.life), ended).watchers;
        self.inbox.forget_signals();
        for watcher in watchers.into_iter().flat_map(|it| it.by_number.into_values()) {
            if let Err(failure) = caught(|| watcher(reason.clone())) {
                tracing::error!(actor = %self.name(), %failure, "a watcher failed");
            }
        }
    }
}

impl<M: Send + 'static> Process for Cell<M> {
    fn key(&self) -> Key<'_> {
        Key::Local { system: self.system.id(), id: self.id }
    }

    fn name(&self) -> Cow<'_, str> {
        self.name.as_deref().map_or_else(|| format!("${:x}", self.id).into(), Cow::Borrowed)
    }

    fn stop(&self) {
        self.signal(Signal::Stop);
    }

    fn poison(&self) {
        self.inbox.drain();
    }

    fn kill(&self) {
        let mut life = lock(&self.life);
        match &life.stage {
            Stage::Spawning => life.stage = Stage::Doomed,
            Stage::Running(task) => {
                let task = task.clone();
                // A runtime that is shutting down drops the task right here, and that ends the cell.
                drop(life);
                task.abort();
            }
            Stage::Doomed | Stage::Ended(_) => {}
        }
    }

    fn watch(&self, watcher: Watcher) -> u64 {
        let mut life = lock(&self.life);
        if let Stage::Ended(reason) = &life.stage {
            let reason = reason.clone();
            drop(life);
            watcher(reason);
            return 0;
        }
        let watchers = life.watchers.get_or_insert_default();
        watchers.last_number += 1;
        watchers.by_number.insert(watchers.last_number, watcher);
        watchers.last_number
    }

    fn unwatch(&self, number: u64) {
        let watcher = lock(&self.life).watchers.as_mut().and_then(|it| it.by_number.remove(&number));
        drop(watcher);
    }

    fn as_local(&self) -> Option<&dyn LocalActor> {
        Some(self)
    }

    fn take_parent(&mut self) -> Option<Pid> {
        self.parent.take()
    }
}

/// A cell may be the last to hold a long line of ancestors. Dropped one within the other, they would overflow the
/// stack.
impl<M> Drop for Cell<M> {
    fn drop(&mut self) {
        let mut ancestor = self.parent.take();
        while let Some(Pid(mut process)) = ancestor {
            ancestor = Arc::get_mut(&mut process).and_then(Process::take_parent);
        }
    }
}

impl<M: Send + 'static> LocalActor for Cell<M> {
    fn signal(&self, signal: Signal) {
        self.inbox.signal(signal);
        if matches!(lock(&self.life).stage, Stage::Ended(_)) {
            self.inbox.forget_signals();
        }
    }

    fn parent(&self) -> Option<&Pid> {
        self.parent.as_ref()
    }

    fn task(&self) -> Option<tokio::task::Id> {
        if let Stage::Running(task) = &lock(&self.life).stage { Some(task.id()) } else { None }
    }

    fn awaits_letters(&self) -> bool {
        self.inbox.awaits_letters()
    }

    fn is_outliving(&self) -> bool {
        self.inbox.is_outliving()
    }

    fn stretch(&self) -> Option<bool> {
        self.inbox.stretch()
    }

    fn message_type(&self) -> TypeId {
        TypeId::of::<M>()
    }

    fn status(&self) -> ActorStatus {
        let (mailbox_len, received) = self.inbox.counts();
        let parent = self.parent.clone();
        let takes_messages = self.inbox.is_open();
        ActorStatus { parent, message_type: type_name::<M>(), takes_messages, mailbox_len, received }
    }
}

/// A message that waits for room.
struct Admission<M: Send + 'static> {
    cell: Arc<Cell<M>>,
    /// `None` once the wait is over.
    ticket: Option<u64>,
}

impl<M: Send + 'static> Future for Admission<M> {
    type Output = Result<(), SendError>;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        let ticket = self.ticket.expect("a delivery does not poll again after the end");
        let is_admitted = ready!(self.cell.inbox.poll_admitted(ticket, task.waker()));
        self.ticket = None;
        Poll::Ready(if is_admitted { Ok(()) } else { Err(SendError::Stopped) })
    }
}

impl<M: Send + 'static> Admission<M> {
    /// Makes the message a dead letter if it still waits. Returns whether it did.
    fn withdraw(&self, reason: SendError) -> bool {
        let envelope = self.ticket.and_then(|ticket| self.cell.inbox.withdraw(ticket));
        envelope.map(|envelope| self.cell.dead_letter(envelope, reason)).is_some()
    }
}

impl<M: Send + 'static> Wait for Admission<M> {
    fn give_up(self: Pin<&mut Self>, reason: SendError) -> Result<(), SendError> {
        // Withdrawing comes first. After it the message is in or out for good, and can't slip in unnoticed.
        if !self.withdraw(reason)
            && let Poll::Ready(outcome) = self.poll(&mut Context::from_waker(Waker::noop()))
        {
            return outcome;
        }
        Err(reason)
    }
}

impl<M: Send + 'static> Drop for Admission<M> {
    fn drop(&mut self) {
        self.withdraw(SendError::Full);
    }
}
