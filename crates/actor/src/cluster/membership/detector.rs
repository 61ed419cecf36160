//! Decides who should be evicted, from heartbeats, refused connections and what the provider has discovered.
//!
//! A member *suspects* another that is silent or refuses connections, and says so in its own heartbeats. Suspicion
//! alone evicts nobody, because the fault may be the member's own. It takes one of these as well:
//!
//! - More than half of the members suspect the same one. Exactly half will do if that one refuses connections, or if
//!   they include the first member of the view, so that one side of an even split wins.
//! - The provider doesn't see it either. This is how the survivors go on when most members have died.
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

/// What each member sends to each other, several times per second.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Protocol)]
#[protocol(name = "quorate.membership.Heartbeat")]
pub(super) struct Heartbeat {
    pub(super) from: String,
    pub(super) to: String,
    /// The epoch of the sender's view.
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
    /// When its latest heartbeat came, or when the wait for one began.
    silent_since: Instant,
    is_refusing: bool,
    /// Since when its heartbeats say that it has no lease.
    without_lease_since: Option<Instant>,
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
                silent_since: now,
                is_refusing: false,
                without_lease_since: None,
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
    pub(super) fn heartbeats(&self, now: Instant, lease_until: Instant) -> impl Iterator<Item = (String, Heartbeat)> {
        let suspects: Vec<_> = self.suspected(now).map(|peer| peer.member.id.clone()).collect();
        self.peers.values().map(move |peer| {
            let heartbeat = Heartbeat {
                from: self.me.clone(),
                to: peer.member.id.clone(),
                epoch: self.epoch,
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

    /// Who should be evicted now. `discovered` is absent while the provider can't say who is alive.
    pub(super) fn verdicts(&self, now: Instant, discovered: Option<&[Member]>) -> Vec<(&str, Reason)> {
        let verdicts = self.peers.iter().map(|(id, peer)| Some((id.as_str(), self.verdict(now, peer, discovered)?)));
        verdicts.flatten().collect()
    }

    fn verdict(&self, now: Instant, peer: &Peer, discovered: Option<&[Member]>) -> Option<Reason> {
        let patience = self.settings.suspect_after;
        let steady_for =
            if self.has_gap(now) { Duration::ZERO } else { now.saturating_duration_since(self.steady_since) };
        // After an outage of the provider, members need longer to get back to it than to each other.
        let is_provider_steady = steady_for >= 2 * patience;
        if !self.suspects(now, peer) {
            let is_stranded = peer.without_lease_since.is_some_and(|since| peer.silent_since - since >= patience);
            return (is_stranded && is_provider_steady).then_some(Reason::NoLease);
        }
        let is_absent = discovered.is_some_and(|alive| alive.iter().all(|member| member.id != peer.member.id));
        let witnesses = self.witnesses(now, &peer.member.id);
        if peer.is_refusing && (2 * witnesses.len() >= self.size() || is_absent) {
            return Some(Reason::Refused);
        }
        let first = self.peers.keys().next().map_or(&self.me, |id| id.min(&self.me));
        let has_majority = 2 * witnesses.len() + usize::from(witnesses.contains(&first)) > self.size();
        ((has_majority && steady_for >= patience) || (is_absent && is_provider_steady)).then_some(Reason::Silent)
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
