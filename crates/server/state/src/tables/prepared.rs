//! The prepared queries, indexed by their names and by the sessions that own them.

use std::sync::Arc;

use uuid::Uuid;

use crate::tables::{Name, Set, Table, fold};
use crate::{PreparedQuery, SessionId};

/// The family of prepared queries. `by_name` and `by_session` are indices of `all`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Queries {
    all: Table<Uuid, Arc<PreparedQuery>>,
    by_name: Table<Name, Uuid>,
    by_session: Table<SessionId, Set<Uuid>>,
}

impl Queries {
    pub(crate) fn get(&self, id: Uuid) -> Option<&Arc<PreparedQuery>> {
        self.all.get(&id)
    }

    /// All queries, by id.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<PreparedQuery>> + use<'_> {
        self.all.values()
    }

    /// How many there are.
    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    /// The query with this folded name.
    pub(crate) fn named(&self, name: &str) -> Option<&Arc<PreparedQuery>> {
        self.get(*self.by_name.get(name)?)
    }

    /// Whether a different query has the name of this one.
    pub(crate) fn is_name_taken(&self, query: &PreparedQuery) -> bool {
        name_of(query).and_then(|name| self.named(&name)).is_some_and(|other| other.id != query.id)
    }

    pub(crate) fn owned_by(&self, session: SessionId) -> impl Iterator<Item = Uuid> + use<'_> {
        self.by_session.get(&session).into_iter().flat_map(Set::keys).copied()
    }

    /// Adds or replaces a query whose name is not taken.
    pub(crate) fn put(&mut self, query: Arc<PreparedQuery>) {
        self.remove(query.id);
        if let Some(name) = name_of(&query) {
            self.by_name.insert(name, query.id);
        }
        if let Some(session) = query.session {
            self.by_session.get_or_default(&session, || session).insert(query.id, ());
        }
        self.all.insert(query.id, query);
    }

    pub(crate) fn remove(&mut self, id: Uuid) -> Option<Arc<PreparedQuery>> {
        let query = self.all.remove(&id)?;
        if let Some(name) = name_of(&query) {
            self.by_name.remove(&name);
        }
        if let Some(session) = query.session {
            self.by_session.remove_from(&session, &id);
        }
        Some(query)
    }
}

/// The folded name by which a query is found. An empty one counts only for a template, where it matches every name.
fn name_of(query: &PreparedQuery) -> Option<Name> {
    query.acl_name().map(|name| fold(name).into())
}
