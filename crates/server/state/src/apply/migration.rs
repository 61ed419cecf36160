//! Moves the data between Consul's servers and these, and refuses writes unless it is here to stay.

use std::sync::Arc;

use crate::apply::Outcome;
use crate::effects::Effects;
use crate::{Migration, MigrationStep, Operation, Phase, RestoreStep, State};

impl State {
    /// Whether the phase of a migration rules out an operation.
    pub fn is_fenced_against(&self, operation: &Operation) -> bool {
        let Some(migration) = &self.migration else { return false };
        match operation {
            Operation::Migrate(..) | Operation::ActivateFormat(_) | Operation::Restore(RestoreStep::Abandon(_)) => {
                false
            }
            // Waiting servers need the operator's token, and their own settings.
            Operation::Acl(_) | Operation::SetAutopilot(..) => migration.status.phase == Phase::ToConsul,
            _ => migration.status.phase != Phase::Quorate,
        }
    }

    pub(super) fn migrate(&mut self, epoch: u64, step: MigrationStep, effects: &mut Effects) -> Outcome {
        let mut record = self.migration.as_deref().cloned().unwrap_or_default();
        if record.is_finished {
            return Err("the migration is finished".into());
        }
        if epoch != record.status.epoch {
            return Err(format!("the migration is in epoch {}, not {epoch}", record.status.epoch).into());
        }
        match step {
            MigrationStep::Restore(step) => return self.restore_from_consul(record, step, effects),
            MigrationStep::Enter { phase, hold_ms, note } => {
                check_entry(&record, phase)?;
                if phase == Phase::Quorate && record.status.phase != phase {
                    // Renewals may have been held, so this gives all sessions their full time to live.
                    effects.everything();
                }
                (record.status.phase, record.status.hold_ms, record.note) = (phase, hold_ms, note);
            }
            MigrationStep::Upload(_) | MigrationStep::HandBack if record.status.phase != Phase::ToConsul => {
                return Err("the data is not moving to Consul".into());
            }
            MigrationStep::Upload(server) => record.unconfirmed = server,
            MigrationStep::HandBack => {
                (record.status.phase, record.status.index_min, record.unconfirmed) =
                    (Phase::Consul, self.index(), None);
            }
            MigrationStep::Finish if record.status.phase != Phase::Quorate => {
                return Err("a migration can be finished only while Quorate's servers serve".into());
            }
            MigrationStep::Finish => record.is_finished = true,
        }
        record.status.epoch = epoch.saturating_add(1);
        self.staging = None;
        self.migration = Some(Arc::new(record));
        Ok(())
    }

    fn restore_from_consul(&mut self, mut record: Migration, step: RestoreStep, effects: &mut Effects) -> Outcome {
        if record.status.phase.is_at_quorate() {
            return Err("Quorate's servers already have the data".into());
        }
        if matches!(step, RestoreStep::Commit { .. }) {
            record.restored_in = Some(record.status.epoch);
        }
        match step {
            RestoreStep::Commit { id, steps } => self.take_over(id, steps, effects)?,
            step => self.restore(step, effects)?,
        }
        self.migration = Some(Arc::new(record));
        Ok(())
    }
}

/// A move may begin, go on or be called off at any time. It ends only with a copy of the data.
fn check_entry(Migration { status, restored_in, .. }: &Migration, next: Phase) -> Outcome {
    let problem = match (status.phase, next) {
        (now, next) if now.origin() == next.origin() => return Ok(()),
        (Phase::ToQuorate, Phase::Quorate) if *restored_in == Some(status.epoch) => return Ok(()),
        (Phase::ToQuorate, Phase::Quorate) => "Consul's state was not restored in this epoch",
        (Phase::Consul | Phase::ToQuorate, _) => "Consul's servers have the data",
        (Phase::Quorate | Phase::ToConsul, _) => "Quorate's servers have the data",
    };
    Err(problem.into())
}
