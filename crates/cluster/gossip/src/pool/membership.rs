//! Members that come and go.
//!
//! Members announce their intents, with a Lamport time: the latest wins. So a member that vanishes after it said that
//! it would leave has left, and one that vanishes without a word has failed.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::Pool;
use super::intents::Intent;
use super::member::Entry;
use super::report::Report;
use crate::swim::{Class, Profile};
use crate::wire::message::Name;
use crate::wire::serf::{LamportTime, Message, Status};

/// A member that comes back this soon was not restarted, but hard to reach.
const FLAPS_WITHIN: Duration = Duration::from_mins(1);

impl Pool {
    /// A member has joined.
    pub(super) fn hear_joined(&mut self, now: Duration, profile: Arc<Profile>) {
        self.counters.joined += 1;
        let name = profile.node.clone();
        let entry = self.members.entry(name.clone()).or_insert_with(|| {
            let mut entry = Entry::new(profile.clone(), now);
            if let Some((time, intent)) = self.intents.take(&name) {
                entry.heard = time;
                entry.is_pruned = intent == Intent::Leave { prune: true };
                if intent != Intent::Join {
                    entry.member.status = Status::Leaving;
                }
            }
            entry
        });
        if entry.member.is_gone() {
            let has_flapped = entry.member.status == Status::Failed && now < entry.member.since + FLAPS_WITHIN;
            self.counters.flapped += u64::from(has_flapped);
            entry.is_pruned = false;
            entry.set_status(Status::Alive, now);
        }
        entry.member.profile = profile;
        let member = entry.member.clone();
        self.report(Report::Joined(member));
    }

    /// A member's profile has changed.
    pub(super) fn hear_changed(&mut self, profile: Arc<Profile>) {
        let Some(entry) = self.members.get_mut(&profile.node) else { return };
        entry.member.profile = profile;
        let member = entry.member.clone();
        self.report(Report::Changed(member));
    }

    /// A member does not answer any more.
    pub(super) fn hear_failed(&mut self, now: Duration, node: &Name) {
        let Some(entry) = self.members.get_mut(node) else { return };
        if entry.member.status == Status::Leaving {
            // A report that it has left follows.
            self.swim.set_left(now, node);
            return;
        }
        entry.set_status(Status::Failed, now);
        let member = entry.member.clone();
        self.counters.failed += 1;
        self.plan_reaping(now);
        self.plan_reconnect(now);
        self.report(Report::Failed(member));
    }

    /// A member has left, or will not come back.
    pub(super) fn hear_left(&mut self, now: Duration, node: &Name) {
        let Some(entry) = self.members.get_mut(node) else { return };
        entry.set_status(Status::Left, now);
        let member = entry.member.clone();
        let is_pruned = entry.is_pruned;
        self.counters.left += 1;
        self.plan_reaping(now);
        self.report(Report::Left(member));
        if is_pruned {
            self.swim.forget(now, node);
        }
    }

    /// A member that was gone is forgotten.
    pub(super) fn hear_reaped(&mut self, node: &Name) {
        if let Some(entry) = self.members.remove(node) {
            self.report(Report::Reaped(entry.member));
        }
    }

    /// Handles a join or leave intent. Returns whether it is new.
    pub(super) fn hear_intent(&mut self, now: Duration, node: &Name, time: LamportTime, intent: Intent) -> bool {
        if !self.clock.witness(time) {
            self.counters.refused += 1;
            return false;
        }
        let Some(entry) = self.members.get_mut(node) else {
            self.plan_reaping(now);
            return self.intents.add(now, node, time, intent);
        };
        if time <= entry.heard {
            return false;
        }
        if *node == self.name && self.departure.is_none() && intent != Intent::Join {
            self.contradict(now);
            return false;
        }
        entry.heard = time;
        entry.is_pruned = intent == Intent::Leave { prune: true };
        match intent {
            Intent::Join => self.change_status(now, node, Status::Leaving, Status::Alive),
            Intent::Leave { prune } => self.expect_to_leave(now, node, prune),
        }
        true
    }

    fn expect_to_leave(&mut self, now: Duration, node: &Name, prune: bool) {
        match self.members.get(node).map(|entry| entry.member.status) {
            Some(Status::Alive) => self.change_status(now, node, Status::Alive, Status::Leaving),
            // Reports that it has left, or is forgotten, follow.
            Some(Status::Failed) => self.swim.set_left(now, node),
            Some(Status::Left) if prune => self.swim.forget(now, node),
            _ => {}
        }
    }

    /// Changes a member's status if it is currently `from`.
    pub(super) fn change_status(&mut self, now: Duration, node: &Name, from: Status, to: Status) {
        let Some(entry) = self.members.get_mut(node).filter(|entry| entry.member.status == from) else { return };
        entry.set_status(to, now);
        let member = entry.member.clone();
        self.report(Report::Changed(member));
    }

    /// An intent has arrived as a message. If it is news, it is rebroadcast.
    pub(super) fn pass_on_intent(
        &mut self,
        now: Duration,
        node: &Name,
        (time, intent): (LamportTime, Intent),
        message: Bytes,
    ) {
        if self.hear_intent(now, node, time, intent) {
            self.pass_on(now, Class::Intent, Some(node.clone()), message);
        }
    }

    /// Refutes a claim that this member is leaving.
    fn contradict(&mut self, now: Duration) {
        self.announce(now, |time, node| Message::Join { time, node });
    }

    /// Broadcasts this member's intent.
    pub(super) fn announce(&mut self, now: Duration, intent: impl FnOnce(LamportTime, Name) -> Message) {
        let message = self.own_intent(intent);
        self.pass_on(now, Class::Intent, Some(self.name.clone()), message);
    }

    /// Encodes this member's intent, with a time that is later than all others.
    pub(super) fn own_intent(&mut self, intent: impl FnOnce(LamportTime, Name) -> Message) -> Bytes {
        let time = self.clock.next();
        self.clock.witness(time);
        if let Some(entry) = self.members.get_mut(&self.name) {
            entry.heard = time;
        }
        intent(time, self.name.clone()).encode()
    }
}
