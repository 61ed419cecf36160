//! Finds intentions, and shows each on its own. Lists are in the order of precedence.

use std::cmp::Reverse;
use std::sync::Arc;

use base64::Engine as _;
use quorate_state::{ConfigEntry, State};
use ring::digest::{SHA256, digest};
use serde_json::Value;

use crate::kinds::Kind;
use crate::model::{Intention, JwtRequirement, ServiceIntentions, Source};
use crate::tree::{self, DEFAULT, WILDCARD, is_zero};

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

impl IntentionId {
    /// Whether a source in the destination's entry is this intention.
    pub(super) fn is(&self, candidate: &Source) -> bool {
        match self {
            Self::Legacy(id) => !id.is_empty() && candidate.legacy_id == *id,
            Self::Exact { source, .. } => {
                let (peer, name) =
                    source.strip_prefix("peer:").and_then(|rest| rest.split_once('/')).unwrap_or(("", source));
                candidate.caller() == [name, peer, ""]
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

pub(crate) fn all(state: &State) -> Vec<Intention> {
    select(entries(state).collect(), &|_| true)
}

pub(crate) fn to_destination(state: &State, name: &str) -> Vec<Intention> {
    select(entries_for(state, name), &|_| true)
}

pub(crate) fn from_source(state: &State, name: &str) -> Vec<Intention> {
    let quoted = Value::from(name).to_string();
    let candidates = entries(state).filter(|entry| entry.body.contains(&quoted) || entry.body.contains(WILDCARD));
    select(candidates.collect(), &|source| source.peer.is_empty() && [name, WILDCARD].contains(&source.name.as_str()))
}

pub(crate) fn find(state: &State, id: &IntentionId) -> Option<Intention> {
    let candidates = match id {
        IntentionId::Legacy(id) => entries(state).filter(|entry| entry.body.contains(id)).collect(),
        IntentionId::Exact { destination, .. } => {
            Vec::from_iter(state.config_entry(Kind::Intentions.word(), destination))
        }
    };
    select(candidates, &|source| id.is(source)).pop()
}

fn select(entries: Vec<&Arc<ConfigEntry>>, is_wanted: &dyn Fn(&Source) -> bool) -> Vec<Intention> {
    let mut found = Vec::new();
    for stored in entries {
        let mut entry = ServiceIntentions::from_api(&tree::stored(&stored.body));
        let sources = std::mem::take(&mut entry.sources).into_iter();
        found.extend(sources.filter(is_wanted).map(|source| show(stored, &entry, source)));
    }
    found.sort_by(|one, other| order(one).cmp(&order(other)));
    found
}

fn order(it: &Intention) -> (Reverse<u64>, [&str; 4]) {
    (Reverse(it.precedence), [&it.source_sameness_group, &it.source_peer, &it.source_name, &it.destination_name])
}

fn show(stored: &ConfigEntry, entry: &ServiceIntentions, source: Source) -> Intention {
    let has_id = !source.legacy_id.is_empty();
    let mut shown = Intention {
        source_namespace: DEFAULT.into(),
        destination_namespace: DEFAULT.into(),
        destination_name: stored.name.clone(),
        jwt: entry.jwt.clone().filter(|jwt| *jwt != JwtRequirement::default()),
        ..source.into()
    };
    if has_id {
        shown.hash = hash(&shown);
    } else {
        shown.meta = entry.meta.clone();
    }
    Intention { create_index: stored.stamp.created, modify_index: stored.stamp.modified, ..shown }
}

/// Clients only compare it, so it need not be Consul's function.
fn hash(intention: &Intention) -> String {
    let mut fields = intention.to_api();
    fields.as_object_mut().into_iter().for_each(|fields| fields.retain(|_, value| !is_zero(value)));
    base64::engine::general_purpose::STANDARD.encode(digest(&SHA256, fields.to_string().as_bytes()))
}
