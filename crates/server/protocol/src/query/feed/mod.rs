//! The change feed: a subscriber gets a snapshot of some lists once, and from then on only the rows that have changed.
//!
//! It is a blocking query like any other, [`Query::Changes`]. A [`Subscription`] names the lists and a [`Cursor`], and
//! the answer is a [`Batch`] with the next cursor. Between two requests a server keeps nothing about a subscriber, so
//! any server can answer the next one. docs/internals/change-feed.md has the design.
//!
//! **Invariant:** the answer to a list at a cursor, [patched](Patch::apply) with the batch after it, is what the list's
//! own query returns on the state of that batch. Whenever a server can't be sure of that, it sends a snapshot.

mod cursor;
mod patch;

use std::collections::BTreeSet;

use quorate_state::{Key, Reach, Topic};

pub(crate) use self::cursor::Provenance;
pub use self::cursor::{BadCursor, Cursor};
pub use self::patch::{Patch, RowId};
use super::{NodeMeta, Query, Tags};
use crate::error::Refusal;

/// The most lists in one subscription. Each is looked at whenever any of them changes.
pub const LISTS_MAX: usize = 1_024;
/// The most lists with a filter in one subscription. Each filter is compiled, and has a budget of its own.
const FILTERS_MAX: usize = 4;

/// Asks what has changed in some lists.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Subscription {
    /// They don't overlap, so a snapshot of all of them costs no more than a few passes over the state.
    lists: Vec<Query>,
    /// The cursor of the last batch; `None` asks for a snapshot.
    pub cursor: Option<Cursor>,
}

/// Why some lists can't be subscribed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadSubscription {
    /// There are none, or too many.
    #[error("a subscription needs 1 to {LISTS_MAX} prefixes and services, at most {FILTERS_MAX} of them with a filter")]
    Size,
    /// One of the queries is of the wrong kind.
    #[error("only prefixes of keys and the instances of services can be subscribed to")]
    Kind,
    /// Two of them have rows in common.
    #[error("a subscription can't name a service twice, or a prefix that starts with another of its prefixes")]
    Overlap,
}

/// What has changed since a cursor. All of it comes from one state, so it never splits a transaction.
#[derive(Clone, Debug, PartialEq)]
pub struct Batch {
    /// Where to go on.
    pub cursor: Cursor,
    /// Whether the subscriber must drop what it has. Each patch then has its whole list.
    pub is_snapshot: bool,
    /// One for each list, in the subscription's order.
    pub patches: Vec<Patch>,
}

/// Where the rows of a list come from.
#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    Keys(&'a Key),
    Instances { reach: Reach, service: &'a str, tags: &'a Tags, meta: &'a NodeMeta },
}

impl Query {
    /// Whether a subscription can have it as one of its lists.
    pub fn is_list(&self) -> bool {
        self.source().is_some()
    }

    /// The cursor of a subscription, if this is one that has had its snapshot.
    pub fn cursor(&self) -> Option<Cursor> {
        if let Self::Changes(subscription) = self { subscription.cursor } else { None }
    }

    /// The query for the changes to this list after a cursor, or for its snapshot. `None` if this is no list.
    pub fn changes_after(&self, cursor: Option<Cursor>) -> Option<Self> {
        self.is_list().then(|| Self::Changes(Box::new(Subscription { lists: vec![self.clone()], cursor })))
    }

    pub(super) fn source(&self) -> Option<Source<'_>> {
        let (reach, service, tags, meta) = match self {
            Self::Keys(prefix) => return Some(Source::Keys(prefix)),
            Self::Instances { service, tags, meta, .. } => (Reach::Direct, service, tags, meta),
            Self::MeshInstances { service, tags, meta, .. } => (Reach::Mesh, service, tags, meta),
            Self::Health(it) if !it.is_imported => (Reach::Direct, &it.service, &it.tags, &it.meta),
            Self::MeshHealth(it) if !it.is_imported => (Reach::Mesh, &it.service, &it.tags, &it.meta),
            _ => return None,
        };
        Some(Source::Instances { reach, service, tags, meta })
    }
}

impl Subscription {
    /// A subscription that starts with a snapshot. Each query must be [a list](Query::is_list).
    pub fn new(lists: Vec<Query>) -> Result<Self, BadSubscription> {
        let filters = lists.iter().filter_map(Query::filter).filter(|(text, _)| !text.is_empty());
        if !(1..=LISTS_MAX).contains(&lists.len()) || filters.count() > FILTERS_MAX {
            return Err(BadSubscription::Size);
        }
        let mut prefixes = Vec::new();
        let mut services = BTreeSet::new();
        for list in &lists {
            match list.source().ok_or(BadSubscription::Kind)? {
                Source::Keys(prefix) => prefixes.push(prefix.as_bytes()),
                Source::Instances { reach, service, .. } => _ = services.insert(Topic::health_of(reach, service)),
            }
        }
        prefixes.sort_unstable();
        let is_nested = prefixes.windows(2).any(|pair| pair[1].starts_with(pair[0]));
        if is_nested || prefixes.len() + services.len() < lists.len() {
            return Err(BadSubscription::Overlap);
        }
        Ok(Self { lists, cursor: None })
    }

    pub fn lists(&self) -> &[Query] {
        &self.lists
    }

    /// The query for the batch after a cursor, or for a snapshot.
    pub fn after(&self, cursor: Option<Cursor>) -> Query {
        Query::Changes(Box::new(Self { lists: self.lists.clone(), cursor }))
    }
}

impl Batch {
    /// The patch of a subscription to a single list.
    pub fn only_patch(&self) -> Result<&Patch, Refusal> {
        if let [patch] = &self.patches[..] { Ok(patch) } else { Err(Refusal::wrong_reply()) }
    }

    /// Whether the subscriber's rows stay as they are.
    pub fn is_empty(&self) -> bool {
        !self.is_snapshot && self.patches.iter().all(Patch::is_empty)
    }
}
