//! Who can use the ports for other nodes. They are open to anybody only if somebody says so.

use std::net::SocketAddr;
use std::path::Path;

use quorate_base::{Disk, Host, text_file};
use quorate_gossip::MEMBERS_FILE;
use quorate_gossip::pool::SavedState;

use super::{Addresses, FederationSettings, PortsNeeded, Resolver};
use crate::entry::asks;

/// Well above the size of gossip's list of members.
const MEMBERS_BYTES_MAX: usize = 1 << 20;

/// The file in a data directory that says that the ports were closed when its agent last ran.
pub const CLOSED_FILE: &str = "closed";

/// The keys that show that a server expects other nodes.
const SIGNS_OF_OTHERS: &[&str] = &[
    "advertise_addr",
    "advertise_addr_wan",
    "allow_consul_agents",
    "allow_consul_datacenters",
    "bind_addr",
    "encrypt",
    "insecure",
    "migrate_from_consul",
    "retry_join",
    "retry_join_wan",
    "serf_lan",
    "serf_wan",
    "start_join",
    "start_join_wan",
];

/// Who can use the ports for other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Openness {
    /// It is a lone server that was given no address and no peers, so they are on loopback.
    Alone,
    /// Only this machine, or only callers that have a secret.
    Closed,
    /// Anybody who reaches them: the configuration says so.
    Open,
    /// Anybody who reaches them. The data directory was in use like that before, so the agent starts.
    Inherited,
    /// Anybody who reaches this address, and nobody has said so. The agent must not start.
    Unintended(SocketAddr),
}

/// Whether gossip knew other members when it last ran with this directory. If in doubt, it did.
pub fn remembers_members(disk: &dyn Disk, gossip_directory: &Path) -> bool {
    match text_file::read(disk, &gossip_directory.join(MEMBERS_FILE), MEMBERS_BYTES_MAX) {
        Ok(None) => false,
        Ok(Some(text)) => !SavedState::from_text(&text).is_ok_and(|saved| saved.members.is_empty()),
        Err(_) => true,
    }
}

impl Resolver<'_> {
    /// Whether it is a lone server that no other node is meant to reach.
    pub(super) fn is_unreachable(&self) -> bool {
        let remembers = |pool: &&str| {
            self.data_dir().is_some_and(|path| remembers_members(&*Host::real().disk, &Path::new(path).join(pool)))
        };
        self.may_be_alone()
            && !SIGNS_OF_OTHERS.iter().any(|key| self.entry(key).is_some_and(|entry| asks(&entry.value)))
            && !self.has_stored_keyring()
            && !["gossip", "gossip/wan"].iter().any(remembers)
    }

    pub(super) fn openness(&self, addresses: &Addresses, federation: &FederationSettings) -> Openness {
        let server = self.is_server().then_some(addresses.nodes);
        let ports = [Some(addresses.gossip), server, federation.pool.as_ref().map(|pool| pool.bind)];
        let reachable = ports.into_iter().flatten().find(|address| !address.ip().to_canonical().is_loopback());
        let has_key = self.text("encrypt").is_some_and(|key| !key.is_empty()) || self.has_stored_keyring();
        // With auto_config, the servers decide.
        let is_guarded = self.is_joined
            || self.is_on("auto_config.enabled")
            || has_key && self.flag("encrypt_verify_incoming") != Some(false);
        match reachable {
            None if self.is_unreachable() => Openness::Alone,
            None => Openness::Closed,
            Some(_) if is_guarded || self.ports_needed() == PortsNeeded::Disabled => Openness::Closed,
            Some(_) if self.is_on("insecure") => Openness::Open,
            Some(_) if self.has_been_member() && !self.has_stored(CLOSED_FILE) => Openness::Inherited,
            Some(address) => Openness::Unintended(address),
        }
    }

    /// Whether an agent, ours or Consul's, has run in the data directory.
    fn has_been_member(&self) -> bool {
        ["node-id", "raft", "serf"].iter().any(|name| self.has_stored(name))
    }
}
