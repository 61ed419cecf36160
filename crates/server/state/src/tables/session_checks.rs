//! An index of the checks that follow a session, so that other sessions pay one look-up for them.

use crate::Check;
use crate::tables::{Lookup, Name, Names, Set, Table, fold};

/// Folded ids of checks, by their folded node and the session's exact name. It never contains an empty set.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct SessionChecks(Table<Names<2>, Set<Name>>);

impl SessionChecks {
    pub(crate) fn ids(&self, node: &str, session: &str) -> impl Iterator<Item = &Name> + use<'_> {
        self.0.get(&Lookup([&fold(node), session])).into_iter().flat_map(Set::keys)
    }

    pub(crate) fn add(&mut self, check: &Check) {
        let Some(session) = check.session_name() else { return };
        let node = fold(&check.node);
        let ids = self.0.get_or_default(&Lookup([&node, &session]), || Names::new([&node, &session]));
        ids.insert(Name::from(&*fold(&check.id)), ());
    }

    pub(crate) fn remove(&mut self, check: &Check) {
        let Some(session) = check.session_name() else { return };
        self.0.remove_from(&Lookup([&fold(&check.node), &session]), &Name::from(&*fold(&check.id)));
    }
}
