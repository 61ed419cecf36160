//! Compares a list that Consul answers now with the same list in a restored snapshot.

use std::collections::BTreeMap;

use quorate_json::is_blank;
use quorate_state::is_virtual_ip_tag;
use serde_json::Value;

/// The fields that tell the entries of a list apart, whichever of them they have.
const NAMES: [&str; 7] = ["Kind", "Key", "Node", "CheckID", "AccessorID", "ID", "Name"];

/// What the comparison of some lists has found.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Comparison {
    pub(super) same: usize,
    /// How many entries Consul has written or deleted since the snapshot.
    pub(super) changed: usize,
    /// These name entries and fields, but no values, which may be secret.
    pub(super) differences: Vec<String>,
}

impl Comparison {
    /// Adds a list. The snapshot was taken at `index`.
    pub(super) fn add(&mut self, consul: &[Value], restored: &[Value], index: u64) {
        let mut restored: BTreeMap<String, &Value> = restored.iter().map(|entry| (name(entry), entry)).collect();
        for entry in consul {
            let name = name(entry);
            match restored.remove(&name).map(|restored| difference(entry, restored, own_fields(entry, restored))) {
                _ if entry["ModifyIndex"].as_u64().or(entry["RaftIndex"]["ModifyIndex"].as_u64()) > Some(index) => {
                    self.changed += 1;
                }
                None => self.differences.push(format!("{name} is missing")),
                Some(Some(path)) => self.differences.push(format!("{name} differs in {path}")),
                Some(None) => self.same += 1,
            }
        }
        self.changed += restored.len();
    }
}

fn name(entry: &Value) -> String {
    let parts = NAMES.iter().filter_map(|field| entry[field].as_str().filter(|part| !part.is_empty()));
    parts.map(|part| format!("{part:?}")).collect::<Vec<_>>().join(" ")
}

/// The fields of an entry that may differ. Each program computes the hashes of ACL entries in its own way. And before 1.11,
/// Consul has no virtual IPs: the restore assigns them, which is a write to the instance.
fn own_fields(consul: &Value, restored: &Value) -> &'static [&'static str] {
    let virtual_ips = |entry: &Value| {
        let tags = entry["Service"]["TaggedAddresses"].as_object().into_iter().flat_map(|addresses| addresses.keys());
        tags.filter(|tag| is_virtual_ip_tag(tag)).count()
    };
    if virtual_ips(restored) > virtual_ips(consul) { &["ModifyIndex"] } else { &["Hash"] }
}

/// The path of the first value that did not arrive. Releases differ in which fields they add, and which empty ones they show.
fn difference(consul: &Value, restored: &Value, skipped: &[&str]) -> Option<String> {
    match (consul, restored) {
        (Value::Object(fields), _) => {
            let mut compared = fields.iter().filter(|(name, _)| !skipped.contains(&name.as_str()));
            compared.find_map(|(name, value)| Some(format!(".{name}{}", difference(value, &restored[name], skipped)?)))
        }
        (Value::Array(items), Value::Array(others)) if items.len() == others.len() => {
            items.iter().zip(others).find_map(|(item, other)| difference(item, other, skipped))
        }
        _ if consul == restored || (is_blank(consul) && is_blank(restored)) => None,
        // Consul shows times in its own zone.
        _ if time(consul).is_some() && time(consul) == time(restored) => None,
        _ => Some(String::new()),
    }
}

fn time(value: &Value) -> Option<jiff::Timestamp> {
    value.as_str()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_what_is_as_old_as_the_snapshot_must_have_arrived() {
        let key = |name: &str, value: Value, index: u64| json!({"Key": name, "Value": value, "ModifyIndex": index});
        let consul = [
            key("same", json!({"Tags": [], "At": "2020-01-01T01:00:00+01:00"}), 9),
            key("wrong", json!({"Tags": ["secret"]}), 9),
            key("lost", json!(1), 9),
            key("rewritten", json!(2), 10),
        ];
        let restored = [
            key("same", json!({"Added": 1, "At": "2020-01-01T00:00:00Z"}), 9),
            key("wrong", json!({}), 9),
            key("rewritten", json!(1), 3),
            key("deleted", json!(1), 3),
        ];
        let mut comparison = Comparison::default();
        comparison.add(&consul, &restored, 9);
        assert_eq!((comparison.same, comparison.changed), (1, 2));
        assert_eq!(comparison.differences, [r#""wrong" differs in .Value.Tags"#, r#""lost" is missing"#]);
    }

    #[test]
    fn a_new_virtual_ip_explains_only_a_new_index() {
        let instance = |port: u16, tag: &str, index: u64| {
            let service = json!({"Port": port, "TaggedAddresses": {tag: {}}, "ModifyIndex": index});
            [json!({"ID": "out", "ModifyIndex": index, "Service": service})]
        };
        let mut comparison = Comparison::default();
        for restored in
            [instance(1, "consul-virtual:db", 10), instance(2, "consul-virtual", 10), instance(1, "lan", 10)]
        {
            comparison.add(&instance(1, "lan", 9), &restored, 9);
        }
        assert_eq!(comparison.differences, [r#""out" differs in .Service.Port"#, r#""out" differs in .ModifyIndex"#]);
    }
}
