//! The contents of the state as the API shows them.

use std::borrow::Cow;
use std::collections::BTreeMap;

use quorate_api as api;
use quorate_base::duration::GoDuration;
use quorate_mesh::parts;
use quorate_protocol::Instance;
use quorate_state as state;

use crate::encode;

/// A map that Consul shows as `null` if it is empty.
fn or_null(map: &BTreeMap<String, String>) -> Option<Cow<'_, BTreeMap<String, String>>> {
    (!map.is_empty()).then_some(Cow::Borrowed(map))
}

/// An instance with its node and the checks of both.
pub(crate) fn health_entry<'a>(instance: &'a Instance, datacenter: &'a str) -> api::HealthEntry<'a> {
    api::HealthEntry {
        node: node(&instance.node, datacenter),
        service: service(&instance.service),
        checks: instance.checks.iter().map(|it| check(it)).collect(),
    }
}

/// A key with its entry.
pub(crate) fn kv_pair<'a>(key: &'a [u8], entry: &'a state::KeyEntry, shown: state::ValueShown) -> api::KvPair<'a> {
    api::KvPair {
        lock_index: entry.lock_index,
        key: encode::text_of(key),
        flags: entry.flags,
        value: match shown {
            state::ValueShown::Yes => api::KvPair::value_of(&entry.value),
            state::ValueShown::No => None,
        },
        session: entry.session.map_or(Cow::Borrowed(""), |id| Cow::Owned(id.to_string())),
        create_index: entry.stamp.created,
        modify_index: entry.stamp.modified,
    }
}

/// A node.
pub(crate) fn node<'a>(node: &'a state::Node, datacenter: &'a str) -> api::Node<'a> {
    api::Node {
        id: (&*node.id).into(),
        node: (&*node.name).into(),
        address: (&*node.address).into(),
        datacenter: datacenter.into(),
        partition: "".into(),
        peer_name: "".into(),
        tagged_addresses: or_null(&node.tagged_addresses),
        meta: or_null(&node.meta),
        locality: parts::shown(&node.locality),
        create_index: node.stamp.created,
        modify_index: node.stamp.modified,
    }
}

pub(crate) fn address_map(
    addresses: &BTreeMap<String, state::ServiceAddress>,
) -> Option<Cow<'_, api::catalog::AddressMap>> {
    let copy = |(purpose, at): (&String, &state::ServiceAddress)| {
        (purpose.clone(), api::ServiceAddress { address: at.address.clone(), port: at.port })
    };
    (!addresses.is_empty()).then(|| Cow::Owned(addresses.iter().map(copy).collect()))
}

pub(crate) fn weights(weights: state::Weights) -> api::Weights {
    api::Weights { passing: weights.passing, warning: weights.warning }
}

/// An instance as its node lists it.
pub(crate) fn service(service: &state::Service) -> api::NodeService<'_> {
    api::NodeService {
        kind: (&*service.kind).into(),
        id: (&*service.id).into(),
        service: (&*service.name).into(),
        tags: Some((&*service.tags).into()),
        address: (&*service.address).into(),
        tagged_addresses: address_map(&service.tagged_addresses),
        meta: or_null(&service.meta),
        port: service.port,
        socket_path: (&*service.socket_path).into(),
        weights: Some(weights(service.weights)),
        enable_tag_override: service.enable_tag_override,
        proxy: parts::shown(&service.proxy),
        connect: parts::shown(&service.connect),
        ports: parts::shown(&service.ports),
        locality: parts::shown(&service.locality),
        ai: parts::shown(&service.ai),
        peer_name: "".into(),
        create_index: service.stamp.created,
        modify_index: service.stamp.modified,
    }
}

/// An instance together with its node.
pub(crate) fn catalog_service<'a>(
    node: &'a state::Node,
    service: &'a state::Service,
    datacenter: &'a str,
) -> api::CatalogService<'a> {
    api::CatalogService {
        id: (&*node.id).into(),
        // As its registration spelled it; the node may have been registered with a different spelling since.
        node: (&*service.node).into(),
        address: (&*node.address).into(),
        datacenter: datacenter.into(),
        tagged_addresses: or_null(&node.tagged_addresses),
        node_meta: or_null(&node.meta),
        service_kind: (&*service.kind).into(),
        service_id: (&*service.id).into(),
        service_name: (&*service.name).into(),
        service_tags: (&*service.tags).into(),
        service_address: (&*service.address).into(),
        service_tagged_addresses: address_map(&service.tagged_addresses),
        service_weights: weights(service.weights),
        service_meta: Cow::Borrowed(&service.meta),
        service_port: service.port,
        service_socket_path: (&*service.socket_path).into(),
        service_enable_tag_override: service.enable_tag_override,
        service_proxy: parts::shown(&service.proxy),
        service_connect: parts::shown(&service.connect),
        service_locality: parts::shown(&service.locality),
        peer_name: "".into(),
        create_index: service.stamp.created,
        modify_index: service.stamp.modified,
    }
}

/// A check.
pub(crate) fn check(check: &state::Check) -> api::HealthCheck<'_> {
    api::HealthCheck {
        node: (&*check.node).into(),
        check_id: (&*check.id).into(),
        name: (&*check.name).into(),
        status: check.status.as_str().into(),
        notes: (&*check.notes).into(),
        output: (&*check.output).into(),
        service_id: (&*check.service_id).into(),
        service_name: (&*check.service_name).into(),
        service_tags: Some((&*check.service_tags).into()),
        kind: (&*check.kind).into(),
        interval: (&*check.interval).into(),
        timeout: (&*check.timeout).into(),
        exposed_port: check.exposed_port,
        peer_name: "".into(),
        definition: parts::shown(&check.definition),
        create_index: check.stamp.created,
        modify_index: check.stamp.modified,
    }
}

/// A session. Its `service_checks` have a different type in the API.
pub(crate) fn session<'a>(session: &'a state::Session) -> api::Session<'a> {
    let service_check = |check: &state::ServiceCheckReference| api::ServiceCheck {
        id: check.id.clone(),
        namespace: check.namespace.clone(),
    };
    let service_checks = session.service_checks.as_ref().map(|checks| checks.iter().map(service_check).collect());
    api::Session {
        id: session.id.to_string().into(),
        name: (&*session.name).into(),
        node: (&*session.node).into(),
        lock_delay: session.lock_delay_ns,
        behavior: behavior_word(session.behavior).into(),
        ttl: (&*session.ttl).into(),
        node_checks: session.node_checks.as_deref().map(Cow::Borrowed),
        service_checks: service_checks.map(Cow::Owned),
        checks: (&*session.checks).into(),
        create_index: session.stamp.created,
        modify_index: session.stamp.modified,
    }
}

/// A node's network coordinate.
pub(crate) fn coordinate(of_node: &state::NodeCoordinate) -> api::NodeCoordinate<'_> {
    api::NodeCoordinate {
        node: (&*of_node.node).into(),
        segment: (&*of_node.segment).into(),
        coordinate: of_node.coordinate.into(),
    }
}

/// The autopilot configuration.
pub(crate) fn autopilot(autopilot: &state::Autopilot) -> api::AutopilotConfiguration<'_> {
    api::AutopilotConfiguration {
        cleanup_dead_servers: autopilot.cleanup_dead_servers,
        last_contact_threshold: GoDuration(autopilot.last_contact_threshold_ns),
        max_trailing_logs: autopilot.max_trailing_logs,
        min_quorum: autopilot.min_quorum,
        server_stabilization_time: GoDuration(autopilot.server_stabilization_time_ns),
        redundancy_zone_tag: (&*autopilot.redundancy_zone_tag).into(),
        disable_upgrade_migration: autopilot.disable_upgrade_migration,
        upgrade_version_tag: (&*autopilot.upgrade_version_tag).into(),
        create_index: autopilot.stamp.created,
        modify_index: autopilot.stamp.modified,
    }
}

/// The API's name for what happens to a session's keys.
pub(crate) fn behavior_word(behavior: state::SessionBehavior) -> &'static str {
    match behavior {
        state::SessionBehavior::Release => "release",
        state::SessionBehavior::Delete => "delete",
    }
}
