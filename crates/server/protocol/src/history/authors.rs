//! What people know the authors of changes by.

use std::collections::{BTreeMap, BTreeSet};

use quorate_state::history::{Author, Event, History, Log};
use quorate_state::{AclId, State};
use uuid::Uuid;

use crate::permissions::{Access, Permissions, Resource};

/// How much of a description is shown.
const LABEL_BYTES_MAX: usize = 128;

/// The names of tokens, or else their descriptions, by accessor.
pub type Authors = BTreeMap<Uuid, String>;

/// Names these authors, as far as the caller may read their tokens. The history has the names of deleted ones.
pub(super) fn named(
    authors: impl IntoIterator<Item = Author>,
    state: &State,
    history: &History,
    permissions: &Permissions,
) -> Authors {
    let reads_all = permissions.allows(Resource::Acl, Access::Read, "");
    let mut wanted = BTreeSet::from_iter(authors.into_iter().filter_map(|author| match author {
        Author::Token(accessor) => (reads_all || author == permissions.author()).then_some(accessor),
        Author::Unknown | Author::Cluster => None,
    }));
    let present = Vec::from_iter(wanted.iter().filter_map(|id| Some((*id, state.token(*id)?.label()))));
    let past = history.newest_first(Log::Acl).filter_map(|entry| match entry.what.event()? {
        Event::Acl { id: AclId::Token(accessor), name, .. } => Some((*accessor, &**name)),
        _ => None,
    });
    let mut labels = present.into_iter().chain(past);
    let mut names = Authors::new();
    while !wanted.is_empty()
        && let Some((accessor, label)) = labels.next()
    {
        if wanted.remove(&accessor) && !label.is_empty() {
            names.insert(accessor, label[..label.floor_char_boundary(LABEL_BYTES_MAX)].to_owned());
        }
    }
    names
}
