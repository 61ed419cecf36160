//! What a secondary datacenter of Consul copies. It drops the fields that it doesn't know, so an intention with such a
//! condition is sent as a denial.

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
use crate::kinds::Kind;
use crate::model::{Intention, ServiceIntentions, Typed};
use crate::tree::{Tree, WILDCARD};

/// The last release with a table of intentions.
const WITH_OLD_INTENTIONS: Release = [1, 8, 7];

/// The entries of these kinds in an answer, each with its kind. None has a `ModifyIndex` below `modified_min`.
pub fn pack_copies(
    json: &str,
    kinds: &[String],
    release: Release,
    modified_min: Index,
) -> Result<Vec<(&'static str, Vec<u8>)>, String> {
    let pack = |mut tree: Value| {
        let kind = Kind::parse(tree.text("Kind"))?;
        tree.set("ModifyIndex", tree["ModifyIndex"].as_u64().unwrap_or_default().max(modified_min).into());
        if kind == Kind::Intentions {
            tree.set("Sources", enforceable_sources(&tree, release).into());
            let mut entry = ServiceIntentions::from_api(&tree);
            entry.normalize();
            tree.set("Sources", entry.sources.write());
        }
        Ok((kind.word(), pack_tree(Some(kind), tree)))
    };
    one_or_many(json).into_iter().filter(|tree| kinds.iter().any(|kind| kind == tree.text("Kind"))).map(pack).collect()
}

fn enforceable_sources(entry: &Value, release: Release) -> Vec<Value> {
    let is_known = |tree| unknown_in_entry(&Entry { kind: Kind::Intentions, tree }, release).is_none();
    if !is_known(json!({"JWT": entry["JWT"]})) {
        return vec![denied(json!({"Name": WILDCARD}))];
    }
    let (mut known, unknown): (Vec<_>, Vec<_>) =
        entry.items("Sources").iter().cloned().partition(|source| is_known(json!({"Sources": [source]})));
    // A source in a sameness group becomes one in this cluster, which may have an intention of its own.
    let caller = |source: &Value| ["Name", "Peer"].map(|name| source.text(name).to_owned());
    let mut callers = BTreeSet::from_iter(known.iter().map(caller));
    known.extend(unknown.into_iter().filter(|source| callers.insert(caller(source))).map(denied));
    known
}

/// The intentions in an answer for Consul 1.8, which needs an id and a hash for each, and allows one for two services.
pub fn pack_old_intentions(json: &str) -> Vec<u8> {
    let mut by_ends = BTreeMap::new();
    for mut intention in one_or_many(json) {
        if intention["JWT"].has("Providers") {
            intention.set("SourceName", WILDCARD.into());
            intention.unset("ID");
        } else if intention.has("SourcePeer") {
            continue;
        }
        if unknown_in_intention(&Intention::from_api(&intention), WITH_OLD_INTENTIONS).is_some() {
            intention = denied(intention);
        }
        let ends = ["SourceName", "DestinationName"].map(|name| intention.text(name).to_lowercase());
        intention.fill("ID", id_of(&ends).into());
        intention.set("Hash", STANDARD.encode(digest(&SHA256, intention.to_string().as_bytes())).into());
        if !by_ends.contains_key(&ends) || intention.text("Action") == "deny" {
            by_ends.insert(ends, intention);
        }
    }
    let mut intentions = Vec::from_iter(by_ends.into_values());
    intentions.sort_by_key(|intention| -intention.int("Precedence"));
    packed(&intentions.into(), INTENTIONS)
}

fn denied(mut intention: Value) -> Value {
    intention.unset("Permissions");
    intention.set("Action", "deny".into());
    intention.set("Description", "Denied, because this release of Consul can't enforce the intention".into());
    intention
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
        let sources = enforceable_sources(entry, [1, 13, 9]);
        sources.iter().map(|source| format!("{} {}", source.text("Action"), source.text("Name"))).collect()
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
