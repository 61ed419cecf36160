//! An agent's own catalog entries: its node and, on a server, the `consul` service and the liveness check. The leader
//! registers the last two.

use quorate_state::{
    Check, CheckStatus, MEMBERSHIP_CHECK, Node, Registration, SERVER_SERVICE, Service, VERSION_META, Weights,
};
use uuid::Uuid;

use quorate_config::Settings;
use quorate_config::version;

/// A metadata key that every node has in Consul. The empty segment is the only one.
const SEGMENT: &str = "consul-network-segment";

pub(super) fn of_agent(settings: &Settings, id: Uuid) -> Registration {
    let name = settings.node.name.clone();
    let mut meta = settings.node.meta.clone();
    meta.insert(SEGMENT.to_owned(), String::new());
    meta.insert(VERSION_META.to_owned(), version::CONSUL_API.to_owned());
    Registration {
        node: Node {
            id: id.to_string(),
            name: name.clone(),
            address: settings.addresses.advertise.to_string(),
            tagged_addresses: settings.addresses.tagged(),
            meta,
            ..Node::default()
        },
        skip_node_update: false,
        service: settings.cluster.is_server.then(|| server_service(settings, name.clone())),
        checks: vec![Check {
            node: name,
            id: MEMBERSHIP_CHECK.to_owned(),
            name: "Serf Health Status".to_owned(),
            status: CheckStatus::Passing,
            output: "Agent alive and reachable".to_owned(),
            ..Check::default()
        }],
    }
}

/// The service under which clients find the servers. Its metadata has what Consul's clients look for.
fn server_service(settings: &Settings, node: String) -> Service {
    let is_read_replica = if settings.cluster.is_read_replica { "true" } else { "false" };
    let meta = [
        ("non_voter", is_read_replica),
        ("raft_version", "3"),
        ("read_replica", is_read_replica),
        ("serf_protocol_current", "2"),
        ("serf_protocol_max", "5"),
        ("serf_protocol_min", "1"),
        ("version", version::CONSUL_API),
    ];
    Service {
        node,
        id: SERVER_SERVICE.to_owned(),
        name: SERVER_SERVICE.to_owned(),
        meta: meta.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
        port: i64::from(settings.addresses.nodes.port()),
        weights: Weights::default(),
        ..Service::default()
    }
}
