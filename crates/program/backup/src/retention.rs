//! Which snapshots to delete; pure.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;

use anyhow::{Result, ensure};

use crate::id::Id;

/// Our snapshots at a destination, with their sizes in bytes.
pub(crate) type Listing = BTreeMap<Id, u64>;

/// The snapshots that are no longer needed now that `saved` is stored, oldest first.
///
/// Later ones neither count nor expire. They come from a wrong clock, and would push out the recent ones; or from an
/// agent that runs at the same time, which relies on its own.
pub(crate) fn expired(listing: &Listing, saved: Id, bytes: u64, retain: NonZeroUsize) -> Result<Vec<Id>> {
    ensure!(listing.get(&saved) == Some(&bytes), "{} is not listed with its {bytes} bytes", saved.name());
    let mut expired: Vec<Id> = listing.range(..=saved).map(|(id, _)| *id).collect();
    expired.truncate(expired.len().saturating_sub(retain.get()));
    Ok(expired)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(time: u64) -> Id {
        Id::new(time, "dc1")
    }

    fn of_five(saved: u64, bytes: u64, retain: usize) -> Option<Vec<Id>> {
        expired(&(1..=5).map(|time| (id(time), 10)).collect(), id(saved), bytes, retain.try_into().unwrap()).ok()
    }

    #[test]
    fn the_oldest_expire() {
        assert_eq!(of_five(5, 10, 3), Some(vec![id(1), id(2)]));
        assert_eq!(of_five(5, 10, 30), Some(vec![]));
    }

    #[test]
    fn later_snapshots_neither_count_nor_expire() {
        assert_eq!(of_five(3, 10, 2), Some(vec![id(1)]));
        assert_eq!(of_five(1, 10, 1), Some(vec![]));
    }

    #[test]
    fn nothing_expires_unless_the_new_one_is_there_in_full() {
        assert_eq!((of_five(6, 10, 1), of_five(5, 11, 1)), (None, None));
    }
}
