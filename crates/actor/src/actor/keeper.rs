//! What lets a mailbox outlive its actor. A cluster gives each virtual actor a [`Keeper`].

use std::sync::Arc;

use super::{Actor, Context};
use crate::envelope::Envelope;
use crate::epoch::Epoch;
use crate::failure::{Failure, caught, guarded};
use crate::mailbox::inbox::Letter;

tokio::task_local! {
    /// That of the actor which is starting in this task.
    static OBSERVER: Arc<dyn Observer>;
}

/// Follows an actor's life. It is called from the actor's task.
pub(crate) trait Observer: Send + Sync {
    fn note(&self, progress: Progress<'_>);
}

/// Takes the messages that an actor leaves behind.
pub(crate) trait Keeper<M>: Observer {
    /// Whether the actor has to stop after this failure, whatever its strategy.
    fn is_fatal(&self, failure: &Failure) -> bool;
    /// Takes unhandled messages. They come before those that it has taken earlier.
    fn keep(&self, messages: Vec<Envelope<M>>);
}

#[cfg_attr(not(feature = "cluster"), expect(dead_code, reason = "only a cluster has keepers"))]
pub(crate) enum Progress<'a> {
    Starting,
    Started,
    /// It has read a page of its journal.
    Replayed,
    /// Its journal has this fence. The failure would not do: the actor may wrap the error, or turn it into text.
    Fenced(Epoch),
    FailedToStart(&'a Failure),
    /// It waits for its restart.
    BackingOff,
    /// The answer to a ping.
    Pong,
    /// It stops, and cancels so many futures that it wanted to re-enter from.
    Stopping(usize),
}

/// Does nothing, unless an actor with a keeper is starting in this task.
#[cfg(feature = "persistence")]
pub(crate) fn note_during_start(progress: Progress<'_>) {
    let _ = OBSERVER.try_with(|observer| observer.note(progress));
}

impl<A: Actor> Context<A> {
    pub(super) async fn call_started(&mut self, actor: &mut A) -> Result<(), Failure> {
        match self.options().and_then(|options| options.keeper.clone()) {
            Some(keeper) => OBSERVER.scope(keeper, guarded(|| actor.started(self))).await,
            None => guarded(|| actor.started(self)).await,
        }
    }

    pub(super) fn keeper(&self) -> Option<&dyn Keeper<A::Message>> {
        self.options()?.keeper.as_deref()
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
        // Ticks end with the state that has scheduled them.
        let messages = letters.filter_map(|letter| match letter {
            Letter::Message(envelope) if envelope.label.generation().is_none() => Some(envelope),
            other => {
                drop(caught(|| drop(other)));
                None
            }
        });
        keeper.keep(messages.collect());
    }
}
