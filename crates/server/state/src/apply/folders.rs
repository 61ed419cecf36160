//! Moves or deletes a whole folder in one command, so that it is one change in the history.

use super::Outcome;
use crate::effects::Effects;
use crate::{FolderChange, Key, KeyOperation, KeyValue, KeyVerb, State, quote};

impl State {
    pub(super) fn change_folder(&mut self, change: &FolderChange, effects: &mut Effects) -> Outcome {
        let FolderChange { prefix, target, seen } = change;
        for folder in std::iter::once(prefix).chain(target) {
            self.check_writable(&KeyOperation { key: folder.clone(), verb: KeyVerb::DeleteTree })?;
        }
        let sources = Vec::from_iter(self.keys.under(prefix).map(|(key, entry)| (key.clone(), entry.clone())));
        if sources.is_empty() {
            return Err(format!("there are no keys under {}", quote(prefix.as_bytes())).into());
        }
        let mut copies = Vec::new();
        for (key, entry) in &sources {
            let name = || quote(key.as_bytes());
            if entry.stamp.modified > *seen {
                return Err(format!("{} has changed after index {seen}", name()).into());
            }
            let Some(target) = target else { continue };
            if entry.session.is_some() {
                return Err(format!("{} is locked, and a lock can't be moved", name()).into());
            }
            let moved = Key::from(&*[target.as_bytes(), &key.as_bytes()[prefix.as_bytes().len()..]].concat());
            if moved.as_bytes().first().is_none_or(|first| *first == b'/') {
                return Err(format!("{} would get a name that is empty or begins with a slash", name()).into());
            }
            if self.keys.get(&moved).is_some() {
                return Err(format!("{} already exists", quote(moved.as_bytes())).into());
            }
            copies.push((moved, entry));
        }
        self.delete_tree(prefix, effects);
        for (key, entry) in copies {
            self.set(key, KeyValue { value: entry.value.clone(), flags: entry.flags }, effects);
        }
        Ok(())
    }
}
