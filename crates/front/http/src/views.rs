//! The contents of the state as the API shows them.

use std::borrow::Cow;

use quorate_api as api;
use quorate_base::duration::GoDuration;
use quorate_mesh::parts;
use quorate_mesh::services::or_null;
pub(crate) use quorate_mesh::services::{agent_service, catalog_service, node_service as service};
use quorate_protocol::Instance;
use quorate_state as state;

use crate::encode;

/// An instance with its node and the checks of both.
pub(crate) fn health_entry<'a>(instance: &'a Instance, datacenter: &'a str) -> api::HealthEntry<'a> {
    api::HealthEntry {
        node: node(&instance.node, datacenter),
        service: service(&instance.service),
        checks: instance.checks.iter().map(|it| check(it)).collect(),
    }
}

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
        behavior: <&str>::from(session.behavior).into(),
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
