//! Tells a wrong guess from a change that a type makes on purpose.
//!
//! A survey counts the kinds of parts at each path of a value. A wrong guess replaces one kind with another: a `u64`
//! with a `u8`, or a struct with one that has other fields. Trimming, sorting, adding or dropping items, filling in an
//! option and changing a variant with the default tagging don't.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::settings::{self, pointee};
use super::standard::is_standard;

pub(super) struct Survey {
    allowed: Arc<BTreeSet<&'static str>>,
    /// Whether some part was left out, because it may change.
    pub(super) has_allowed: bool,
    /// For each level around the current part, the innermost type of the program's own. `None` if it may change.
    owners: Vec<Option<&'static str>>,
    /// How many parts have each path and kind, and their owner.
    kinds: BTreeMap<(u64, u64), (usize, &'static str)>,
}

impl Survey {
    pub(super) fn new() -> Self {
        Self { allowed: settings::allowed(), has_allowed: false, owners: Vec::new(), kinds: BTreeMap::new() }
    }

    pub(super) fn enter(&mut self, type_name: &'static str) {
        let name = pointee(type_name);
        let owner = match self.owners.last() {
            _ if self.allowed.contains(name) => None,
            // The names of generated types start with two underscores.
            Some(outer) if outer.is_none() || is_standard(name) || name.contains("::__") => *outer,
            _ => Some(name),
        };
        self.has_allowed |= owner.is_none();
        self.owners.push(owner);
    }

    pub(super) fn leave(&mut self) {
        self.owners.pop();
    }

    pub(super) fn count(&mut self, path: u64, kind: u64) {
        if let Some(Some(owner)) = self.owners.last() {
            self.kinds.entry((path, kind)).or_insert((0, owner)).0 += 1;
        }
    }

    /// The type of a part that has a different kind in the copy.
    pub(super) fn replaced_in(&self, copy: &Self) -> Option<&'static str> {
        let gained = copy.surplus_over(self);
        self.surplus_over(copy).into_iter().find(|(path, _)| gained.contains_key(path)).map(|(_, owner)| owner)
    }

    fn surplus_over(&self, other: &Self) -> BTreeMap<u64, &'static str> {
        let surplus = self.kinds.iter().filter(|(key, own)| other.kinds.get(key).is_none_or(|it| it.0 < own.0));
        surplus.map(|((path, _), (_, owner))| (*path, *owner)).collect()
    }
}
