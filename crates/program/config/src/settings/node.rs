//! What the node is called, and what it says about itself.

use std::collections::BTreeMap;

use quorate_base::names::is_datacenter_name;

use super::{NodeSettings, Resolver};
use crate::network::Machine;

impl Resolver<'_> {
    pub(super) fn datacenter(&self) -> String {
        let datacenter = self.text("datacenter").unwrap_or("dc1").to_ascii_lowercase();
        if !is_datacenter_name(&datacenter) {
            self.report("datacenter", "it takes letters, digits, - and _");
        }
        datacenter
    }

    pub(super) fn node(&self, machine: &Machine) -> NodeSettings {
        let name = self.text("node_name").map(str::trim).unwrap_or(&machine.hostname).to_owned();
        if name.is_empty() {
            self.report("node_name", "it is empty");
        }
        if let Some(why) = no_label(&name) {
            self.warn("node_name", format_args!("DNS can't find the node {name:?}: {why}"));
        }
        let id = self.text("node_id").filter(|id| !id.is_empty()).and_then(|id| {
            let wrong = |_| self.report("node_id", "it must be a UUID");
            uuid::Uuid::try_parse(id).map_err(wrong).ok()
        });
        NodeSettings { name, id, meta: self.node_meta() }
    }

    fn node_meta(&self) -> BTreeMap<String, String> {
        let Some(entries) = self.entry("node_meta").and_then(|entry| entry.value.as_object()) else {
            return BTreeMap::new();
        };
        if entries.len() > META_PAIRS_MAX {
            let problem = format_args!("{} pairs, more than the {META_PAIRS_MAX} allowed", entries.len());
            self.report("node_meta", problem);
        }
        let mut meta = BTreeMap::new();
        for (key, value) in entries {
            let wrong = |problem: String| self.report_in("node_meta", key, problem);
            let value = value.as_str().unwrap_or_default();
            let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
            if key.is_empty() || key.len() > META_KEY_BYTES_MAX || !key.chars().all(fits) {
                wrong(format!("the key {key:?} must be 1 to {META_KEY_BYTES_MAX} letters, digits, - and _"));
            } else if key.starts_with("consul-") {
                wrong(format!("the key {key:?} is reserved: it begins with \"consul-\""));
            } else if value.len() > META_VALUE_BYTES_MAX {
                wrong(format!("the value of {key:?} is longer than {META_VALUE_BYTES_MAX} bytes"));
            }
            meta.insert(key.clone(), value.to_owned());
        }
        meta
    }
}

/// Why a name can't be a label of a DNS name.
fn no_label(name: &str) -> Option<String> {
    if name.len() > DNS_LABEL_BYTES_MAX {
        return Some(format!("it is longer than {DNS_LABEL_BYTES_MAX} bytes"));
    }
    let wrong = name.chars().find(|c| !c.is_ascii_alphanumeric() && *c != '-');
    wrong.map(|c| format!("it contains {c:?}, and DNS names consist of letters, digits and -"))
}

/// The longest label of a DNS name.
const DNS_LABEL_BYTES_MAX: usize = 63;

/// Consul's limits on node metadata: the number of pairs, and the length of keys and values.
const META_PAIRS_MAX: usize = 64;
const META_KEY_BYTES_MAX: usize = 128;
const META_VALUE_BYTES_MAX: usize = 512;
