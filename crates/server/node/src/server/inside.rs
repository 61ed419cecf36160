//! Exposes node internals to the simulator.

use std::sync::Arc;

use quorate_consensus::{Entry, LogId, Membership, NodeId, Vote};
use quorate_state::State;

use super::Server;
use crate::hooks::Receiver;

/// A server's internals.
#[derive(Clone)]
pub struct Inside {
    pub vote: Vote,
    /// The last entry in its state.
    pub applied: Option<LogId>,
    pub state: Arc<State>,
    /// Its log from a certain entry on.
    pub entries: Vec<Entry>,
    /// The servers of the cluster as it knows them.
    pub membership: Arc<Membership>,
}

impl Server {
    pub(super) fn receiver(&self, from: NodeId) -> Receiver<'_> {
        let last_log = self.consensus.status().borrow().progress.last_log;
        Receiver {
            id: self.local.id,
            last_log,
            handle: Box::new(move |rpc| Box::pin(self.consensus.handle(from, rpc))),
        }
    }

    /// This server's internals, with its log from this index on. `None` if the disk fails.
    pub(crate) fn inside(&self, from: u64) -> Option<Inside> {
        let consensus = &self.consensus;
        let entries = consensus.entries(from).ok()?;
        Some(Inside {
            vote: consensus.vote(),
            applied: consensus.applied_now(),
            state: self.store.snapshot(),
            entries,
            membership: consensus.status().borrow().members.clone(),
        })
    }
}
