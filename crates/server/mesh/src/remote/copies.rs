//! What a secondary datacenter of Consul copies. It drops the fields that it doesn't know, so an intention with such a
//! condition is sent as a denial.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_state::Index;
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};

use super::releases::{Release, unknown_in_entry, unknown_in_intention};
use super::served::{INTENTIONS, one_or_many};
use crate::archived::{pack_tree, packed};
use crate::entry::Entry;
use crate::error::InvalidEntry;
use crate::kinds::Kind;
use crate::model::{Action, Intention, ServiceIntentions, Source, Typed};
use crate::tree::{Tree, WILDCARD, or};

/// The last release with a table of intentions.
const WITH_OLD_INTENTIONS: Release = [1, 8, 7];
const DENIED: &str = "Denied, because this release of Consul can't enforce the intention";

/// The entries of these kinds in an answer, each with its kind. None has a `ModifyIndex` below `modified_min`.
pub fn pack_copies(
    json: &str,
    kinds: &[String],
    release: Release,
    modified_min: Index,
) -> Result<Vec<(&'static str, Vec<u8>)>, InvalidEntry> {
    let pack = |mut tree: Value| {
        let kind = Kind::parse(tree.text("Kind"))?;
        tree.set("ModifyIndex", tree["ModifyIndex"].as_u64().unwrap_or_default().max(modified_min).into());
        if kind == Kind::Intentions {
            let mut entry = ServiceIntentions::from_api(&tree);
            entry.sources = enforceable_sources(&entry, release);
            entry.normalize();
            tree.set("Sources", entry.sources.write());
        }
        Ok((kind.word(), pack_tree(Some(kind), tree)))
    };
    one_or_many(json).into_iter().filter(|tree| kinds.iter().any(|kind| kind == tree.text("Kind"))).map(pack).collect()
}

fn enforceable_sources(entry: &ServiceIntentions, release: Release) -> Vec<Source> {
    let is_known = |tree| unknown_in_entry(&Entry { kind: Kind::Intentions, tree }, release).is_none();
    if !is_known(json!({"JWT": entry.jwt.write()})) {
        return vec![denied(Source { name: WILDCARD.into(), ..Source::default() })];
    }
    let (mut known, unknown): (Vec<_>, Vec<_>) =
        entry.sources.iter().cloned().partition(|source| is_known(json!({"Sources": [source.to_api()]})));
    // A source in a sameness group becomes one in this cluster, which may have an intention of its own.
    let caller = |source: &Source| [source.name.clone(), source.peer.clone()];
    let mut callers = BTreeSet::from_iter(known.iter().map(caller));
    known.extend(unknown.into_iter().filter(|source| callers.insert(caller(source))).map(denied));
    known
}

/// The intentions in an answer for Consul 1.8, which needs an id and a hash for each, and allows one for two services.
pub fn pack_old_intentions(json: &str) -> Vec<u8> {
    let mut by_ends = BTreeMap::new();
    for mut intention in one_or_many(json).iter().map(Intention::from_api) {
        if intention.needs_jwt() {
            intention.source_name = WILDCARD.into();
            intention.id.clear();
        } else if !intention.source_peer.is_empty() {
            continue;
        }
        if unknown_in_intention(&intention, WITH_OLD_INTENTIONS).is_some() {
            intention =
                Intention { permissions: Vec::new(), action: Action::Deny, description: DENIED.into(), ..intention };
        }
        let ends = [&intention.source_name, &intention.destination_name].map(|name| name.to_lowercase());
        intention.id = or(&intention.id, &id_of(&ends)).to_owned();
        intention.hash = STANDARD.encode(digest(&SHA256, intention.to_json().as_bytes()));
        if !by_ends.contains_key(&ends) || intention.action == Action::Deny {
            by_ends.insert(ends, intention);
        }
    }
    let mut intentions = Vec::from_iter(by_ends.into_values());
    intentions.sort_by_key(|intention| Reverse(intention.precedence));
    packed(&intentions.write(), INTENTIONS)
}

fn denied(source: Source) -> Source {
    Source { permissions: Vec::new(), action: Action::Deny, description: DENIED.into(), ..source }
}

/// A UUID that every server derives alike.
fn id_of(ends: &[String; 2]) -> String {
    let hash = digest(&SHA256, json!(ends).to_string().as_bytes());
    let hex = format!("{:032x}", u128::from_be_bytes(hash.as_ref().first_chunk().copied().unwrap_or_default()));
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decisions(entry: &Value) -> Vec<String> {
        let sources = enforceable_sources(&ServiceIntentions::from_api(entry), [1, 13, 9]);
        sources.iter().map(|source| format!("{} {}", source.action.word(), source.name)).collect()
    }

    #[test]
    fn conditions_that_consul_would_drop_allow_nothing() {
        let source = |name, group| json!({"Name": name, "Action": "allow", "SamenessGroup": group});
        let mut entry = json!({"Sources": [source("web", "all"), source("web", ""), source("api", "all")]});
        assert_eq!(decisions(&entry), ["allow web", "deny api"]);
        entry.set("JWT", json!({"Providers": [{"Name": "sso"}]}));
        assert_eq!(decisions(&entry), ["deny *"]);
    }
}
