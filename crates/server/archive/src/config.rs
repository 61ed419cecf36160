//! Converts between config entries and their entries in `state.bin`, and migrates the intentions of Consul 1.8.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_base::msgpack::{Value, put_list, put_map, put_text};
use quorate_mesh::{InvalidEntry, archived};
use quorate_state::{CONFIG_BYTES_MAX, ConfigEntry, Index, Record, fold};
use serde_json::json;

use crate::acl::Unfit;
use crate::json::{field, put, put_struct};
use crate::kind::Kind;
use crate::wire::Wire as _;

const INTENTIONS: &str = "service-intentions";

/// Appends an entry.
pub(crate) fn write(out: &mut Vec<u8>, entry: &ConfigEntry) {
    out.push(Kind::CONFIG_ENTRY.number());
    put_text(out, &archived::write(entry));
}

/// Appends the mark without which Consul would look for intentions in its old table.
pub(crate) fn write_intention_format(out: &mut Vec<u8>) {
    out.push(Kind::SYSTEM_METADATA.number());
    put(out, &json!({"Key": "intention-format", "Value": "config-entry"}));
}

/// Reads the content of an entry.
pub(crate) fn read(reader: &mut archived::Reader, bytes: &[u8]) -> Result<Record, Unfit> {
    match reader.read(bytes) {
        Ok(Some(entry)) => Ok(Record::Config(Arc::new(entry))),
        Ok(None) => Err(Unfit::LeftOut("config entries that only newer or Enterprise releases of Consul write")),
        Err(_) => Err(Unfit::LeftOut("config entries that can't be read")),
    }
}

/// The config entries that stand for all intentions of a Consul from before 1.9.
pub fn read_old_intentions(intentions: &[Value<'_>]) -> Result<Vec<ConfigEntry>, InvalidEntry> {
    let mut old = OldIntentions::default();
    let mut reader = archived::Reader::default();
    for intention in intentions {
        if let Err(Unfit::LeftOut(what)) = old.add(intention) {
            return Err(format!("it has {what}").into());
        }
    }
    std::iter::from_fn(|| old.take(0)).filter_map(|entry| reader.read(&entry).transpose()).collect()
}

/// Intentions from before Consul 1.9. They arrive in no useful order, and all of one destination become one entry.
#[derive(Default)]
pub(crate) struct OldIntentions {
    /// By folded name, and by whether it is the wildcard of all namespaces.
    destinations: BTreeMap<(String, bool), Destination>,
    bytes: usize,
}

struct Destination {
    name: String,
    /// Each in MessagePack, by whether it is the wildcard, which must come last, and by folded name.
    sources: BTreeMap<(bool, String), Vec<u8>>,
}

impl OldIntentions {
    pub(crate) fn add(&mut self, entry: &Value<'_>) -> Result<(), Unfit> {
        let text = |name| field(entry, name).text();
        let namespaces = ["SourceNS", "DestinationNS"].map(|name| text(name).to_lowercase());
        if namespaces.iter().any(|name| !matches!(&**name, "" | "default" | "*")) {
            return Err(Unfit::LeftOut("intentions between namespaces"));
        }
        let fields = json!({
            "Name": text("SourceName"),
            "Action": text("Action"),
            "Precedence": field(entry, "Precedence").unsigned(),
            "LegacyID": text("ID"),
            "Type": text("SourceType"),
            "Description": text("Description"),
            "LegacyMeta": BTreeMap::<String, String>::read(field(entry, "Meta")),
        });
        let times = [("LegacyCreateTime", "CreatedAt"), ("LegacyUpdateTime", "UpdatedAt")];
        let name = text("DestinationName");
        let mut source = Vec::new();
        put_struct(&mut source, &fields, &times.map(|(new, old)| (new, field(entry, old).bytes().to_vec())));
        self.bytes += name.len() + source.len();
        if self.bytes > CONFIG_BYTES_MAX {
            return Err(Unfit::LeftOut("intentions beyond the size limit of config entries"));
        }
        let place = (fold(&name).into_owned(), name == "*" && text("DestinationNS") == "*");
        let destination = self.destinations.entry(place).or_insert(Destination { name, sources: BTreeMap::new() });
        let key = (text("SourceName") == "*", text("SourceName").to_lowercase());
        // One for all namespaces holds here too, unless there is one for exactly this one.
        if !destination.sources.contains_key(&key) || text("SourceNS") != "*" {
            destination.sources.insert(key, source);
        }
        Ok(())
    }

    /// Takes the next destination as the content of a config entry, which gets this index.
    pub(crate) fn take(&mut self, index: Index) -> Option<Vec<u8>> {
        let ((_, is_everywhere), Destination { name, sources }) = self.destinations.pop_first()?;
        let fields = [
            ("Kind", json!(INTENTIONS)),
            ("Name", json!(name)),
            ("Namespace", json!(is_everywhere.then_some("*"))),
            ("CreateIndex", json!(index)),
            ("ModifyIndex", json!(index)),
        ];
        let mut out = Vec::new();
        put_text(&mut out, INTENTIONS.as_bytes());
        put_map(&mut out, 1);
        put_text(&mut out, b"Entry");
        put_map(&mut out, fields.len() + 1);
        for (name, value) in &fields {
            put_text(&mut out, name.as_bytes());
            put(&mut out, value);
        }
        put_text(&mut out, b"Sources");
        put_list(&mut out, sources.len());
        out.extend(sources.into_values().flatten());
        Some(out)
    }
}
