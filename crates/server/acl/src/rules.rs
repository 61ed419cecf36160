//! The rules of a policy or an identity.

use crate::resource::{Level, Resource};
use crate::table::{Scope, Table};

/// The rules of a policy or an identity. The default has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    tables: [Table; Resource::ALL.len()],
    /// What the flaws of a stored policy may have meant. These [only take away](crate::limits).
    pub(crate) limits: Option<Box<Rules>>,
}

impl Rules {
    /// The rules as Consul reads them, which skips a policy's flaws.
    pub fn without_limits(self) -> Self {
        Self { limits: None, ..self }
    }

    pub(crate) fn add_limit(&mut self, resource: Resource, scope: Scope, name: &[u8], level: Level) {
        self.limits.get_or_insert_default().table_mut(resource).add(scope, name, level);
    }

    pub(crate) fn table(&self, resource: Resource) -> &Table {
        &self.tables[resource as usize]
    }

    pub(crate) fn table_mut(&mut self, resource: Resource) -> &mut Table {
        &mut self.tables[resource as usize]
    }

    /// Adds all rules of `other`.
    pub(crate) fn merge(&mut self, other: &Self) {
        for (own, other) in self.tables.iter_mut().zip(&other.tables) {
            other.iter().for_each(|(scope, name, level)| own.add(scope, name, level));
        }
        if let Some(limits) = &other.limits {
            self.limits.get_or_insert_default().merge(limits);
        }
    }

    /// Lets each rule for `source` stand in for a missing one for `resource`.
    pub(crate) fn inherit(&mut self, resource: Resource, source: Resource, convert: fn(Level) -> Level) {
        let mut table = std::mem::take(self.table_mut(resource));
        self.table(source).iter().for_each(|(scope, name, level)| table.add_if_missing(scope, name, convert(level)));
        *self.table_mut(resource) = table;
    }
}
