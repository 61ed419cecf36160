//! Nodes, their services, and the checks of both.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{AiRole, CheckMethod, Connect, Locality, NamedPort, Part, Proxy, Stamp, is_virtual_ip_tag};

/// The service through which clients find the servers.
pub const SERVER_SERVICE: &str = "consul";
/// The key in a node's metadata for the version of Consul whose API its agent serves.
pub const VERSION_META: &str = "consul-version";

/// The check that the leader keeps for each member of the cluster, and for no other node.
pub const MEMBERSHIP_CHECK: &str = "serfHealth";

/// A host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Node {
    /// The UUID it was registered with; empty if there was none.
    pub id: String,
    /// The name, unique regardless of case.
    pub name: String,
    /// The address: an IP or a host name.
    pub address: String,
    /// Addresses by purpose: `lan`, `wan`, `lan_ipv4` and so on.
    pub tagged_addresses: BTreeMap<String, String>,
    /// Arbitrary key-value pairs.
    pub meta: BTreeMap<String, String>,
    /// Its region and zone.
    pub locality: Part<Locality>,
    /// When it was created and last changed.
    pub stamp: Stamp,
}

/// An instance of a service on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Service {
    /// The name of the node it runs on.
    pub node: String,
    /// Unique on its node.
    pub id: String,
    /// The name under which it is discovered.
    pub name: String,
    /// Labels, in the order given. The service's checks share them.
    pub tags: Arc<[String]>,
    /// The service's own address; if empty, its node's address applies.
    pub address: String,
    /// Addresses by purpose, each with a port.
    pub tagged_addresses: BTreeMap<String, ServiceAddress>,
    /// Arbitrary key-value pairs.
    pub meta: BTreeMap<String, String>,
    /// Its port; 0 for none.
    pub port: i64,
    /// The path of its Unix socket; empty for none.
    pub socket_path: String,
    /// How much traffic it wants compared to other instances.
    pub weights: Weights,
    /// Whether others may change its tags in the catalog.
    pub enable_tag_override: bool,
    /// The kind (`connect-proxy` and so on), returned as registered; empty for a typical service.
    pub kind: String,
    /// Its settings as a proxy.
    pub proxy: Part<Proxy>,
    /// How it takes part in the mesh.
    pub connect: Part<Connect>,
    pub ports: Part<Vec<NamedPort>>,
    /// Its region and zone.
    pub locality: Part<Locality>,
    /// Its role among AI agents.
    pub ai: Part<AiRole>,
    /// When it was created and last changed.
    pub stamp: Stamp,
}

impl Service {
    /// Whether the catalog has an agent's service as it is. Tags that may be overridden don't count, nor do virtual IPs.
    pub fn is_registered_as(&self, registered: &Self) -> bool {
        // All fields are named, so that a new one can't be forgotten.
        let Self {
            node: _,
            stamp: _,
            id,
            name,
            tags,
            address,
            tagged_addresses,
            meta,
            port,
            socket_path,
            weights,
            enable_tag_override,
            kind,
            proxy,
            connect,
            ports,
            locality,
            ai,
        } = registered;
        self.id == *id
            && self.name == *name
            && (self.enable_tag_override || self.tags == *tags)
            && self.address == *address
            && given(&self.tagged_addresses).eq(given(tagged_addresses))
            && self.meta == *meta
            && self.port == *port
            && self.socket_path == *socket_path
            && self.weights == *weights
            && self.enable_tag_override == *enable_tag_override
            && self.kind == *kind
            && self.proxy == *proxy
            && self.connect == *connect
            && self.ports == *ports
            && self.locality == *locality
            && self.ai == *ai
    }

    /// The service that it stands for, if it is a sidecar proxy.
    pub fn proxy_destination(&self) -> Option<String> {
        let proxy = self.proxy.get().filter(|_| self.kind == "connect-proxy")?;
        Some(proxy.destination_service.clone()).filter(|name| !name.is_empty())
    }

    /// Whether it speaks the mesh's mutual TLS itself.
    pub fn is_native(&self) -> bool {
        self.connect.get().is_some_and(|connect| connect.is_native)
    }

    /// Why one of its parts can't be written.
    pub fn problem(&self) -> Option<&str> {
        let Self { proxy, connect, ports, locality, ai, .. } = self;
        proxy.problem().or(connect.problem()).or(ports.problem()).or(locality.problem()).or(ai.problem())
    }

    /// The service that it accepts connections of the mesh for.
    pub(crate) fn mesh_name(&self) -> Option<String> {
        self.proxy_destination().or_else(|| self.is_native().then(|| self.name.clone()))
    }
}

/// The tagged addresses that a registration gives.
fn given(addresses: &BTreeMap<String, ServiceAddress>) -> impl Iterator<Item = (&String, &ServiceAddress)> {
    addresses.iter().filter(|(tag, _)| !is_virtual_ip_tag(tag))
}

/// How a client wants to reach a service, which decides what counts as its instances.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Reach {
    /// Directly: the instances with its name.
    Direct,
    /// Through the mesh: its sidecar proxies, its native instances, and its terminating gateways.
    Mesh,
    /// From outside the mesh: its ingress gateways.
    Ingress,
}

/// An address with its port.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ServiceAddress {
    /// An IP or a host name.
    pub address: String,
    /// The port; 0 for none.
    pub port: i64,
}

/// How much traffic an instance wants compared to others, by its health.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Weights {
    /// The weight while it is passing.
    pub passing: i64,
    /// The weight while it has warnings.
    pub warning: i64,
}

impl Default for Weights {
    fn default() -> Self {
        Self { passing: 1, warning: 1 }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum CheckStatus {
    /// Healthy.
    Passing,
    /// Needs attention, but still in service.
    Warning,
    /// Out of service. This is also the status of a check that hasn't run yet.
    #[default]
    Critical,
}

impl CheckStatus {
    /// Every status.
    pub const ALL: [Self; 3] = [Self::Passing, Self::Warning, Self::Critical];

    /// The word used in the API, in DNS metadata and in configuration.
    pub fn as_str(self) -> &'static str {
        self.into()
    }

    /// The status that this word stands for.
    pub fn from_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|status| status.as_str() == word)
    }
}

/// A check of a node, or of a service on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Check {
    /// The name of its node.
    pub node: String,
    /// Unique on its node.
    pub id: String,
    /// A name for people to read.
    pub name: String,
    pub status: CheckStatus,
    /// A description for people to read.
    pub notes: String,
    /// The output of the last run.
    pub output: String,
    /// The service it checks; empty for the node itself.
    pub service_id: String,
    /// That service's name, filled in by the state.
    pub service_name: String,
    /// That service's tags, filled in by the state.
    pub service_tags: Arc<[String]>,
    /// The type of check (`http`, `ttl`, ...), for people to read; may be empty.
    pub kind: String,
    /// How often the check runs, for people to read; may be empty.
    pub interval: String,
    /// How long a run may take, for people to read; may be empty.
    pub timeout: String,
    /// The port that exposes it through a proxy; 0 for none.
    pub exposed_port: i64,
    /// How it is run.
    pub definition: Part<CheckMethod>,
    /// When it was created and last changed.
    pub stamp: Stamp,
}

impl Check {
    /// Derives its type from its definition, if it has none.
    pub fn with_kind(mut self) -> Self {
        if self.kind.is_empty() {
            self.kind = self.definition.get().map_or("", |definition| definition.kind).to_owned();
        }
        self
    }

    /// The name of the sessions that it follows, if it is of that type.
    pub(crate) fn session_name(&self) -> Option<String> {
        let definition = self.definition.get().filter(|_| self.kind == "session")?;
        Some(definition.session_name.clone()).filter(|name| !name.is_empty())
    }

    /// Whether it puts a node or an instance into maintenance from outside. The node's agent leaves such a check alone.
    pub fn is_operator_maintenance(&self) -> bool {
        self.id.strip_prefix("_operator_maintenance").is_some_and(|rest| rest.is_empty() || rest.starts_with(':'))
    }

    /// Whether it stands for maintenance of any kind.
    pub fn is_maintenance(&self) -> bool {
        self.is_operator_maintenance() || self.id == "_node_maintenance" || self.id.starts_with("_service_maintenance:")
    }
}
