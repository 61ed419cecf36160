//! Carries out recoveries: commit the record, do its work, advance it, and again.

use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use quorate_topology::{
    AuditEntry, Event, Finding, HookKind, InstanceKey, Kind, Picture, Recovery, RecoveryError, Refused, Registry,
    Request, Task, TaskResult, Work, analyse, hindrance, react, requested,
};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::Controller;
use crate::error::Error;
use crate::hooks::{self, Facts};
use crate::lease;
use crate::settings::Hook;

/// The pause between the probes of a step that waits, and between looks at a recovery that somebody waits for.
const POLL_PAUSE: Duration = Duration::from_millis(25);
/// The pause after a commit has failed.
const COMMIT_PAUSE: Duration = Duration::from_millis(100);

impl Controller {
    /// Runs the recovery or takeover that an operator asks for, and returns its record when it has ended.
    pub async fn recover(&self, request: Request) -> Result<Recovery, Error> {
        let cluster = self.registry().cluster_of(&request.key).map(|cluster| cluster.id);
        // Only a graceful takeover can wait for a refactoring to end.
        let _reservation = cluster.filter(|_| request.kind == Kind::Takeover).map(|id| self.reserve(id)).transpose()?;
        self.probe_inherited(&request.key).await;
        let id = self.begin_recovery(|picture| requested(&request, picture, self.policy())).await?;
        loop {
            match self.registry().recovery(id).ok_or_else(Error::deposed)? {
                recovery if recovery.ended_ms.is_some() => return Ok(recovery.clone()),
                _ => {}
            }
            sleep(POLL_PAUSE).await;
        }
    }

    /// Probes the servers in a server's cluster whose answers are from before this term. The last leader may have moved
    /// them since.
    pub(crate) async fn probe_inherited(&self, key: &InstanceKey) {
        let picture = self.picture();
        let servers = picture.registry.cluster_of(key).into_iter().flat_map(|it| picture.registry.servers_of(it.id));
        let is_inherited =
            |key: &&InstanceKey| picture.sightings.get(*key).is_none_or(|it| it.is_up && it.seen_ms < self.0.clock.1);
        let probes: Vec<_> = servers.map(|(key, _)| key).filter(is_inherited).map(|key| self.probe(key)).collect();
        join_all(probes).await;
    }

    /// Begins the recovery that `decide` makes of the latest picture, and returns its id.
    pub(crate) async fn begin_recovery(
        &self,
        decide: impl FnOnce(&Picture) -> Result<Recovery, Refused>,
    ) -> Result<u64, Error> {
        let begun = self.change(|registry, _| {
            let recovery = decide(&self.picture_of(registry.clone().into()))?;
            self.begin(registry, recovery)
        });
        begun.await.inspect(|_| self.0.news.notify_one())
    }

    /// Runs the hooks for a replica that has changed places with its source. Their outcomes are only logged.
    pub async fn announce_take_primary(&self, old: &InstanceKey, new: &InstanceKey) {
        for hook in self.hooks(HookKind::PostTakePrimary) {
            if let Err(reason) = self.run_hook(hook, Facts::of_servers(old, Some(new))).await {
                warn!(%reason, "post_take_primary hook failed");
            }
        }
    }

    /// Begins the recovery that a finding calls for, if it still does when the registry is ours to change.
    pub(super) fn react_to(&self, finding: &Finding, picture: &Picture) {
        if react(finding, picture, self.policy()).is_none() || !self.memory().reacting.insert(finding.key.clone()) {
            return;
        }
        let this = self.clone();
        let key = finding.key.clone();
        self.spawn(async move {
            let begun = this.change(|registry, _| {
                let picture = this.picture_of(registry.clone().into());
                let policy = this.policy();
                let findings = analyse(&picture, policy);
                let Some(finding) = findings.iter().find(|finding| finding.key == key) else { return Ok(()) };
                let Some(recovery) = react(finding, &picture, policy) else { return Ok(()) };
                if let Some(reason) = hindrance(finding, &picture, policy) {
                    warn!(server = %key, %reason, "recovery blocked");
                }
                this.begin(registry, recovery).map(drop)
            });
            if let Err(error) = begun.await {
                warn!(server = %key, %error, "a recovery could not begin");
                sleep(COMMIT_PAUSE).await;
            }
            this.memory().reacting.remove(&key);
            this.0.news.notify_one();
        });
    }

    fn begin(&self, registry: &mut Registry, mut recovery: Recovery) -> Result<u64, Refused> {
        if recovery.kind != Kind::Takeover {
            for server in self.node().status().servers {
                let key = &recovery.failed;
                let id = server.id.as_u128();
                recovery.votes.push(self.memory().observations.vote(key, id, &server.name, self.now_ms()));
            }
        }
        recovery.note_reconnects(|key| self.is_reconnecting(key));
        recovery.take_over(self.0.term, self.node().name(), self.now_ms());
        let entry = audit_entry(&recovery, self.now_ms(), format!("{} has begun", recovery.cause));
        let id = registry.begin(recovery)?;
        registry.note(entry);
        Ok(id)
    }

    /// Gives each recovery that has not ended a task: those that have just begun, and those of the last leader.
    pub(super) fn resume_recoveries(&self, picture: &Picture) {
        for recovery in picture.registry.recoveries().filter(|recovery| recovery.ended_ms.is_none()) {
            if self.memory().running.insert(recovery.id) {
                let this = self.clone();
                let id = recovery.id;
                self.spawn(async move {
                    if let Err(error) = this.drive(id).await {
                        warn!(recovery = id, %error, "the recovery was interrupted");
                        sleep(COMMIT_PAUSE).await;
                    }
                    this.memory().running.remove(&id);
                    this.0.news.notify_one();
                });
            }
        }
    }

    /// After an error it starts again from the last committed step, as the next leader would.
    async fn drive(&self, id: u64) -> Result<(), Error> {
        let Some(mut recovery) = self.registry().recovery(id).filter(|it| it.ended_ms.is_none()).cloned() else {
            return Ok(());
        };
        if recovery.epoch != self.0.term {
            self.await_picture(&recovery).await;
        }
        recovery.take_over(self.0.term, self.node().name(), self.now_ms());
        loop {
            let began = Instant::now();
            let event = match recovery.work(&self.picture(), self.policy()) {
                Work::Done => return self.finish(&recovery).await,
                Work::Hook(kind, number) => self.hook_step(&recovery, kind, number).await?,
                Work::RevokeLeases(keys) => {
                    self.record(&recovery).await?;
                    let lines =
                        try_join_all(keys.iter().map(|key| lease::revoke(self.node(), self.0.term, key))).await?;
                    Event::LeasesEnded(lines.into_iter().flatten().collect())
                }
                Work::Tasks(tasks) if tasks.is_empty() => Event::Tasks(Default::default()),
                Work::Tasks(tasks) => {
                    self.record(&recovery).await?;
                    let results = try_join_all(tasks.iter().map(|task| self.perform(task))).await?;
                    Event::Tasks(tasks.into_iter().map(|task| task.key).zip(results).collect())
                }
            };
            self.metrics().step_time.record_duration(began.elapsed());
            let last_line = recovery.log.last().cloned();
            let was_waiting = recovery.is_waiting();
            recovery.advance(&event, &self.picture(), self.policy());
            let first_new =
                recovery.log.iter().rposition(|line| Some(line) == last_line.as_ref()).map_or(0, |at| at + 1);
            for (_, line) in &recovery.log[first_new..] {
                info!(recovery = id, cluster = recovery.alias, "{line}");
            }
            if was_waiting && recovery.is_waiting() {
                sleep(POLL_PAUSE).await;
            }
        }
    }

    /// Gives observers a moment to tell a new leader about the servers of a recovery. They have the results at hand.
    async fn await_picture(&self, recovery: &Recovery) {
        let deadline = Instant::now() + Duration::from_millis(self.policy().probe_timeout_ms) + 4 * COMMIT_PAUSE;
        let is_known = |picture: &Picture| {
            recovery.members.keys().chain([&recovery.failed]).all(|it| picture.sightings.contains_key(it))
        };
        while !is_known(&self.picture()) && Instant::now() < deadline {
            sleep(POLL_PAUSE).await;
        }
    }

    async fn record(&self, recovery: &Recovery) -> Result<(), Error> {
        self.change(|registry, now_ms| registry.record(recovery, now_ms)).await
    }

    async fn finish(&self, recovery: &Recovery) -> Result<(), Error> {
        let outcome = recovery.outcome();
        self.change(|registry, now_ms| {
            registry.record(recovery, now_ms)?;
            registry.note(audit_entry(recovery, now_ms, outcome.clone()));
            Ok(())
        })
        .await?;
        self.metrics().lost_transactions.add(recovery.lost_transactions as f64);
        if recovery.failure.is_some() || !recovery.faults.is_empty() {
            self.metrics().failed_recoveries.increment();
            warn!(recovery = recovery.id, cluster = recovery.alias, "{outcome}");
        } else if recovery.is_successful() {
            self.metrics().recoveries.increment();
            self.metrics().recovery_time.record(self.now_ms().saturating_sub(recovery.started_ms) as f64);
            match recovery.lost_transactions {
                0 => info!(recovery = recovery.id, cluster = recovery.alias, "{outcome}"),
                _ => warn!(recovery = recovery.id, cluster = recovery.alias, "{outcome}"),
            }
        }
        Ok(())
    }

    /// Carries out a task and probes its server. It is an error only if this server may no longer lead.
    async fn perform(&self, task @ Task { key, actions }: &Task) -> Result<TaskResult, Error> {
        let mut result = TaskResult::default();
        for action in actions {
            match self.act(key, action).await {
                Ok(notes) => result.notes.extend(notes),
                Err(Error::Database { message, .. }) if task.is_optional(action) => result.notes.push(message),
                Err(Error::Database { message, .. }) => {
                    result.error = Some(message);
                    break;
                }
                Err(error) => return Err(error),
            }
        }
        result.seen = self.probe(key).await.ok();
        Ok(result)
    }

    async fn hook_step(&self, recovery: &Recovery, kind: HookKind, number: usize) -> Result<Event, Error> {
        let Some(hook) = self.hooks(kind).get(number) else { return Ok(Event::NoHook) };
        self.record(recovery).await?;
        let facts = Facts::of(recovery, kind, number, &self.picture(), self.policy());
        Ok(Event::Hook(self.run_hook(hook, facts).await))
    }

    /// A line for each hook that can prevent a failover, and whose program can't be found here.
    pub(super) fn missing_hooks(&self) -> Vec<String> {
        let missing = [HookKind::Detection, HookKind::PreFailover, HookKind::Fence].into_iter().flat_map(|kind| {
            let programs =
                self.hooks(kind).iter().filter(|hook| !hook.is_background).filter_map(hooks::missing_program);
            programs
                .map(move |it| format!("the {} hook {it} is no executable file on {}", kind.name(), self.node().name()))
        });
        missing.collect()
    }

    /// A line about a server's lease, if a failover could not rely on it.
    pub async fn lease_problem(&self, key: &InstanceKey) -> Option<String> {
        let problem = lease::problem(self.node(), key).await.unwrap_or_else(|error| Some(error.to_string()))?;
        Some(format!("{key}: {problem}"))
    }

    pub(crate) fn hooks(&self, kind: HookKind) -> &[Hook] {
        self.settings().hooks.get(&kind).map_or(&[], Vec::as_slice)
    }

    async fn run_hook(&self, hook: &Hook, facts: Facts) -> Result<String, RecoveryError> {
        let this = self.clone();
        let own = hook.clone();
        let run =
            async move { hooks::run(&own, &facts).await.inspect_err(|_| this.metrics().failed_hooks.increment()) };
        if !hook.is_background {
            return run.await.map_err(|error| error.to_string().into());
        }
        // It counts as done, so nobody would run it again: it goes on after this term.
        self.0.context.host.spawn(async move {
            if let Err(reason) = run.await {
                warn!(%reason, "background hook failed");
            }
        });
        Ok("started in the background".to_owned())
    }
}

fn audit_entry(recovery: &Recovery, at_ms: u64, message: String) -> AuditEntry {
    let operation = match recovery.kind {
        Kind::Detection => "detect",
        Kind::Failover | Kind::Rehome => "recover",
        Kind::Forced => "force-failover",
        Kind::Takeover => "graceful-takeover",
    };
    let who = recovery.requested_by.clone().unwrap_or_default();
    let key = Some(recovery.failed.clone());
    AuditEntry { at_ms, who, operation: operation.to_owned(), key, message }
}
