//! The indices at which the answer to a query was certainly the same as it is now.
//!
//! An evaluation vouches for the indices from that of its answer to that of its state. Two equal answers say nothing
//! about the indices between them: a key may have been written, seen by a client, and deleted again.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use quorate_state::Index;

/// How many evaluations are remembered. A client that takes longer to ask again gets an answer that it has already.
const SPANS_MAX: usize = 32;

/// Spans of indices, the oldest first.
pub(crate) struct Unchanged(VecDeque<RangeInclusive<Index>>);

impl Unchanged {
    /// What the first evaluation with this answer vouches for.
    pub(crate) fn new(span: RangeInclusive<Index>) -> Self {
        Self([span].into())
    }

    /// Adds what a later evaluation with the same answer vouches for.
    pub(crate) fn add(&mut self, span: RangeInclusive<Index>) {
        if let Some(last) = self.0.back_mut().filter(|last| span.start().saturating_sub(1) <= *last.end()) {
            *last = *last.start()..=*span.end();
            return;
        }
        if self.0.len() == SPANS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(span);
    }

    /// Whether this index is in the past, and no evaluation vouches for it.
    pub(crate) fn may_have_differed_at(&self, index: Index) -> bool {
        self.0.back().is_some_and(|last| index < *last.start()) && !self.0.iter().any(|span| span.contains(&index))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_known_between_two_evaluations() {
        let mut unchanged = Unchanged::new(2..=4);
        unchanged.add(5..=6);
        unchanged.add(9..=10);
        let doubtful: Vec<_> = (1..=12).filter(|index| unchanged.may_have_differed_at(*index)).collect();
        assert_eq!(doubtful, [1, 7, 8]);
    }

    #[test]
    fn forgotten_evaluations_vouch_for_nothing() {
        let mut unchanged = Unchanged::new(2..=2);
        (2..100).for_each(|step| unchanged.add(2 * step..=2 * step));
        assert_eq!(unchanged.0.len(), SPANS_MAX);
        assert!(unchanged.may_have_differed_at(2) && !unchanged.may_have_differed_at(196));
    }
}
