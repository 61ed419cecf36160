//! Carries out the operations on the history.

use std::sync::Arc;

use super::Outcome;
use crate::effects::Effects;
use crate::history::{Log, Operation, Settings};
use crate::{Index, State};

impl State {
    pub(super) fn apply_history(&mut self, operation: Operation, effects: &mut Effects) -> Outcome {
        let history = self.history.as_mut().ok_or("the history has not begun")?;
        match operation {
            Operation::Configure(change) => {
                let settings = history.settings().changed_by(&change).map_err(|error| error.to_string())?;
                let history = Arc::make_mut(history);
                effects.events.extend(history.configure(settings));
                history.expire(self.header.clock_ms);
            }
            Operation::Purge(prefix) => effects.events.push(Arc::make_mut(history).purge(&prefix)),
            Operation::Undo(undo, keys) => {
                let history = history.clone();
                let plan = self.confirm_undo(&history, &undo, keys)?;
                self.undo(&plan, effects);
            }
            Operation::Note(event) => effects.note(|| event),
            Operation::KeepValuesIfNew if self.header.restored == 0 => self.keep_values(true, effects),
            Operation::Expire | Operation::KeepValuesIfNew => {}
        }
        Ok(())
    }

    pub(super) fn keep_values(&mut self, keeps_values: bool, effects: &mut Effects) {
        let Some(history) = self.history.as_mut().map(Arc::make_mut) else { return };
        effects.events.extend(history.configure(Settings { keeps_values, ..history.settings().clone() }));
    }

    /// Whether a snapshot with this index may be that of a different cluster: this one never got so far, or is unused.
    pub(super) fn may_be_foreign(&self, saved: Index) -> bool {
        let has_changed_keys = self.history().is_some_and(|history| history.newest(Log::Keys).is_some());
        saved > self.index() || !has_changed_keys && self.keys.entries().next().is_none()
    }
}
