//! Intentions, each on its own. Before 1.9, Consul has no config entries for them.

use std::collections::BTreeMap;

use quorate_base::msgpack::Value as Packed;
use quorate_state::ConfigEntry;
use serde_json::{Value, json};

use crate::archived::{field, packed, unpack};
use crate::encode::encode;
use crate::intentions::{Intention, OTHER_FIELDS, SOURCE_FIELDS};
use crate::kinds::Kind;
use crate::kinds::access::INTENTION;
use crate::query::{INTENTION_LIST, filtered_intentions};
use crate::shape::{Field, Shape, if_set};
use crate::tree::{DEFAULT, Tree, WILDCARD};

/// The fields that are texts in JSON, but not in MessagePack. Only servers set them.
pub(super) const BINARY_FIELDS: [Field; 3] =
    [if_set("CreatedAt", Shape::Time), if_set("UpdatedAt", Shape::Time), if_set("Hash", Shape::Bytes)];

/// An intention for a write. An `id` replaces its own.
pub fn pack_intention(intention: &Intention, id: Option<&str>) -> Vec<u8> {
    let mut tree = intention.0.clone();
    for Field { name, .. } in BINARY_FIELDS {
        tree.unset(name);
    }
    if let Some(id) = id {
        tree.set("ID", id.into());
    }
    tree.fill("SourceNS", DEFAULT.into());
    tree.fill("DestinationNS", DEFAULT.into());
    packed(&tree, Shape::Record(INTENTION))
}

fn read(packed: &Packed<'_>) -> Value {
    let mut tree = unpack(packed, Shape::Record(INTENTION));
    for Field { name, shape, .. } in BINARY_FIELDS {
        tree.set(name, unpack(field(packed, name), shape));
    }
    tree
}

/// One intention as the API shows it.
pub fn intention(packed: &Packed<'_>) -> String {
    encode(&read(packed), Shape::Record(INTENTION))
}

/// The intentions that pass a filter, as the API shows them.
pub fn intention_list(packed: &[Packed<'_>], filter: &str) -> Result<String, String> {
    filtered_intentions(packed.iter().map(read), filter)
}

/// A list of intentions for each name, as the API shows them.
pub fn matches(names: &[String], lists: &[Packed<'_>]) -> String {
    let mut answer = json!({});
    for (name, list) in names.iter().zip(lists) {
        answer.set(name, if list.items().is_empty() { Value::Null } else { list.items().iter().map(read).collect() });
    }
    encode(&answer, Shape::Map(&INTENTION_LIST))
}

/// The config entries that would decide about connections as these intentions do.
pub fn entries_of(packed: &[Packed<'_>]) -> Vec<ConfigEntry> {
    // Consul Enterprise also lists sources with the same names in other namespaces.
    let applies_here = |it: &Value| {
        ["SourceNS", "SourcePartition"].iter().all(|name| ["", DEFAULT, WILDCARD].contains(&it.text(name)))
    };
    let mut destinations = BTreeMap::<String, Vec<Value>>::new();
    for intention in packed.iter().map(read).filter(applies_here) {
        destinations.entry(intention.text("DestinationName").to_lowercase()).or_default().push(intention);
    }
    destinations.values().map(|intentions| entry_of(intentions)).collect()
}

/// `intentions` has at least one.
fn entry_of(intentions: &[Value]) -> ConfigEntry {
    let source = |intention: &Value| {
        let mut source = json!({});
        for (inside, alone) in SOURCE_FIELDS.iter().chain(&OTHER_FIELDS) {
            source.fill(inside, intention[*alone].clone());
        }
        source
    };
    let first = &intentions[0];
    let sources = intentions.iter().map(source).collect::<Value>();
    ConfigEntry {
        kind: Kind::Intentions.word().into(),
        name: first.text("DestinationName").into(),
        body: json!({"Sources": sources, "JWT": first["JWT"]}).to_string(),
        ..ConfigEntry::default()
    }
}
