//! What clients notice by themselves:
//! - **sessions**: a session lives at least as long as its TTL after each renewal;
//! - **indexes**: the index of an answer never goes back, neither for a client that moves to a different server nor for
//!   stale reads of a server that restarts.

use super::{Property, View};

/// Holds if no client has reported a violation of the named property.
pub(super) struct Complaints(pub(super) &'static str);

impl Property for Complaints {
    fn check(&mut self, view: &View<'_>) -> Result<(), String> {
        match view.accounts.complaint(self.0) {
            Some(complaint) => Err(complaint),
            None => Ok(()),
        }
    }
}
