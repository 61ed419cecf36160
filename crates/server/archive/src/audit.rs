//! Finds the fields of an archive that a restore drops, by writing back what was read. No list of them is needed, so
//! this also works for releases of Consul that don't exist yet.

use std::collections::BTreeSet;

use quorate_base::msgpack::Value;
use quorate_state::{AclEntry, Record, State};

use crate::entry;
use crate::json::{field, given, put};
use crate::kind::Kind;
use crate::tables::node_fields;
use crate::wire::Wire as _;

/// The most fields that are reported. The archive chooses their names.
const FIELDS_MAX: usize = 100;

/// Fields that are derived from others, or that have one possible value in an entry that is restored.
const DERIVED: [&str; 8] =
    ["CreateIndex", "ModifyIndex", "RaftIndex", "Hash", "Datacenter", "Namespace", "Partition", "EnterpriseMeta"];

/// Other such fields, by their paths. Links go by id, and templates by name. Consul repeats a node with each of its
/// services and checks. A token whose permissions depend on its type is left out whole.
const DERIVED_PATHS: [&str; 8] = [
    "ACLRole.TemplatedPolicies.TemplateID",
    "ACLToken.TemplatedPolicies.TemplateID",
    "ACLToken.Policies.Name",
    "ACLToken.Roles.Name",
    "ACLToken.Type",
    "ACLRole.Policies.Name",
    "Node.Service",
    "Node.Check",
];

/// The path of a field that is set in a token, policy, role or config entry of a reply, and is missing from its record.
pub fn dropped_field(original: &Value<'_>, record: &Record) -> Option<String> {
    let mut audit = Audit::default();
    let written = audit.written(record);
    let written = Value::read(&written).unwrap_or(Value::Nil);
    match record {
        Record::Config(config) => audit.compare(&config.kind, &unwrapped(original), &config_entry(&written)),
        Record::Acl(AclEntry::Token(_)) => audit.compare(Kind::TOKEN.name(), original, &written),
        Record::Acl(AclEntry::Policy(_)) => audit.compare(Kind::POLICY.name(), original, &written),
        Record::Acl(AclEntry::Role(_)) => audit.compare(Kind::ROLE.name(), original, &written),
        _ => {}
    }
    audit.dropped.pop_first()
}

/// Compares entries with their records.
#[derive(Default)]
pub(crate) struct Audit {
    /// The paths of fields that were set in an entry, and are missing from its record.
    pub(crate) dropped: BTreeSet<String>,
    /// Only registrations need the state to be written, and they are written here without it.
    empty: State,
}

impl Audit {
    /// Looks at an entry, and at the records that it has become.
    pub(crate) fn add(&mut self, kind: Kind, entry: &Value<'_>, records: &[Record]) {
        for record in records {
            let (name, original, fields) = match record {
                Record::Node(node) => ("Node", entry, node_fields(node, "")),
                Record::Service(service) => ("Service", field(entry, "Service"), service.write()),
                Record::Check(check) => ("Check", field(entry, "Check"), check.write()),
                Record::Key(..)
                | Record::Session(_)
                | Record::Autopilot(_)
                | Record::Query(_)
                | Record::Acl(_)
                | Record::Config(_) => return self.add_whole(kind, entry, record),
                _ => continue,
            };
            let mut written = Vec::new();
            put(&mut written, &fields);
            let written = Value::read(&written).unwrap_or(Value::Nil);
            self.compare(name, original, &written);
            // Consul takes any word, and Quorate has three.
            if given(original, "Status").is_some_and(|status| is_set(status) && status != field(&written, "Status")) {
                self.dropped.insert(format!("{name}.Status"));
            }
        }
    }

    fn add_whole(&mut self, kind: Kind, entry: &Value<'_>, record: &Record) {
        let written = self.written(record);
        let written = Value::read(&written).unwrap_or(Value::Nil);
        match record {
            Record::Config(config) => self.compare(&config.kind, &config_entry(entry), &config_entry(&written)),
            _ => self.compare(kind.name(), entry, &written),
        }
    }

    /// A record as an archive has it, without the byte for its kind.
    fn written(&self, record: &Record) -> Vec<u8> {
        let mut written = Vec::new();
        entry::write(&mut written, record, &self.empty, "");
        written.get(1..).unwrap_or_default().to_vec()
    }

    fn compare(&mut self, path: &str, original: &Value<'_>, written: &Value<'_>) {
        match original {
            Value::Map(_) => {
                for (name, value) in original.fields().filter(|(_, value)| is_set(value)) {
                    let name = String::from_utf8_lossy(name);
                    let kept = given(written, &name);
                    if DERIVED.contains(&&*name) || kept == Some(value) {
                        continue;
                    }
                    self.compare_field(format!("{path}.{name}"), value, kept);
                }
            }
            Value::List(items) => {
                items.iter().zip(written.items()).for_each(|(item, written)| self.compare(path, item, written));
            }
            _ => {}
        }
    }

    fn compare_field(&mut self, path: String, original: &Value<'_>, kept: Option<&Value<'_>>) {
        match (original, kept) {
            _ if DERIVED_PATHS.contains(&&*path) => {}
            (Value::Map(_), _) | (_, Some(_)) => self.compare(&path, original, kept.unwrap_or(&Value::Nil)),
            (_, None) if self.dropped.len() < FIELDS_MAX => drop(self.dropped.insert(path)),
            (_, None) => {}
        }
    }
}

/// A config entry is stored as bytes that hold its kind and a request.
fn config_entry<'a>(stored: &Value<'a>) -> Value<'a> {
    let mut rest = stored.bytes();
    let request = Value::take(&mut rest).and_then(|_| Value::take(&mut rest)).unwrap_or(Value::Nil);
    unwrapped(field(&request, "Entry"))
}

/// `proxy-defaults` is wrapped in bytes.
fn unwrapped<'a>(entry: &Value<'a>) -> Value<'a> {
    match entry {
        Value::Bytes(wrapped) => Value::read(wrapped).unwrap_or(Value::Nil),
        entry => entry.clone(),
    }
}

/// Whether it differs from Go's zero value.
pub fn is_set(value: &Value<'_>) -> bool {
    match value {
        Value::Nil => false,
        Value::Bool(flag) => *flag,
        Value::Unsigned(_) | Value::Signed(_) | Value::Float(_) => value.float() != 0.0,
        Value::Bytes(bytes) => !bytes.is_empty(),
        Value::List(items) => !items.is_empty(),
        Value::Map(pairs) => pairs.iter().any(|(_, value)| is_set(value)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::entry::EntryReader;

    fn dropped(kind: Kind, entry: &serde_json::Value) -> Vec<String> {
        let mut bytes = Vec::new();
        put(&mut bytes, entry);
        let entry = Value::read(&bytes).unwrap();
        let mut records = Vec::new();
        EntryReader::default().read(kind, &entry, bytes.len(), &mut records).unwrap();
        let mut audit = Audit::default();
        audit.add(kind, &entry, &records);
        Vec::from_iter(audit.dropped)
    }

    #[test]
    fn unknown_fields_are_reported_unless_they_are_empty() {
        let service = json!({"Service": "web", "Meta": {"a": "b"}, "Zone": {"Name": "a", "Rack": 0}, "Empty": []});
        let registration = json!({"Node": "a", "Owner": "me", "Service": service, "Partition": "default"});
        assert_eq!(dropped(Kind::REGISTRATION, &registration), ["Node.Owner", "Service.Zone.Name"]);
        assert_eq!(dropped(Kind::KEY, &json!({"Key": "a", "Value": "b", "Expires": 1})), ["KVS.Expires"]);
    }

    #[test]
    fn a_status_that_only_consul_has_is_reported() {
        let lost =
            |status| dropped(Kind::REGISTRATION, &json!({"Node": "a", "Check": {"CheckID": "c", "Status": status}}));
        assert_eq!([lost("unknown"), lost("warning")], [vec!["Check.Status"], vec![]]);
    }

    #[test]
    fn unknown_fields_of_a_reply_are_found() {
        let found = |networks: &[&str]| {
            let template = json!({"TemplateName": "builtin/dns", "TemplateID": "derived"});
            let id = "00000000-0000-0000-0000-000000000007";
            let mut bytes = Vec::new();
            put(&mut bytes, &json!({"ID": id, "Name": "r", "TemplatedPolicies": [template], "Networks": networks}));
            let entry = Value::read(&bytes).unwrap();
            dropped_field(&entry, &Record::Acl(AclEntry::Role(crate::acl::read_role(&entry).unwrap().into())))
        };
        assert_eq!([found(&[]), found(&["10.0.0.0/8"])], [None, Some("ACLRole.Networks".to_owned())]);
    }
}
