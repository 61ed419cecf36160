//! Carries out the operations on the history.

use std::sync::Arc;

use super::Outcome;
use crate::effects::Effects;
use crate::history::{History, Operation, Settings};
use crate::{FORMAT_OF_ROLLBACKS, State};

impl State {
    pub(super) fn apply_history(&mut self, operation: Operation, effects: &mut Effects) -> Outcome {
        let history = self.history.as_mut().ok_or("the history has not begun")?;
        match operation {
            Operation::Configure(change) => {
                let settings = history.settings().changed_by(&change).map_err(|error| error.to_string())?;
                if change.keeps_values == Some(false) {
                    Arc::make_mut(history).forget_values();
                }
                let shrinks = settings.bytes_max < history.settings().bytes_max;
                self.configure_history(|_| settings, effects);
                if let Some(history) =
                    self.history.as_mut().filter(|_| shrinks && self.header.format >= FORMAT_OF_ROLLBACKS)
                {
                    Arc::make_mut(history).shrink();
                }
            }
            Operation::Purge(prefix) => effects.events.push(Arc::make_mut(history).purge(&prefix)),
            Operation::FitDisk(limit) => Arc::make_mut(history).fit_disk(limit),
            Operation::ForgetLarge => Arc::make_mut(history).forget_large(),
            Operation::Undo(undo, keys) => {
                let history = history.clone();
                self.undo(self.plan_undo_by_stamps(&history, &undo), keys, effects)?;
            }
            Operation::TakeBack(undo, keys) => {
                let history = history.clone();
                self.undo(self.plan_undo(&history, &undo).ok(), keys, effects)?;
            }
            Operation::Revert(undo, keys) => {
                let history = history.clone();
                self.undo(self.plan_revert(&history, &undo).ok(), keys, effects)?;
            }
            Operation::TakeBackAcl(index) => {
                let history = history.clone();
                self.undo_acl(self.plan_acl_undo(&history, index).ok(), index, effects)?;
            }
            Operation::Note(event) => effects.note(|| event),
            Operation::KeepValuesIfNew if self.header.restored == 0 => {
                self.configure_history(|it| Settings { keeps_values: true, ..it.settings().clone() }, effects);
            }
            Operation::Expire | Operation::KeepValuesIfNew => {}
        }
        Ok(())
    }

    /// Replaces the settings, if the history has begun.
    pub(super) fn configure_history(&mut self, change: impl FnOnce(&History) -> Settings, effects: &mut Effects) {
        let Some(history) = self.history.as_mut().map(Arc::make_mut) else { return };
        effects.events.extend(history.configure(change(history)));
        history.expire(self.header.clock_ms);
    }
}
