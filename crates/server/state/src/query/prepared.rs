//! Queries about prepared queries.

use std::sync::Arc;

use uuid::Uuid;

use crate::{PreparedQuery, State, fold};

impl State {
    /// All prepared queries, by id.
    pub fn queries(&self) -> impl Iterator<Item = &Arc<PreparedQuery>> + use<'_> {
        self.queries.iter()
    }

    /// The prepared query with this id.
    pub fn query(&self, id: Uuid) -> Option<&Arc<PreparedQuery>> {
        self.queries.get(id)
    }

    /// The prepared query with this name or, if there is none, the template with the longest prefix of it. Case does
    /// not matter. This takes up to one search per character.
    pub fn query_for(&self, name: &str) -> Option<&Arc<PreparedQuery>> {
        let name = fold(name);
        let mut by_prefix = name.char_indices().rev().filter_map(|(end, _)| self.queries.named(&name[..end]));
        self.queries.named(&name).or_else(|| by_prefix.find(|query| query.is_template()))
    }
}
