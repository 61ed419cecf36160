//! Which snapshots to delete; pure.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::id::Id;

/// Our snapshots at a destination, with their sizes in bytes.
pub(crate) type Listing = BTreeMap<Id, u64>;

/// The snapshots that are no longer needed now that `saved` is stored.
///
/// Each start saves one. So that a restart loop does not shorten the history, those that came well before their
/// `interval` was over go first. Then the oldest do.
///
/// Later ones neither count nor expire. They come from a wrong clock, and would push out the recent ones; or from an
/// agent that runs at the same time, which relies on its own.
pub(crate) fn expired(
    listing: &Listing,
    saved: Id,
    bytes: u64,
    retain: NonZeroUsize,
    interval: Duration,
) -> Result<Vec<Id>> {
    ensure!(listing.get(&saved) == Some(&bytes), "{} is not listed with its {bytes} bytes", saved.name());
    let mut early = Vec::new();
    let mut regular = Vec::new();
    for (&id, _) in listing.range(..saved) {
        let is_early = regular.last().is_some_and(|&last| id.since(last) < interval * 9 / 10);
        if is_early { &mut early } else { &mut regular }.push(id);
    }
    let mut expired = [early, regular].concat();
    expired.truncate((expired.len() + 1).saturating_sub(retain.get()));
    Ok(expired)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(time: u64) -> Id {
        Id::new(time, "dc1", "")
    }

    fn of_five(saved: u64, bytes: u64, retain: usize) -> Option<Vec<Id>> {
        let listing = (1..=5).map(|time| (id(time), 10)).collect();
        expired(&listing, id(saved), bytes, retain.try_into().unwrap(), Duration::from_millis(1)).ok()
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
