//! Intentions, each on its own. Before 1.9, Consul has no config entries for them.

use std::collections::BTreeMap;

use quorate_base::msgpack::Value as Packed;
use quorate_state::ConfigEntry;

use crate::archived::{field, packed, unpack};
use crate::error::InvalidEntry;
use crate::kinds::Kind;
use crate::model::{Intention, ServiceIntentions, Source, Typed, show};
use crate::query::filtered_intentions;
use crate::shape::{Field, Shape, if_set};
use crate::tree::{DEFAULT, Tree, WILDCARD};

/// The fields that are texts in JSON, but not in MessagePack. Only servers set them.
pub(super) const BINARY_FIELDS: [Field; 3] =
    [if_set("CreatedAt", Shape::Time), if_set("UpdatedAt", Shape::Time), if_set("Hash", Shape::Bytes)];

/// An intention for a write. An `id` replaces its own.
pub fn pack_intention(intention: &Intention, id: Option<&str>) -> Vec<u8> {
    let mut tree = intention.to_api();
    for Field { name, .. } in BINARY_FIELDS {
        tree.unset(name);
    }
    if let Some(id) = id {
        tree.set("ID", id.into());
    }
    tree.fill("SourceNS", DEFAULT.into());
    tree.fill("DestinationNS", DEFAULT.into());
    packed(&tree, Intention::SHAPE)
}

fn read(packed: &Packed<'_>) -> Intention {
    let mut tree = unpack(packed, Intention::SHAPE);
    for Field { name, shape, .. } in BINARY_FIELDS {
        tree.set(name, unpack(field(packed, name), shape));
    }
    Intention::from_api(&tree)
}

/// One intention as the API shows it.
pub fn intention(packed: &Packed<'_>) -> String {
    show(&read(packed))
}

/// The intentions that pass a filter, as the API shows them.
pub fn intention_list(packed: &[Packed<'_>], filter: &str) -> Result<String, InvalidEntry> {
    filtered_intentions(packed.iter().map(read), filter)
}

/// A list of intentions for each name, as the API shows them.
pub fn matches(names: &[String], lists: &[Packed<'_>]) -> String {
    let found = |list: &Packed<'_>| Some(Vec::from_iter(list.items().iter().map(read))).filter(|it| !it.is_empty());
    show(&BTreeMap::from_iter(names.iter().cloned().zip(lists.iter().map(found))))
}

/// The config entries that would decide about connections as these intentions do.
pub fn entries_of(packed: &[Packed<'_>]) -> Vec<ConfigEntry> {
    // Consul Enterprise also lists sources with the same names in other namespaces.
    let applies_here = |it: &Intention| {
        [&it.source_namespace, &it.source_partition].iter().all(|name| ["", DEFAULT, WILDCARD].contains(&name.as_str()))
    };
    let mut destinations = BTreeMap::new();
    for intention in packed.iter().map(read).filter(applies_here) {
        let entry =
            destinations.entry(intention.destination_name.to_lowercase()).or_insert_with(|| ServiceIntentions {
                name: intention.destination_name.clone(),
                jwt: intention.jwt.clone(),
                ..ServiceIntentions::default()
            });
        entry.sources.push(Source::from(intention));
    }
    let stored = |entry: ServiceIntentions| ConfigEntry {
        kind: Kind::Intentions.word().into(),
        body: show(&entry),
        name: entry.name,
        ..ConfigEntry::default()
    };
    destinations.into_values().map(stored).collect()
}
