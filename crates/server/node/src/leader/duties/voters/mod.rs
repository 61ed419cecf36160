//! Decides which servers vote, given read replicas and redundancy zones. Pure: servers go in, and one step comes out.
//!
//! Each zone has one vote, and so has each server without a zone. Standbys make up for lost zones, and for having fewer
//! than three. Nothing is remembered between steps, so a new leader continues where the last one stopped.
//!
//! - Only a stable server gets a vote, and never a read replica.
//! - A working server loses its vote only if all other voters are stable, and enough of them remain.
//! - A failed voter loses its vote just *before* its successor gets one. The other way round, a majority of four would
//!   depend on the successor, which shares a zone with a server that has just failed.

use std::collections::BTreeSet;

use quorate_consensus::NodeId;
use quorate_protocol::Placement;

/// The fewest voters that survive a failure.
const VOTERS_MIN: usize = 3;

/// A server's health, over the stabilization time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    /// Healthy all that time.
    Stable,
    /// It is too early to say.
    Unsettled,
    /// Unhealthy all that time, but it answers. The quorum may depend on it.
    Slow,
    /// Unhealthy all that time, and silent.
    Failed,
}

/// A member of the cluster.
#[derive(Clone, Debug)]
pub(super) struct Peer {
    pub(super) id: NodeId,
    pub(super) placement: Placement,
    pub(super) condition: Condition,
    pub(super) votes: bool,
    pub(super) leads: bool,
}

impl Peer {
    fn is_replica(&self) -> bool {
        self.placement == Placement::ReadReplica
    }

    fn is_stable(&self) -> bool {
        self.condition == Condition::Stable
    }

    fn has_failed(&self) -> bool {
        matches!(self.condition, Condition::Slow | Condition::Failed)
    }
}

/// One change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Promote(NodeId),
    Demote(NodeId),
    /// Transfer leadership to this server.
    HandOver(NodeId),
}

/// The next step, if there is one.
pub(super) fn next_step(peers: &[Peer], min_quorum: u64) -> Option<Step> {
    let cluster = Cluster { peers, voters_min: usize::try_from(min_quorum).unwrap_or(usize::MAX).max(VOTERS_MIN) };
    let demote = |peer: &Peer| Step::Demote(peer.id);
    (cluster.better_leader().map(|peer| Step::HandOver(peer.id)))
        .or_else(|| cluster.failed_voter().map(demote))
        .or_else(|| cluster.missing_voter().map(|peer| Step::Promote(peer.id)))
        .or_else(|| cluster.surplus_voter().map(demote))
}

struct Cluster<'a> {
    peers: &'a [Peer],
    voters_min: usize,
}

impl Cluster<'_> {
    fn voters(&self) -> impl Iterator<Item = &Peer> {
        self.peers.iter().filter(|peer| peer.votes)
    }

    /// The number of voters, without the read replicas that still vote.
    fn regular_voters(&self) -> usize {
        self.voters().filter(|peer| !peer.is_replica()).count()
    }

    /// The number of working voters in this server's zone; 0 if it has no zone.
    fn zone_voters(&self, peer: &Peer) -> usize {
        let is_in_zone = |other: &Peer| peer.placement.zone().is_some() && other.placement == peer.placement;
        self.voters().filter(|other| is_in_zone(other) && !other.has_failed()).count()
    }

    /// How many voters there should be, going by the servers that `count`. A lost zone keeps its claim to a vote.
    fn votes_of(&self, count: fn(&Peer) -> bool) -> usize {
        let counted = || self.peers.iter().filter(|peer| count(peer));
        let zones: BTreeSet<_> = counted().filter_map(|peer| peer.placement.zone()).collect();
        let single = counted().filter(|peer| peer.placement == Placement::Voter && (peer.votes || !peer.has_failed()));
        (zones.len() + single.count()).max(self.voters_min)
    }

    /// A zone that is new or has just returned causes neither a promotion nor a demotion until it is stable.
    fn has_too_few(&self) -> bool {
        self.regular_voters() < self.votes_of(|peer| peer.votes || peer.condition != Condition::Unsettled)
    }

    fn has_too_many(&self) -> bool {
        self.regular_voters() > self.votes_of(|_| true)
    }

    fn others_are_stable(&self, peer: &Peer) -> bool {
        self.voters().all(|other| other.id == peer.id || other.is_stable())
    }

    /// A successor for a leader that is a read replica.
    fn better_leader(&self) -> Option<&Peer> {
        self.voters().find(|peer| peer.leads && peer.is_replica())?;
        self.voters().find(|peer| peer.is_stable() && !peer.is_replica())
    }

    /// The server that is next in line for a vote.
    fn standby(&self) -> Option<&Peer> {
        let ready = self.peers.iter().filter(|peer| !peer.votes && peer.is_stable() && !peer.is_replica());
        ready.min_by_key(|peer| self.zone_voters(peer))
    }

    /// A failed voter that can be replaced, or is not needed. In a cluster without zones it keeps its vote.
    fn failed_voter(&self) -> Option<&Peer> {
        self.peers.iter().find_map(|peer| peer.placement.zone())?;
        let voters = self.voters().count();
        let must_go = match voters.is_multiple_of(2) {
            // One more voter doesn't raise the quorum, so that comes first. One less lowers it.
            true => self.missing_voter().is_none() && (voters > self.voters_min || self.standby().is_some()),
            false => (voters >= self.voters_min && self.standby().is_some()) || self.has_too_many(),
        };
        let is_missed = |peer: &Peer| peer.condition == Condition::Slow && !self.others_are_stable(peer);
        self.voters().find(|peer| must_go && peer.has_failed() && !peer.leads && !is_missed(peer))
    }

    /// A server to promote: its zone has no voter, there are too few, or they are spread unevenly.
    fn missing_voter(&self) -> Option<&Peer> {
        let standby = self.standby()?;
        let in_zone = self.zone_voters(standby);
        let is_uneven = !self.has_too_many() && self.voters().any(|peer| self.zone_voters(peer) > in_zone + 1);
        (in_zone == 0 || self.has_too_few() || is_uneven).then_some(standby)
    }

    /// A read replica that still votes, or else a voter of the zone with the most.
    fn surplus_voter(&self) -> Option<&Peer> {
        let can_spare_one = self.voters().count() > self.voters_min;
        let spare = || self.voters().filter(|peer| can_spare_one && !peer.leads && self.others_are_stable(peer));
        let most = self.voters().map(|peer| self.zone_voters(peer)).max().filter(|_| self.has_too_many());
        spare().find(|peer| peer.is_replica()).or_else(|| spare().find(|peer| Some(self.zone_voters(peer)) == most))
    }
}

#[cfg(test)]
mod tests;
