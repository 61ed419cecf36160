//! What a member does when the view changes or its lease ends.
//!
//! A hand-over moves no state and waits for no actor. The old host winds down the activations that have a new home, and
//! reports them to it at once. Until each has ended, the new home sends its messages to the old host, which holds them
//! and then sends them back. So the cost is one pass over the member's activations, and one slow actor delays no other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::{Placed, Table};
use crate::cluster::host::homes::Homes;
use crate::cluster::host::messages::{Entry, Handover, HandoverRequest, Page, page_len};
use crate::cluster::membership::{Member, Standing};
use crate::remote::Name;

/// How many unsettled views in a row are remembered. After more, all activations wait until one settles.
const EARLIER_MAX: usize = 8;

/// How much longer than a lease we wait for an evicted member, as a fraction of the lease. It covers clocks that run at
/// different rates, and the moment that the member needs to kill its actors.
const MARGIN_DIVISOR: u32 = 16;

/// What is missing before this member knows all activations whose home it is.
pub(super) struct Settling {
    /// The members that have not reported yet.
    awaited: BTreeSet<String>,
    /// When the leases of evicted members have surely ended.
    quiet_at: Instant,
    /// The last settled view and all after it but the current. Empty if one was missed.
    earlier: Vec<Arc<Homes>>,
    /// For each other home: its identities that ran here when the view came.
    reports: BTreeMap<String, Vec<Name>>,
}

impl Settling {
    pub(super) fn new(now: Instant) -> Self {
        Self { awaited: BTreeSet::new(), quiet_at: now, earlier: Vec::new(), reports: BTreeMap::new() }
    }

    pub(super) fn is_over(&self, now: Instant) -> bool {
        self.awaited.is_empty() && now >= self.quiet_at
    }

    pub(super) fn was_always_home(&self, name: &str, id: &str) -> bool {
        !self.earlier.is_empty() && self.earlier.iter().all(|homes| homes.is_home(name, id))
    }
}

impl<A: Clone> Table<A> {
    pub(in crate::cluster::host) fn is_current(&self, standing: &Standing) -> bool {
        self.me.id == standing.me.id && self.homes.view == standing.view
    }

    /// Whether the member still has the id that its activations were started under.
    pub(in crate::cluster::host) fn is_for(&self, me: &Member) -> bool {
        self.me.id == me.id
    }

    /// Takes a new end of the lease. Returns whether the old lease had ended, and the new one has not.
    pub(in crate::cluster::host) fn renew(&mut self, lease_until: Instant, now: Instant) -> bool {
        std::mem::replace(&mut self.lease_until, lease_until) <= now && now < lease_until
    }

    /// Whether the lease that the activations run under is over.
    pub(in crate::cluster::host) fn has_lapsed(&self, standing: &Standing, now: Instant) -> bool {
        now >= standing.lease_until || !self.is_for(&standing.me)
    }

    /// Marks all activations as going, and returns them.
    pub(in crate::cluster::host) fn dismiss_all(&mut self) -> Vec<A> {
        self.hosted.values_mut().for_each(|hosted| hosted.is_going = true);
        sorted(self.hosted.iter().map(|(name, hosted)| (name.clone(), hosted.actor.clone())).collect())
    }

    /// Takes in a new view. Returns the activations that have to stop and move.
    pub(in crate::cluster::host) fn enter(&mut self, standing: &Standing, lease: Duration, now: Instant) -> Vec<A> {
        let view = &standing.view;
        let was_settled = self.settling.is_over(now);
        let old = std::mem::replace(&mut self.homes, Arc::new(Homes::new(view.clone())));
        let settling = &mut self.settling;
        if view.last_eviction != old.view.last_eviction {
            settling.quiet_at = now + lease + lease / MARGIN_DIVISOR;
        }
        let is_successor = view.number == old.view.number + 1 && self.me.id == standing.me.id;
        match settling.earlier.len() {
            _ if is_successor && was_settled => settling.earlier = vec![old],
            1..EARLIER_MAX if is_successor => settling.earlier.push(old),
            _ => settling.earlier.clear(),
        }
        if self.me.id != standing.me.id {
            self.member_since = view.epoch;
        }
        self.me = view.member(&standing.me.id).unwrap_or(&standing.me).clone();
        let may_host = |member: &&Member| !member.kinds.is_empty() && member.id != self.me.id;
        settling.awaited = view.natives().filter(may_host).map(|member| member.id.clone()).collect();
        self.accepted.clear();
        self.placed.retain(|name, _| self.homes.is_home(name, &self.me.id));
        self.cache.retain(|_, node| self.homes.stays(node));
        self.sort_out()
    }

    fn sort_out(&mut self) -> Vec<A> {
        let mut reports = BTreeMap::<_, Vec<_>>::new();
        let mut moving = Vec::new();
        for (name, hosted) in &mut self.hosted {
            match self.homes.of(name).map(|home| &home.member().id) {
                Some(home) if *home == self.me.id => continue,
                Some(home) => reports.entry(home).or_default().push(name.clone()),
                None => {}
            }
            if (self.me.is_leaving || !hosted.grant.is_pinned) && !std::mem::replace(&mut hosted.is_going, true) {
                moving.push((name.clone(), hosted.actor.clone()));
            }
        }
        for name in self.backlogs.keys().filter(|name| !self.hosted.contains_key(*name)) {
            if let Some(home) = self.homes.of(name) {
                reports.entry(&home.member().id).or_default().push(name.clone());
            }
        }
        reports.values_mut().for_each(|names| names.sort_unstable());
        self.settling.reports = reports.into_iter().map(|(home, names)| (home.clone(), names)).collect();
        sorted(moving)
    }

    pub(in crate::cluster::host) fn is_leaving(&self) -> bool {
        self.me.is_leaving
    }

    /// Whether the view makes this member the home of nothing.
    pub(in crate::cluster::host) fn is_retired(&self) -> bool {
        self.homes.view.member(&self.me.id).is_none_or(|me| me.is_leaving || me.kinds.is_empty())
    }

    /// The members whose reports this one has to ask for.
    pub(in crate::cluster::host) fn awaited(&self) -> Vec<Member> {
        let is_home = !self.is_retired();
        let awaited = self.homes.view.natives().filter(|member| is_home && self.settling.awaited.contains(&member.id));
        awaited.cloned().collect()
    }

    /// How many reports, activations and backlogs this home still expects from members that are leaving.
    pub(in crate::cluster::host) fn awaited_from_leavers(&self) -> usize {
        let hosts = self.settling.awaited.iter().map(String::as_str).chain(self.placed.values().map(|it| &*it.host));
        hosts.filter(|id| self.homes.view.member(id).is_some_and(|member| member.is_leaving)).count()
    }

    pub(in crate::cluster::host) fn quiet_at(&self) -> Instant {
        self.settling.quiet_at
    }

    /// The first request for a member's report.
    pub(in crate::cluster::host) fn handover_request(&self, to: &Member) -> HandoverRequest {
        HandoverRequest { view: self.view_name(), asker: self.me.id.clone(), asked: to.id.clone(), offset: 0 }
    }

    fn view_name(&self) -> (u64, u64) {
        (self.homes.view.number, self.homes.view.epoch)
    }

    /// Answers another member's request.
    pub(in crate::cluster::host) fn report(&self, request: &HandoverRequest, now: Instant) -> Handover {
        if request.view != self.view_name() || request.asked != self.me.id {
            return Handover::OtherView(self.homes.view.number);
        }
        let rest =
            self.settling.reports.get(&request.asker).and_then(|it| it.get(request.offset..)).unwrap_or_default();
        let len = page_len(rest);
        let epoch = |name| self.hosted.get(name).map(|it| it.grant.epoch).or(self.backlogs.get(name).copied());
        let entry = |name| Some(Entry::new(Name::clone(name), epoch(name)?));
        Handover::Page(Page {
            activations: rest[..len].iter().filter_map(entry).collect(),
            next: (len < rest.len()).then_some(request.offset + len),
            quiet_in_ms: self.settling.quiet_at.saturating_duration_since(now).as_micros().div_ceil(1_000) as u64,
        })
    }

    /// Takes in the answer to a request, unless the view has changed since.
    pub(in crate::cluster::host) fn learn(&mut self, request: &HandoverRequest, page: Page, now: Instant) {
        if request.view != self.view_name() || request.asker != self.me.id {
            return;
        }
        let host = Name::from(&request.asked);
        let known_in = request.view.1;
        for entry in page.activations {
            let epoch = entry.epoch();
            self.supersede_duplicates(&entry, &request.asked);
            if self.placed.get(&entry.0).is_none_or(|known| known.epoch <= epoch) {
                self.placed.insert(entry.0, Placed { host: host.clone(), epoch, known_in });
            }
        }
        // The other member may have seen the eviction long ago. One that has just joined would wait for nothing.
        let quiet_at = now.checked_add(Duration::from_millis(page.quiet_in_ms));
        self.settling.quiet_at = quiet_at.map_or(self.settling.quiet_at, |it| it.min(self.settling.quiet_at));
        if page.next.is_none() {
            self.settling.awaited.remove(&request.asked);
            self.placed.retain(|_, placed| placed.host != host || placed.known_in == known_in);
        }
    }

    /// If a reported activation is not the only one of its identity, has the earlier one stopped. Support nodes allow
    /// two during a partition, and those that were placed would otherwise stay for ever.
    fn supersede_duplicates(&mut self, reported: &Entry, host: &str) {
        let name = &reported.0;
        let here = self.hosted.get(name).map(|it| (it.grant.epoch, &*self.me.id));
        let elsewhere = self.placed.get(name).map(|it| (it.epoch, &*it.host));
        for duplicate in here.into_iter().chain(elsewhere).filter(|(epoch, _)| *epoch != reported.epoch()) {
            let (epoch, host) = duplicate.min((reported.epoch(), host));
            if let Some(member) = self.homes.view.member(host) {
                self.superseded.entry((&member.node).into()).or_default().push(Entry::new(name.clone(), epoch));
            }
        }
    }

    /// Forgets the activations on members that are gone, if the view has settled.
    pub(in crate::cluster::host) fn tidy(&mut self, now: Instant) {
        if self.settling.is_over(now) {
            self.placed.retain(|_, placed| self.homes.view.member(&placed.host).is_some());
        }
    }
}

/// In the order of their names, so that a simulated run can be repeated.
fn sorted<A>(mut actors: Vec<(Name, A)>) -> Vec<A> {
    actors.sort_unstable_by(|one, other| one.0.cmp(&other.0));
    actors.into_iter().map(|(_, actor)| actor).collect()
}
