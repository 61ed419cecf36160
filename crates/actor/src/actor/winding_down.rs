//! Which messages an actor still handles when it has to end, but its mailbox must stay open for others.
//!
//! A parent that moves handles the results of its children, and sets the rest aside for its successor. In a shutdown, an
//! actor sets aside the messages of a loop that keeps a test's paused clock, and so the timeout, from advancing.

use tokio::time::Instant;

use super::{Actor, Context};
use crate::envelope::{Envelope, Origin};
use crate::failure::caught;
use crate::mailbox::inbox::Letter;

/// So many messages to itself are a loop, if no time passes. With a running clock, only the shutdown's timeout can
/// separate a loop from a long job.
const STREAK_LEN_MAX: usize = 100_000;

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

/// Messages in a row that the actor has sent itself at one instant.
struct Streak {
    at: Instant,
    len: usize,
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
            (Some(Origin::Itself), Some(_)) => self.is_looping(),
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

    fn is_looping(&mut self) -> bool {
        let now = Instant::now();
        let may_rest = self.cell.inbox.is_open() && self.stash_len() == 0;
        let WindingDown { set_aside, streak, .. } = self.winding_down();
        let len = streak.take().filter(|it| it.at == now).map_or(1, |it| it.len + 1);
        *streak = Some(Streak { at: now, len });
        !set_aside.is_empty() || (len >= STREAK_LEN_MAX && may_rest)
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
