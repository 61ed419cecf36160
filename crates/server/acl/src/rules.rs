//! The rules of a policy or an identity.

use crate::resource::{Level, Resource};
use crate::table::Table;

/// The rules of a policy or an identity. The default has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rules([Table; Resource::ALL.len()]);

impl Rules {
    pub(crate) fn table(&self, resource: Resource) -> &Table {
        &self.0[resource as usize]
    }

    pub(crate) fn table_mut(&mut self, resource: Resource) -> &mut Table {
        &mut self.0[resource as usize]
    }

    /// Adds all rules of `other`.
    pub(crate) fn merge(&mut self, other: &Self) {
        for (own, other) in self.0.iter_mut().zip(&other.0) {
            other.iter().for_each(|(scope, name, level)| own.add(scope, name, level));
        }
    }

    /// Lets each rule for `source` stand in for a missing one for `resource`.
    pub(crate) fn inherit(&mut self, resource: Resource, source: Resource, convert: fn(Level) -> Level) {
        let mut table = std::mem::take(self.table_mut(resource));
        self.table(source).iter().for_each(|(scope, name, level)| table.add_if_missing(scope, name, convert(level)));
        *self.table_mut(resource) = table;
    }
}
