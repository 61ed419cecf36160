//! The full state exchange with one member: memberlist's, and what serf adds.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Pool;
use super::intents::Intent;
use super::member::Member;
use crate::swim::Refused;
use crate::wire::message::{Exchange, Name};
use crate::wire::serf::{EventsAt, LamportTime, Message, State, Status};

/// Leaving takes some seconds, and an agent gives up after 15.
const LEAVING_MAX: Duration = Duration::from_secs(30);

impl Pool {
    /// This member's full state, to send to a peer.
    pub fn exchange(&self, is_join: bool) -> Exchange {
        let mut exchange = self.swim.exchange(is_join);
        exchange.user_state = self.state().encode();
        exchange
    }

    fn state(&self) -> State {
        let members = self.members.iter();
        let left = self.members.values().filter(|entry| entry.member.status == Status::Left);
        let events = self.events.iter().map(|(time, events)| EventsAt { time, events: events.to_vec() });
        State {
            time: self.clock.next(),
            changes: members.map(|(name, entry)| (name.clone(), entry.heard)).collect(),
            left: left.map(|entry| entry.member.name().clone()).collect(),
            event_time: self.event_clock.next(),
            events: events.collect(),
            query_time: self.query_clock.next(),
        }
    }

    /// Merges a peer's state. If one of its members is not allowed in this pool, nothing changes.
    pub fn merge(&mut self, now: Duration, remote: &Exchange) -> Result<(), Refused> {
        if remote.is_join {
            self.refuse_clones(remote)?;
        }
        self.swim.merge(now, remote)?;
        // The members first: the rest is about them.
        self.settle(now);
        match State::decode(&remote.user_state) {
            Ok(state) => self.take_over(now, state),
            // Plain memberlist nodes have none.
            Err(_) if remote.user_state.is_empty() => {}
            Err(_) => self.counters.refused += 1,
        }
        self.settle(now);
        Ok(())
    }

    /// Merges the response to this member's join request and announces the join. Some members may still list it as
    /// left.
    pub fn join(&mut self, now: Duration, answer: &Exchange) -> Result<(), Refused> {
        self.merge(now, answer)?;
        if self.departure.is_none() {
            self.announce(now, |time, node| Message::Join { time, node });
        }
        self.settle(now);
        Ok(())
    }

    /// Either side has refused a periodic exchange with `node`. See [`Swim::suspect`](crate::swim::Swim::suspect).
    pub fn exchange_refused(&mut self, now: Duration, node: &Name) {
        self.swim.suspect(now, node);
        self.settle(now);
    }

    /// See [`Gossip::declare_failed`](crate::Gossip::declare_failed).
    pub fn declare_failed(&mut self, now: Duration, node: &Name) {
        self.swim.declare_failed(now, node);
        self.settle(now);
    }

    /// See [`Gossip::expel`](crate::Gossip::expel).
    pub fn expel(&mut self, now: Duration, node: &Name) {
        self.swim.declare_left(now, node);
        self.settle(now);
        self.swim.forget(now, node);
        self.settle(now);
    }

    fn take_over(&mut self, now: Duration, state: State) {
        // These are the clocks' next times.
        let times = [state.time, state.event_time, state.query_time].map(|time| time.saturating_sub(1));
        let clocks = [&mut self.clock, &mut self.event_clock, &mut self.query_clock];
        if !clocks.into_iter().zip(times).all(|(clock, time)| clock.witness(time)) {
            self.counters.refused += 1;
            return;
        }
        self.take_over_intents(now, &state);
        if !std::mem::replace(&mut self.knows_events, true) {
            self.events.ignore_before(state.event_time);
        }
        for EventsAt { time, events } in state.events {
            for event in events {
                self.hear_event(time, event);
            }
        }
    }

    /// The others hear the same in their own exchanges, so none of this is passed on.
    fn take_over_intents(&mut self, now: Duration, state: &State) {
        let left: BTreeSet<_> = state.left.iter().collect();
        for (node, time) in &state.changes {
            if !left.contains(node) {
                self.hear_intent(now, node, *time, Intent::Join);
                self.end_stale_leave(now, node);
            } else if *node == self.name || self.member(node).is_some_and(Member::is_gone) {
                // The time is that of its last intent, and it left after that. This is a guess, so it must not count
                // against a member that is back: its new intent may have the same time.
                let time: LamportTime = time.saturating_add(1);
                self.hear_intent(now, node, time, Intent::Leave { prune: false });
            }
        }
    }

    /// A member that meant to leave long ago and is still alive was restarted, and its new intent lost to the old one.
    fn end_stale_leave(&mut self, now: Duration, node: &Name) {
        if *node != self.name && self.member(node).is_some_and(|member| now > member.since + LEAVING_MAX) {
            self.change_status(now, node, Status::Leaving, Status::Alive);
        }
    }
}
