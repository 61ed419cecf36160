//! Which entry each record becomes.

use quorate_state::{KeyEntry, Node, Record, Stamp, State};
use serde_json::{Value as Json, json};

use super::key::write_key;
use super::virtual_ip;
use crate::json::put;
use crate::kind::Kind;
use crate::tables::node_fields;
use crate::wire::Wire as _;
use crate::{acl, config, documents, service_ca};

/// Appends the entry for a record, if Consul's state has such a thing.
pub(crate) fn write(out: &mut Vec<u8>, record: &Record, state: &State, datacenter: &str) {
    match record {
        Record::Key(key, entry) => write_key(out, Kind::KEY, key, entry),
        Record::Tombstone(key, index) => {
            let entry = KeyEntry { stamp: Stamp { created: 0, modified: *index }, ..KeyEntry::default() };
            write_key(out, Kind::TOMBSTONE, key, &entry);
        }
        Record::Node(node) => write_registration(out, node, datacenter, None),
        Record::Service(service) => {
            if let Some(node) = state.node(&service.node) {
                write_registration(out, node, datacenter, Some(("Service", service.write())));
            }
        }
        Record::Check(check) => {
            if let Some(node) = state.node(&check.node) {
                write_registration(out, node, datacenter, Some(("Check", check.write())));
            }
        }
        Record::Session(session) => put_entry(out, Kind::SESSION, &session.write()),
        // Consul has a list there, because its log entries have one.
        Record::Coordinate(coordinate) => put_entry(out, Kind::COORDINATES, &json!([coordinate.write()])),
        Record::Autopilot(autopilot) => put_entry(out, Kind::AUTOPILOT, &autopilot.write()),
        Record::Query(query) => put_entry(out, Kind::QUERY, &query.write()),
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
        | Record::Kept(_)
        | Record::Tokens(_)
        | Record::Federation(_)
        | Record::Migration(_)
        | Record::History(_)
        | Record::Roster(_)
        | Record::Ca(_) => {}
    }
}

fn put_entry(out: &mut Vec<u8>, kind: Kind, value: &Json) {
    out.push(kind.number());
    put(out, value);
}

/// Writes a node, alone or with one of its services or checks.
fn write_registration(out: &mut Vec<u8>, node: &Node, datacenter: &str, part: Option<(&str, Json)>) {
    let mut fields = node_fields(node, datacenter);
    if let Some((name, part)) = part {
        fields[name] = part;
    }
    put_entry(out, Kind::REGISTRATION, &fields);
}
