//! The settings of a pool.

use std::time::Duration;

use crate::swim::{self, InvalidConfig, within};

/// How a member watches the others, and how long it remembers those that are gone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// How members watch each other and spread news.
    pub swim: swim::Config,
    /// How long a failed member is remembered, and tried again from time to time, unless it says otherwise in its tag
    /// [`RECONNECT_TIMEOUT_TAG`]. 1 min to 1 year; 72 h in Consul. If a partition lasts longer than this, the two parts
    /// don't find each other again.
    pub reconnect_timeout: Duration,
    /// Whether a member that has left finds its pool again when it is restarted.
    pub rejoin_after_leave: bool,
    /// Whether a restarted member keeps calling the members that it remembers, until it has found each of them. Without
    /// this, it stops at the first. Servers need it: if all return on new addresses, they find each other first, and
    /// the other members don't know where to call.
    pub seeks_all_saved: bool,
}

/// The tag by which a member says how long the others should remember it, as a Go duration.
pub const RECONNECT_TIMEOUT_TAG: &str = "rc_tm";

/// The tag that identifies a member after a restart with a different address. Consul has the node's id in it. As soon
/// as the old address does not answer, the member is accepted at the new one.
pub const ID_TAG: &str = "id";

/// The tag of a member that knows that it is a copy. Nobody admits it.
pub const DUPLICATE_TAG: &str = "duplicate";

/// The tag in which a member may name its cluster. Members that name different ones are kept apart.
pub const CLUSTER_TAG: &str = "cluster";

/// The tag in which a member may name its datacenter. Each datacenter in a pool has a cluster of its own.
pub const DATACENTER_TAG: &str = "dc";

impl Default for Config {
    fn default() -> Self {
        Self {
            swim: swim::Config::default(),
            reconnect_timeout: Duration::from_hours(72),
            rejoin_after_leave: false,
            seeks_all_saved: false,
        }
    }
}

impl Config {
    /// Checks that each setting is in its range.
    pub fn check(&self) -> Result<(), InvalidConfig> {
        let least = Duration::from_mins(1);
        let most = Duration::from_hours(365 * 24);
        within("reconnect_timeout", self.reconnect_timeout, least, most)?;
        self.swim.check()
    }
}
