//! The format in which requests are sent. Until an upgrade is finalized, any server may go back to its earlier release.

use quorate_state::{FORMAT_BASELINE, Format};

use super::Router;

impl Router {
    /// The format of requests that need no newer one. The reply has it too, and lacks what was added later.
    ///
    /// It is the active format as the servers announce it: a client agent has no state, and a server forwards most
    /// while its own is behind.
    pub(super) fn format(&self) -> Format {
        let active = self.peers().and_then(|peers| peers.format_finalized());
        active.map_or(FORMAT_BASELINE, |active| active.min(self.local.format_newest).max(FORMAT_BASELINE))
    }

    /// The newest format that a request may need. The leader activates it if the request is a write.
    pub(crate) fn format_on_demand(&self) -> Format {
        let newest = self.local.format_newest;
        // An older server that gossip still lists is no part of a cluster that was finalized.
        self.peers().map_or(newest, |peers| peers.format().min(newest)).max(self.format())
    }
}
