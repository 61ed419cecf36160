//! Whether this server makes progress, and who answers for it if it doesn't.

use quorate_consensus::{Membership, Stall};
use quorate_state::State;

use super::Server;
use super::leadership::leader_of;
use crate::routing::members::servers;
use crate::routing::{LOST_AFTER, Target};

/// Why a node should get no traffic, and why no other server should be stopped now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unready {
    /// It is not a server.
    #[error("this is a client agent; ask a server")]
    Client,
    /// Its disk or its state makes no progress.
    #[error("this server is stalled: {0}")]
    Stalled(Stall),
    /// Its log has no room.
    #[error("this server's disk is full")]
    DiskFull,
    /// It takes no part in consensus any more.
    #[error("this server has stopped; its log says why")]
    Stopped,
    /// It has committed entries that the cluster lacks.
    #[error("this server has writes that the cluster lacks, and can't follow it")]
    Diverged,
    /// It runs on a copy of its data directory.
    #[error("this server may have gone back in time, and doesn't vote until it has caught up with all other voters")]
    WentBack,
    /// It hears from no leader, or leads no majority.
    #[error("this server has lost touch with the majority")]
    OutOfTouch,
    /// Its state is outdated.
    #[error("this server has not caught up with the leader")]
    Behind,
    /// It is meant to vote, but doesn't.
    #[error("this server does not vote yet")]
    NoVote,
}

impl Server {
    /// Why this server can't store entries, apply them or vote, if it can't.
    pub(crate) fn failure(&self) -> Option<Unready> {
        let status = self.consensus.status();
        let status = status.borrow();
        match status.stall {
            _ if status.fatal.is_some() => Some(Unready::Stopped),
            Some(stall) => Some(Unready::Stalled(stall)),
            None if self.consensus.has_diverged() => Some(Unready::Diverged),
            None if status.disk_full => Some(Unready::DiskFull),
            None => self.consensus.went_back().then_some(Unready::WentBack),
        }
    }

    /// Whether the leader has entries that this server lacks and won't have in a moment.
    fn is_outdated(&self) -> bool {
        let lag = self.consensus.lag();
        !lag.is_zero() && (lag > LOST_AFTER || self.failure().is_some())
    }

    /// The leader, if it should answer even stale reads in place of this server. Without a leader, or if nobody can
    /// commit, this server's state is as good as any.
    pub(crate) fn stand_in(&self) -> Option<Target> {
        if !self.is_outdated() || self.router.peers().is_none() {
            return None;
        }
        let live = self.consensus.live_leader().0.filter(|leader| *leader != self.local.id)?;
        leader_of(&self.consensus.status().borrow()).filter(|(leader, _)| *leader == live)
    }

    /// Whether this server does its part: it makes progress, is current, and votes if it is meant to. Never waits.
    pub(crate) fn readiness(&self) -> Result<(), Unready> {
        if let Some(failure) = self.failure() {
            return Err(failure);
        }
        if !self.is_in_touch() {
            return Err(Unready::OutOfTouch);
        }
        if self.leads() {
            return Ok(());
        }
        if !self.shown.has_caught_up() || self.is_outdated() {
            return Err(Unready::Behind);
        }
        // A vote counts once it is committed, and until its removal is proposed.
        let id = self.local.id;
        let applied = self.consensus.applied_membership();
        let votes = applied.is_voter(id) && self.consensus.status().borrow().members.is_voter(id);
        let needs_no_vote =
            || self.is_read_replica() || is_standby(&self.local.name, &applied, &self.store.published());
        if votes || applied.members.contains_key(&id) && needs_no_vote() { Ok(()) } else { Err(Unready::NoVote) }
    }

    fn is_read_replica(&self) -> bool {
        let pool = self.gossip.as_ref().map(servers).unwrap_or_default();
        pool.iter().any(|server| server.id == self.local.id && server.is_read_replica)
    }
}

/// Whether a different server votes for this one's redundancy zone.
fn is_standby(name: &str, members: &Membership, state: &State) -> bool {
    let Some(config) = state.autopilot() else { return false };
    let zone = |name: &str| state.node(name)?.meta.get(&config.redundancy_zone_tag).filter(|zone| !zone.is_empty());
    let mut others = members.members.iter().filter(|(id, member)| members.is_voter(**id) && member.name != name);
    !config.redundancy_zone_tag.is_empty() && zone(name).is_some() && others.any(|(_, it)| zone(&it.name) == zone(name))
}
