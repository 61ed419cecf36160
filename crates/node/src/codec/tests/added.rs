//! What formats after the first have added: a value of each new variant, with no field left at its default. The
//! fixtures contain these. Nothing here ever changes either.

use std::sync::Arc;

use quorate_base::Coordinate;
use quorate_state::{
    Autopilot, Failover, FailoverTarget, Format, Header, NodeCoordinate, Operation, PreparedQuery, QueryTemplate,
    Record, Secret, Selector, SessionId, Stamp, Topic,
};
use uuid::Uuid;

pub(crate) fn coordinate() -> NodeCoordinate {
    let position = [0.001, -0.002, 0.003, 0.004, 0.005, 0.006, 0.007, 8e-9];
    NodeCoordinate {
        node: "Node-1".into(),
        segment: "alpha".into(),
        coordinate: Coordinate { position, error: 0.25, adjustment: -0.0005, height: 0.0001 },
        modified: 300,
    }
}

pub(crate) fn autopilot() -> Autopilot {
    Autopilot {
        cleanup_dead_servers: false,
        last_contact_threshold_ns: 1_500_000_000,
        max_trailing_logs: 300,
        min_quorum: 3,
        server_stabilization_time_ns: -1,
        redundancy_zone_tag: "zone".into(),
        disable_upgrade_migration: true,
        upgrade_version_tag: "release".into(),
        stamp: Stamp { created: 300, modified: u64::MAX },
    }
}

pub(crate) fn query() -> PreparedQuery {
    let list = |text: &str| Some(vec![text.to_owned()]);
    let map = |key: &str| Some([(key.to_owned(), "1".to_owned())].into());
    let [peer, datacenter, partition, namespace] = ["east", "dc3", "part", "space"].map(String::from);
    let targets = Some(vec![FailoverTarget { peer, datacenter, partition, namespace }]);
    PreparedQuery {
        id: Uuid::from_u128(7),
        name: "Geo-".into(),
        session: SessionId::new(Uuid::from_u128(8)),
        token: Secret { exposed: "sesame".into() },
        template: QueryTemplate { kind: "name_prefix_match".into(), regexp: "-(.*)".into(), remove_empty_tags: true },
        selector: Selector {
            service: "${match(1)}".into(),
            failover: Failover { nearest: 2, datacenters: list("dc2"), targets },
            only_passing: true,
            ignored_checks: list("disk"),
            near: "_agent".into(),
            tags: list("!old"),
            node_meta: map("rack"),
            service_meta: map("version"),
            only_mesh: true,
            peer: "west".into(),
        },
        dns_ttl: "10s".into(),
        stamp: Stamp { created: 300, modified: 301 },
    }
}

/// The operations introduced in this format, by name.
pub(crate) fn operations(since: Format) -> Vec<(&'static str, Operation)> {
    match since {
        2 => vec![("activate-format", Operation::ActivateFormat(2))],
        3 => vec![
            ("update-coordinates", Operation::UpdateCoordinates(vec![coordinate(), coordinate()])),
            ("set-autopilot", Operation::SetAutopilot(autopilot(), None)),
            ("set-autopilot-cas", Operation::SetAutopilot(autopilot(), Some(300))),
        ],
        4 => vec![
            ("query-create", Operation::QueryCreate(query().into())),
            ("query-update", Operation::QueryUpdate(query().into())),
            ("query-delete", Operation::QueryDelete(query().id)),
        ],
        _ => Vec::new(),
    }
}

/// The records introduced in this format, by name.
pub(crate) fn records(since: Format) -> Vec<(&'static str, Record)> {
    match since {
        2 => vec![("header-with-format", Record::Header(Header { index: 900, format: 2, ..Header::default() }))],
        3 => vec![
            ("coordinate", Record::Coordinate(Arc::new(coordinate()))),
            ("autopilot", Record::Autopilot(Arc::new(autopilot()))),
            ("mark-coordinates", Record::Mark(Topic::Coordinates, 4)),
            ("mark-node-coordinate", Record::Mark(Topic::node_coordinate("Node-1"), 4)),
            ("mark-autopilot", Record::Mark(Topic::Autopilot, 4)),
        ],
        4 => vec![("query", Record::Query(query().into())), ("mark-queries", Record::Mark(Topic::Queries, 4))],
        _ => Vec::new(),
    }
}
