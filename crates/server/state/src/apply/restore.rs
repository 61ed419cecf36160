//! Replaces the whole state, step by step.
//!
//! What arrives is built into a separate state that nobody sees, and the last step swaps it in. So that step is short
//! however large the state is, and a restore that never ends costs memory but not consistency. The state before it is
//! [kept](crate::KeptState), and a rollback swaps that in by the same rules.

use std::sync::Arc;

use uuid::Uuid;

use crate::apply::Outcome;
use crate::effects::Effects;
use crate::history::{self, Event, History};
use crate::records::StateBuilder;
use crate::{
    FORMAT_OF_ROLLBACKS, Header, Index, Key, LOCK_DELAY_MS_MAX, MANAGEMENT_POLICY, Record, Replaced, Replacement,
    RestoreSource, RestoreStep, State, upgrade,
};

/// The largest index that a restored state may bring. It leaves room for indices to grow by one each nanosecond for
/// well over a century, so that no archive can push them to where they can't grow any more.
const INDEX_MAX: Index = 1 << 62;

/// A restore in progress.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Staging {
    pub(crate) id: Uuid,
    /// How many steps were added.
    pub(crate) steps: u64,
    /// The state built so far.
    pub(crate) state: State,
}

impl State {
    pub(super) fn restore(&mut self, step: RestoreStep, effects: &mut Effects) -> Outcome {
        match step {
            RestoreStep::Begin(id) => {
                self.staging = Some(Arc::new(Staging { id, steps: 0, state: Self::new() }));
                Ok(())
            }
            RestoreStep::Add { id, number, records } => self.add_to_restore(id, number, records),
            RestoreStep::Commit { id, steps } if self.follows(FORMAT_OF_ROLLBACKS) => {
                self.replace(&unplanned(id, steps), effects)
            }
            RestoreStep::Commit { id, steps } => self.take_over(id, steps, effects),
            RestoreStep::Replace(replacement) => self.replace(&replacement, effects),
            RestoreStep::DiscardKept => {
                self.kept.clear();
                Ok(())
            }
            RestoreStep::Abandon(id) => {
                self.staging.take_if(|staging| staging.id == id);
                Ok(())
            }
        }
    }

    fn add_to_restore(&mut self, id: Uuid, number: u64, records: Vec<Record>) -> Outcome {
        let staging = self.staging.as_mut().filter(|staging| staging.id == id).ok_or_else(|| not_in_progress(id))?;
        if number > staging.steps {
            return Err(format!("step {number} of restore {id} arrived when step {} was due", staging.steps).into());
        }
        if number < staging.steps {
            // A repeated proposal, from a sender that couldn't see whether the first one was applied.
            return Ok(());
        }
        let staging = Arc::make_mut(staging);
        let mut builder = StateBuilder::continuing(std::mem::take(&mut staging.state));
        for record in records {
            match record {
                // After the restore every answer has at least the restore's index, which is larger than all of these.
                // And a restore that was in progress when the archive was made is not part of the state.
                Record::Tombstone(..)
                | Record::Mark(..)
                | Record::DocumentsChanged(_)
                | Record::Staging(..)
                | Record::Staged(_) => {}
                // These belong to the cluster.
                Record::Kept(_) | Record::Tokens(_) => {}
                // Of the history, only the settings are restored. What has happened belongs to the cluster.
                Record::History(part) if !matches!(*part, history::Record::Settings(_)) => {}
                record => builder.push(record),
            }
        }
        staging.state = builder.pause();
        staging.steps += 1;
        Ok(())
    }

    /// Swaps in a complete restore as it is, and keeps nothing of the old data.
    pub(super) fn take_over(&mut self, id: Uuid, steps: u64, effects: &mut Effects) -> Outcome {
        let mut restored = self.complete_restore(id, steps)?;
        if self.roster.is_some() {
            self.pass_access_to(&mut restored, &unplanned(id, steps), effects.author);
        }
        self.swap_in(restored, true, effects);
        Ok(())
    }

    /// Swaps in a complete restore or a kept state, and keeps this one.
    fn replace(&mut self, replacement: &Replacement, effects: &mut Effects) -> Outcome {
        let mut restored = match replacement.source {
            RestoreSource::Staged { id, steps, .. } => self.complete_restore(id, steps)?,
            RestoreSource::Kept(index) => {
                let kept = self.kept.iter().find(|kept| kept.replaced.index == index);
                let kept = kept.ok_or_else(|| format!("the state from before index {index} is not kept"))?;
                // The history's settings stay as they are.
                Self { history: self.history.clone(), ..kept.state.clone() }
            }
        };
        self.leave_out_deleted_tokens(&mut restored, replacement, effects.index);
        self.pass_access_to(&mut restored, replacement, effects.author);
        let old = self.clone();
        self.swap_in(restored, replacement.revives_tokens, effects);
        self.delay_locks_of(&old);
        self.kept.clone_from(&old.kept);
        // A state that is in use again needs no copy, so a rollback takes no room.
        self.kept.retain(|kept| replacement.source != RestoreSource::Kept(kept.replaced.index));
        self.keep(Replaced { index: effects.index, time_ms: effects.wall_ms }, old);
        Ok(())
    }

    /// The staged state, if all its steps have arrived.
    fn complete_restore(&self, id: Uuid, steps: u64) -> Outcome<Self> {
        let staging = self.staging.as_ref().filter(|staging| staging.id == id).ok_or_else(|| not_in_progress(id))?;
        if staging.steps != steps {
            return Err(format!("restore {id} ends after {steps} steps, but {} arrived", staging.steps).into());
        }
        match staging.state.index() {
            index @ INDEX_MAX.. => Err(format!("restore {id} has index {index}, and the limit is {INDEX_MAX}").into()),
            _ => Ok(staging.state.clone()),
        }
    }

    /// Swaps a state in. Its entries keep their indices. From now on all answers have at least the index of this
    /// command, which is larger than any that either state has given out.
    fn swap_in(&mut self, restored: Self, revives_tokens: bool, effects: &mut Effects) {
        // The federation belongs to the cluster, not to the archive.
        let mut restored = StateBuilder::continuing(Self { federated: self.federated.clone(), ..restored }).finish();
        let saved = restored.header;
        let index = effects.index.max(saved.index + 1);
        let clock_ms = self.header.clock_ms;
        restored.header = Header {
            index,
            offset: self.header.offset.saturating_add(index - effects.index),
            reaped: index,
            restored: index,
            clock_ms,
            // The format belongs to the cluster: its servers, not the archive, decide how entries are written from now
            // on.
            format: self.header.format,
        };
        // A delay lasts as long as it had left when the state was saved, whatever that clock said. It is capped at the
        // longest delay that a session may ask for, or an archive could lock a key for ever.
        let left_ms_max = if self.follows(upgrade::BOUNDS) { LOCK_DELAY_MS_MAX } else { u64::MAX };
        let delays: Vec<(Key, u64)> = restored.keys.delays().map(|(key, until)| (key.clone(), *until)).collect();
        for (key, until_ms) in delays {
            let left_ms = until_ms.saturating_sub(saved.clock_ms).min(left_ms_max);
            restored.keys.delay(key, clock_ms.saturating_add(left_ms));
        }
        // The CA belongs to the cluster too: the certificates of running agents must stay valid.
        restored.ca = self.ca.take();
        restored.roster = self.roster.take();
        // That of services is the archive's, if it has one. The new index voids what was proposed for the old one.
        restored.service_ca = restored.service_ca.or_else(|| self.service_ca.take());
        if let Some(ca) = restored.service_ca.as_mut().map(Arc::make_mut) {
            (ca.modify_index, ca.roots_index) = (index, index);
        }
        restored.migration = self.migration.take();
        let saved_history = std::mem::replace(&mut restored.history, self.history.take());
        restored.federate_restored(revives_tokens);
        // Clients may still have the addresses that were given out since the archive was made.
        restored.virtual_ips.last = restored.virtual_ips.last.max(self.virtual_ips.last);
        // The archive may be from before virtual IPs. The restore's index covers what this touches.
        restored.assign_all_virtual_ips(&mut Effects::new(index));
        *self = restored;
        effects.everything();
        effects.index = index;
        effects.note(|| Event::Restored);
        self.configure_history(
            |own| own.settings_after_restore(saved_history.as_deref().map(History::settings), clock_ms),
            effects,
        );
    }
}

/// For a restore whose leader has said nothing about its origin or its policies.
fn unplanned(id: Uuid, steps: u64) -> Replacement {
    let source = RestoreSource::Staged { id, steps, is_own: false };
    Replacement { source, revives_tokens: false, access_policies: vec![MANAGEMENT_POLICY] }
}

fn not_in_progress(id: Uuid) -> String {
    format!("restore {id} is not in progress")
}
