//! The states that restores have replaced, so that an operator can go back to them.
//!
//! They are part of the replicated state, so a rollback is one small command, and survives whatever the data does.

use std::sync::Arc;

use crate::{Replaced, State};

/// How long a state is kept: a week. Like the next, it is part of the format.
const AGE_MS_MAX: u64 = 7 * 24 * 3_600_000;
/// Each takes as much memory and disk as it did in use.
const STATES_MAX: usize = 3;
/// Restores within an hour are a series, as when a script retries. A state between two of those has few writes.
const SERIES_MS: u64 = 3_600_000;

/// A state that a restore or a rollback has replaced.
#[derive(Clone, Debug, PartialEq)]
pub struct KeptState {
    pub replaced: Replaced,
    /// Its data, without what belongs to the cluster. Its clock shows when it was replaced.
    pub state: State,
}

impl KeptState {
    pub(crate) fn has_expired(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.state.clock_ms()) > AGE_MS_MAX
    }
}

impl State {
    /// The states that a rollback can go back to, oldest first.
    pub fn kept_states(&self) -> &[Arc<KeptState>] {
        &self.kept
    }

    /// Keeps the data of a state that this one replaces. If there is no room, the oldest goes, unless the next is of the
    /// same series and had fewer writes. The last two always stay.
    pub(crate) fn keep(&mut self, replaced: Replaced, old: Self) {
        let Self {
            header,
            keys,
            catalog,
            sessions,
            coordinates,
            autopilot,
            queries,
            mut acl,
            documents,
            config,
            virtual_ips,
            service_ca,
            ca: _,
            roster: _,
            federated: _,
            migration: _,
            history: _,
            marks: _,
            journal: _,
            timeline: _,
            staging: _,
            kept: _,
        } = old;
        Arc::make_mut(&mut acl).deleted = Default::default();
        let state = Self {
            header,
            keys,
            catalog,
            sessions,
            coordinates,
            autopilot,
            queries,
            acl,
            documents,
            config,
            virtual_ips,
            service_ca,
            ..Self::new()
        };
        if let [oldest, next, ..] = &self.kept[..]
            && self.kept.len() >= STATES_MAX
        {
            let is_series = next.state.clock_ms().saturating_sub(oldest.state.clock_ms()) < SERIES_MS;
            let writes = |kept: &KeptState| kept.state.index().saturating_sub(kept.state.restored());
            self.kept.remove((is_series && writes(next) < writes(oldest)).into());
        }
        self.kept.push(Arc::new(KeptState { replaced, state }));
    }
}
