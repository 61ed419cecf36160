//! When the keys under a prefix last changed, without looking at each of them.
//!
//! The range of all possible keys is cut into *spans*, and each span knows its newest change. A prefix covers whole
//! spans, for which the answer is known, and parts of at most two others, whose keys are looked at.
//!
//! A span still remembers the deletion of a key after the tombstone was reaped. That changes no answer: answers are
//! never below the reaped index, and the reaped index is at least as high as any reaped tombstone.

use crate::tables::Table;
use crate::{Index, Key};

/// How many keys a span may have. Larger spans mean more keys to look at, smaller ones more spans.
const KEYS_MAX: usize = 1024;

/// The spans, by their first possible key. The first one begins at the empty key.
#[derive(Clone, Debug, Default)]
pub(super) struct Spans(Table<Key, Span>);

#[derive(Clone, Copy, Debug)]
struct Span {
    /// When one of its keys last changed.
    newest: Index,
    /// An upper bound on the number of its keys, including deleted ones.
    keys_max: usize,
}

/// The cuts depend on the order in which keys arrived, and have no meaning.
impl PartialEq for Spans {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// The keys from `from` up to `until`, or to the end.
pub(super) struct Part {
    pub(super) from: Key,
    pub(super) until: Option<Key>,
}

impl Spans {
    /// Records a change to a key; `is_new` means that it had neither an entry nor a tombstone. Returns the span if it
    /// has too many keys now, for [`Self::divide`].
    pub(super) fn note(&mut self, key: &Key, index: Index, is_new: bool) -> Option<Part> {
        let Some((from, span)) = self.0.last_up_to_mut(key) else {
            self.0.insert(Key::from(""), Span { newest: index, keys_max: 1 });
            return None;
        };
        span.newest = span.newest.max(index);
        span.keys_max += usize::from(is_new);
        if span.keys_max <= KEYS_MAX {
            return None;
        }
        let from = from.clone();
        let until = self.0.after(&from).cloned();
        Some(Part { from, until })
    }

    /// Recounts the keys of a span, given in order with their last changes, and splits it if there are many.
    pub(super) fn divide(&mut self, from: Key, changes: &[(Key, Index)]) {
        let is_crowded = changes.len() > KEYS_MAX / 2;
        let (first, second) = changes.split_at(if is_crowded { changes.len() / 2 } else { changes.len() });
        if let Some((start, _)) = second.first() {
            self.0.insert(start.clone(), Span::of(second));
        }
        self.0.insert(from, Span::of(first));
    }

    /// Adds keys that are in order and larger than all existing ones.
    pub(super) fn append(&mut self, changes: &[(Key, Index)]) {
        for part in changes.chunks(KEYS_MAX / 2) {
            let start = if self.0.len() == 0 { Key::from("") } else { part[0].0.clone() };
            self.0.insert(start, Span::of(part));
        }
    }

    /// The parts of a prefix that may have changed after an index. The last one may extend past the prefix.
    pub(super) fn changed_after<'a>(&'a self, prefix: &'a Key, index: Index) -> impl Iterator<Item = Part> + use<'a> {
        let later = self.0.starting_at(prefix).filter(move |(start, _)| *start != prefix);
        let under = later.take_while(|(start, _)| start.as_bytes().starts_with(prefix.as_bytes()));
        let changed = under.filter(move |(_, span)| span.newest > index).map(|(start, _)| start);
        std::iter::once(prefix)
            .chain(changed)
            .map(|from| Part { from: from.clone(), until: self.0.after(from).cloned() })
    }

    /// The newest change in the spans that a prefix covers completely, and the parts of other spans that it covers.
    pub(super) fn under(&self, prefix: &Key) -> (Index, Vec<Part>) {
        let is_under = |key: &Key| key.as_bytes().starts_with(prefix.as_bytes());
        let mut starts = self.0.starting_at(prefix).take_while(|(start, _)| is_under(start));
        let Some((first, mut last)) = starts.next() else {
            return (0, vec![Part { from: prefix.clone(), until: None }]);
        };
        let mut parts = vec![Part { from: prefix.clone(), until: Some(first.clone()) }];
        let mut newest = 0;
        let mut last_start = first;
        for (start, span) in starts {
            newest = newest.max(last.newest);
            (last_start, last) = (start, span);
        }
        parts.push(Part { from: last_start.clone(), until: None });
        (newest, parts)
    }
}

impl Span {
    fn of(changes: &[(Key, Index)]) -> Self {
        let newest = changes.iter().map(|(_, index)| *index).max().unwrap_or(0);
        Self { newest, keys_max: changes.len() }
    }
}
