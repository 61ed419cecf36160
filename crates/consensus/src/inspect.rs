//! What the simulator sees of a server, besides its status. Only built for the simulator.

use std::io;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use crate::application::Application;
use crate::handle::Consensus;
use crate::protocol::{Entry, Membership, Vote};

/// The memberships that a leader is about to write.
#[derive(Default)]
pub(crate) struct Intentions(Mutex<Vec<Weak<Membership>>>);

impl Intentions {
    /// Lists a membership for as long as the result lives.
    pub(crate) fn note(&self, membership: &Membership) -> Arc<Membership> {
        let membership = Arc::new(membership.clone());
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|earlier| earlier.strong_count() > 0);
        all.push(Arc::downgrade(&membership));
        membership
    }
}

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
        let intended = self.0.intentions.0.lock().unwrap_or_else(PoisonError::into_inner);
        let newest = self.0.status.borrow().members.clone();
        [newest].into_iter().chain(intended.iter().filter_map(Weak::upgrade)).collect()
    }
}
