//! What a handler can do now: look around, send, watch, stash and stop.

use std::fmt;
use std::time::Duration;

use super::extras::Silence;
use super::middleware::Outgoing;
use super::props::STASH_DEFAULT;
use super::{Actor, Context};
use crate::address::Address;
use crate::ask::Ask;
use crate::delivery::Delivery;
use crate::envelope::{Envelope, Headers};
use crate::epoch::Epoch;
use crate::mailbox::inbox::Letter;
use crate::pid::{Pid, Process as _};
use crate::reply::Reply;
use crate::send_error::SendError;
use crate::system::{DeadLetter, System};
use crate::trace::{TRACEPARENT, Tracing};

/// The stash had no room. The message is a dead letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the stash is full: it holds {capacity} messages")]
pub struct StashFull {
    /// How many messages the stash holds.
    pub capacity: usize,
}

impl<A: Actor> Context<A> {
    /// The actor's own address.
    pub fn address(&self) -> Address<A::Message> {
        Address::local(self.cell.clone())
    }

    /// The actor's own pid.
    pub fn pid(&self) -> Pid {
        self.cell.pid()
    }

    /// The actor that spawned it, if one did.
    pub fn parent(&self) -> Option<&Pid> {
        self.cell.parent.as_ref()
    }

    /// Its children, but for those that it knows to have ended.
    pub fn children(&self) -> impl Iterator<Item = &Pid> {
        self.extras.iter().flat_map(|extras| &extras.children)
    }

    /// Its system.
    pub fn system(&self) -> &System {
        &self.cell.system
    }

    /// The fencing token of this activation.
    pub fn epoch(&self) -> Epoch {
        self.options().map_or_else(Epoch::default, |options| options.epoch)
    }

    /// The sender of the message being handled, if it was named. Answers go through a [`Reply`], not here.
    pub fn sender(&self) -> Option<&Pid> {
        self.label.sender()
    }

    /// The headers of the message being handled.
    pub fn headers(&self) -> &Headers {
        self.label.headers()
    }

    /// Like [`Address::tell`], through the actor's send middleware.
    pub fn tell<M: Send + 'static>(&self, target: &Address<M>, message: M) -> Delivery {
        self.send(target, Envelope::new(message))
    }

    /// Passes a message on with the sender and the headers of the one being handled. A [`Reply`] in it still answers
    /// the original asker.
    pub fn forward<M: Send + 'static>(&self, target: &Address<M>, message: M) -> Delivery {
        self.send(target, Envelope { message, label: self.label.passed_on() })
    }

    /// Like [`Address::ask`], through the actor's send middleware, and with the actor as the sender.
    pub fn ask<M: Send + 'static, T>(&self, target: &Address<M>, request: impl FnOnce(Reply<T>) -> M) -> Ask<T> {
        let (reply, answer) = Reply::channel();
        Ask::new(target.recipient(), self.send(target, Envelope::new(request(reply)).with_sender(self.pid())), answer)
    }

    /// Like [`Address::send`], through the actor's send middleware. A message to the actor itself does not wait for
    /// room, since nobody could make any.
    pub fn send<M: Send + 'static>(&self, target: &Address<M>, mut envelope: Envelope<M>) -> Delivery {
        if let Some(middleware @ [_, ..]) = self.options().map(|options| &options.on_send[..]) {
            let headers = std::mem::take(envelope.headers_mut());
            let incoming = self.headers();
            let message = &envelope.message;
            let mut outgoing = Outgoing { target: target.pid(), message, headers, incoming, is_refused: false };
            for middleware in middleware {
                middleware(&mut outgoing);
                if outgoing.is_refused {
                    let letter = DeadLetter::of(target.pid(), envelope, SendError::Refused);
                    return Delivery::done(Err(self.system().dead_letter(letter))).addressed_to(target.recipient());
                }
            }
            *envelope.headers_mut() = outgoing.headers;
        }
        if self.cell.tracing != Tracing::Off && envelope.headers().get(TRACEPARENT) == self.headers().get(TRACEPARENT) {
            // It was copied from the message being handled, and would skip this actor's span.
            self.system().replace_trace(&mut envelope.label);
        }
        let delivery = target.send(envelope);
        let is_stuck = delivery.outcome().is_none() && target.pid().0.key() == self.cell.key();
        if is_stuck { Delivery::done(delivery.now()).addressed_to(target.recipient()) } else { delivery }
    }

    /// Has [`Actor::terminated`] called once when that actor has ended, even if it already has. Watching it twice is
    /// the same as once. Watches outlast restarts.
    pub fn watch(&mut self, pid: &Pid) {
        let cell = self.cell.clone();
        let extras = self.extras();
        // The end of a child is reported anyway.
        if !extras.watches.contains_key(pid) && !extras.children.contains(pid) {
            let watch = pid.watch_as(&cell.pid(), move |terminated| cell.inbox.notify(terminated));
            extras.watches.insert(pid.clone(), Some(watch));
        }
    }

    /// Ends a watch. After this the actor does not hear of that one's end, unless it is a child.
    pub fn unwatch(&mut self, pid: &Pid) {
        if let Some(extras) = &mut self.extras
            && matches!(extras.watches.get(pid), Some(Some(_)))
        {
            extras.watches.remove(pid);
        }
    }

    /// Has [`Actor::timed_out`] called when there was no [activity](Actor::is_activity) for this long. It is called
    /// once for each such silence. A restart cancels it.
    pub fn set_receive_timeout(&mut self, timeout: Duration) {
        self.extras().receive_timeout = Some(Silence::new(timeout));
    }

    /// Cancels the receive time-out.
    pub fn cancel_receive_timeout(&mut self) {
        if let Some(extras) = &mut self.extras {
            extras.receive_timeout = None;
        }
    }

    /// Puts a message aside, with the sender and the headers of the one being handled. A restart unstashes; when the
    /// actor stops, what is left becomes dead letters.
    ///
    /// What is stashed while a [scheduled](Self::schedule_once) message is being handled is taken for that message, so a
    /// restart cancels it.
    pub fn stash(&mut self, message: A::Message) -> Result<(), StashFull> {
        let capacity = self.options().map_or(STASH_DEFAULT, |options| options.stash_capacity);
        let envelope = Envelope { message, label: self.label.for_stash() };
        if self.stash_len() >= capacity {
            self.cell.dead_letter(envelope, SendError::Full);
            return Err(StashFull { capacity });
        }
        self.extras().stash.push_back(envelope);
        Ok(())
    }

    /// How many messages are stashed.
    pub fn stash_len(&self) -> usize {
        self.extras.as_ref().map_or(0, |extras| extras.stash.len())
    }

    /// Makes the stashed messages the next ones to be handled, oldest first.
    pub fn unstash_all(&mut self) {
        while let Some(envelope) = self.extras.as_mut().and_then(|extras| extras.stash.pop_back()) {
            self.batch.letters().push_front(Letter::Message(envelope));
        }
    }

    /// Stops the actor after this message, as [`Pid::stop`] does.
    pub fn stop(&self) {
        self.cell.stop();
    }

    /// Stops the actor after the messages in its mailbox, as [`Pid::poison`] does.
    pub fn poison(&self) {
        self.cell.poison();
    }
}

impl<A: Actor> fmt::Debug for Context<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Context({})", self.cell.name())
    }
}
