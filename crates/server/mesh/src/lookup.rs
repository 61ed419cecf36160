//! Finds entries in the state, or in the state as a write would leave it. Each is parsed once.

use std::collections::BTreeMap;
use std::rc::Rc;

use quorate_state::State;
use serde_json::Value;

use crate::kinds::Kind;
use crate::tree;

pub(crate) struct Lookup<'a> {
    pub(crate) state: &'a State,
    parsed: BTreeMap<(Kind, String), Rc<Value>>,
}

impl<'a> Lookup<'a> {
    pub(crate) fn new(state: &'a State) -> Self {
        Self { state, parsed: BTreeMap::new() }
    }

    /// Pretends that an entry was written, or deleted if the tree is null.
    pub(crate) fn assume(&mut self, kind: Kind, name: &str, tree: Value) {
        self.parsed.insert((kind, name.to_lowercase()), Rc::new(tree));
    }

    /// Null if there is no such entry.
    pub(crate) fn get(&mut self, kind: Kind, name: &str) -> Rc<Value> {
        self.parsed.entry((kind, name.to_lowercase())).or_insert_with(|| Rc::new(read(self.state, kind, name))).clone()
    }
}

/// Null if there is no such entry.
pub(crate) fn read(state: &State, kind: Kind, name: &str) -> Value {
    state.config_entry(kind.word(), name).map(|entry| tree::stored(&entry.body)).unwrap_or_default()
}
