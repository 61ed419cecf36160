//! Which entry each record becomes.

use quorate_state::{Key, KeyEntry, Node, Record, Stamp, State};
use serde_json::{Value as Json, json};

use super::autopilot::autopilot_fields;
use super::catalog::{check_fields, node_fields, service_fields};
use super::coordinate::coordinate_fields;
use super::key::write_key_fields;
use super::session::session_fields;
use super::virtual_ip;
use crate::json::put;
use crate::kind::Kind;
use crate::{acl, config, documents, prepared, service_ca};

/// Appends the entry for a record, if Consul's state has such a thing.
pub(crate) fn write(out: &mut Vec<u8>, record: &Record, state: &State, datacenter: &str) {
    match record {
        Record::Key(key, entry) => write_key(out, key, entry),
        Record::Tombstone(key, index) => {
            let entry = KeyEntry { stamp: Stamp { created: 0, modified: *index }, ..KeyEntry::default() };
            out.push(Kind::TOMBSTONE.number());
            write_key_fields(out, key, &entry);
        }
        Record::Node(node) => write_registration(out, node, datacenter, None),
        Record::Service(service) => {
            if let Some(node) = state.node(&service.node) {
                write_registration(out, node, datacenter, Some(("Service", service_fields(service))));
            }
        }
        Record::Check(check) => {
            if let Some(node) = state.node(&check.node) {
                write_registration(out, node, datacenter, Some(("Check", check_fields(check))));
            }
        }
        Record::Session(session) => {
            out.push(Kind::SESSION.number());
            put(out, &session_fields(session));
        }
        // Consul has a list there, because its log entries have one.
        Record::Coordinate(coordinate) => {
            out.push(Kind::COORDINATES.number());
            put(out, &json!([coordinate_fields(coordinate)]));
        }
        Record::Autopilot(autopilot) => {
            out.push(Kind::AUTOPILOT.number());
            put(out, &autopilot_fields(autopilot));
        }
        Record::Query(query) => {
            out.push(Kind::QUERY.number());
            put(out, &prepared::fields(query));
        }
        Record::Acl(entry) => acl::write(out, entry),
        Record::AclBootstrap(index) => acl::write_bootstrap(out, *index),
        Record::Document(key, content) => documents::write(out, key, content, state.documents_changed()),
        Record::ServiceCa(ca) => service_ca::write(out, ca, state.index()),
        Record::Config(entry) => config::write(out, entry),
        Record::VirtualIp(entry) => virtual_ip::write(out, entry),
        Record::LastVirtualIp(offset) => virtual_ip::write_counter(out, *offset),
        Record::Header(_) if state.config_bytes() > 0 => config::write_intention_format(out),
        Record::Header(_)
        | Record::DocumentsChanged(_)
        | Record::LockDelay(..)
        | Record::Mark(..)
        | Record::Staging(..)
        | Record::Staged(_)
        | Record::Federation(_)
        | Record::Migration(_)
        | Record::History(_)
        | Record::Roster(_)
        | Record::Ca(_) => {}
    }
}

/// There are many keys, so they are written without a detour through JSON.
fn write_key(out: &mut Vec<u8>, key: &Key, entry: &KeyEntry) {
    out.push(Kind::KEY.number());
    write_key_fields(out, key, entry);
}

/// Writes a node, alone or with one of its services or checks.
fn write_registration(out: &mut Vec<u8>, node: &Node, datacenter: &str, part: Option<(&str, Json)>) {
    let mut fields = node_fields(node, datacenter);
    if let Some((name, part)) = part {
        fields[name] = part;
    }
    out.push(Kind::REGISTRATION.number());
    put(out, &fields);
}
