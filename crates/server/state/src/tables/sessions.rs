//! The sessions, indexed by their node and by the checks they depend on.

use std::sync::Arc;

use crate::tables::{Lookup, Name, Names, Set, Table, fold};
use crate::{Session, SessionId};

/// The session family. `by_node` and `by_check` are indices of `all`, with folded names, and never contain an empty
/// set. They are tables of sets rather than sets of pairs, so that each name is stored once and not once per session.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Sessions {
    all: Table<SessionId, Arc<Session>>,
    by_node: Table<Name, Set<SessionId>>,
    /// By node and check.
    by_check: Table<Names<2>, Set<SessionId>>,
}

impl Sessions {
    pub(crate) fn get(&self, id: SessionId) -> Option<&Arc<Session>> {
        self.all.get(&id)
    }

    /// All sessions, by id.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Session>> + use<'_> {
        self.all.values()
    }

    /// The sessions of a node, by id.
    pub(crate) fn on(&self, node: &str) -> impl Iterator<Item = &Arc<Session>> + use<'_> {
        self.each_of(self.by_node.get(&*fold(node)))
    }

    /// The sessions that depend on a check, by id.
    pub(crate) fn depending_on(&self, node: &str, check: &str) -> impl Iterator<Item = &Arc<Session>> + use<'_> {
        self.each_of(self.by_check.get(&Lookup([&fold(node), &fold(check)])))
    }

    fn each_of<'a>(&'a self, ids: Option<&'a Set<SessionId>>) -> impl Iterator<Item = &'a Arc<Session>> + use<'a> {
        ids.into_iter().flat_map(Set::keys).filter_map(|id| self.all.get(id))
    }

    /// Adds a session that doesn't exist yet.
    pub(crate) fn put(&mut self, session: Arc<Session>) {
        let id = session.id;
        let node = fold(&session.node);
        for check in session.all_checks() {
            let check = fold(check);
            let ids = self.by_check.get_or_default(&Lookup([&node, &check]), || Names::new([&node, &check]));
            ids.insert(id, ());
        }
        self.by_node.get_or_default(&*node, || (&*node).into()).insert(id, ());
        self.all.insert(id, session);
    }

    pub(crate) fn remove(&mut self, id: SessionId) -> Option<Arc<Session>> {
        let session = self.all.remove(&id)?;
        let node = fold(&session.node);
        for check in session.all_checks() {
            self.by_check.remove_from(&Lookup([&node, &fold(check)]), &id);
        }
        self.by_node.remove_from(&*node, &id);
        Some(session)
    }
}
