//! Reads the parts of catalog entries that are stored as JSON text. Every way in uses [`read`]: requests over HTTP and
//! Consul's RPC, an agent's own services, messages of other nodes, the log, snapshots and archives.
//!
//! Reading never fails, because what an earlier release stored must open. A part that clients couldn't decode gets a
//! *problem* instead. Such a part can't be written any more, and is shown without the fields that don't fit.
//!
//! **Invariant:** Consul and its Go client can decode the JSON of every part.

mod schemas;
mod settings;
mod shapes;
#[cfg(test)]
mod tests;

use quorate_api::Kept;
use quorate_json::RESERVED_KEY;
use quorate_state::{Part, PartContent};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::error::InvalidEntry;

pub use self::schemas::{check_registration, repaired};
pub use self::settings::check_settings;

/// How deeply a part may be nested. Readers stop at 128 levels, and answers put a few around it.
const DEPTH_MAX: usize = 120;
/// How far down a field that doesn't fit is looked for. Each level checks the whole part again.
const PRUNED_LEVELS: usize = 2;

/// A type that is read from a part.
pub trait Schema: Default {
    /// The field of a registration that has it.
    const FIELD: &'static str;
    /// Whether it is a list, not an object.
    const IS_LIST: bool = false;
    /// The part as clients decode it.
    type Wire: Serialize + DeserializeOwned + Default;

    /// Checks what `Wire` leaves free-form. Returns whether it had to be rewritten in the usual spelling.
    fn normalize(_wire: &mut Self::Wire) -> Result<bool, InvalidEntry> {
        Ok(false)
    }

    /// Takes the fields that a server acts on.
    fn from_wire(wire: Self::Wire) -> Self;
}

/// Reads the text of a part; an empty one stands for none.
pub fn read<T: Schema>(stored: impl Into<Box<str>>) -> Part<T> {
    let stored = stored.into();
    if stored.is_empty() {
        return Part::default();
    }
    let (value, shown, problem) = match quorate_json::value(&*stored) {
        Ok(tree) => interpret(tree),
        Err(error) => (T::default(), Some(Box::default()), Some(error.to_string())),
    };
    let shown = shown.filter(|shown| *shown != stored);
    let problem = problem.map(|problem| format!("{}: {problem}", T::FIELD).into());
    #[expect(clippy::disallowed_methods, reason = "this is the reader that everything else is asked to use")]
    Part::new(PartContent { value, stored, shown, problem })
}

/// Reads a part of a request's body or of an archive. A valid one is stored as it is shown, so that equal parts have
/// equal texts.
pub fn of<T: Schema>(part: Kept<'_, T::Wire>) -> Part<T> {
    let part = read::<T>(part.into_text());
    if part.problem().is_none() && part.json() != part.stored() { read(part.json()) } else { part }
}

/// A part as an answer has it.
pub fn shown<T: Schema>(part: &Part<T>) -> Kept<'_, T::Wire> {
    Kept::from_text(part.json())
}

/// The value, the JSON to show if it differs, and the problem.
fn interpret<T: Schema>(tree: Value) -> (T, Option<Box<str>>, Option<String>) {
    let text = |wire: &T::Wire| Kept::new(wire).unwrap_or_default().into_text().into();
    match decode::<T>(&tree) {
        Ok((wire, is_rewritten)) => {
            let shown = is_rewritten.then(|| text(&wire));
            (T::from_wire(wire), shown, beyond_readers(&tree))
        }
        Err(problem) => {
            let fitting = pruned(tree, PRUNED_LEVELS, &|tree| decode::<T>(&tree).is_ok());
            let (wire, _) = decode::<T>(&fitting).unwrap_or_default();
            let shown = text(&wire);
            (T::from_wire(wire), Some(shown), Some(problem.0))
        }
    }
}

fn decode<T: Schema>(tree: &Value) -> Result<(T::Wire, bool), InvalidEntry> {
    // serde would take a list for a struct.
    if tree.is_array() != T::IS_LIST {
        return Err(if T::IS_LIST { "it must be a list" } else { "it must be an object" }.into());
    }
    let mut wire = quorate_json::deserialize(tree).map_err(|error: serde_json::Error| error.to_string())?;
    let is_rewritten = T::normalize(&mut wire)?;
    Ok((wire, is_rewritten))
}

/// Why a tree of the right types is refused all the same.
fn beyond_readers(tree: &Value) -> Option<String> {
    // A client that reads the tree with `serde_json` would take this key for a directive.
    if quorate_json::has_reserved_key(tree) {
        return Some(format!("the key {RESERVED_KEY:?} is reserved"));
    }
    (depth(tree) > DEPTH_MAX).then(|| format!("it is nested deeper than {DEPTH_MAX} levels"))
}

fn depth(tree: &Value) -> usize {
    match tree {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(members) => 1 + members.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

/// An object without the members that don't fit.
fn pruned(tree: Value, levels: usize, fits: &dyn Fn(Value) -> bool) -> Value {
    let Value::Object(members) = tree else { return Value::Null };
    let keep = |(key, value): (String, Value)| {
        let fits_here = |value| fits(Value::Object(Map::from_iter([(key.clone(), value)])));
        let kept = match fits_here(value.clone()) {
            true => value,
            false if levels > 1 && value.is_object() => {
                Some(pruned(value, levels - 1, &fits_here)).filter(|rest| fits_here(rest.clone()))?
            }
            false => return None,
        };
        Some((key, kept))
    };
    Value::Object(members.into_iter().filter_map(keep).collect())
}
