//! The last large change to keys that its log has no room for, or has pushed out.
//!
//! Deleting the wrong folder is the mistake that most needs an undo. Its old values take no more memory or disk than
//! they did just before, so they are kept whatever their size.

use std::sync::Arc;

use super::{Entry, KeyChange, What};
use crate::Index;

/// A change is large if its old values would fill this part of its log. It is part of the format.
const LOG_DIVISOR: u64 = 16;

/// The entries of one command, in the order of their keys.
#[derive(Clone, Debug, Default)]
pub(super) struct Large {
    entries: Arc<Vec<Entry>>,
    bytes: u64,
}

impl Large {
    pub(super) fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// Its entries, if it has this index.
    pub(super) fn entries_at(&self, index: Index) -> Option<&[Entry]> {
        self.entries.first().filter(|entry| entry.index == index).map(|_| self.entries())
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn push(&mut self, entry: Entry) {
        self.bytes += entry.what.bytes();
        Arc::make_mut(&mut self.entries).push(entry);
    }

    /// Becomes the command that has these entries, if that is large and later.
    pub(super) fn offer<'a>(&mut self, command: impl Iterator<Item = &'a Entry> + Clone, log_bytes_max: u64) {
        let is_later = |entry: &Entry| self.entries.first().is_none_or(|own| own.index < entry.index);
        let has_value = |entry: &&Entry| matches!(entry.what, What::Key(KeyChange { old: Some(_), .. }));
        let with_values = command.clone().take_while(|entry| is_later(entry)).filter(has_value);
        if with_values.map(|entry| entry.what.bytes()).sum::<u64>() > log_bytes_max / LOG_DIVISOR {
            *self = command.filter(|entry| entry.what.event().is_none()).cloned().collect();
        }
    }
}

impl FromIterator<Entry> for Large {
    fn from_iter<I: IntoIterator<Item = Entry>>(entries: I) -> Self {
        let entries = Vec::from_iter(entries);
        Self { bytes: entries.iter().map(|entry| entry.what.bytes()).sum(), entries: entries.into() }
    }
}
