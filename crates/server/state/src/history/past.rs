//! What a read of the past takes and gives.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Horizon;
use crate::{Index, Key, KeyEntry};

/// A point in the past.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// Just after the command with this index.
    Index(Index),
    /// The end of this millisecond since the Unix epoch.
    Time(u64),
}

/// Keys at a [`Moment`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Past {
    /// The keys that certainly existed, in order.
    pub entries: Vec<(Key, Arc<KeyEntry>)>,
    /// Keys that may have existed too, with values that the history lacks.
    pub unknown_keys: BTreeSet<Key>,
    /// Prefixes under which any other key may have existed too.
    pub unknown_prefixes: BTreeSet<Key>,
}

/// Why the past can't be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PastError {
    /// The history reaches back only this far.
    Forgotten(Horizon),
    /// A snapshot was restored since, at this index.
    Restored(Index),
    /// The cluster has only reached this index.
    Future(Index),
}

/// The prefix of the keys that have both prefixes, if there can be any.
pub(crate) fn overlap<'a>(one: &'a Key, other: &'a Key) -> Option<&'a Key> {
    let (shorter, longer) = if one.as_bytes().len() <= other.as_bytes().len() { (one, other) } else { (other, one) };
    longer.as_bytes().starts_with(shorter.as_bytes()).then_some(longer)
}
