//! How terms are numbered across a recovery that several servers carry out separately.
//!
//! Each of them appends the new membership to its own log, without knowing the others' logs. Two things must still
//! hold. Logs with the same entry id agree up to that entry, and the log that was most up to date before still wins the
//! election. So terms are divided into epochs of [`TERMS`]. Leaders have terms in even epochs. The appended entry has
//! the term of the entry before it, moved into the next odd epoch, and elections continue in the even one after that.

use crate::protocol::LogId;

/// More than a cluster will ever use: one election a second for thirty years.
const TERMS: u64 = 1_000_000_000;

/// The epoch of a term.
pub(crate) fn of(term: u64) -> u64 {
    term / TERMS
}

/// Whether a recovery wrote this entry.
pub(crate) fn is_recovery(entry: LogId) -> bool {
    of(entry.term) % 2 == 1
}

/// The id of the entry that a recovery appends after `last`.
pub(crate) fn recovery_after(last: LogId) -> LogId {
    let epochs = if is_recovery(last) { 2 } else { 1 };
    LogId { term: last.term + epochs * TERMS, index: last.index + 1 }
}

/// The term from which elections continue after a recovery has written this entry.
pub(crate) fn first_term_after(entry: LogId) -> u64 {
    (of(entry.term) + 1) * TERMS
}

/// Whether no log can contain both entries. Within a log, terms never decrease.
pub(crate) fn conflict(one: LogId, other: LogId) -> bool {
    let older = one.min(other);
    let newer = one.max(other);
    older.term < newer.term && older.index >= newer.index
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn id(term: u64, index: u64) -> LogId {
        LogId { term, index }
    }

    #[test]
    fn a_recovery_keeps_the_order_of_logs_and_uses_no_term_of_a_leader() {
        let appended = [id(4, 120), id(5, 98), id(5, 100), id(6, 99)].map(recovery_after);
        assert!(appended.is_sorted_by(|one, other| one < other));
        assert!(appended.into_iter().all(is_recovery));
        assert_eq!(appended.map(first_term_after), [2 * TERMS; 4]);
        assert_eq!(recovery_after(id(2 * TERMS + 3, 7)), id(3 * TERMS + 3, 8), "a second recovery");
    }

    #[test]
    fn entries_conflict_if_their_terms_and_positions_disagree() {
        assert!(conflict(id(5, 100), id(6, 100)) && conflict(id(6, 99), id(5, 100)));
        assert!(
            !conflict(id(5, 100), id(6, 101)) && !conflict(id(5, 100), id(5, 100)) && !conflict(id(5, 9), id(5, 1))
        );
    }
}
