//! The format in which requests are sent. Until an upgrade is finalized, any server may go back to its earlier release.

use quorate_consensus::NodeId;
use quorate_state::{FORMAT_FIRST, FORMAT_OF_CHANGE_FEED, Format};

use super::Router;

impl Router {
    /// The format of requests to a server that need no newer one. The reply has it too, and lacks what was added later.
    pub(super) fn format_for(&self, server: NodeId) -> Format {
        // A server forwards most while it catches up, and until then its state has an outdated format.
        let advertised = self.peers().filter(|peers| peers.is_known(server)).map_or(FORMAT_FIRST, |it| it.format());
        let readable = self.route.format().max(advertised.min(self.local.format_newest));
        let automatic_max = self.local.format_automatic_max;
        if readable <= automatic_max {
            return readable;
        }
        readable.min(self.peers().and_then(|peers| peers.format_finalized()).unwrap_or(automatic_max))
    }

    /// Whether all servers of this datacenter have the change feed.
    pub(crate) fn has_feed(&self) -> bool {
        !self.uses_upstream() && self.format_on_demand() >= FORMAT_OF_CHANGE_FEED
    }

    /// The newest format that a request may need. The leader activates it if the request is a write.
    pub(crate) fn format_on_demand(&self) -> Format {
        let newest = self.local.format_newest;
        // An older server that gossip still lists is no part of a cluster that was finalized.
        let finalized = self.peers().and_then(|peers| peers.format_finalized()).unwrap_or(FORMAT_FIRST);
        let readable = self.peers().map_or(newest, |peers| peers.format().max(finalized).min(newest));
        let usual = self.route.format();
        if readable > self.local.format_automatic_max { readable.max(usual) } else { usual }
    }
}
