//! Decides what becomes of each message for a virtual actor. It has no task, socket or clock.
//!
//! An identity has at most one activation, because:
//!
//! 1. Only its home, in the home's current view, grants an activation, and only with a lease.
//! 2. The home grants none while it knows of one.
//! 3. It knows of all: either it has been the home since it last did, or its view is *settled*. That is, every member
//!    has reported under this very view what it runs of the home's identities, and evicted members' leases have ended.
//! 4. Reports stay true: a member accepts a grant only from its current view, and each grant at most once.
//! 5. An activation counts until its actor has ended, and runs only while its member has a lease.
//!
//! `views` is about 3 and 5, and this file about the rest. `backlogs` has the messages that outlive an activation.

mod backlogs;
#[cfg(test)]
mod tests;
mod views;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use tokio::time::Instant;

pub(super) use self::backlogs::Acceptance;
use super::homes::{Home, Homes, identity_in, kind_in};
use super::messages::{Entry, Notices, Whereabouts, page_len};
use super::trail::{Note, Trail};
use crate::cluster::membership::Member;
use crate::cluster::placement::{Placement, Placing};
use crate::epoch::Epoch;
use crate::failure::caught;
use crate::remote::Name;

/// How often a message is passed on before it is given up. One change of the view costs three hops at most.
pub(super) const HOPS_MAX: u8 = 24;
/// How many actors a member remembers the way to. When that many are known, it starts anew.
const CACHE_MAX: usize = 100_000;

/// One member's knowledge of virtual actors. `A` is what it holds of each that it runs.
///
/// The hash maps are only iterated where the result is sorted, or the order does not matter.
pub(super) struct Table<A> {
    me: Member,
    /// The epoch of the first view that it has seen under its present id.
    member_since: u64,
    lease_until: Instant,
    homes: Arc<Homes>,
    settling: views::Settling,
    placements: BTreeMap<String, Arc<dyn Placement>>,
    hosted: HashMap<Name, Hosted<A>>,
    /// How many of those each kind has. Counting them on demand would hold up all messages.
    hosted_by_kind: BTreeMap<String, usize>,
    /// The backlogs here, each with the epoch that it is reported under.
    backlogs: HashMap<Name, Epoch>,
    /// The activations elsewhere whose home this member is.
    placed: HashMap<Name, Placed>,
    /// The nodes at which actors with a placement were last found.
    cache: HashMap<Name, Name>,
    /// That of the last grant by this member.
    serial: u64,
    /// The serial of the last grant from each home in this view.
    accepted: BTreeMap<String, u64>,
    /// What is to be said to each node.
    released: BTreeMap<Name, Vec<Entry>>,
    superseded: BTreeMap<Name, Vec<Entry>>,
    found: BTreeMap<Name, BTreeSet<Name>>,
}

pub(super) struct Hosted<A> {
    pub(super) actor: A,
    pub(super) grant: Grant,
    /// It is stopping, and takes no messages.
    pub(super) is_going: bool,
}

/// The right to start an activation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Grant {
    pub(super) epoch: Epoch,
    /// It was placed here, and stays when its home changes.
    is_pinned: bool,
}

struct Placed {
    /// The id of its member.
    host: Name,
    epoch: Epoch,
    /// The epoch of the view in which it was last granted or reported.
    known_in: u64,
}

/// What to do with a message.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Decision<A> {
    Deliver(A),
    /// Start the actor and [insert](Table::insert) it, before anything else is decided.
    Activate(Grant),
    /// Send it to this node, with this note.
    Forward(Name, Note),
    /// Ask again when this actor has ended.
    AwaitEnd(A),
    /// Ask again when the backlog has gone ahead.
    AwaitBacklog,
    /// Ask again when a newer view has come.
    AwaitView,
    /// Ask again when the view has settled, or the lease is back.
    AwaitChange,
    NoRoute,
}

impl<A: Clone> Table<A> {
    pub(super) fn new(now: Instant, placements: BTreeMap<String, Arc<dyn Placement>>) -> Self {
        Self {
            me: Member::default(),
            member_since: 0,
            lease_until: now,
            homes: Arc::default(),
            settling: views::Settling::new(now),
            placements,
            hosted: HashMap::new(),
            hosted_by_kind: BTreeMap::new(),
            backlogs: HashMap::new(),
            placed: HashMap::new(),
            cache: HashMap::new(),
            serial: 0,
            accepted: BTreeMap::new(),
            released: BTreeMap::new(),
            superseded: BTreeMap::new(),
            found: BTreeMap::new(),
        }
    }

    pub(super) fn homes(&self) -> &Arc<Homes> {
        &self.homes
    }

    pub(super) fn hosted(&self) -> &HashMap<Name, Hosted<A>> {
        &self.hosted
    }

    pub(super) fn hosted_by_kind(&self) -> &BTreeMap<String, usize> {
        &self.hosted_by_kind
    }

    pub(super) fn decide(&mut self, name: &Name, trail: &Trail, now: Instant) -> Decision<A> {
        if self.homes.view.number < trail.view.max(1) {
            return Decision::AwaitView;
        }
        if let Note::Released(epoch) = trail.note {
            self.release(name, epoch);
        }
        if self.backlogs.contains_key(name) {
            return Decision::AwaitBacklog;
        }
        let is_own = trail.is_own(&self.me.node);
        match self.hosted.get(name) {
            // It will have no successor, so it takes what was already on its way.
            Some(hosted) if hosted.is_going && now < self.lease_until && self.homes.of(name).is_none() => {
                return Decision::Deliver(hosted.actor.clone());
            }
            Some(hosted) if hosted.is_going => return Decision::AwaitEnd(hosted.actor.clone()),
            Some(_) if now >= self.lease_until => return Decision::AwaitChange,
            Some(hosted) => {
                if hosted.grant.is_pinned && trail.hops > 0 && trail.origin != self.me.node {
                    self.found.entry(trail.origin.clone()).or_default().insert(name.clone());
                }
                return Decision::Deliver(hosted.actor.clone());
            }
            None if trail.hops >= HOPS_MAX => return Decision::NoRoute,
            None => {}
        }
        let homes = self.homes.clone();
        let Some(home) = homes.of(name) else { return Decision::NoRoute };
        let mut note = Note::None;
        if let Note::Grant(epoch, host) = &trail.note
            && *host == self.me.id
        {
            if let Some(decision) = self.accept(*epoch, home.member(), now) {
                return decision;
            }
            self.release(name, *epoch);
            note = Note::Released(*epoch);
        }
        if home.member().id == self.me.id {
            return self.decide_as_home(name, home, trail, now);
        }
        let node = self.cache.get(name).filter(|_| is_own).unwrap_or(home.node());
        // The view may still list an earlier member at this address.
        if *node == self.me.node { Decision::AwaitChange } else { Decision::Forward(node.clone(), note) }
    }

    /// `None` if the grant is of an older view, or was used or overtaken. It will then never be accepted.
    fn accept(&mut self, epoch: Epoch, home: &Member, now: Instant) -> Option<Decision<A>> {
        let last = self.accepted.entry(home.id.clone()).or_default();
        if epoch.view != self.homes.view.epoch || epoch.serial <= *last {
            return None;
        }
        if now >= self.lease_until {
            return Some(Decision::AwaitChange);
        }
        *last = epoch.serial;
        Some(Decision::Activate(Grant { epoch, is_pinned: true }))
    }

    fn decide_as_home(&mut self, name: &Name, home: Home<'_>, trail: &Trail, now: Instant) -> Decision<A> {
        let is_settled = self.settling.is_over(now);
        if let Some(Placed { host, epoch, .. }) = self.placed.get(name) {
            match self.homes.view.member(host) {
                Some(member) => return Decision::Forward((&member.node).into(), Note::Grant(*epoch, host.clone())),
                None if is_settled => drop(self.placed.remove(name)),
                None => return Decision::AwaitChange,
            }
        }
        if !self.may_grant(name, now) {
            return Decision::AwaitChange;
        }
        let epoch = self.next_epoch();
        let Some(placement) = self.placements.get(kind_in(name)) else {
            return Decision::Activate(Grant { epoch, is_pinned: false });
        };
        let identity = &*identity_in(name);
        let candidates = &home.candidates.members;
        let placing = Placing { identity, candidates, home: home.position, caller: &trail.origin };
        match caught(|| placement.choose(&placing)).ok().and_then(|position| candidates.get(position)) {
            Some(host) if host.id != self.me.id => {
                self.placed.insert(name.clone(), Placed { host: (&host.id).into(), epoch, known_in: epoch.view });
                Decision::Forward((&host.node).into(), Note::Grant(epoch, (&host.id).into()))
            }
            _ => Decision::Activate(Grant { epoch, is_pinned: true }),
        }
    }

    fn may_grant(&self, name: &Name, now: Instant) -> bool {
        now < self.lease_until && (self.settling.is_over(now) || self.settling.was_always_home(name, &self.me.id))
    }

    fn next_epoch(&mut self) -> Epoch {
        self.serial += 1;
        Epoch { view: self.homes.view.epoch, serial: self.serial }
    }

    /// Where to look for an activation that is not here.
    pub(super) fn whereabouts(&self, name: &Name, now: Instant) -> Whereabouts {
        let host = self.placed.get(name).and_then(|placed| self.homes.view.member(&placed.host));
        match (self.homes.of(name), host) {
            (_, Some(host)) => Whereabouts::Host((&host.node).into()),
            (Some(home), _) if home.member().id != self.me.id || !self.may_grant(name, now) => {
                Whereabouts::Home(home.node().clone())
            }
            _ => Whereabouts::Nowhere,
        }
    }

    pub(super) fn insert(&mut self, name: Name, actor: A, grant: Grant) {
        match self.hosted_by_kind.get_mut(kind_in(&name)) {
            Some(count) => *count += 1,
            None => _ = self.hosted_by_kind.insert(kind_in(&name).to_owned(), 1),
        }
        self.hosted.insert(name, Hosted { actor, grant, is_going: false });
    }

    /// Forgets an activation whose actor has ended.
    pub(super) fn remove(&mut self, name: &Name) -> Option<A> {
        let Hosted { actor, grant, .. } = self.take(name)?;
        self.give_back(name, grant.epoch);
        Some(actor)
    }

    fn take(&mut self, name: &Name) -> Option<Hosted<A>> {
        let hosted = self.hosted.remove(name)?;
        if let Some(count) = self.hosted_by_kind.get_mut(kind_in(name)) {
            *count -= 1;
        }
        Some(hosted)
    }

    /// Lets the home forget a grant.
    pub(super) fn give_back(&mut self, name: &Name, epoch: Epoch) {
        if let Some(home) = self.homes.of(name).filter(|home| *home.node() != self.me.node) {
            self.released.entry(home.node().clone()).or_default().push(Entry::new(name.clone(), epoch));
        }
    }

    pub(super) fn release(&mut self, name: &Name, epoch: Epoch) {
        if self.placed.get(name).is_some_and(|placed| placed.epoch == epoch) {
            self.placed.remove(name);
        }
    }

    pub(super) fn has_notices(&self) -> bool {
        !self.released.is_empty() || !self.superseded.is_empty() || !self.found.is_empty()
    }

    /// What to tell which node.
    pub(super) fn take_notices(&mut self) -> Vec<(Name, Notices)> {
        let mut all = Vec::new();
        let mut add = |by_node: &mut BTreeMap<Name, Vec<Entry>>, notices: fn(Vec<Entry>) -> Notices| {
            for (node, mut entries) in std::mem::take(by_node) {
                while let len @ 1.. = page_len(entries.iter().rev().map(|entry| &entry.0)) {
                    all.push((node.clone(), notices(entries.split_off(entries.len() - len))));
                }
            }
        };
        add(&mut self.released, Notices::Released);
        add(&mut self.superseded, Notices::Superseded);
        for (node, names) in std::mem::take(&mut self.found) {
            let mut names = Vec::from_iter(names);
            while let len @ 1.. = page_len(names.iter().rev()) {
                all.push((node.clone(), Notices::Found((&self.me.node).into(), names.split_off(names.len() - len))));
            }
        }
        all
    }

    /// Returns the activations that have to stop.
    pub(super) fn take_in(&mut self, notices: Notices) -> Vec<A> {
        match notices {
            Notices::Superseded(entries) => return entries.iter().filter_map(|entry| self.dismiss(entry)).collect(),
            Notices::Released(entries) => entries.iter().for_each(|entry| self.release(&entry.0, entry.epoch())),
            Notices::Found(node, names) if self.homes.stays(&node) => {
                if self.cache.len() + names.len() > CACHE_MAX {
                    self.cache.clear();
                }
                self.cache.extend(names.into_iter().map(|name| (name, node.clone())));
            }
            Notices::Found(..) => {}
        }
        Vec::new()
    }

    /// Marks an activation as going, if it runs here and was not.
    fn dismiss(&mut self, entry: &Entry) -> Option<A> {
        let hosted = self.hosted.get_mut(&entry.0).filter(|it| it.grant.epoch == entry.epoch() && !it.is_going)?;
        hosted.is_going = true;
        Some(hosted.actor.clone())
    }
}
