//! What members say about each other, and what becomes of it.
//!
//! News has an incarnation, which only the member itself raises. Older news is ignored, so it does not matter in which
//! order, how often, or from whom it arrives. What is news is passed on.

use std::time::Duration;

use super::effect::{Effect, Event};
use super::member::{Member, understand_each_other};
use super::suspicion::Limits;
use super::table::{Entry, moment};
use super::{NotAdmitted, Presence, Swim, config};
use crate::wire::message::{Alive, Claim, Condition, META_BYTES_MAX, Message, Name};

/// News may be ahead of what we know by this many incarnations. A bogus claim with the highest number would otherwise
/// last forever, as the member could not refute it. Raising the number every second would take half a year.
const INCARNATIONS_AHEAD_MAX: u32 = 1 << 24;

/// If old claims about this member still circulate this long after its last alive message, it sends another.
const REPEAT_AFTER: Duration = Duration::from_secs(5);

/// How long a member must have been dead before a different address can take its name, as in Consul.
const RECLAIM_AFTER: Duration = Duration::from_secs(30);

/// Who still has to hear some news.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Audience {
    Everyone,
    /// The news is about a pool that this member has just joined.
    Nobody,
}

impl Swim {
    /// Handles an alive message.
    pub(super) fn hear_alive(&mut self, alive: &Alive, audience: Audience) {
        if *alive.node == *self.me.node {
            return self.hear_alive_about_me(alive);
        }
        if !is_valid(alive) {
            self.counters.refused += 1;
            return;
        }
        match self.table.find(&alive.node) {
            Some(place) => self.hear_from_known(place, alive, audience),
            None => self.hear_from_stranger(alive, audience),
        }
    }

    fn hear_from_stranger(&mut self, alive: &Alive, audience: Audience) {
        if alive.incarnation > INCARNATIONS_AHEAD_MAX || self.admit(alive).is_err() {
            self.counters.refused += 1;
            return;
        }
        if self.table.is_full()
            && let Some(oldest) = self.graves.oldest().cloned()
        {
            self.forget_one(&oldest);
        }
        let now = moment(self.clock.now());
        let profile = (self.owner.keep)(alive);
        let Some(place) = self.table.add(profile, alive.incarnation, now) else {
            self.counters.refused += 1;
            return self.report(Event::TableFull(alive.node.clone()));
        };
        self.counters.heard_alive += 1;
        self.welcome(place, alive, audience);
    }

    fn hear_from_known(&mut self, place: usize, alive: &Alive, audience: Audience) {
        let entry = self.table.get(place);
        let moves = entry.profile.address != alive.address;
        if moves && !self.may_move(entry, alive) {
            self.report(Event::Conflict { known: entry.profile.clone(), other: alive.address });
            return;
        }
        // A member that comes back elsewhere may have forgotten its incarnation.
        if alive.incarnation <= entry.incarnation && !moves {
            self.remind(place);
            return;
        }
        let changes = !entry.profile.is_in(alive);
        let is_plausible = alive.incarnation <= entry.incarnation.saturating_add(INCARNATIONS_AHEAD_MAX);
        // The owner's rules may have changed while it was gone.
        let returns = matches!(entry.condition, Condition::Dead | Condition::Left);
        if !is_plausible || (changes || returns) && self.admit(alive).is_err() {
            self.counters.refused += 1;
            return;
        }
        self.accept(place, alive, changes, audience);
    }

    fn accept(&mut self, mut place: usize, alive: &Alive, changes: bool, audience: Audience) {
        self.counters.heard_alive += 1;
        let condition = self.table.get(place).condition;
        let since = self.table.get(place).since;
        self.table.get_mut(place).incarnation = alive.incarnation;
        if changes {
            self.table.get_mut(place).profile = (self.owner.keep)(alive);
        }
        if condition != Condition::Alive {
            place = self.table.set_condition(place, Condition::Alive, moment(self.clock.now()));
            self.suspicions.end(&alive.node);
        }
        if matches!(condition, Condition::Dead | Condition::Left) {
            self.graves.remove(condition, since, &alive.node);
            return self.welcome(place, alive, audience);
        }
        if changes {
            let member = self.table.get(place).member();
            self.report(Event::Changed(member));
        }
        self.pass_on(&alive.node, Message::Alive(alive.clone()), audience);
    }

    /// A member has joined or rejoined, and is in the table.
    fn welcome(&mut self, place: usize, alive: &Alive, audience: Audience) {
        let entry = self.table.get(place);
        // Use the table's copy of the name, which is shared.
        self.neighbours.joined(&entry.profile.node);
        self.report(Event::Joined(entry.member()));
        // There may be queued news that had no recipients.
        self.plan_round();
        self.pass_on(&alive.node, Message::Alive(alive.clone()), audience);
    }

    /// If a member that died long ago is said to be alive, it may have come back and count from 1 again. Members of
    /// memberlist forget the dead after this time, so they welcome it and don't tell it that it has to refute us.
    fn remind(&mut self, place: usize) {
        let entry = self.table.get(place);
        let gone = moment(self.clock.now()).saturating_sub(entry.since);
        if !entry.is_present() && gone > moment(self.config.gossip_to_the_dead_time) {
            let to = entry.profile.address;
            let node = entry.profile.node.clone();
            let claim = Claim { incarnation: entry.incarnation, node, from: self.me.node.clone() };
            self.send(to, vec![Message::Dead(claim)]);
        }
    }

    /// Whether a node with a member's name may take its place at a different address.
    pub(super) fn may_move(&self, entry: &Entry, alive: &Alive) -> bool {
        let gone = moment(self.clock.now()).saturating_sub(entry.since);
        match entry.condition {
            Condition::Left => true,
            Condition::Alive => false,
            _ if (self.owner.is_same)(&entry.profile, alive) => true,
            Condition::Dead => gone > moment(RECLAIM_AFTER),
            Condition::Suspect => false,
        }
    }

    /// Handles a suspect message.
    pub(super) fn hear_suspect(&mut self, claim: &Claim) {
        if *claim.node == *self.me.node {
            return self.hear_claim_about_me(claim.incarnation);
        }
        let Some(place) = self.find_accused(claim) else { return };
        let entry = self.table.get(place);
        // Use the table's copy of the name, which is shared.
        let node = entry.profile.node.clone();
        match entry.condition {
            Condition::Dead | Condition::Left => return,
            Condition::Suspect => {
                if !self.suspicions.confirm(&node, &claim.from) {
                    return;
                }
            }
            Condition::Alive => {
                self.table.get_mut(place).incarnation = claim.incarnation;
                self.table.set_condition(place, Condition::Suspect, moment(self.clock.now()));
                let limits = Limits::of(&self.config, self.table.present());
                self.suspicions.begin(&node, &claim.from, limits, self.clock.now());
                self.counters.suspected += 1;
            }
        }
        self.pass_on(&node, Message::Suspect(claim.clone()), Audience::Everyone);
    }

    /// Handles a dead message. A member sends one about itself when it leaves.
    pub(super) fn hear_dead(&mut self, claim: &Claim) {
        if *claim.node == *self.me.node {
            return self.hear_claim_about_me(claim.incarnation);
        }
        let Some(place) = self.find_accused(claim) else { return };
        if !self.table.get(place).is_present() {
            return;
        }
        self.counters.heard_dead += 1;
        let condition = if claim.from == claim.node { Condition::Left } else { Condition::Dead };
        self.table.get_mut(place).incarnation = claim.incarnation;
        let member = self.bury(place, condition);
        self.pass_on(&member.profile.node, Message::Dead(claim.clone()), Audience::Everyone);
        self.report(if condition == Condition::Left { Event::Left(member) } else { Event::Failed(member) });
    }

    /// The member that a claim is about, unless the claim is outdated or absurd.
    fn find_accused(&mut self, claim: &Claim) -> Option<usize> {
        let place = self.table.find(&claim.node)?;
        let known = self.table.get(place).incarnation;
        if claim.incarnation > known.saturating_add(INCARNATIONS_AHEAD_MAX) || claim.from.len() > config::NAME_BYTES_MAX
        {
            self.counters.refused += 1;
            return None;
        }
        (claim.incarnation >= known).then_some(place)
    }

    fn bury(&mut self, place: usize, condition: Condition) -> Member {
        let since = moment(self.clock.now());
        let member = Member { condition, ..self.table.get(place).member() };
        self.table.set_condition(place, condition, since);
        self.suspicions.end(&member.profile.node);
        self.neighbours.gone(&member.profile.node);
        self.graves.add(condition, since, &member.profile.node);
        member
    }

    /// Declares suspects dead once their suspicion times out.
    pub(super) fn end_suspicions(&mut self) {
        while let Some((node, few_agreed)) = self.suspicions.take_due(self.clock.now()) {
            self.counters.degraded_timeouts += u64::from(few_agreed);
            if let Some(place) = self.table.find(&node) {
                let incarnation = self.table.get(place).incarnation;
                self.hear_dead(&Claim { incarnation, node, from: self.me.node.clone() });
            }
        }
    }

    /// Forgets a member that is gone.
    pub(super) fn forget_one(&mut self, node: &str) {
        let Some(place) = self.table.find(node).filter(|&place| !self.table.get(place).is_present()) else { return };
        let member = self.table.get(place).member();
        let since = self.table.get(place).since;
        self.graves.remove(member.condition, since, &member.profile.node);
        self.table.remove(place);
        self.report(Event::Reaped(member));
    }

    /// A failed member won't come back: from now on it counts as one that left.
    pub(super) fn move_to_left(&mut self, node: &str) {
        let Some(place) = self.table.find(node) else { return };
        let member = self.table.get(place).member();
        let since = self.table.get(place).since;
        if member.condition != Condition::Dead {
            return;
        }
        self.graves.remove(Condition::Dead, since, &member.profile.node);
        let member = self.bury(place, Condition::Left);
        self.report(Event::Left(member));
    }

    /// Handles an alive message about this member. A mismatch means that it is stale, or that another node has this
    /// name.
    fn hear_alive_about_me(&mut self, alive: &Alive) {
        if alive.address != self.me.address {
            self.report(Event::Conflict { known: self.me.clone(), other: alive.address });
        } else if alive.incarnation > self.incarnation || alive.incarnation == self.incarnation && !self.me.is_in(alive)
        {
            self.hear_claim_about_me(alive.incarnation);
        }
    }

    /// Refutes a claim that this member is suspect or dead, unless it is leaving.
    fn hear_claim_about_me(&mut self, incarnation: u32) {
        if self.presence != Presence::Here {
            return;
        }
        if incarnation >= self.incarnation {
            // Maybe the others are right, and this member is slow.
            self.health.worsen(1);
            let is_plausible = incarnation <= self.incarnation.saturating_add(INCARNATIONS_AHEAD_MAX);
            self.describe_me(if is_plausible { incarnation } else { self.incarnation });
        } else if self.clock.now() >= self.described_at + REPEAT_AFTER {
            self.tell_about_me();
        }
    }

    /// Broadcasts this member's current profile, with an incarnation after the given one.
    pub(super) fn describe_me(&mut self, after: u32) {
        self.incarnation = after.saturating_add(1);
        if let Some(place) = self.table.find(&self.me.node) {
            let entry = self.table.get_mut(place);
            entry.incarnation = self.incarnation;
            entry.profile = self.me.clone();
        }
        self.tell_about_me();
    }

    fn tell_about_me(&mut self) {
        self.described_at = self.clock.now();
        let me = self.me.alive(self.incarnation);
        self.pass_on(&self.me.node.clone(), Message::Alive(me), Audience::Everyone);
    }

    fn pass_on(&mut self, subject: &Name, news: Message, audience: Audience) {
        if audience == Audience::Everyone {
            self.spread(None, Some(subject.clone()), news);
        }
    }

    /// Asks the owner whether to admit a node, and checks the versions of the protocols.
    pub(crate) fn admit(&self, alive: &Alive) -> Result<(), NotAdmitted> {
        if !understand_each_other(&self.me.versions, &alive.versions) {
            let theirs = alive.versions;
            let ours = self.me.versions;
            return Err(format!("its protocol versions are {theirs:?}, which do not fit {ours:?}").into());
        }
        let living = self.table.iter().filter(|entry| entry.condition == Condition::Alive);
        (self.owner.admit)(alive, &mut living.map(|entry| &*entry.profile).filter(|other| other.node != alive.node))
    }

    pub(super) fn report(&mut self, event: Event) {
        self.effects.push_back(Effect::Report(event));
    }
}

/// Whether a description can be true.
pub(super) fn is_valid(alive: &Alive) -> bool {
    let [min, max, ..] = alive.versions;
    (1..=config::NAME_BYTES_MAX).contains(&alive.node.len())
        && alive.meta.len() <= META_BYTES_MAX
        && 1 <= min
        && min <= max
        && alive.address.port() != 0
}
