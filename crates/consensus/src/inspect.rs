//! What the simulator sees of a server, besides its status. Only built for the simulator.

use std::io;

use crate::application::Application;
use crate::handle::Consensus;
use crate::protocol::{Entry, LogId, Vote};

impl<A: Application> Consensus<A> {
    /// The entries that the log has from this index on, durable or not. Blocking.
    pub fn entries(&self, from: u64) -> io::Result<Vec<Entry>> {
        self.0.log.read(from, u64::MAX, usize::MAX)
    }

    /// The server's vote, durable or not.
    pub fn vote(&self) -> Vote {
        self.0.current_vote()
    }

    /// The last entry in the application's state.
    pub fn applied_now(&self) -> Option<LogId> {
        self.0.machine.last_applied()
    }
}
