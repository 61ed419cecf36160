//! Exposes node internals to the simulator.

use std::sync::Arc;

use quorate_consensus::{Consensus, Entry, LogId, Membership, Vote};
use quorate_state::State;

use crate::handle::Handle;

/// A server's internals.
#[derive(Clone)]
pub struct Inside {
    /// Its vote.
    pub vote: Vote,
    /// The last entry in its state.
    pub applied: Option<LogId>,
    /// Its state.
    pub state: Arc<State>,
    /// Its log from a certain entry on.
    pub entries: Vec<Entry>,
    /// The servers of the cluster as it knows them.
    pub membership: Arc<Membership>,
}

impl Handle {
    /// The newest membership that this server has, and after it those that it is about to write. Empty for a client
    /// agent.
    pub fn memberships(&self) -> Vec<Arc<Membership>> {
        self.consensus().map(Consensus::memberships).unwrap_or_default()
    }

    /// This server's internals, with its log from this index on. `None` for a client agent, and if the disk fails.
    pub fn inside(&self, from: u64) -> Option<Inside> {
        let consensus = self.consensus()?;
        let entries = consensus.entries(from).ok()?;
        Some(Inside {
            vote: consensus.vote(),
            applied: consensus.applied_now(),
            state: self.snapshot(),
            entries,
            membership: consensus.status().borrow().members.clone(),
        })
    }
}
