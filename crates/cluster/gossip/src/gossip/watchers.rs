//! Signals changes of a few members, so that their watchers needn't scan a large pool whenever anybody comes or goes.

use std::collections::BTreeSet;

use tokio::sync::watch;

use crate::pool::Member;
use crate::wire::message::Name;

/// The sending side of [`Gossip::changes_of`](super::Gossip::changes_of).
pub(super) struct Watcher {
    pub(super) matches: fn(&Member) -> bool,
    /// The members that matched at their last change.
    pub(super) matching: BTreeSet<Name>,
    pub(super) changes: watch::Sender<()>,
}

impl Watcher {
    /// Signals a member's change if it matches or did so before. Returns whether anybody still listens.
    pub(super) fn hear(&mut self, member: &Member) -> bool {
        if (self.matches)(member) {
            self.matching.insert(member.name().clone());
        } else if !self.matching.remove(member.name()) {
            return true;
        }
        self.changes.send(()).is_ok()
    }
}
