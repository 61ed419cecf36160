//! Leaving the pool, and forcing a dead member to leave.
//!
//! A leaving member broadcasts its intent, then memberlist's goodbye. Without the intent, serf members would treat the
//! goodbye as a failure. It then lingers briefly, because some may still probe it.

use std::time::Duration;

use super::Pool;
use super::intents::Intent;
use super::report::Report;
use crate::swim::Class;
use crate::wire::message::Name;
use crate::wire::serf::{Message, Status};

/// How long a member answers pings after its goodbye. Serf waits as long.
const LINGERS_FOR: Duration = Duration::from_secs(1);
/// How many members also get the intent directly. Gossip repeats it least in small pools, such as that of the WAN, and
/// may miss a member there even if no packet is lost.
const DIRECT_INTENTS_MAX: usize = 64;

/// This member's progress in leaving.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Departure {
    /// It tells the others that it means to leave.
    Announcing,
    SayingGoodbye,
    /// It still answers, until this time.
    Lingering(Duration),
    Done,
}

/// There is nobody with this name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no member has this name")]
pub struct UnknownMember;

impl Pool {
    /// Leaves the pool. [`Report::Departed`] follows when the others know.
    pub fn leave(&mut self, now: Duration) {
        if self.departure.is_some() {
            return;
        }
        self.departure = Some(Departure::Announcing);
        self.change_status(now, &self.name.clone(), Status::Alive, Status::Leaving);
        let intent = self.own_intent(|time, node| Message::Leave { time, node, prune: false });
        let alive = self.members.values().filter(|entry| entry.member.status == Status::Alive);
        for entry in alive.take(DIRECT_INTENTS_MAX) {
            // An intent is little more than a name, so it fits.
            let _ = self.swim.tell(entry.member.address(), intent.clone());
        }
        self.pass_on(now, Class::Intent, Some(self.name.clone()), intent);
        self.settle(now);
    }

    /// Whether this member has begun to leave.
    pub fn is_leaving(&self) -> bool {
        self.departure.is_some()
    }

    /// Goes on with leaving. Returns whether there is something new to deal with.
    pub(super) fn continue_leaving(&mut self, now: Duration) -> bool {
        let is_alone = self.swim.present() <= 1;
        match self.departure {
            Some(Departure::Announcing) if is_alone || !self.swim.is_spreading(Class::Intent, &self.name) => {
                self.departure = Some(Departure::SayingGoodbye);
                self.swim.leave(now);
                true
            }
            Some(Departure::Lingering(until)) if is_alone || until <= now => {
                self.departure = Some(Departure::Done);
                self.change_status(now, &self.name.clone(), Status::Leaving, Status::Left);
                self.report(Report::Departed);
                false
            }
            _ => false,
        }
    }

    /// The goodbye has been said.
    pub(super) fn hear_departed(&mut self, now: Duration) {
        self.departure = Some(Departure::Lingering(now + LINGERS_FOR));
    }

    pub(super) fn next_step_of_leaving(&self) -> Option<Duration> {
        if let Some(Departure::Lingering(until)) = self.departure { Some(until) } else { None }
    }

    /// Announces that a member will not come back. With `prune`, all forget it immediately. A live member refutes this;
    /// one that has died unnoticed will count as having left.
    pub fn force_leave(&mut self, now: Duration, node: &str, prune: bool) -> Result<(), UnknownMember> {
        if !self.members.contains_key(node) {
            return Err(UnknownMember);
        }
        let node = Name::from(node);
        let time = self.clock.next();
        let message = Message::Leave { time, node: node.clone(), prune }.encode();
        self.pass_on_intent(now, &node, (time, Intent::Leave { prune }), message);
        self.settle(now);
        Ok(())
    }
}
