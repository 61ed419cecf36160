//! What the configuration of a proxy depends on.

use std::net::SocketAddr;
use std::sync::Arc;

use quorate_protocol::{ConfigQuery, Instance};
use quorate_state::{CheckStatus, Reach, Secret};
use serde_json::Value;

use crate::resources::Version;

/// Envoy's weights are from 1 to this.
const WEIGHT_MAX: i64 = 128;

/// Something that can be read from the cluster, and may change.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Input {
    Roots,
    /// The certificate of a service.
    Leaf(String),
    /// The config entry `mesh`.
    Mesh,
    Config(ConfigQuery),
    Instances {
        reach: Reach,
        datacenter: String,
        service: String,
        filter: String,
    },
    /// What a prepared query finds in the mesh.
    Prepared {
        datacenter: String,
        name: String,
    },
    /// The names of a datacenter's mesh gateways.
    Gateways(String),
}

/// What an input says.
#[derive(Debug, PartialEq)]
pub(crate) enum Data {
    Roots { cluster_id: String, pem: String },
    Leaf { chain: String, key: Secret },
    Json(Value),
    Instances(Instances),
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
    pub(crate) weight: i64,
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

fn endpoint(Instance { node, service, checks }: &Instance, is_remote: bool) -> Option<Endpoint> {
    let (host, port) = match service.tagged_addresses.get("wan").filter(|_| is_remote) {
        Some(wan) => (&wan.address, if wan.port == 0 { service.port } else { wan.port }),
        None if !service.address.is_empty() => (&service.address, service.port),
        None => (node.tagged_addresses.get("wan").filter(|_| is_remote).unwrap_or(&node.address), service.port),
    };
    let address = SocketAddr::new(host.parse().ok()?, u16::try_from(port).ok().filter(|port| *port > 0)?);
    let status = checks.iter().map(|check| check.status).max().unwrap_or(CheckStatus::Passing);
    let weight = if status == CheckStatus::Warning { service.weights.warning } else { service.weights.passing };
    let status = if weight < 1 { CheckStatus::Critical } else { status };
    Some(Endpoint { address, status, weight: weight.clamp(1, WEIGHT_MAX) })
}
