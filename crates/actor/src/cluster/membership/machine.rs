//! One member's decisions, as a machine that is fed events and drained of effects. It has no clock and no socket.
//!
//! The machine reads the register again and again. After each event it drafts the view that it would like: with itself
//! in it, without the dead, and so on. If that differs from what it has read, it swaps, and reads again. It believes
//! only what it reads, so it doesn't matter whether a swap was lost, late or beaten by another.
//!
//! Invariants:
//! - At most one read or swap is under way.
//! - The number and the epoch of the view never go back. A register that has gone back is restored.
//! - A lease starts when its read began, not when the answer came.
//! - An id that was in a view and then wasn't is never used again.
//! - Offers to leave never take the last host of a kind that is not drained, however many are made at once.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::detector::{Detector, Heartbeat};
use super::events::{Evicted, TopologyChanged};
use super::provider::{Outage, Stored};
use super::settings::Settings;
use super::view::{Eviction, Member, Reason, Standing, View, member_id};

#[cfg(test)]
mod tests;

/// How long a foreign member stays listed after the provider has lost it. It sends us no heartbeats, so this is all
/// that keeps one late refresh of its check from dropping it.
const FOREIGN_GRACE: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(super) enum Event {
    /// The answer to [`Effect::Read`].
    Read(Stored),
    /// The answer to [`Effect::Swap`], whether or not the view was written.
    Swapped,
    /// The read or the swap has failed or timed out.
    Failed,
    Heartbeat(Heartbeat),
    /// This node has refused a connection.
    Refused(String),
    /// Who the provider says is alive, if it can say.
    Discovered(Option<Vec<Member>>),
    /// The application wants the view to be read now.
    Refresh,
    /// The application wants to be listed as leaving, if all its kinds but these have other hosts that are not.
    OfferToLeave(Vec<String>),
    /// The application wants to be listed as leaving.
    BeginLeave,
    /// The application wants to leave.
    Leave,
    /// The application wants to end the block of this id.
    Unblock(String),
    /// The application wants a view with at least this epoch.
    RaiseEpoch(u64),
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// Read the register.
    Read,
    /// Write the view if the register has this version.
    Swap { version: u64, view: View },
    /// Send a heartbeat to this node.
    Send { node: String, heartbeat: Heartbeat },
    /// Publish the event.
    Changed(TopologyChanged),
    /// Publish the event.
    Evicted(Evicted),
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Phase {
    Joining,
    Joined,
    /// Evicted under this id, and waiting for the block to end.
    Blocked(String),
    /// Removing itself from the view. It has given up its lease.
    Leaving,
    Left,
}

/// How far the exchange with the register has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Register {
    /// The next step is a read.
    Unknown,
    Reading {
        since: Instant,
    },
    /// It held our view under this version, so a swap may succeed.
    Known {
        version: u64,
    },
    Swapping,
}

#[derive(Debug)]
pub(super) struct Machine {
    settings: Settings,
    outage: Outage,
    /// What all ids of this process begin with, and how many it has had.
    incarnation: (u64, u64),
    standing: Standing,
    /// No member of the view takes over our work before then, whether or not we have a lease.
    uncontested_until: Instant,
    phase: Phase,
    /// Set once it has offered to leave: the kinds that need no other host.
    drained: Option<Vec<String>>,
    register: Register,
    detector: Detector,
    read_at: Instant,
    heartbeat_at: Instant,
    /// The highest epoch that a heartbeat has made us look for.
    epoch_heard: u64,
    /// The lowest epoch that the application can work with.
    epoch_wanted: u64,
    discovered: Option<Vec<Member>>,
    /// Since when the provider hasn't seen each of these foreign members.
    missing_since: BTreeMap<String, Instant>,
    /// When each block of the view ends, counted from when this member first saw it.
    block_ends: BTreeMap<String, Instant>,
    effects: VecDeque<Effect>,
}

impl Machine {
    /// `me` gets its id from `incarnation`, a random number.
    pub(super) fn new(now: Instant, settings: Settings, outage: Outage, incarnation: u64, me: Member) -> Self {
        let me = Member { id: member_id((incarnation, 1)), ..me };
        Self {
            settings,
            outage,
            incarnation: (incarnation, 1),
            detector: Detector::new(now, settings, me.id.clone()),
            standing: Standing { me, view: Arc::default(), lease_until: now },
            uncontested_until: now,
            phase: Phase::Joining,
            drained: None,
            register: Register::Unknown,
            read_at: now,
            heartbeat_at: now,
            epoch_heard: 0,
            epoch_wanted: 0,
            discovered: None,
            missing_since: BTreeMap::new(),
            block_ends: BTreeMap::new(),
            effects: VecDeque::new(),
        }
    }

    pub(super) fn standing(&self) -> &Standing {
        &self.standing
    }

    pub(super) fn uncontested_until(&self) -> Instant {
        self.uncontested_until
    }

    /// The member to announce to the provider, unless it is out.
    pub(super) fn announced(&self) -> Option<&Member> {
        matches!(self.phase, Phase::Joining | Phase::Joined).then_some(&self.standing.me)
    }

    pub(super) fn has_left(&self) -> bool {
        self.phase == Phase::Left
    }

    pub(super) fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        if self.is_register_idle() { self.read_at.min(self.heartbeat_at) } else { self.heartbeat_at }
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        self.detector.run(now);
        self.advance(now);
    }

    pub(super) fn handle_event(&mut self, now: Instant, event: Event) {
        self.detector.run(now);
        match event {
            Event::Read(stored) => self.handle_read(now, stored),
            Event::Swapped => (self.register, self.read_at) = (Register::Unknown, now),
            Event::Failed => self.register = Register::Unknown,
            Event::Heartbeat(heartbeat) => self.handle_heartbeat(now, heartbeat),
            Event::Refused(node) => self.handle_refused(now, &node),
            Event::Discovered(discovered) => self.discovered = discovered,
            Event::Refresh => self.read_at = now,
            Event::OfferToLeave(drained) if self.phase == Phase::Joined => self.drained = Some(drained),
            Event::OfferToLeave(_) | Event::BeginLeave => self.standing.me.is_leaving = true,
            Event::RaiseEpoch(epoch) => self.epoch_wanted = self.epoch_wanted.max(epoch),
            Event::Leave => self.handle_leave(now),
            Event::Unblock(id) => self.block_ends.get_mut(&id).into_iter().for_each(|end| *end = now),
        }
        self.advance(now);
    }

    fn handle_heartbeat(&mut self, now: Instant, heartbeat: Heartbeat) {
        if heartbeat.to == self.standing.me.id && heartbeat.epoch > self.standing.view.epoch.max(self.epoch_heard) {
            (self.epoch_heard, self.read_at) = (heartbeat.epoch, now);
        }
        self.detector.hear(now, heartbeat);
    }

    fn handle_refused(&mut self, now: Instant, node: &str) {
        if self.detector.refused(now, node) {
            // The others need our word to evict it.
            self.heartbeat_at = now;
        }
    }

    fn handle_leave(&mut self, now: Instant) {
        // Nobody waits for the lease of a member that has left.
        self.standing.lease_until = self.standing.lease_until.min(now);
        self.standing.me.is_leaving = true;
        self.read_at = now;
        if self.phase != Phase::Left {
            self.phase = Phase::Leaving;
        }
    }

    fn handle_read(&mut self, now: Instant, Stored { version, view }: Stored) {
        let Register::Reading { since } = self.register else { return };
        if !view.follows(&self.standing.view) {
            return self.swap(version, self.standing.view.restored_over(&view));
        }
        self.register = Register::Known { version };
        if view.number > self.standing.view.number {
            self.adopt(now, view);
        }
        let Standing { me, view, .. } = &self.standing;
        match (&self.phase, view.member(&me.id)) {
            (Phase::Joining | Phase::Joined, Some(listed)) => {
                self.phase = Phase::Joined;
                self.detector.read(now, view);
                self.standing.me.is_leaving |= listed.is_leaving;
                self.renew_lease(since);
            }
            (Phase::Joined, None) => self.handle_eviction(now),
            (Phase::Joining, None) if view.eviction(&me.id).is_some() => self.handle_eviction(now),
            (Phase::Leaving, None) => self.phase = Phase::Left,
            _ => {}
        }
    }

    fn adopt(&mut self, now: Instant, view: View) {
        let old = std::mem::replace(&mut self.standing.view, Arc::new(view));
        let view = Arc::clone(&self.standing.view);
        let end_of = |block: &Eviction| {
            self.block_ends.get(&block.id).copied().unwrap_or(now + self.settings.block_after(block.repeats))
        };
        self.block_ends = view.blocks().map(|block| (block.id.clone(), end_of(block))).collect();
        // Heartbeats carry the epoch, so the others read the new view without delay.
        self.heartbeat_at = now;
        let joined = view.members_not_in(&old);
        let left = old.members_not_in(&view);
        if !joined.is_empty() || !left.is_empty() {
            self.effects.push_back(Effect::Changed(TopologyChanged { view, joined, left }));
        }
    }

    fn handle_eviction(&mut self, now: Instant) {
        self.incarnation.1 += 1;
        self.standing.me.is_leaving |= self.drained.is_some();
        let id = std::mem::replace(&mut self.standing.me.id, member_id(self.incarnation));
        let reason = self.standing.view.eviction(&id).map_or(Reason::Forgotten, |eviction| eviction.reason);
        self.standing.lease_until = self.standing.lease_until.min(now);
        self.detector = Detector::new(now, self.settings, self.standing.me.id.clone());
        self.phase = Phase::Blocked(id.clone());
        self.effects.push_back(Effect::Evicted(Evicted { id, reason }));
    }

    fn renew_lease(&mut self, from: Instant) {
        self.standing.lease_until = self.standing.lease_until.max(from + self.settings.lease);
    }

    /// Does whatever is due.
    fn advance(&mut self, now: Instant) {
        match &self.phase {
            Phase::Left => return,
            Phase::Blocked(id)
                if !self.standing.me.is_leaving && self.block_ends.get(id).is_none_or(|end| *end <= now) =>
            {
                self.phase = Phase::Joining;
            }
            // A newer view may list members that we don't know, and that will evict us because they don't hear us.
            Phase::Joined
                if self.epoch_heard <= self.standing.view.epoch
                    && let Some(agreed_at) = self.detector.agreed_at(now) =>
            {
                self.uncontested_until = self.uncontested_until.max(agreed_at + self.settings.lease);
                if self.outage == Outage::GoOn {
                    self.renew_lease(agreed_at);
                }
            }
            _ => {}
        }
        if self.heartbeat_at <= now {
            self.heartbeat_at = now + self.settings.heartbeat_interval();
            let heartbeats = self.detector.heartbeats(now, self.standing.lease_until, self.epoch_heard);
            self.effects.extend(heartbeats.map(|(node, heartbeat)| Effect::Send { node, heartbeat }));
        }
        if let Register::Known { version } = self.register
            && let Some(view) = self.draft(now)
        {
            self.swap(version, view);
        } else if self.is_register_idle() && self.read_at <= now {
            self.register = Register::Reading { since: now };
            self.read_at = now + self.settings.read_interval();
            self.effects.push_back(Effect::Read);
        }
    }

    fn is_register_idle(&self) -> bool {
        matches!(self.register, Register::Unknown | Register::Known { .. })
    }

    fn swap(&mut self, version: u64, view: View) {
        self.register = Register::Swapping;
        self.effects.push_back(Effect::Swap { version, view });
    }

    /// The next view, if this member wants one.
    fn draft(&mut self, now: Instant) -> Option<View> {
        let view = Arc::clone(&self.standing.view);
        let mut next = view.next();
        let me = self.standing.me.clone();
        match self.phase {
            Phase::Joining => {
                for former in view.natives().filter(|member| member.node == me.node) {
                    next.evict(&former.id, Reason::Replaced, 0);
                }
                next.put(me);
            }
            Phase::Joined => {
                for (id, reason) in self.detector.verdicts(now, &view, self.discovered.as_deref()) {
                    let repeats = if self.detector.is_forgiven(now, id) { 0 } else { view.repeats(id, reason) };
                    next.evict(id, reason, repeats);
                }
                if self.detector.is_first(now) {
                    self.draft_foreigners(now, &mut next);
                }
                // The swap fails if a different member's offer has come first.
                let is_leaving = me.is_leaving || self.drained.as_ref().is_some_and(|it| next.can_spare(&me, it));
                next.put(Member { is_leaving, ..me });
            }
            Phase::Leaving => drop(next.remove(&me.id)),
            Phase::Blocked(_) | Phase::Left => {}
        }
        for eviction in &mut next.evicted {
            eviction.is_blocked &= self.block_ends.get(&eviction.id).is_none_or(|end| now < *end);
        }
        let is_too_low = self.phase == Phase::Joined && view.epoch < self.epoch_wanted;
        if is_too_low {
            next.epoch = self.epoch_wanted;
        }
        (is_too_low || next.members != view.members || next.evicted != view.evicted).then_some(next)
    }

    /// Lists the foreign members that the provider sees, and drops those that it has missed for a while.
    fn draft_foreigners(&mut self, now: Instant, next: &mut View) {
        let Some(discovered) = &self.discovered else { return self.missing_since.clear() };
        let alive: BTreeSet<_> = discovered.iter().map(|member| &member.id).collect();
        let missing = next.members.iter().filter(|member| member.is_foreign && !alive.contains(&member.id));
        let since = |id: &String| self.missing_since.get(id).copied().unwrap_or(now);
        self.missing_since = missing.map(|member| (member.id.clone(), since(&member.id))).collect();
        for (id, _) in self.missing_since.iter().filter(|(_, since)| now - **since >= FOREIGN_GRACE) {
            next.remove(id);
        }
        for member in discovered.iter().filter(|member| member.is_foreign) {
            if next.member(&member.id).is_none_or(|listed| listed.is_foreign) {
                next.put(member.clone());
            }
        }
    }
}
