//! Which state of Consul's tables a copy is equal to.

use quorate_protocol::{Delta, Pull};
use quorate_state::{Cursor, Index};
use uuid::Uuid;

use crate::call::Call;

/// The indexes of the tables that make up a feed. They are read before the entries, so a copy is at least this new.
pub(super) struct Version(pub(super) Vec<Index>);

impl Version {
    pub(super) fn index(&self) -> Index {
        self.0.iter().copied().fold(1, Index::max)
    }

    /// A delta without changes, which is full if the replica has a different version.
    pub(super) fn delta(&self, call: &Call, pull: &Pull) -> Delta {
        // The largest index alone would hide that a smaller one has gone back.
        let all = self.0.iter().fold(0, |all: u128, index| all.rotate_left(u128::BITS / 3) ^ u128::from(*index));
        let cursor = Cursor {
            source: call.datacenter().to_owned(),
            incarnation: Uuid::from_u128(all),
            index: self.index(),
            has_tokens: pull.wants_tokens,
        };
        let is_full = pull.cursor.as_ref() != Some(&cursor);
        Delta { cursor, lineage: Uuid::nil(), restores: 0, is_full, rules: None, changes: Vec::new() }
    }
}
