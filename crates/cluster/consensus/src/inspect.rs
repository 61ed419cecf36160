//! What the simulator sees of a server, besides its status. Only built for the simulator.

use std::io;
use std::sync::Arc;

use crate::application::Application;
use crate::handle::Consensus;
use crate::protocol::{Entry, Membership, Vote};

impl<A: Application> Consensus<A> {
    /// The entries that the log has from this index on, durable or not. Blocking.
    pub fn entries(&self, from: u64) -> io::Result<Vec<Entry>> {
        self.0.log.read(from, u64::MAX, usize::MAX)
    }

    /// The server's vote, durable or not.
    pub fn vote(&self) -> Vote {
        self.0.current_vote()
    }

    /// The newest membership that this server has, and those that it is about to write.
    pub fn memberships(&self) -> Vec<Arc<Membership>> {
        let newest = self.0.status.borrow().members.clone();
        [newest].into_iter().chain(self.0.intentions.all()).collect()
    }
}
