//! The proof that one of Consul's servers has every acknowledged write, and that no more will follow. It uses no clock.
//!
//! Stopping all followers at once would not do: they may just have elected a leader that the survivor never heard of.
//!
//! 1. The [`spare`] servers stop. A bare majority is left, so from now on every commit needs each of them.
//! 2. One of them proves that it leads. It is the *survivor*, and the others are its *partners*. That is a [`Fence`].
//! 3. The partners stop, so nothing more can be replicated.
//! 4. A later leader commits only after the survivor has an entry of the new term. If it has none, the survivor itself
//!    acknowledged every write since step 2, after applying it.
//!
//! This assumes that a server whose port refuses connections has stopped, and that nobody starts it meanwhile.

use std::net::SocketAddr;

use quorate_protocol::migration::{RaftPeer, RaftView};
use quorate_state::Index;
use serde::{Deserialize, Serialize};

use crate::cluster::Error;

pub(crate) const SHRUNK: &str = "Consul has removed servers from its quorum; the stop command must not make them leave";

/// What was true when Consul last had a quorum. It is stored before the partners stop, for the next run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fence {
    pub(crate) survivor: RaftPeer,
    /// The term in which the survivor led.
    term: u64,
    /// Where its log ended then.
    #[serde(default)]
    index: Index,
    pub(crate) partners: Vec<RaftPeer>,
    /// The servers that had stopped by then.
    pub(crate) spare: Vec<RaftPeer>,
}

fn majority(peers: &[RaftPeer]) -> usize {
    peers.iter().filter(|peer| peer.is_voter).count() / 2 + 1
}

/// All servers except a bare majority of running voters that includes the leader.
pub(crate) fn spare(leader: SocketAddr, peers: &[RaftPeer], running: &[SocketAddr]) -> Vec<RaftPeer> {
    let followers = || peers.iter().filter(|peer| peer.address != leader);
    let usable = followers().filter(|peer| peer.is_voter && running.contains(&peer.address));
    let partners: Vec<_> = usable.take(majority(peers) - 1).collect();
    followers().filter(|peer| !partners.contains(peer)).cloned().collect()
}

impl Fence {
    /// From what the leader confirmed after the spare servers had stopped.
    pub(crate) fn new(leader: SocketAddr, view: &RaftView, spare: Vec<RaftPeer>) -> Result<Self, Error> {
        let Some(survivor) = view.peers.iter().find(|peer| view.leads && peer.address == leader) else {
            return Err(Error::Failed("Consul's leader has changed".to_owned()));
        };
        let is_partner = |peer: &&RaftPeer| *peer != survivor && spare.iter().all(|it| it.address != peer.address);
        let partners = view.peers.iter().filter(is_partner).cloned().collect();
        let fence = Self { survivor: survivor.clone(), term: view.last_term, index: view.last_index, partners, spare };
        fence.verify(view)?;
        Ok(fence)
    }

    /// Checks the survivor's view: no other leader can have committed, and it is no quorum by itself.
    pub(crate) fn verify(&self, view: &RaftView) -> Result<(), Error> {
        let is_known = |peer: &RaftPeer| {
            self.others().chain([&self.survivor]).any(|known| known.id == peer.id && known.address == peer.address)
        };
        let problem = if view.last_term != self.term {
            format!("Consul has elected a new leader, so {} may lack the last writes", self.survivor.name)
        } else if let Some(peer) = view.peers.iter().find(|peer| !is_known(peer)) {
            format!("{} has joined Consul's servers", peer.name)
        } else if majority(&view.peers) <= self.partners.len().max(1) {
            SHRUNK.to_owned()
        } else {
            return Ok(());
        };
        Err(Error::Failed(problem))
    }

    /// Checks the index of a snapshot that ends before the survivor's log. After a restart without a quorum, a server
    /// has its whole log, but doesn't know how much of that it may apply.
    pub(crate) fn verify_snapshot(&self, index: Index) -> Result<(), Error> {
        if index >= self.index {
            return Ok(());
        }
        Err(Error::Failed(format!(
            "{} has applied its log only up to index {index}, and had {} while it led; abort this switch",
            self.survivor.name, self.index
        )))
    }

    /// All servers except the survivor.
    pub(crate) fn others(&self) -> impl Iterator<Item = &RaftPeer> {
        self.spare.iter().chain(&self.partners)
    }

    pub(crate) fn to_note(&self) -> String {
        serde_json::json!(self).to_string()
    }

    /// Without a readable note, a run begins at step 1, which is always safe.
    pub(crate) fn from_note(note: &str) -> Option<Self> {
        quorate_json::from_str(note).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(number: u8) -> RaftPeer {
        let address = ([10, 0, 0, number], 8300).into();
        RaftPeer { id: number.to_string(), name: format!("s{number}"), address, is_voter: true }
    }

    fn view(servers: u8) -> RaftView {
        RaftView { leads: true, last_term: 7, peers: (1..=servers).map(peer).collect(), ..RaftView::default() }
    }

    fn fence(servers: u8) -> Result<Fence, Error> {
        let view = view(servers);
        let running: Vec<_> = view.peers.iter().map(|peer| peer.address).collect();
        Fence::new(running[0], &view, spare(running[0], &view.peers, &running))
    }

    #[test]
    fn the_partners_are_one_short_of_a_majority() {
        assert_eq!([2, 3, 4, 5, 7].map(|servers| fence(servers).unwrap().partners.len()), [1, 1, 2, 2, 3]);
        assert!(fence(1).is_err());
    }

    #[test]
    fn stopped_servers_and_non_voters_are_spare() {
        let peers = [peer(1), RaftPeer { is_voter: false, ..peer(2) }, peer(3), peer(4)];
        assert_eq!(spare(peer(1).address, &peers, &[1, 2, 4].map(|number| peer(number).address)), peers[1..3]);
    }

    #[test]
    fn servers_may_be_removed_only_while_each_quorum_needs_the_survivor_and_one_more() {
        let holds = |(before, after)| fence(before).unwrap().verify(&view(after)).is_ok();
        assert_eq!([(3, 2), (5, 4), (3, 1), (5, 3), (3, 4)].map(holds), [true, true, false, false, false]);
    }

    #[test]
    fn it_outlasts_the_survivors_leadership_but_not_its_term() {
        let fence = Fence::from_note(&fence(3).unwrap().to_note()).unwrap();
        let deposed = RaftView { leads: false, ..view(3) };
        assert_eq!(fence.verify(&deposed), Ok(()));
        assert!(fence.verify(&RaftView { last_term: 8, ..view(3) }).is_err());
        assert!(Fence::new(peer(1).address, &deposed, vec![peer(3)]).is_err());
    }
}
