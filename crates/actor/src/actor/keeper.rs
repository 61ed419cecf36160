//! What lets a mailbox outlive its actor. A cluster gives each virtual actor a [`Keeper`].

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Waker;

use tokio::sync::mpsc;

use super::extras::Sequel;
use super::{Actor, Context};
use crate::envelope::Envelope;
use crate::failure::{Failure, caught, guarded};
use crate::gate::Gate;
use crate::mailbox::inbox::Letter;
use crate::observer::{Observer, Progress};
use crate::pid::{Pid, Signal};
use crate::send_error::SendError;

/// Takes the messages that an actor leaves behind.
pub(crate) trait Keeper<M>: Observer {
    /// Whether the actor has to stop after this failure, whatever its strategy.
    fn is_fatal(&self, failure: &Failure) -> bool;
    /// The actor with this name has failed on a message. Returns the reason for its dead letter, if it gets one.
    fn note_failed(&self, name: &str, failure: &Failure) -> Option<SendError>;
    /// Takes unhandled messages. They come before those that it has taken earlier.
    fn keep(&self, messages: Vec<Envelope<M>>);
}

impl<A: Actor> Context<A> {
    pub(super) async fn call_started(&mut self, actor: &mut A) -> Result<(), Failure> {
        if self.keeper().is_some() {
            // They track whether it is handling a message.
            self.extras();
            self.cell.has_keeper.store(true, Relaxed);
            self.cell.marks_own.store(true, Relaxed);
        }
        let outcome = guarded(|| actor.started(self)).await;
        self.cell.marks_own.store(false, Relaxed);
        outcome
    }

    /// It is idle and wants to stop. Its mailbox stays open until its children are idle too, since they may answer it.
    #[cold]
    pub(super) fn finish(&mut self, task: &Waker) {
        let received = self.cell.inbox.counts().1;
        if self.children().next().is_none() || self.extras().children_asked_at.replace(received) == Some(received) {
            // This wakes the task again.
            return self.cell.inbox.drain();
        }
        self.await_children();
        task.wake_by_ref();
    }

    /// Gives up the mailbox. A parent still takes the results of its children, unless a shutdown leaves no time for that.
    pub(super) fn hand_over(&mut self) {
        if self.children().next().is_none() || self.system().is_shutting_down() {
            self.hand_over_mailbox();
        } else {
            self.set_mailbox_aside();
            self.await_children();
        }
        self.note_progress(Progress::HandedOver);
    }

    fn await_children(&mut self) {
        let children = Vec::from_iter(self.children().cloned());
        let (token, mut tokens) = mpsc::channel(1);
        children.iter().for_each(|child| child.signal(Signal::ReportIdle(token.clone())));
        self.note_progress(Progress::AwaitsChildren(children, token.downgrade()));
        self.extras().awaited.get_or_insert_default().push(Box::pin(async move {
            tokens.recv().await;
            Sequel::Nothing
        }));
    }

    pub(super) fn keeper(&self) -> Option<&dyn Keeper<A::Message>> {
        self.options()?.keeper.as_deref()
    }

    /// What suspends it, if it is a virtual actor or descends from one.
    pub(super) fn gate(&self) -> Option<Arc<Gate>> {
        self.keeper().map(|keeper| keeper.gate()).or(self.options()?.gate.as_ref()).cloned()
    }

    pub(super) fn is_finishing(&self) -> bool {
        self.extras.as_ref().is_some_and(|extras| extras.is_finishing)
    }

    pub(super) fn note_progress(&self, progress: Progress<'_>) {
        if let Some(keeper) = self.keeper() {
            keeper.note(progress);
        }
    }

    /// Closes the mailbox and gives its messages to the keeper, if there is one.
    pub(super) fn hand_over_mailbox(&mut self) {
        let Some(keeper) = self.options().and_then(|options| options.keeper.clone()) else { return };
        // Senders that wait for room must hear that their messages were accepted.
        self.cell.inbox.drain();
        let letters = std::iter::from_fn(|| self.batch.pop()).chain(self.cell.inbox.close());
        // Ticks end with the state that has scheduled them, and a successor sends itself its own first messages.
        let messages = letters.filter_map(|letter| match letter {
            Letter::Message(envelope) if envelope.label.generation().is_none() && !envelope.label.is_from_start() => {
                Some(envelope)
            }
            other => {
                drop(caught(|| drop(other)));
                None
            }
        });
        keeper.keep(messages.collect());
    }
}

/// How many messages wait for these actors.
pub(crate) fn queued<'a>(actors: impl Iterator<Item = &'a Pid>) -> usize {
    actors.filter_map(Pid::status).map(|it| it.mailbox_len).sum()
}
