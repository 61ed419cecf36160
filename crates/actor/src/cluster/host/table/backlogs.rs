//! Who has the *backlog* of an identity: the messages that its last activation has left unhandled.
//!
//! A backlog counts as an activation. It is reported to the home, and later messages wait where it is. It passes from the
//! old host to the home, and from there to the new host. Each takes it under a higher epoch, and only in the giver's
//! view. So if both report it, the home believes the taker.

use tokio::time::Instant;

use super::{Decision, Grant, Table};
use crate::cluster::host::homes::kind_in;
use crate::cluster::host::messages::{Offer, Verdict};
use crate::cluster::host::trail::{Note, Trail};
use crate::remote::Name;

/// What follows when a backlog was taken.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::cluster::host) enum Acceptance {
    /// This is the home, which now has to place the actor.
    Place,
    Activate(Grant),
}

impl<A: Clone> Table<A> {
    pub(in crate::cluster::host) fn backlogs(&self) -> usize {
        self.backlogs.len()
    }

    pub(in crate::cluster::host) fn has_backlog(&self, name: &Name) -> bool {
        self.backlogs.contains_key(name)
    }

    /// Puts its backlog in the place of an activation whose actor has ended.
    pub(in crate::cluster::host) fn leave_backlog(&mut self, name: &Name) {
        if let Some(hosted) = self.take(name) {
            self.backlogs.insert(name.clone(), hosted.grant.epoch);
        }
    }

    /// Forgets a backlog that is in a mailbox, on a different member, or given up.
    pub(in crate::cluster::host) fn end_backlog(&mut self, name: &Name) {
        if let Some(epoch) = self.backlogs.remove(name).filter(|_| !self.hosted.contains_key(name)) {
            self.give_back(name, epoch);
        }
    }

    /// Whether this member was evicted while it had the backlog, or the activation that has left it.
    pub(in crate::cluster::host) fn was_evicted_with(&self, name: &Name) -> bool {
        self.backlogs.get(name).is_some_and(|epoch| epoch.view < self.member_since)
    }

    /// The grant of the placed activation that has left this backlog, if nothing has changed since it was given. The
    /// home still counts it as running, so using it again is a restart.
    pub(in crate::cluster::host) fn standing_grant(&self, name: &Name, now: Instant) -> Option<Grant> {
        let epoch = *self.backlogs.get(name).filter(|epoch| epoch.view == self.homes.view.epoch)?;
        (now < self.lease_until && self.placements.contains_key(kind_in(name)))
            .then_some(Grant { epoch, is_pinned: true })
    }

    /// Where a backlog goes next. To a placement, `caller` is the sender.
    pub(in crate::cluster::host) fn decide_backlog(&mut self, name: &Name, caller: &Name, now: Instant) -> Decision<A> {
        let homes = self.homes.clone();
        let epoch = self.backlogs.get(name).copied();
        match homes.of(name).zip(epoch) {
            // A member that knows that it is out needs no lease to give a backlog away, and may never get one again.
            _ if now >= self.lease_until && homes.view.member(&self.me.id).is_some() => Decision::AwaitChange,
            Some((home, _)) if home.member().id == self.me.id => {
                self.decide_as_home(name, home, &Trail::new(caller.clone()), now)
            }
            Some((home, epoch)) if *home.node() != self.me.node => {
                Decision::Forward(home.node().clone(), Note::Released(epoch))
            }
            None if self.me.is_leaving => Decision::NoRoute,
            _ => Decision::AwaitChange,
        }
    }

    pub(in crate::cluster::host) fn accept_backlog(
        &mut self,
        offer: &Offer,
        now: Instant,
    ) -> Result<Acceptance, Verdict> {
        let name = &offer.entry.0;
        let epoch = offer.entry.epoch();
        let homes = self.homes.clone();
        let is_ready = offer.view == homes.view.epoch && now < self.lease_until;
        let home = homes.of(name).filter(|_| is_ready).ok_or(Verdict::NotNow)?.member();
        if self.backlogs.contains_key(name) {
            return Err(Verdict::Occupied);
        }
        if self.hosted.contains_key(name) {
            return Err(Verdict::OneByOne);
        }
        if let Some(grantee) = &offer.grantee {
            let accepted =
                if *grantee == self.me.id { self.accept(epoch, home, now) } else { return Err(Verdict::NotNow) };
            let Some(Decision::Activate(grant)) = accepted else { return Err(Verdict::StaleGrant) };
            self.backlogs.insert(name.clone(), epoch);
            return Ok(Acceptance::Activate(grant));
        }
        if home.id != self.me.id || !self.may_grant(name, now) {
            return Err(Verdict::NotNow);
        }
        self.release(name, epoch);
        if self.placed.contains_key(name) {
            return Err(Verdict::OneByOne);
        }
        let own = self.next_epoch();
        self.backlogs.insert(name.clone(), own);
        Ok(Acceptance::Place)
    }
}
