//! What the configuration of a proxy depends on.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use quorate_mesh::location;
use quorate_mesh::model::Proxy;
use quorate_protocol::{ConfigQuery, Instance};
use quorate_state::{CheckStatus, Node, Reach, Secret, Service, TERMINATING_GATEWAY, VIRTUAL_IP_TAG};
use serde_json::Value;

use crate::resources::Version;

/// Something that can be read from the cluster, and may change.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Input {
    Roots,
    /// The certificate of a service, with these DNS names.
    Leaf(String, Vec<String>),
    /// The config entry `mesh`.
    Mesh,
    Config(ConfigQuery),
    Instances(Selection),
    /// Those instances that have a host name for an address. They are part of a cluster, not of its endpoints.
    Hosts(Selection),
    /// The addresses by which a transparent proxy knows a service.
    Addresses {
        service: String,
        /// Whether config entries let callers dial each of its instances.
        is_dialed_directly: bool,
    },
    /// What a prepared query finds in the mesh.
    Prepared {
        datacenter: String,
        name: String,
    },
    /// The names of a datacenter's mesh gateways.
    Gateways(String),
    /// The names of all services.
    Services,
    Datacenters,
}

/// Some instances of a service.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Selection {
    pub(crate) reach: Reach,
    pub(crate) datacenter: String,
    pub(crate) service: String,
    pub(crate) filter: String,
}

impl Selection {
    /// The instances of one of a datacenter's mesh gateways.
    pub(crate) fn of_gateway(datacenter: &str, name: &str) -> Self {
        let filter = r#"Service.Kind == "mesh-gateway""#.into();
        Self { reach: Reach::Direct, datacenter: datacenter.into(), service: name.into(), filter }
    }
}

/// What an input says.
#[derive(Debug, PartialEq)]
pub(crate) enum Data {
    Roots { cluster_id: String, pem: String },
    Leaf { chain: String, key: Secret },
    Json(Value),
    Instances(Instances),
    Hosts(Vec<Host>),
    Addresses(Addresses),
    Names(Vec<String>),
}

/// What is known of an input.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) enum Known {
    /// The first answer has not come yet.
    #[default]
    Pending,
    /// There was no answer yet, for a reason that should pass.
    Unavailable(String),
    /// The answer is no.
    Refused(String),
    /// The last answer.
    Found(Arc<Data>),
}

/// Where inputs come from. Asking for one is what subscribes to it, so a plan can't depend on something that it misses
/// the changes of.
pub(crate) trait Source {
    fn get(&mut self, input: &Input) -> Known;
}

/// As much of a service's instances as Envoy gets. So a check's new output is no change.
#[derive(Debug, PartialEq)]
pub(crate) struct Instances {
    pub(crate) service: String,
    pub(crate) endpoints: Vec<Endpoint>,
    /// Stands for the endpoints.
    pub(crate) version: Version,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Endpoint {
    pub(crate) address: SocketAddr,
    pub(crate) status: CheckStatus,
    /// At least 1.
    pub(crate) weight: u16,
}

impl Instances {
    /// Leaves out instances without an IP address or a port: Envoy would reject the whole list.
    pub(crate) fn new(service: &str, instances: &[Instance], is_remote: bool) -> Self {
        let mut endpoints = Vec::from_iter(instances.iter().filter_map(|instance| endpoint(instance, is_remote)));
        endpoints.sort_unstable();
        endpoints.dedup_by_key(|endpoint| endpoint.address);
        let version = Version::of(format!("{endpoints:?}").as_bytes());
        Self { service: service.into(), endpoints, version }
    }
}

fn endpoint(instance: &Instance, is_remote: bool) -> Option<Endpoint> {
    let (host, port) = location(&instance.node, &instance.service, is_remote)?;
    let (status, weight) = health(instance);
    Some(Endpoint { address: SocketAddr::new(host.parse().ok()?, port), status, weight })
}

/// The status and the weight.
fn health(Instance { service, checks, .. }: &Instance) -> (CheckStatus, u16) {
    let status = checks.iter().map(|check| check.status).max().unwrap_or(CheckStatus::Passing);
    let weight = if status == CheckStatus::Warning { service.weights.warning } else { service.weights.passing };
    (if weight < 1 { CheckStatus::Critical } else { status }, u16::try_from(weight.max(1)).unwrap_or(u16::MAX))
}

/// An instance whose address is a host name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Host {
    pub(crate) name: String,
    pub(crate) port: u16,
    pub(crate) status: CheckStatus,
}

impl Host {
    pub(crate) fn of(instance: &Instance, is_remote: bool) -> Option<Self> {
        let (name, port) = location(&instance.node, &instance.service, is_remote)?;
        let is_name = !name.is_empty() && name.parse::<IpAddr>().is_err();
        is_name.then(|| Self { name: name.to_owned(), port, status: health(instance).0 })
    }
}

/// The addresses that stand for a service. Most changes to its instances change nothing here.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Addresses {
    pub(crate) has_instances: bool,
    /// The virtual IP that servers have put into its instances.
    pub(crate) assigned: BTreeSet<IpAddr>,
    /// The tagged addresses `virtual` that its instances were registered with.
    pub(crate) claimed: BTreeSet<IpAddr>,
    /// The instances that may be dialed directly.
    pub(crate) direct: BTreeSet<IpAddr>,
}

impl Addresses {
    pub(crate) fn new(service: &str, instances: &[(Arc<Node>, Arc<Service>)], is_dialed_directly: bool) -> Self {
        let mut addresses = Self { has_instances: !instances.is_empty(), ..Self::default() };
        for (node, instance) in instances {
            let tagged = |tag: &str| instance.tagged_addresses.get(tag)?.address.parse::<IpAddr>().ok();
            if instance.kind == TERMINATING_GATEWAY {
                addresses.assigned.extend(tagged(&format!("{VIRTUAL_IP_TAG}:{service}")));
                continue;
            }
            addresses.assigned.extend(tagged(VIRTUAL_IP_TAG));
            addresses.claimed.extend(tagged("virtual"));
            let proxy = || quorate_json::value(instance.proxy.json()).unwrap_or_default();
            if is_dialed_directly || Proxy::from_api(&proxy()).transparent_proxy.dialed_directly {
                addresses
                    .direct
                    .extend(location(node, instance, false).and_then(|(host, _)| host.parse::<IpAddr>().ok()));
            }
        }
        addresses
    }
}
