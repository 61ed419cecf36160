//! Checks: when they run, how results change their status, and when a critical service is deregistered.

use std::sync::Arc;
use std::time::Duration;

use super::*;
use crate::definition::{Check, OUTPUT_BYTES_MAX};
use crate::error::AgentError;

/// How often the target of an alias on a different node is looked up even if nothing changes there, unless the
/// definition says. It matters because thresholds count results.
const ALIAS_INTERVAL: Duration = Duration::from_secs(5);

/// The shortest time after which a critical service is deregistered, as in Consul. Shorter ones are raised to this.
const DEREGISTER_AFTER_MIN: Duration = Duration::from_secs(60);

/// Room for the line that says that an output was cut.
const CUT_NOTE_BYTES: usize = 100;

impl Machine {
    /// Adds or replaces a check. A new one gets the status `first`, a replaced one keeps its status and output, and one
    /// with the same definition goes on undisturbed.
    pub(super) fn put_check(
        &mut self,
        now: u64,
        definition: CheckDefinition,
        source: Source,
        is_of_service: bool,
        first: CheckStatus,
    ) {
        let id: Id = definition.id.as_str().into();
        let mut status = first;
        let mut output = String::new();
        let mut gives_up = false;
        let mut has_report = false;
        if let Some(entry) = self.checks.get_mut(&id) {
            if entry.source == Source::Api && source == Source::File {
                // The file replaces what a request had registered, also on disk.
                self.effects.push_back(Effect::Forget(StoreKey::Check(id.clone())));
            }
            if *entry.definition == definition {
                entry.source = source;
                entry.is_of_service = is_of_service;
                if source == Source::Api {
                    self.is_registered_again(now, &id);
                }
                return;
            }
            if entry.definition.service_id != definition.service_id {
                self.sync.moved_checks.insert(id.clone());
            }
            gives_up = self.timers.at(&Timer::GiveUp(id.clone())).is_some();
            status = entry.status;
            has_report = entry.has_report && matches!(definition.check, Check::Ttl(_));
            output = std::mem::take(&mut entry.output);
            self.unlink_check(&id);
        }
        let definition = Arc::new(definition);
        let entry = CheckEntry {
            definition: definition.clone(),
            source,
            is_of_service,
            status,
            output,
            exposed_port: None,
            successes: 0,
            failures: 0,
            run: None,
            is_queued: false,
            was_slow: false,
            is_resumed: false,
            has_report,
        };
        if self.checks.insert(id.clone(), entry).is_none() {
            self.entry_is_new(sync::Entry::Check(id.clone()));
        }
        self.checks_of.entry(definition.service_id.as_str().into()).or_default().insert(id.clone());
        self.exposed.check_changed(&definition);
        self.check_is_dirty(&id);
        self.start_check(now, &id, &definition);
        if source == Source::Api {
            self.keep_registered_status(now, &id);
        }
        if gives_up {
            self.watch_critical(now, &id);
        }
        self.refresh_aliases(now, &definition.service_id);
    }

    /// Stores the status of a check that a client has registered, with its new deadline. After a restart, the definition
    /// alone means critical.
    fn keep_registered_status(&mut self, now: u64, id: &Id) {
        if self.checks.get(id).is_some_and(|entry| entry.status != CheckStatus::Critical) {
            self.keep_status(now, id);
        }
    }

    /// Some clients register again instead of sending a heartbeat, so this restarts the time until a check expires or
    /// its service is deregistered.
    fn is_registered_again(&mut self, now: u64, id: &Id) {
        let Some(entry) = self.checks.get(id) else { return };
        if let Check::Ttl(ttl) = entry.definition.check {
            self.timers.set(Timer::Ttl(id.clone()), now.saturating_add(ms(ttl)));
            self.keep_registered_status(now, id);
        }
        let timer = Timer::GiveUp(id.clone());
        if self.timers.at(&timer).is_some() {
            self.timers.clear(&timer);
            self.watch_critical(now, id);
        }
    }

    fn start_check(&mut self, now: u64, id: &Id, definition: &Arc<CheckDefinition>) {
        match &definition.check {
            Check::Ttl(ttl) => self.timers.set(Timer::Ttl(id.clone()), now.saturating_add(ms(*ttl))),
            Check::Maintenance => {}
            Check::Alias(alias) if self.is_own_node(&alias.node) => {
                self.aliases_of.entry(alias.service_id.as_str().into()).or_default().insert(id.clone());
                self.evaluate_alias(now, id);
            }
            Check::Alias(_) => self.follow(id, definition),
            _ => {
                // Spread over the interval, so that checks registered together don't run together.
                let delay = self.random.below(self.run_interval(definition));
                self.timers.set(Timer::Run(id.clone()), now + delay);
            }
        }
    }

    /// Starts watching the target of an alias on a different node. This run never ends, but it mostly waits, so it
    /// doesn't use a slot.
    fn follow(&mut self, id: &Id, definition: &Arc<CheckDefinition>) {
        self.runs_started += 1;
        if let Some(entry) = self.checks.get_mut(id) {
            entry.run = Some(self.runs_started);
        }
        let interval_ms = self.run_interval(definition);
        self.emit(Effect::Follow { run: self.runs_started, check: definition.clone(), interval_ms });
    }

    /// The health of an alias's target, as found by this run. Ignored if that run has been replaced.
    pub fn followed(&mut self, now: u64, run: u64, check: &str, result: RunResult) {
        // Until the servers are found, a lookup fails whatever the target's health is.
        if (self.awaits_catalog() || self.is_reconnecting(now, check)) && result.status == CheckStatus::Critical {
            return;
        }
        let entry = self.checks.get_key_value(check).filter(|(_, entry)| entry.run == Some(run));
        if let Some(id) = entry.map(|(id, _)| id.clone()) {
            self.weigh(now, &id, result);
        }
    }

    fn run_interval(&self, definition: &CheckDefinition) -> u64 {
        let interval = match &definition.check {
            Check::Alias(_) if definition.interval.is_zero() => ALIAS_INTERVAL,
            _ => definition.interval,
        };
        ms(interval.max(self.settings.interval_min)).max(1)
    }

    /// Removes a check from everything except the table of checks.
    fn unlink_check(&mut self, id: &Id) {
        let Some(entry) = self.checks.get(id) else { return };
        let definition = entry.definition.clone();
        if let Some(run) = entry.run {
            self.emit(Effect::Cancel { run });
        }
        for timer in [Timer::Run, Timer::Ttl, Timer::GiveUp, Timer::Output] {
            self.timers.clear(&timer(id.clone()));
        }
        remove_from(&mut self.checks_of, &definition.service_id, id);
        if let Check::Alias(alias) = &definition.check {
            remove_from(&mut self.aliases_of, &alias.service_id, id);
        }
        self.forget_check(id);
    }

    /// Removes a check, if it exists.
    pub(super) fn remove_check(&mut self, now: u64, id: &Id) {
        self.unlink_check(id);
        let Some(entry) = self.checks.remove(id) else { return };
        self.exposed.check_changed(&entry.definition);
        self.stop_inheriting(id);
        self.emit(Effect::Forget(StoreKey::Check(id.clone())));
        if self.keeps_statuses() || matches!(entry.definition.check, Check::Ttl(_)) {
            self.emit(Effect::Forget(StoreKey::State(id.clone())));
        }
        self.entry_is_gone(sync::Entry::Check(id.clone()), &entry.definition.token);
        self.refresh_aliases(now, &entry.definition.service_id);
    }

    /// Takes a report for a TTL check.
    pub fn update_ttl(&mut self, now: u64, id: &str, status: CheckStatus, output: String) -> Result<(), AgentError> {
        let Some((id, entry)) = self.checks.get_key_value(id) else {
            return Err(AgentError::UnknownCheck(id.to_owned()));
        };
        let Check::Ttl(ttl) = entry.definition.check else { return Err(AgentError::NotTtl(id.to_string())) };
        let id = id.clone();
        let bytes_max = entry.definition.output_bytes_max(self.settings.checks.output_bytes_max);
        self.timers.set(Timer::Ttl(id.clone()), now.saturating_add(ms(ttl)));
        self.weigh(now, &id, RunResult { status, output: cut(output, bytes_max) });
        if let Some(entry) = self.checks.get_mut(&id) {
            entry.has_report = true;
            let state = TtlState { status: entry.status, output: entry.output.clone(), left_ms: ms(ttl) };
            self.emit(Effect::KeepState(id, state));
        }
        Ok(())
    }

    /// Gives a TTL check its last report from before a restart.
    pub fn restore_ttl(&mut self, now: u64, id: &str, state: TtlState) {
        if let Some(entry) = self.checks.get_mut(id) {
            entry.has_report = matches!(entry.definition.check, Check::Ttl(_));
        }
        self.resume_ttl(now, id, state);
    }

    /// Gives a TTL check its status and its deadline from before a restart.
    pub(super) fn resume_ttl(&mut self, now: u64, id: &str, state: TtlState) {
        let ttl = self.checks.get_key_value(id).map(|(id, entry)| (id.clone(), &entry.definition.check));
        if let Some((id, &Check::Ttl(ttl))) = ttl {
            // A report may have been lost between the two agents. Consul's own restart allows for that in the same way.
            let left_ms = if self.awaits_catalog() { ms(ttl) } else { state.left_ms.min(ms(ttl)) };
            self.timers.set(Timer::Ttl(id.clone()), now.saturating_add(left_ms));
            self.restore_status(now, &id, state.status, state.output);
        } else {
            self.forget_state(id);
        }
    }

    /// The last report of a TTL check has expired during a restart.
    pub fn forget_state(&mut self, id: &str) {
        if self.checks.get(id).is_some_and(|entry| matches!(entry.definition.check, Check::Ttl(_))) {
            self.status_is_known(&id.into());
        }
        self.emit(Effect::Forget(StoreKey::State(id.into())));
    }

    pub(super) fn ttl_expired(&mut self, now: u64, id: &Id) {
        let Some(entry) = self.checks.get_mut(id) else { return };
        let Check::Ttl(ttl) = entry.definition.check else { return };
        entry.has_report = false;
        const EXPIRED: &str = "TTL expired";
        let output = match entry.output.as_str() {
            "" => EXPIRED.to_owned(),
            last if last.starts_with(EXPIRED) => last.to_owned(),
            last => format!("{EXPIRED} (last output before timeout follows): {last}"),
        };
        self.weigh(now, id, RunResult { status: CheckStatus::Critical, output });
        let is_critical = self.checks.get(id).is_some_and(|entry| entry.status == CheckStatus::Critical);
        if is_critical {
            self.emit(Effect::Forget(StoreKey::State(id.clone())));
        } else {
            // The thresholds need more failures: each further TTL without a report counts as one.
            self.timers.set(Timer::Ttl(id.clone()), now.saturating_add(ms(ttl)));
        }
        self.keep_status(now, id);
    }

    pub(super) fn run_is_due(&mut self, id: &Id) {
        let Some(entry) = self.checks.get_mut(id) else { return };
        if entry.run.is_none() && !entry.is_queued {
            entry.is_queued = true;
            self.turns.wait(id.clone(), &entry.definition.check, entry.was_slow);
        }
    }

    /// Updates the exposed checks, and starts the runs whose turn it is. Called after each event.
    pub fn start_runs(&mut self, now: u64) {
        self.expose_checks();
        while let Some(turn) = self.turns.next(now, &self.settings) {
            // The check may have been removed or replaced while it waited.
            let Some(entry) = self.checks.get_mut(&turn.id).filter(|entry| entry.is_queued) else { continue };
            self.runs_started += 1;
            self.turns.begin(now, self.runs_started, &entry.definition.check, &turn);
            entry.is_queued = false;
            entry.run = Some(self.runs_started);
            let definition = entry.definition.clone();
            self.emit(Effect::Run { run: self.runs_started, check: self.as_run(definition) });
        }
        match self.turns.next_free(&self.settings) {
            Some(at) => self.timers.set(Timer::Turn, at),
            None => self.timers.clear(&Timer::Turn),
        }
    }

    /// A run has ended; there is no result if it was cancelled.
    pub fn run_ended(&mut self, now: u64, run: u64, check: &str, result: Option<RunResult>) {
        let was_slow = self.turns.end(now, run);
        let entry = self.checks.get_key_value(check).filter(|(_, entry)| entry.run == Some(run));
        if let Some((id, definition)) = entry.map(|(id, entry)| (id.clone(), entry.definition.clone())) {
            let mut delay = self.run_interval(&definition);
            if let Some(entry) = self.checks.get_mut(&id) {
                entry.run = None;
                entry.was_slow = was_slow;
                // All checks that resumed have just run together.
                if std::mem::take(&mut entry.is_resumed) {
                    delay -= self.random.below(delay);
                }
            }
            self.timers.set(Timer::Run(id.clone()), now + delay);
            if let Some(result) = result {
                self.weigh(now, &id, result);
            }
        }
        self.start_runs(now);
    }

    /// Counts a result, and changes the status if enough results in a row say so.
    fn weigh(&mut self, now: u64, id: &Id, result: RunResult) {
        let Some(entry) = self.checks.get_mut(id) else { return };
        tracing::debug!(check = &**id, status = result.status.as_str(), output = result.output, "Check status updated");
        let thresholds = entry.definition.thresholds;
        let status = if result.status == CheckStatus::Critical {
            entry.successes = 0;
            entry.failures = entry.failures.saturating_add(1);
            if entry.failures >= thresholds.failures_before_critical {
                CheckStatus::Critical
            } else if entry.failures >= thresholds.failures_before_warning {
                CheckStatus::Warning
            } else {
                return;
            }
        } else {
            entry.failures = 0;
            entry.successes = entry.successes.saturating_add(1);
            if entry.successes < thresholds.success_before_passing {
                return;
            }
            result.status
        };
        self.set_status(now, id, status, result.output);
    }

    /// Sets the status and output of a check, and has a new status logged.
    pub(super) fn set_status(&mut self, now: u64, id: &Id, status: CheckStatus, output: String) {
        if let Some(before) = self.checks.get(id).map(|entry| entry.status).filter(|before| *before != status) {
            self.emit(Effect::StatusChanged { check: id.clone(), before, status });
        }
        self.restore_status(now, id, status, output);
    }

    /// Sets the status and output of a check, and decides when to write them to the catalog.
    pub(super) fn restore_status(&mut self, now: u64, id: &Id, status: CheckStatus, output: String) {
        self.status_is_known(id);
        let output = match self.settings.checks.discard_output {
            true => String::new(),
            // The run has cut it already, and says so in the first line.
            false if output.len() <= OUTPUT_BYTES_MAX + CUT_NOTE_BYTES => output,
            false => cut(output, OUTPUT_BYTES_MAX),
        };
        let Some(entry) = self.checks.get_mut(id) else { return };
        let has_new_status = entry.status != status;
        if !has_new_status && entry.output == output {
            // The first result may equal the initial status.
            return self.watch_critical(now, id);
        }
        entry.status = status;
        entry.output = output;
        let service_id = entry.definition.service_id.clone();
        if has_new_status {
            self.timers.clear(&Timer::Output(id.clone()));
            self.check_is_dirty(id);
            self.keep_result(now, id);
        } else {
            self.defer_output(now, id);
        }
        self.watch_critical(now, id);
        self.refresh_aliases(now, &service_id);
    }

    fn defer_output(&mut self, now: u64, id: &Id) {
        let interval = ms(self.settings.checks.update_interval);
        if interval == 0 {
            return self.output_is_due(now, id);
        }
        if self.timers.at(&Timer::Output(id.clone())).is_none() && !self.sync.dirty_checks.contains(id) {
            let delay = interval / 2 + self.random.below(interval);
            self.timers.set(Timer::Output(id.clone()), now.saturating_add(delay));
        }
    }

    pub(super) fn output_is_due(&mut self, now: u64, id: &Id) {
        self.output_is_dirty(id);
        self.keep_result(now, id);
    }

    /// Starts or stops the timer after which a critical service is deregistered. It starts with a result: a check that
    /// has not run yet has not failed.
    fn watch_critical(&mut self, now: u64, id: &Id) {
        let Some(entry) = self.checks.get(id) else { return };
        let timer = Timer::GiveUp(id.clone());
        match entry.definition.deregister_after {
            Some(after) if entry.status == CheckStatus::Critical && !entry.definition.service_id.is_empty() => {
                if self.timers.at(&timer).is_none() {
                    let after = ms(after.max(DEREGISTER_AFTER_MIN));
                    self.timers.set(timer, now.saturating_add(after));
                }
            }
            _ => self.timers.clear(&timer),
        }
    }

    pub(super) fn give_up(&mut self, now: u64, id: &Id) {
        let Some(entry) = self.checks.get(id) else { return };
        let service = entry.definition.service_id.clone();
        tracing::warn!(
            service,
            check = &**id,
            "deregistering a service that was critical for longer than 'deregister_critical_service_after'"
        );
        // It exists, since it has a check.
        let _ = self.deregister_service(now, &service);
    }
}

/// Removes an id from a set in a map, and the set if that leaves it empty.
fn remove_from(sets: &mut ChecksOf, key: &str, id: &Id) {
    if let Some(set) = sets.get_mut(key) {
        set.remove(id);
        if set.is_empty() {
            sets.remove(key);
        }
    }
}

/// The output of a TTL check, truncated to the limit with a note at the end, as in Consul.
fn cut(output: String, bytes_max: usize) -> String {
    if output.len() <= bytes_max {
        return output;
    }
    let end = output.floor_char_boundary(bytes_max);
    format!("{} ... (captured {bytes_max} of {} bytes)", &output[..end], output.len())
}
