//! Other datacenters: which is the primary, and how a server takes part in the WAN pool.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::names::is_datacenter_name;
use quorate_cloud::join::Query;
use quorate_gossip::swim;
use quorate_http::Network;

use super::Addresses;
use super::cluster::PortsNeeded;
use super::resolver::Resolver;

/// Other datacenters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FederationSettings {
    /// The datacenter whose ACLs hold here; by default this one.
    pub primary: Option<String>,
    /// Whether nodes and services of other datacenters are given out at their WAN addresses; not by default.
    pub translates_addresses: bool,
    /// The WAN pool; `None` on client agents, and if its port is disabled.
    pub pool: Option<WanSettings>,
}

/// How a server takes part in the WAN pool. Each field means what it does for the LAN pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WanSettings {
    /// Where it listens, UDP and TCP.
    pub bind: SocketAddr,
    /// The networks that members may be in; all if there are none.
    pub member_networks: Vec<Network>,
    /// Failure detection and dissemination.
    pub watching: swim::Config,
    /// How long a failed member is remembered.
    pub reconnect_timeout: Duration,
    /// Members to join at startup. They are retried like the next, so that a server never needs the WAN to start.
    pub start_join: Vec<String>,
    /// Members to join.
    pub retry_join: Vec<String>,
    /// The entries of `retry_join_wan` that ask a cloud.
    pub clouds: Vec<Query>,
    /// The longest pause between two attempts.
    pub retry_interval: Duration,
    /// How many retries may fail before the server stops trying; 0 for no limit.
    pub retries_max: u32,
}

impl Resolver<'_> {
    pub(super) fn federation(&self, addresses: &Addresses) -> FederationSettings {
        let named =
            |path| self.text(path).filter(|name| !name.is_empty()).map(|name| (path, name.to_ascii_lowercase()));
        let primary = named("primary_datacenter").or_else(|| named("acl_datacenter")).filter(|(path, name)| {
            if !is_datacenter_name(name) {
                self.report(path, "it takes letters, digits, - and _");
            }
            is_datacenter_name(name)
        });
        let pool = self.wan_pool(addresses, primary.is_some());
        for path in ["start_join_wan", "retry_join_wan"] {
            match (pool.is_none() && !self.texts(path).is_empty(), self.is_server()) {
                (true, true) => self.report(path, "joining other datacenters needs ports.serf_wan and ports.server"),
                (true, false) => self.warn(path, "it has no effect: a client agent reaches them through its servers"),
                (false, _) => {}
            }
        }
        FederationSettings {
            primary: primary.map(|(_, name)| name),
            translates_addresses: self.is_on("translate_wan_addrs"),
            pool,
        }
    }

    fn wan_pool(&self, addresses: &Addresses, has_primary: bool) -> Option<WanSettings> {
        let is_asked_for = has_primary || self.merged.keys().any(|path| path.contains("_wan"));
        // Several servers on one machine may have been given 8301, 8302 and 8303 while there was no WAN pool.
        let may_share_machine = addresses.advertise.is_loopback() && self.entry("ports.serf_lan").is_some();
        if !self.is_server() || self.ports_needed() == PortsNeeded::Disabled || may_share_machine && !is_asked_for {
            return None;
        }
        let bind =
            SocketAddr::new(self.ip("serf_wan").unwrap_or(addresses.nodes.ip()), self.port("ports.serf_wan", 8302)?);
        if bind.port() == addresses.nodes.port() || bind == addresses.gossip {
            const PROBLEM: &str = "ports.server or ports.serf_lan is the same";
            if is_asked_for {
                self.report("ports.serf_wan", PROBLEM);
            } else {
                self.warn("ports.serf_wan", format_args!("{PROBLEM}, so this server runs without other datacenters"));
            }
            return None;
        }
        let member_networks = self.networks("serf_wan_allowed_cidrs");
        Some(WanSettings {
            bind,
            member_networks,
            watching: self.watching("gossip_wan", swim::Config::wan()),
            reconnect_timeout: self.reconnect_timeout("reconnect_timeout_wan"),
            start_join: self.members("start_join_wan"),
            retry_join: self.members("retry_join_wan"),
            clouds: self.clouds("retry_join_wan"),
            retry_interval: self.retry_interval("retry_interval_wan"),
            retries_max: self.retries_max("retry_max_wan"),
        })
    }
}
