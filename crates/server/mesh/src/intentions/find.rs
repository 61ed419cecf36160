//! Finds intentions, and shows each on its own. Lists are in the order of precedence.

use std::cmp::Reverse;
use std::sync::Arc;

use base64::Engine as _;
use quorate_state::{ConfigEntry, State};
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};

use crate::kinds::Kind;
use crate::tree::{self, DEFAULT, Tree, WILDCARD};

/// How a client refers to an intention.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum IntentionId {
    /// By its UUID.
    Legacy(String),
    /// By its ends.
    Exact {
        /// A service, or `peer:PEER/SERVICE`.
        source: String,
        /// A service.
        destination: String,
    },
}

/// The names of a source's fields, in an entry and in an intention on its own.
pub(crate) const SOURCE_FIELDS: [(&str, &str); 5] = [
    ("Name", "SourceName"),
    ("Type", "SourceType"),
    ("Action", "Action"),
    ("Permissions", "Permissions"),
    ("Description", "Description"),
];
/// The source fields that clients can't set on a standalone intention: their names in an entry and in an intention.
pub(crate) const OTHER_FIELDS: [(&str, &str); 6] = [
    ("LegacyID", "ID"),
    ("LegacyCreateTime", "CreatedAt"),
    ("LegacyUpdateTime", "UpdatedAt"),
    ("Precedence", "Precedence"),
    ("Peer", "SourcePeer"),
    ("SamenessGroup", "SourceSamenessGroup"),
];

impl IntentionId {
    /// Whether a source in the destination's entry is this intention.
    pub(super) fn is(&self, candidate: &Value) -> bool {
        match self {
            Self::Legacy(id) => !id.is_empty() && candidate.text("LegacyID") == id,
            Self::Exact { source, .. } => {
                let wanted = source.strip_prefix("peer:").and_then(|rest| rest.split_once('/')).unwrap_or(("", source));
                (candidate.text("Peer"), candidate.text("Name")) == wanted && !candidate.has("SamenessGroup")
            }
        }
    }
}

fn entries(state: &State) -> impl Iterator<Item = &Arc<ConfigEntry>> {
    state.config_entries_of(Kind::Intentions.word())
}

/// The entries that decide about connections to a service, in the order of precedence.
pub(super) fn entries_for<'a>(state: &'a State, destination: &str) -> Vec<&'a Arc<ConfigEntry>> {
    let mut names = vec![destination, WILDCARD];
    names.dedup();
    names.iter().filter_map(|name| state.config_entry(Kind::Intentions.word(), name)).collect()
}

pub(crate) fn all(state: &State) -> Vec<Value> {
    select(entries(state).collect(), &|_| true)
}

pub(crate) fn to_destination(state: &State, name: &str) -> Vec<Value> {
    select(entries_for(state, name), &|_| true)
}

pub(crate) fn from_source(state: &State, name: &str) -> Vec<Value> {
    let quoted = Value::from(name).to_string();
    let candidates = entries(state).filter(|entry| entry.body.contains(&quoted) || entry.body.contains(WILDCARD));
    select(candidates.collect(), &|source| !source.has("Peer") && [name, WILDCARD].contains(&source.text("Name")))
}

pub(crate) fn find(state: &State, id: &IntentionId) -> Option<Value> {
    let candidates = match id {
        IntentionId::Legacy(id) => entries(state).filter(|entry| entry.body.contains(id)).collect(),
        IntentionId::Exact { destination, .. } => {
            Vec::from_iter(state.config_entry(Kind::Intentions.word(), destination))
        }
    };
    select(candidates, &|source| id.is(source)).pop()
}

fn select(entries: Vec<&Arc<ConfigEntry>>, is_wanted: &dyn Fn(&Value) -> bool) -> Vec<Value> {
    let mut found = Vec::new();
    for entry in entries {
        let tree = tree::stored(&entry.body);
        found.extend(tree.items("Sources").iter().filter(|it| is_wanted(it)).map(|it| show(entry, &tree, it)));
    }
    found.sort_by_cached_key(|it| {
        let names = ["SourceSamenessGroup", "SourcePeer", "SourceName", "DestinationName"];
        (Reverse(it.int("Precedence")), names.map(|name| it.text(name).to_owned()))
    });
    found
}

fn show(entry: &ConfigEntry, tree: &Value, source: &Value) -> Value {
    let mut shown = json!({"SourceNS": DEFAULT, "DestinationNS": DEFAULT, "DestinationName": entry.name});
    for (inside, alone) in SOURCE_FIELDS.iter().chain(&OTHER_FIELDS) {
        shown.fill(alone, source[*inside].clone());
    }
    shown.fill("JWT", tree["JWT"].clone());
    if source.has("LegacyID") {
        shown.fill("Meta", source["LegacyMeta"].clone());
        // Clients only compare it, so it need not be Consul's function.
        let hash = digest(&SHA256, shown.to_string().as_bytes());
        shown.set("Hash", base64::engine::general_purpose::STANDARD.encode(hash).into());
    } else {
        shown.fill("Meta", tree["Meta"].clone());
    }
    shown.set("CreateIndex", entry.stamp.created.into());
    shown.set("ModifyIndex", entry.stamp.modified.into());
    shown
}
