//! Which messages an actor still handles when it has to end, but its mailbox must stay open for others.
//!
//! A parent that moves handles the results of its children, and sets the rest aside for its successor. In a shutdown, an
//! actor sets aside the messages of a loop that only it keeps going. Refusing those would make it fail.

use std::time::Duration;

use tokio::time::Instant;

use super::{Actor, Context};
use crate::envelope::{Envelope, Origin};
use crate::failure::caught;
use crate::mailbox::inbox::Letter;

/// How often an actor must have refilled its own mailbox to be in a loop. Fewer rounds are the steps of a job.
const ROUNDS_MIN: usize = 8;
/// So many are a loop whatever the time. A paused clock stands still while an actor is busy.
const ROUNDS_MAX: usize = 100_000;

pub(super) struct WindingDown<M> {
    is_moving: bool,
    /// One mailbox and one stash, and what the actor sends itself. A host gives an actor that moves nothing new.
    set_aside: Vec<Envelope<M>>,
    streak: Option<Streak>,
}

impl<M> Default for WindingDown<M> {
    fn default() -> Self {
        Self { is_moving: false, set_aside: Vec::new(), streak: None }
    }
}

/// Messages in a row that the actor has sent itself.
struct Streak {
    began: Instant,
    len: usize,
    /// The most messages that it has had at a time.
    round_len: usize,
}

impl Streak {
    /// Adds a message. Returns whether they are a loop.
    fn extend(&mut self, queued: usize, grace: Duration) -> bool {
        (self.len, self.round_len) = (self.len + 1, self.round_len.max(queued + 1));
        let rounds = self.len / self.round_len;
        rounds >= ROUNDS_MAX || (rounds >= ROUNDS_MIN && self.began.elapsed() >= grace)
    }
}

impl<A: Actor> Context<A> {
    fn winding_down(&mut self) -> &mut WindingDown<A::Message> {
        self.extras().winding_down.get_or_insert_default()
    }

    /// From now on it handles only what comes through its local address.
    pub(super) fn set_mailbox_aside(&mut self) {
        self.unstash_all();
        self.extras().timers.clear();
        self.winding_down().is_moving = true;
    }

    /// Gives the message back if the actor is to handle it now.
    #[cold]
    pub(super) fn sort_out(&mut self, envelope: Envelope<A::Message>) -> Option<Envelope<A::Message>> {
        let is_set_aside = match (envelope.label.origin(), self.system().shutdown_grace()) {
            (origin, _) if self.winding_down().is_moving => origin != Some(Origin::Local),
            (Some(Origin::Ticker), Some((began, grace))) if began.elapsed() >= grace => {
                drop(caught(|| drop(envelope)));
                return None;
            }
            (Some(Origin::Itself), Some((_, grace))) => self.is_looping(grace),
            _ if envelope.label.generation().is_some() => false,
            _ => {
                // The loop may have work to do for this message.
                self.take_back();
                false
            }
        };
        if !is_set_aside {
            return Some(envelope);
        }
        self.winding_down().set_aside.push(envelope);
        None
    }

    fn is_looping(&mut self, grace: Duration) -> bool {
        let (queued, may_rest) = (self.cell.inbox.counts().0, self.cell.inbox.is_open() && self.stash_len() == 0);
        let WindingDown { set_aside, streak, .. } = self.winding_down();
        let streak = streak.get_or_insert_with(|| Streak { began: Instant::now(), len: 0, round_len: 0 });
        !set_aside.is_empty() || (streak.extend(queued, grace) && may_rest)
    }

    /// Makes what was set aside the next messages. Returns whether there were any.
    #[cold]
    pub(super) fn take_back(&mut self) -> bool {
        let Some(state) = self.extras.as_mut().and_then(|extras| extras.winding_down.as_mut()) else { return false };
        let has_messages = !state.set_aside.is_empty();
        state.streak = None;
        state.set_aside.drain(..).rev().for_each(|it| self.batch.letters().push_front(Letter::Message(it)));
        has_messages
    }
}

impl<M> WindingDown<M> {
    /// Whether passivation has to wait.
    pub(super) fn has_work(&self) -> bool {
        self.is_moving || !self.set_aside.is_empty()
    }
}
