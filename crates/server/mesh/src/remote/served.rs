//! The other direction: what Consul's agents write to our servers, and the answers that they get.

use quorate_base::msgpack::Value as Packed;
use serde_json::{Value, json};

use super::intentions::BINARY_FIELDS;
use super::releases::{Release, unknown_in_intention};
use crate::archived::{pack_tree, packed, unpack};
use crate::entry::Entry;
use crate::error::InvalidEntry;
use crate::kinds::Kind;
use crate::model::{Action, Chain, Intention, Typed};
use crate::shape::{Field, Shape};
use crate::tree::{self, Tree, WILDCARD, is_blank};

/// The newest agent that is served. Older ones deny every connection whose intention has conditions.
const NEWEST_AGENT: Release = [1, 13, 9];
/// All other fields of an intention are written as they are.
pub(super) const INTENTIONS: Shape = Shape::List(&Shape::Record(&BINARY_FIELDS));

/// The entry of a write, and the index that a check-and-set compares.
pub fn sent_entry(kind: &str, packed: &Packed<'_>) -> Result<(Entry, u64), InvalidEntry> {
    if let Packed::Bytes(wrapped) = packed {
        return match Packed::read(wrapped) {
            Ok(inner @ Packed::Map(_)) => sent_entry(kind, &inner),
            _ => Err("the config entry is malformed".into()),
        };
    }
    let mut tree = sent(packed, Shape::Record(Kind::parse(kind)?.fields()));
    tree.set("Kind", kind.into());
    Ok((Entry::from_value(&tree)?, tree["ModifyIndex"].as_u64().unwrap_or_default()))
}

/// The intention of a write.
pub fn sent_intention(packed: &Packed<'_>) -> Result<Intention, InvalidEntry> {
    let mut tree = sent(packed, Intention::SHAPE);
    for Field { name, .. } in BINARY_FIELDS {
        tree.unset(name);
    }
    // All services of all namespaces are those of the only one.
    for (namespace, name) in [("SourceNS", "SourceName"), ("DestinationNS", "DestinationName")] {
        if [tree.text(namespace), tree.text(name)] == [WILDCARD; 2] {
            tree.unset(namespace);
        }
    }
    let intention = Intention::from_json(tree.to_string().as_bytes())?;
    intention.check_namespaces().map(|()| intention)
}

/// Like [`unpack`], but it keeps unknown fields that are set, so that the decoder refuses them.
fn sent(packed: &Packed<'_>, shape: Shape) -> Value {
    let pairs = packed.fields().map(|(key, value)| (String::from_utf8_lossy(key).into_owned(), value));
    match (shape, packed) {
        (Shape::List(of), Packed::List(items)) => items.iter().map(|item| sent(item, *of)).collect(),
        (Shape::Map(of), Packed::Map(_)) => pairs.map(|(key, value)| (key, sent(value, *of))).collect(),
        (Shape::Record(fields), Packed::Map(_)) => pairs
            .filter_map(|(key, value)| {
                let known = fields.iter().find(|field| field.is_called(&key));
                let value = sent(value, known.map_or(Shape::Any, |field| field.shape));
                (known.is_some() || !is_blank(&value)).then_some((key, value))
            })
            .collect(),
        _ => unpack(packed, shape),
    }
}

/// The entries in an answer that has one or a list, each with its kind.
pub fn pack_entries(json: &str) -> Result<Vec<(&'static str, Vec<u8>)>, InvalidEntry> {
    let packed = |tree: Value| Kind::parse(tree.text("Kind")).map(|kind| (kind.word(), pack_tree(Some(kind), tree)));
    one_or_many(json).into_iter().map(packed).collect()
}

/// The intentions in an answer that has one or a list, as a list.
pub fn pack_intentions(json: &str) -> Vec<u8> {
    packed(&with_meta(one_or_many(json).into()), INTENTIONS)
}

/// The answer to a match by source, as a list for each name.
pub fn pack_matches_by_source(json: &str, names: &[String]) -> Vec<u8> {
    let answer = tree::stored(json);
    packed(&names.iter().map(|name| with_meta(answer[name].clone())).collect(), Shape::List(&INTENTIONS))
}

/// The answer to a match by destination, as a list for each name. Agents authorize connections with it, so it allows
/// none that [`Rules`](crate::Rules) denies.
pub fn pack_matches_by_destination(json: &str, names: &[String]) -> Vec<u8> {
    let answer = tree::stored(json);
    let list = |name: &String| Some(enforceable(answer.items(name), name)).filter(|list| !list.is_empty());
    packed(&with_meta(Vec::from_iter(names.iter().map(list)).write()), Shape::List(&INTENTIONS))
}

/// An agent takes the first intention with the source's name, and drops the conditions that it doesn't know.
fn enforceable(intentions: &[Value], destination: &str) -> Vec<Intention> {
    let mut kept = Vec::new();
    for intention in intentions.iter().map(Intention::from_api) {
        let may_allow = [destination, WILDCARD].contains(&&*intention.destination_name);
        if intention.needs_jwt() {
            kept.push(denial(Intention { source_name: WILDCARD.into(), ..intention }));
            break;
        } else if !intention.source_peer.is_empty() || !may_allow && intention.action == Action::Allow {
            continue;
        }
        let is_understood = unknown_in_intention(&intention, NEWEST_AGENT).is_none();
        kept.push(if may_allow && is_understood { intention } else { denial(intention) });
    }
    kept
}

fn denial(intention: Intention) -> Intention {
    Intention {
        source_namespace: intention.source_namespace,
        source_name: intention.source_name,
        source_type: intention.source_type,
        destination_namespace: intention.destination_namespace,
        destination_name: intention.destination_name,
        precedence: intention.precedence,
        action: Action::Deny,
        description: "Denied, because Consul's agent can't enforce this intention".into(),
        ..Intention::default()
    }
}

/// The chain in the answer to [`ConfigQuery::Chain`](crate::ConfigQuery::Chain).
pub fn pack_chain(json: &str) -> Vec<u8> {
    packed(&tree::stored(json)["Chain"], Chain::SHAPE)
}

/// Gives each intention in these lists a `Meta`. An agent of 1.8 would show a missing one as `null`.
fn with_meta(mut value: Value) -> Value {
    match value {
        Value::Array(items) => return items.into_iter().map(with_meta).collect(),
        Value::Object(_) if !value.has("Meta") => value.set("Meta", json!({})),
        _ => {}
    }
    value
}

pub(super) fn one_or_many(json: &str) -> Vec<Value> {
    match tree::stored(json) {
        Value::Array(items) => items,
        Value::Null => Vec::new(),
        one => vec![one],
    }
}
