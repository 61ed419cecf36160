//! The fields of Consul's structs for the catalog, sessions, prepared queries and the servers. Those of ACLs and of the CA
//! are in `acl` and `service_ca`.

use quorate_base::Coordinate;
use quorate_base::coordinate::DIMENSIONS;
use quorate_base::duration::GoDuration;
use quorate_base::msgpack::Value;
use quorate_state::{
    Autopilot, Check, CheckStatus, Failover, FailoverTarget, Index, Node, NodeCoordinate, PreparedQuery, QueryTemplate,
    Selector, Service, ServiceAddress, ServiceCheckReference, Session, SessionBehavior, SessionId, Stamp, Weights,
    parse_id,
};
use serde_json::{Map, Value as Json, json};
use uuid::Uuid;

use crate::json::field;
use crate::part;
use crate::wire::{Struct, Wire, never, nil_if_empty, tables, wire};

/// Stands in for an invalid id until [`read_session`] has refused it.
const NO_SESSION: SessionId = SessionId::new(Uuid::max()).expect("it is not nil");

tables! {
    Stamp {
        "CreateIndex" => created;
        "ModifyIndex" => modified;
    }

    Node {
        "ID" => id;
        "Node" => name;
        "Address" => address;
        "TaggedAddresses" => tagged_addresses, write nil_if_empty;
        // The first name is that in registrations.
        "NodeMeta" => meta, write nil_if_empty;
        "Meta" => meta, write never;
        "Locality" => locality;
        ..stamp;
    }

    // It doesn't name its node.
    Service {
        "Kind" => kind;
        "ID" => id;
        "Service" => name;
        "Tags" => tags;
        "Address" => address;
        "TaggedAddresses" => tagged_addresses;
        "Meta" => meta, write nil_if_empty;
        "Port" => port;
        "SocketPath" => socket_path;
        "Weights" => weights;
        "EnableTagOverride" => enable_tag_override;
        "Proxy" => proxy, read part::read_proxy;
        "Connect" => connect, read part::read_connect, write part::write_connect;
        "Ports" => ports;
        "Locality" => locality;
        "AI" => ai;
        ..stamp;
    }

    ServiceAddress {
        "Address" => address;
        "Port" => port;
    }

    Weights from (Self { passing: 0, warning: 0 }) {
        "Passing" => passing;
        "Warning" => warning;
    }

    Check {
        "Node" => node;
        "CheckID" => id;
        "Name" => name;
        "Status" => status;
        "Notes" => notes;
        "Output" => output;
        "ServiceID" => service_id;
        "ServiceName" => service_name;
        "ServiceTags" => service_tags;
        "Type" => kind;
        "Interval" => interval;
        "Timeout" => timeout;
        "ExposedPort" => exposed_port;
        "Definition" => definition, read part::read_definition, write part::write_definition;
        ..stamp;
    }

    Session from (Self::new(NO_SESSION)) {
        "ID" => id, read |it| session_id(it).unwrap_or(NO_SESSION), write write_session_id;
        "Name" => name;
        "Node" => node;
        "LockDelay" => lock_delay_ns;
        "Behavior" => behavior;
        "TTL" => ttl;
        "NodeChecks" => node_checks;
        "ServiceChecks" => service_checks;
        "Checks" => checks;
        ..stamp;
    }

    ServiceCheckReference from (Self { id: String::new(), namespace: String::new() }) {
        "ID" => id;
        "Namespace" => namespace;
    }

    PreparedQuery {
        "ID" => id;
        "Name" => name;
        "Session" => session;
        "Token" => token;
        "Template" => template;
        "Service" => selector;
        "DNS" => dns_ttl, read |it| field(it, "TTL").text(), write write_dns;
        ..stamp;
    }

    QueryTemplate {
        "Type" => kind;
        "Regexp" => regexp;
        "RemoveEmptyTags" => remove_empty_tags;
    }

    Selector {
        "Service" => service;
        "Failover" => failover;
        "OnlyPassing" => only_passing;
        "IgnoreCheckIDs" => ignored_checks;
        "Near" => near;
        "Tags" => tags;
        "NodeMeta" => node_meta;
        "ServiceMeta" => service_meta;
        "Connect" => only_mesh;
        // It was renamed after Consul 1.13.
        "PeerName" => peer;
        "Peer" => peer;
    }

    Failover {
        "NearestN" => nearest;
        "Datacenters" => datacenters;
        "Targets" => targets;
    }

    FailoverTarget {
        "PeerName" => peer;
        "Peer" => peer;
        "Datacenter" => datacenter;
        "Partition" => partition;
        "Namespace" => namespace;
    }

    NodeCoordinate {
        "Node" => node;
        "Segment" => segment;
        "Coord" => coordinate;
    }

    Coordinate {
        "Vec" => position, read |it| Vec::read(it).try_into().unwrap_or_default(), write write_position;
        "Error" => error;
        "Adjustment" => adjustment;
        "Height" => height;
    }

    Autopilot {
        "CleanupDeadServers" => cleanup_dead_servers;
        "LastContactThreshold" => last_contact_threshold_ns;
        "MaxTrailingLogs" => max_trailing_logs;
        "MinQuorum" => min_quorum;
        "ServerStabilizationTime" => server_stabilization_time_ns;
        "RedundancyZoneTag" => redundancy_zone_tag;
        "DisableUpgradeMigration" => disable_upgrade_migration;
        "UpgradeVersionTag" => upgrade_version_tag;
        ..stamp;
    }
}

wire! { it;
    CheckStatus => Self::from_word(&it.text()).unwrap_or_default(), it.as_str().into();
    SessionBehavior => if it.bytes() == b"delete" { Self::Delete } else { Self::Release }, <&str>::from(*it).into();
    Option<SessionId> => SessionId::new(Uuid::read(it)), it.as_ref().map_or(Json::Null, write_session_id);
}

fn write_session_id(id: &SessionId) -> Json {
    id.get().write()
}

fn write_dns(ttl: &str) -> Json {
    json!({"TTL": ttl})
}

fn write_position(position: &[f64]) -> Json {
    position.into()
}

/// The fields of a node, as in a registration.
pub fn node_fields(node: &Node, datacenter: &str) -> Json {
    let mut fields = node.write();
    fields["Datacenter"] = datacenter.into();
    fields
}

pub fn session_id(value: &Value<'_>) -> Option<SessionId> {
    SessionId::new(Uuid::try_parse_ascii(value.bytes()).ok()?)
}

/// Reads a session; `None` if it has no id.
pub fn read_session(entry: &Value<'_>) -> Option<Session> {
    session_id(field(entry, "ID"))?;
    let session = Session::read(entry);
    Some(Session { ttl_ms: GoDuration::parse(&session.ttl).map_or(0, GoDuration::as_ms), ..session })
}

/// Reads a prepared query; `None` if it has no id.
pub fn read_query(entry: &Value<'_>) -> Option<PreparedQuery> {
    parse_id(&field(entry, "ID").text()).map(|_| PreparedQuery::read(entry))
}

/// Reads the coordinate of a node; `None` if its space is a different one. Consul doesn't say when it last changed.
pub fn read_coordinate(item: &Value<'_>, modified: Index) -> Option<NodeCoordinate> {
    let dimensions = field(field(item, "Coord"), "Vec").items().len();
    (dimensions == DIMENSIONS).then(|| NodeCoordinate { modified, ..NodeCoordinate::read(item) })
}
