//! Converts between prepared queries and their entries in `state.bin`.

use quorate_base::msgpack::Value;
use quorate_state::{Failover, FailoverTarget, PreparedQuery, QueryTemplate, Secret, Selector, SessionId, parse_id};
use serde_json::{Value as Json, json};

use crate::json::{field, given, stamp, text_map};

/// The fields of a query's entry.
pub fn fields(query: &PreparedQuery) -> Json {
    let PreparedQuery { template, selector, .. } = query;
    let Failover { nearest, datacenters, targets } = &selector.failover;
    let targets = targets.as_ref().map(|targets| targets.iter().map(target_fields).collect::<Vec<_>>());
    json!({
        "ID": query.id.to_string(),
        "Name": query.name,
        "Session": query.session.map(|session| session.to_string()),
        "Token": query.token.exposed,
        "Template": {"Type": template.kind, "Regexp": template.regexp, "RemoveEmptyTags": template.remove_empty_tags},
        "Service": {
            "Service": selector.service,
            "Failover": {"NearestN": nearest, "Datacenters": datacenters, "Targets": targets},
            "OnlyPassing": selector.only_passing,
            "IgnoreCheckIDs": selector.ignored_checks,
            "Near": selector.near,
            "Tags": selector.tags,
            "NodeMeta": selector.node_meta,
            "ServiceMeta": selector.service_meta,
            "Connect": selector.only_mesh,
            "PeerName": selector.peer,
            "Peer": selector.peer,
        },
        "DNS": {"TTL": query.dns_ttl},
        "CreateIndex": query.stamp.created,
        "ModifyIndex": query.stamp.modified,
    })
}

fn target_fields(target: &FailoverTarget) -> Json {
    let FailoverTarget { peer, datacenter, partition, namespace } = target;
    json!({"PeerName": peer, "Peer": peer, "Datacenter": datacenter, "Partition": partition, "Namespace": namespace})
}

/// Reads a query; `None` if it has no id.
pub fn read(entry: &Value<'_>) -> Option<PreparedQuery> {
    let template = field(entry, "Template");
    Some(PreparedQuery {
        id: parse_id(&field(entry, "ID").text())?,
        name: field(entry, "Name").text(),
        session: parse_id(&field(entry, "Session").text()).and_then(SessionId::new),
        token: Secret { exposed: field(entry, "Token").text() },
        template: QueryTemplate {
            kind: field(template, "Type").text(),
            regexp: field(template, "Regexp").text(),
            remove_empty_tags: field(template, "RemoveEmptyTags").is_true(),
        },
        selector: read_selector(field(entry, "Service")),
        dns_ttl: field(field(entry, "DNS"), "TTL").text(),
        stamp: stamp(entry),
    })
}

fn read_selector(value: &Value<'_>) -> Selector {
    let failover = field(value, "Failover");
    Selector {
        service: field(value, "Service").text(),
        failover: Failover {
            nearest: field(failover, "NearestN").signed(),
            datacenters: given(failover, "Datacenters").map(Value::texts),
            targets: given(failover, "Targets").map(|targets| targets.items().iter().map(read_target).collect()),
        },
        only_passing: field(value, "OnlyPassing").is_true(),
        ignored_checks: given(value, "IgnoreCheckIDs").map(Value::texts),
        near: field(value, "Near").text(),
        tags: given(value, "Tags").map(Value::texts),
        node_meta: given(value, "NodeMeta").map(text_map),
        service_meta: given(value, "ServiceMeta").map(text_map),
        only_mesh: field(value, "Connect").is_true(),
        peer: read_peer(value),
    }
}

fn read_target(value: &Value<'_>) -> FailoverTarget {
    let [datacenter, partition, namespace] =
        ["Datacenter", "Partition", "Namespace"].map(|name| field(value, name).text());
    FailoverTarget { peer: read_peer(value), datacenter, partition, namespace }
}

/// The field was renamed after Consul 1.13.
fn read_peer(value: &Value<'_>) -> String {
    given(value, "PeerName").unwrap_or_else(|| field(value, "Peer")).text()
}
