//! Events that users fire. Each member gets each event once: by gossip, or from a full state exchange if it missed
//! that. Events from before a member first joined are not delivered to it.

use std::time::Duration;

use bytes::Bytes;

use super::Pool;
use super::report::Report;
use crate::swim::{Class, TooLong};
use crate::wire::serf::{Event, LamportTime, Message};

impl Pool {
    /// Broadcasts an event to all members, including this one. An event must fit into a datagram. Returns its Lamport
    /// time, which is the same on all members.
    pub fn fire(&mut self, now: Duration, event: Event) -> Result<LamportTime, TooLong> {
        let time = self.event_clock.next();
        let message = Message::Event { time, event: event.clone(), coalesce: false };
        self.swim.broadcast(now, Class::Event, None, message.encode())?;
        self.hear_event(time, event);
        self.settle(now);
        Ok(time)
    }

    /// An event has arrived as a message. If it is new, it is rebroadcast.
    pub(super) fn pass_on_event(&mut self, now: Duration, time: LamportTime, event: Event, message: Bytes) {
        if self.hear_event(time, event) {
            self.pass_on(now, Class::Event, None, message);
        }
    }

    /// Reports an event, if it is new.
    pub(super) fn hear_event(&mut self, time: LamportTime, event: Event) -> bool {
        if !self.event_clock.witness(time) {
            self.counters.refused += 1;
            return false;
        }
        let is_new = self.events.add(time, event.clone());
        if is_new {
            self.report(Report::Event(time, event));
        }
        is_new
    }
}
