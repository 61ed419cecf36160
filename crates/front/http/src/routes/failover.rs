//! The routes of database failover.

use super::table::Entry;

pub(super) const ENTRIES: &[Entry] = &[];
