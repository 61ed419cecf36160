//! Lets checks continue with their status after a quick restart.
//!
//! A check is critical until its first result, which would take its service out and end its sessions. So each status is
//! stored when it changes, and a *heartbeat* in the same queue of files says that all of them still hold. If the next
//! start finds a recent heartbeat of the same boot, the checks resume and run immediately. Otherwise the statuses are
//! outdated, and are removed.
//!
//! Reports of TTL checks are stored with their own expiry, and need none of this.

use super::*;
use crate::definition::Check;

/// How long a heartbeat holds. After this time, gossip has long declared the node failed.
const QUICK_RESTART_MS: u64 = 30_000;

/// How often the heartbeat is written.
const HEARTBEAT_MS: u64 = 5_000;

/// The heartbeat is stored as the status of this id, which no check has. Its output is the id of the boot.
const HEARTBEAT_ID: &str = "";

impl Machine {
    /// Takes the statuses that were stored before a restart, after the checks were registered again.
    pub fn resume(&mut self, now: u64, mut statuses: Vec<(String, TtlState)>) {
        let heartbeat = statuses.extract_if(.., |(id, _)| id == HEARTBEAT_ID).last();
        let is_quick = heartbeat.as_ref().is_some_and(|(_, state)| {
            // More time is left only if the clock was set back.
            let is_recent = (1..=QUICK_RESTART_MS).contains(&state.left_ms);
            is_recent && self.settings.boot_id.as_ref() == Some(&state.output)
        });
        let (valid, outdated): (Vec<_>, Vec<_>) = statuses.into_iter().partition(|(id, state)| {
            is_quick && state.left_ms > 0 && self.checks.get(&**id).is_some_and(|entry| self.has_own_status(entry))
        });
        // These go first, so that no crash leaves a new heartbeat beside them.
        for (id, _) in outdated.into_iter().chain(heartbeat) {
            self.emit(Effect::Forget(StoreKey::State(id.into())));
        }
        for (id, state) in valid {
            self.resume_check(now, &id.into(), state);
            self.start_heartbeat(now);
        }
    }

    fn resume_check(&mut self, now: u64, id: &Id, state: TtlState) {
        let Some(entry) = self.checks.get_mut(id) else { return };
        if state.status == CheckStatus::Critical {
            // Otherwise the next failure would count as the first, and could turn it to warning.
            entry.failures = entry.definition.thresholds.failures_before_critical;
        }
        if matches!(entry.definition.check, Check::Ttl(_)) {
            return self.resume_ttl(now, id, state);
        }
        entry.is_resumed = true;
        self.restore_status(now, id, state.status, state.output);
        self.timers.reschedule(Timer::Run(id.clone()), now);
    }

    /// Whether a failed lookup of an alias's target may only mean that this agent has not found its servers again.
    pub(super) fn is_reconnecting(&self, now: u64, check: &str) -> bool {
        !self.has_compared && now < QUICK_RESTART_MS && self.checks.get(check).is_some_and(|entry| entry.is_resumed)
    }

    /// Stores the status of a check. A report shares its file, and so is stored again instead.
    pub(super) fn keep_status(&mut self, now: u64, id: &Id) {
        let entry = self.checks.get(id).filter(|entry| self.keeps_statuses() && self.has_own_status(entry));
        let Some(entry) = entry else { return };
        let left_ms = self.timers.at(&Timer::Ttl(id.clone())).map_or(u64::MAX, |at| at.saturating_sub(now));
        let state = TtlState { status: entry.status, output: entry.output.clone(), left_ms };
        if entry.has_report {
            return self.emit(Effect::KeepState(id.clone(), state));
        }
        self.emit(Effect::KeepStatus(id.clone(), state));
        self.start_heartbeat(now);
    }

    pub(super) fn keeps_statuses(&self) -> bool {
        self.settings.directory.is_some() && self.settings.boot_id.is_some()
    }

    /// Stores the status of a check that runs. A TTL check has its reports.
    pub(super) fn keep_result(&mut self, now: u64, id: &Id) {
        if self.checks.get(id).is_some_and(|entry| !matches!(entry.definition.check, Check::Ttl(_))) {
            self.keep_status(now, id);
        }
    }

    /// Whether the status of a check doesn't follow from its definition, or from other checks of this node.
    fn has_own_status(&self, entry: &CheckEntry) -> bool {
        match &entry.definition.check {
            Check::Maintenance => false,
            Check::Alias(alias) => !self.is_own_node(&alias.node),
            _ => true,
        }
    }

    fn start_heartbeat(&mut self, now: u64) {
        if self.timers.at(&Timer::Heartbeat).is_none() {
            self.heartbeat_is_due(now);
        }
    }

    /// An agent without checks writes no heartbeats.
    pub(super) fn heartbeat_is_due(&mut self, now: u64) {
        let Some(output) = self.settings.boot_id.clone().filter(|_| !self.checks.is_empty()) else {
            return self.emit(Effect::Forget(StoreKey::State(HEARTBEAT_ID.into())));
        };
        let state = TtlState { status: CheckStatus::Passing, output, left_ms: QUICK_RESTART_MS };
        self.emit(Effect::KeepStatus(HEARTBEAT_ID.into(), state));
        self.timers.set(Timer::Heartbeat, now + HEARTBEAT_MS);
    }
}
