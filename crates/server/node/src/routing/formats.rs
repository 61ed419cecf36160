//! The format in which requests are sent. Until an upgrade is finalized, any server may go back to its earlier release.

use quorate_state::{FORMAT_OF_CHANGE_FEED, Format};

use super::Router;

impl Router {
    /// The format of requests that need no newer one.
    pub(super) fn format_in_use(&self) -> Format {
        let readable = self.route.format();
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
        let readable = self.peers().map_or(newest, |peers| peers.format().min(newest));
        let usual = self.route.format();
        if readable > self.local.format_automatic_max { readable.max(usual) } else { usual }
    }
}
