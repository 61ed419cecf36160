//! Shows the simulator what nodes keep to themselves.

use std::sync::Arc;

use quorate_consensus::{Entry, LogId, Membership, Vote};
use quorate_state::State;

use crate::handle::Handle;

/// What a server keeps to itself.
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
    /// The last term in which it measured the time for the cluster.
    pub measured_time_in: Option<u64>,
}

impl Handle {
    /// What this server keeps to itself, with its log from this index on. `None` for a client agent, and if the disk
    /// fails.
    pub fn inside(&self, from: u64) -> Option<Inside> {
        let consensus = self.consensus()?;
        let entries = consensus.entries(from).ok()?;
        Some(Inside {
            vote: consensus.vote(),
            applied: consensus.applied_now(),
            state: self.snapshot(),
            entries,
            membership: consensus.status().borrow().members.clone(),
            measured_time_in: self.shared().clock.term(),
        })
    }
}
