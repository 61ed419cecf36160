//! Decides who should be evicted, from heartbeats, refused connections and what the provider has discovered.
//!
//! A member *suspects* another that is silent or refuses connections, and says so in its own heartbeats. Suspicion
//! alone evicts nobody, because the fault may be the member's own. It takes one of these as well:
//!
//! - More than half of the members suspect the same one. Exactly half will do if that one refuses connections, or if
//!   they include the first member of the view, so that one side of an even split wins.
//! - The provider doesn't see it either. This is how the survivors go on when most members have died.
//!
//! Two members are *at odds* while either suspects the other. Virtual actors need all members to reach each other, so
//! if that lasts, one of the two evicts the other. Both work out which by the same rule.
//!
//! Silence counts only when this member has been *steady* for a while: it has run without a pause, and has read the
//! register without a gap. After a freeze or an outage of the whole network, all get time to be heard again.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::settings::Settings;
use super::view::{Member, Reason, View};
use crate::remote::Protocol;

/// For how many times `suspect_after` two members may be at odds.
const ODDS_MAX: u32 = 5;

/// After how many times `suspect_after` in the view a member's earlier evictions no longer lengthen its block.
const FORGIVEN_AFTER: u32 = 50;

/// What each member sends to each other, several times per second.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Protocol)]
#[protocol(name = "quorate.membership.Heartbeat")]
pub(super) struct Heartbeat {
    pub(super) from: String,
    pub(super) to: String,
    /// The epoch of the sender's view, or a higher one that it has heard of.
    pub(super) epoch: u64,
    has_lease: bool,
    suspects: Vec<String>,
    /// When it was sent, in microseconds on the sender's clock.
    stamp: u64,
    /// The latest stamp that the sender has got from the receiver.
    echo: Option<u64>,
}

/// What is known about one other member.
#[derive(Debug)]
struct Peer {
    member: Member,
    /// When this member first saw it in the view.
    listed_since: Instant,
    /// When its latest heartbeat came, or when the wait for one began.
    silent_since: Instant,
    is_refusing: bool,
    /// Since when its heartbeats say that it has no lease.
    without_lease_since: Option<Instant>,
    /// Since when its heartbeats say that it suspects this member.
    accusing_since: Option<Instant>,
    latest: Option<Heartbeat>,
    /// A time at which it had no newer view than ours.
    agreed_at: Option<Instant>,
}

#[derive(Debug)]
pub(super) struct Detector {
    settings: Settings,
    me: String,
    epoch: u64,
    peers: BTreeMap<String, Peer>,
    /// The zero of our stamps.
    origin: Instant,
    ran_at: Instant,
    read_at: Instant,
    steady_since: Instant,
}

impl Detector {
    pub(super) fn new(now: Instant, settings: Settings, me: String) -> Self {
        let peers = BTreeMap::new();
        Self { settings, me, epoch: 0, peers, origin: now, ran_at: now, read_at: now, steady_since: now }
    }

    /// Called before each input. A long time without any means that this process was frozen, not that others were.
    pub(super) fn run(&mut self, now: Instant) {
        if now - self.ran_at > self.settings.suspect_after / 2 {
            self.steady_since = self.steady_since.max(now);
            self.peers.values_mut().for_each(|peer| peer.silent_since = now);
        }
        self.ran_at = now;
    }

    /// The register was read, and this member is in the view.
    pub(super) fn read(&mut self, now: Instant, view: &View) {
        if self.has_gap(now) {
            self.recover(now);
        }
        self.read_at = now;
        self.epoch = view.epoch;
        self.peers.retain(|id, _| view.member(id).is_some());
        for member in view.natives().filter(|member| member.id != self.me) {
            self.peers.entry(member.id.clone()).or_insert_with(|| Peer {
                member: member.clone(),
                listed_since: now,
                silent_since: now,
                is_refusing: false,
                without_lease_since: None,
                accusing_since: None,
                latest: None,
                agreed_at: None,
            });
        }
    }

    pub(super) fn hear(&mut self, now: Instant, heartbeat: Heartbeat) {
        let Some(peer) = self.peers.get(&heartbeat.from).filter(|_| heartbeat.to == self.me) else { return };
        if self.suspects(now, peer) && 2 * (1 + self.trusted(now).count()) <= self.size() {
            // We were the ones who were cut off. The rest may be about to be heard, too.
            self.recover(now);
        }
        let Some(peer) = self.peers.get_mut(&heartbeat.from) else { return };
        peer.silent_since = now;
        peer.is_refusing = false;
        peer.without_lease_since = if heartbeat.has_lease { None } else { peer.without_lease_since.or(Some(now)) };
        peer.accusing_since = heartbeat.suspects.contains(&self.me).then(|| peer.accusing_since.unwrap_or(now));
        if heartbeat.epoch <= self.epoch {
            let sent_at = heartbeat.echo.and_then(|stamp| self.origin.checked_add(Duration::from_micros(stamp)));
            peer.agreed_at = peer.agreed_at.max(sent_at.filter(|sent_at| *sent_at <= now));
        }
        peer.latest = Some(heartbeat);
    }

    /// A connection to this node was refused. Returns whether that is news.
    pub(super) fn refused(&mut self, now: Instant, node: &str) -> bool {
        let Some(peer) = self.peers.values_mut().find(|peer| peer.member.node == node) else { return false };
        // If a new member hasn't been heard yet, the refusal may date from before it started at that address.
        let is_meant = peer.latest.is_some() || now - peer.silent_since >= self.settings.suspect_after;
        is_meant && !std::mem::replace(&mut peer.is_refusing, true)
    }

    /// A heartbeat for each other member, with its node.
    pub(super) fn heartbeats(
        &self,
        now: Instant,
        lease_until: Instant,
        epoch_heard: u64,
    ) -> impl Iterator<Item = (String, Heartbeat)> {
        let suspects: Vec<_> = self.suspected(now).map(|peer| peer.member.id.clone()).collect();
        self.peers.values().map(move |peer| {
            let heartbeat = Heartbeat {
                from: self.me.clone(),
                to: peer.member.id.clone(),
                epoch: self.epoch.max(epoch_heard),
                has_lease: now < lease_until,
                suspects: suspects.clone(),
                stamp: u64::try_from((now - self.origin).as_micros()).unwrap_or(u64::MAX),
                echo: peer.latest.as_ref().map(|latest| latest.stamp),
            };
            (peer.member.node.clone(), heartbeat)
        })
    }

    /// The latest time at which no live member that hosts actors had a newer view than ours.
    pub(super) fn agreed_at(&self, now: Instant) -> Option<Instant> {
        let hosts = self.peers.values().filter(|peer| !peer.is_refusing && !peer.member.kinds.is_empty());
        hosts.map(|peer| peer.agreed_at).min().unwrap_or(Some(now))
    }

    /// Whether this is the first member that is not suspected. That one does the chores that need only one.
    pub(super) fn is_first(&self, now: Instant) -> bool {
        self.trusted(now).next().is_none_or(|peer| self.me < peer.member.id)
    }

    /// Whether this other member has been in the view for so long that its earlier evictions don't count.
    pub(super) fn is_forgiven(&self, now: Instant, id: &str) -> bool {
        self.peers.get(id).is_some_and(|peer| now - peer.listed_since >= FORGIVEN_AFTER * self.settings.suspect_after)
    }

    /// Who should be evicted now. `discovered` is absent while the provider can't say who is alive.
    pub(super) fn verdicts(&self, now: Instant, view: &View, discovered: Option<&[Member]>) -> Vec<(&str, Reason)> {
        let verdict = |peer| {
            self.verdict(now, peer, discovered).or_else(|| self.must_yield(now, peer, view).then_some(Reason::Divided))
        };
        self.peers.iter().filter_map(|(id, peer)| Some((id.as_str(), verdict(peer)?))).collect()
    }

    fn verdict(&self, now: Instant, peer: &Peer, discovered: Option<&[Member]>) -> Option<Reason> {
        let suspect_after = self.settings.suspect_after;
        let steady_for = self.steady_for(now);
        // After an outage of the provider, members need longer to get back to it than to each other.
        let is_provider_steady = steady_for >= 2 * suspect_after;
        if !self.suspects(now, peer) {
            let is_stranded = peer.without_lease_since.is_some_and(|since| peer.silent_since - since >= suspect_after);
            return (is_stranded && is_provider_steady).then_some(Reason::NoLease);
        }
        let is_absent = discovered.is_some_and(|alive| alive.iter().all(|member| member.id != peer.member.id));
        let witnesses = self.witnesses(now, &peer.member.id);
        if peer.is_refusing && (2 * witnesses.len() >= self.size() || is_absent) {
            return Some(Reason::Refused);
        }
        let first = self.peers.keys().next().map_or(&self.me, |id| id.min(&self.me));
        let has_majority = 2 * witnesses.len() + usize::from(witnesses.contains(&first)) > self.size();
        ((has_majority && steady_for >= suspect_after) || (is_absent && is_provider_steady)).then_some(Reason::Silent)
    }

    /// Whether the peer has been at odds with this member for too long, and is the one of the two to go.
    ///
    /// That is the one that is at odds with more others, then the one that was evicted last, then the one with the
    /// higher id. Each knows all of its own odds but only some of the other's, so they never both blame the other. They
    /// may both blame themselves, so after twice the time the odds are no longer counted.
    fn must_yield(&self, now: Instant, peer: &Peer, view: &View) -> bool {
        let limit = ODDS_MAX * self.settings.suspect_after;
        let lasted = self.at_odds_for(now, peer).unwrap_or_default().min(self.steady_for(now));
        if lasted < limit {
            return false;
        }
        let Some(me) = view.member(&self.me) else { return false };
        let last_evicted = |member: &Member| view.evicted.iter().rposition(|eviction| eviction.node == member.node);
        let its_rank = (last_evicted(&peer.member), &peer.member.id);
        let my_rank = (last_evicted(me), &me.id);
        // Both counts include the odds between the two.
        let its_odds = self.witnesses(now, &peer.member.id).len();
        let my_odds = self.peers.values().filter(|peer| self.at_odds_for(now, peer).is_some()).count();
        (its_odds, its_rank) > (my_odds, my_rank) || (lasted >= 2 * limit && its_rank > my_rank)
    }

    /// For how long this member has suspected the peer, or the peer this member, if either does.
    fn at_odds_for(&self, now: Instant, peer: &Peer) -> Option<Duration> {
        let suspected_for = (now - peer.silent_since).checked_sub(self.settings.suspect_after);
        suspected_for.or(peer.accusing_since.map(|since| peer.silent_since - since))
    }

    fn steady_for(&self, now: Instant) -> Duration {
        if self.has_gap(now) { Duration::ZERO } else { now.saturating_duration_since(self.steady_since) }
    }

    /// This member, and those that it hears and that suspect `id`, too.
    fn witnesses(&self, now: Instant, id: &String) -> Vec<&String> {
        let reports = self.trusted(now).filter_map(|peer| peer.latest.as_ref());
        reports.filter(|report| report.suspects.contains(id)).map(|report| &report.from).chain([&self.me]).collect()
    }

    /// The network is back. The others get extra time, because a dial from before may have to time out first.
    fn recover(&mut self, now: Instant) {
        self.steady_since = now + self.settings.suspect_after;
    }

    /// Whether the register has been out of reach for as long as the shortest cut that makes others seem silent.
    fn has_gap(&self, now: Instant) -> bool {
        let cut = self.settings.suspect_after - self.settings.heartbeat_interval();
        now - self.read_at >= cut.max(2 * self.settings.read_interval())
    }

    fn suspects(&self, now: Instant, peer: &Peer) -> bool {
        peer.is_refusing || now - peer.silent_since >= self.settings.suspect_after
    }

    fn suspected(&self, now: Instant) -> impl Iterator<Item = &Peer> {
        self.peers.values().filter(move |peer| self.suspects(now, peer))
    }

    fn trusted(&self, now: Instant) -> impl Iterator<Item = &Peer> {
        self.peers.values().filter(move |peer| !self.suspects(now, peer))
    }

    fn size(&self) -> usize {
        self.peers.len() + 1
    }
}
