//! Queries about config entries. Names match regardless of case.

use std::sync::Arc;

use crate::{ConfigEdit, ConfigEntry, Feed, Index, State, Topic};

impl State {
    pub fn config_entry(&self, kind: &str, name: &str) -> Option<&Arc<ConfigEntry>> {
        self.config.get(kind, name)
    }

    /// The config entries of a kind, by name.
    pub fn config_entries_of(&self, kind: &str) -> impl Iterator<Item = &Arc<ConfigEntry>> + use<'_> {
        self.config.of_kind(kind)
    }

    /// All config entries, by kind and name.
    pub fn config_entries(&self) -> impl Iterator<Item = &Arc<ConfigEntry>> + use<'_> {
        self.config.iter()
    }

    /// The length of all their bodies.
    pub fn config_bytes(&self) -> usize {
        self.config.bytes()
    }

    /// Whether an edit would make a difference.
    pub fn is_changed_by(&self, edit: &ConfigEdit) -> bool {
        match edit {
            ConfigEdit::Put(new) => self.config.get(&new.kind, &new.name).is_none_or(|old| old.body != new.body),
            ConfigEdit::Delete { kind, name } => self.config.get(kind, name).is_some(),
        }
    }

    /// The deletions of config entries after an index; `None` if some may have been forgotten.
    pub fn config_deleted_after(&self, index: Index) -> Option<Vec<ConfigEdit>> {
        let deletions = self.marks.dead().filter_map(|(deleted, topic)| match topic {
            Topic::ConfigEntry(id) if *deleted > index => {
                Some(ConfigEdit::Delete { kind: id.0.clone(), name: id.1.clone() })
            }
            _ => None,
        });
        (index >= self.header.reaped).then(|| deletions.collect())
    }

    /// Whether config entries are a copy, or are being handed over.
    pub fn has_read_only_config(&self) -> bool {
        self.has_read_only_acls() || self.cursor(&Feed::Config).is_some()
    }
}
