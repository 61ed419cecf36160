//! Names as the catalog compares them, and compound keys made of names.

use std::cmp::Ordering;
use std::sync::Arc;

use equivalent::{Comparable, Equivalent};
pub use quorate_base::names::fold;

use crate::tables::Table;

/// A folded name, shared by the tables that contain it.
pub(crate) type Name = Arc<str>;

/// A key made of `N` names, ordered by the first, then by the second and so on.
///
/// All names are one text on the heap. A write copies those nodes of its tables that readers share, and so increments
/// only one reference count for each key in them; and a comparison reads only one place in memory.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Names<const N: usize> {
    joined: Arc<str>,
    /// Where each name ends. Names come from requests and records, which are far shorter than 4 GiB.
    ends: [u32; N],
}

impl<const N: usize> Names<N> {
    /// The key of these names, which must be folded.
    pub(crate) fn new(names: [&str; N]) -> Self {
        let mut end = 0;
        let ends = names.map(|name| {
            end += name.len() as u32;
            end
        });
        Self { joined: names.concat().into(), ends }
    }

    /// One of the names, counted from 0.
    pub(crate) fn name(&self, at: usize) -> &str {
        let start = if at == 0 { 0 } else { self.ends[at - 1] };
        &self.joined[start as usize..self.ends[at] as usize]
    }

    fn names(&self) -> impl Iterator<Item = &str> {
        (0..N).map(|at| self.name(at))
    }
}

impl<const N: usize> Ord for Names<N> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.names().cmp(other.names())
    }
}

impl<const N: usize> PartialOrd for Names<N> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<const N: usize> std::fmt::Debug for Names<N> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.names()).finish()
    }
}

impl<const N: usize, V: Clone> Table<Names<N>, V> {
    /// The entries whose first name is this one, regardless of case.
    pub(crate) fn under(&self, first: &str) -> impl Iterator<Item = (&Names<N>, &V)> + use<'_, N, V> {
        let first = fold(first).into_owned();
        let mut start = [""; N];
        start[0] = first.as_str();
        let entries = self.starting_at(&Lookup(start));
        entries.take_while(move |(key, _)| key.name(0) == first)
    }
}

/// A borrowed key of `N` names, for lookups. An empty name sorts before all others, so a lookup that ends in empty
/// names is the start of a range.
pub(crate) struct Lookup<'a, const N: usize>(pub(crate) [&'a str; N]);

impl<const N: usize> Equivalent<Names<N>> for Lookup<'_, N> {
    fn equivalent(&self, key: &Names<N>) -> bool {
        self.compare(key).is_eq()
    }
}

impl<const N: usize> Comparable<Names<N>> for Lookup<'_, N> {
    fn compare(&self, key: &Names<N>) -> Ordering {
        self.0.iter().copied().cmp(key.names())
    }
}
