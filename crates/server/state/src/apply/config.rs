//! Writes and deletes config entries.

use std::sync::Arc;

use crate::effects::Effects;
use crate::history::{Action, Event};
use crate::{ConfigChange, ConfigEdit, ConfigEntry, Refusal, Response, Stamp, State, Topic};

impl State {
    /// Carries out all edits, or none.
    pub(super) fn change_config(&mut self, change: &ConfigChange, effects: &mut Effects) -> Response {
        // The leader has checked this, but the primary may have moved since.
        if self.has_read_only_config() {
            return Response::Refused(Refusal::NotPrimary);
        }
        if change.since != self.last_change(&Topic::Config) {
            return Response::Flag(false);
        }
        change.edits.iter().for_each(|edit| self.edit_config(edit, effects));
        Response::Flag(true)
    }

    pub(super) fn edit_config(&mut self, edit: &ConfigEdit, effects: &mut Effects) {
        if !self.is_changed_by(edit) {
            return;
        }
        let (kind, name) = edit.target();
        let old = self.config.get(kind, name).cloned();
        let action = match (edit, &old) {
            (ConfigEdit::Put(_), None) => Action::Created,
            (ConfigEdit::Put(_), Some(_)) => Action::Changed,
            (ConfigEdit::Delete { .. }, _) => Action::Deleted,
        };
        match edit {
            ConfigEdit::Put(entry) => {
                let created = old.as_ref().map_or(effects.index, |old| old.stamp.created);
                let stamp = Stamp { created, modified: effects.index };
                self.config.put(Arc::new(ConfigEntry { stamp, ..ConfigEntry::clone(entry) }));
            }
            ConfigEdit::Delete { .. } => self.config.remove(kind, name),
        }
        effects.note(|| Event::of_config(kind, name, action, old));
        effects.touch(Topic::Config);
        effects.touch(Topic::config_kind(kind));
        effects.touch(Topic::config_entry(kind, name));
        self.assign_virtual_ips_for(kind, name, effects);
    }
}
