//! Answers of Consul 1.13.9, recorded in `tests/answers`. Each type decodes them and encodes the same bytes again.

use quorate_api::*;
use serde::Serialize;
use serde::de::DeserializeOwned;

fn written_back<T: Serialize + DeserializeOwned>(name: &str) {
    let path = format!("{}/tests/answers/{name}.json", env!("CARGO_MANIFEST_DIR"));
    // Go escapes these in every string, which means the same.
    let recorded =
        std::fs::read_to_string(path).unwrap().replace("\\u003c", "<").replace("\\u003e", ">").replace("\\u0026", "&");
    let value: T = quorate_json::from_str(&recorded).unwrap_or_else(|error| panic!("{name}: {error}"));
    assert_eq!(serde_json::to_string(&value).unwrap(), recorded, "{name}");
}

#[test]
fn keys() {
    written_back::<Vec<KvPair<'static>>>("kv");
}

#[test]
fn transactions() {
    written_back::<TxnResponse<'static>>("txn");
    written_back::<TxnResponse<'static>>("txn-error");
    written_back::<TxnReadResponse<'static>>("txn-read");
}

#[test]
fn catalog() {
    written_back::<Vec<Node<'static>>>("catalog-nodes");
    written_back::<Vec<CatalogService<'static>>>("catalog-service");
    written_back::<Vec<CatalogService<'static>>>("catalog-service-plain");
    written_back::<Vec<CatalogService<'static>>>("catalog-service-proxy");
    written_back::<NodeServices<'static>>("catalog-node");
    written_back::<NodeServiceList<'static>>("catalog-node-services");
}

#[test]
fn health() {
    written_back::<Vec<HealthEntry<'static>>>("health-service");
    written_back::<Vec<HealthEntry<'static>>>("health-service-plain");
    written_back::<Vec<HealthCheck<'static>>>("health-node");
}

#[test]
fn the_rest() {
    written_back::<Vec<Session<'static>>>("session-list");
    written_back::<Vec<UserEvent<'static>>>("event-list");
    written_back::<RaftConfiguration<'static>>("raft-configuration");
    written_back::<AutopilotConfiguration<'static>>("autopilot-configuration");
    written_back::<AutopilotHealth<'static>>("autopilot-health");
    written_back::<AutopilotState<'static>>("autopilot-state");
    written_back::<Vec<Keyring<'static>>>("keyring");
    written_back::<Vec<Member<'static>>>("agent-members");
}

/// Numbers can be written in several ways, so these are only read.
#[test]
fn coordinates() {
    let read = |name: &str| std::fs::read(format!("{}/tests/answers/{name}.json", env!("CARGO_MANIFEST_DIR"))).unwrap();
    let nodes: Vec<NodeCoordinate<'static>> = quorate_json::from_slice(&read("coordinate-nodes")).unwrap();
    let position = vec![0.001, -2e-9, 0.0, 0.0, 0.0, 0.0, 0.0, 0.0];
    let expected = Coordinate { position, error: 0.25, adjustment: 0.5, height: 1e-5 };
    assert_eq!((&*nodes[0].node, &*nodes[1].segment, &nodes[0].coordinate), ("shelf", "alpha", &expected));
    assert_eq!(expected.to_base().map(Coordinate::from), Some(expected));
    let datacenters: Vec<DatacenterCoordinates<'static>> =
        quorate_json::from_slice(&read("coordinate-datacenters")).unwrap();
    let own = NodeCoordinate { node: "shelf".into(), ..NodeCoordinate::default() };
    assert_eq!((&*datacenters[0].area_id, &datacenters[0].coordinates[..]), ("wan", &[own][..]));
}
