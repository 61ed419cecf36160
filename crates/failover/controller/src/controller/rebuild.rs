//! Rebuilds a server: saves what only it has, replaces its data by a donor's, lets it replicate, and compares
//! the two.
//!
//! Nothing is destroyed before the saving has succeeded. A rebuild does not outlast its leader: the next one marks it as
//! failed, and the server stays in maintenance.

use std::time::Duration;

use quorate_topology::{
    Action, AuditEntry, Gtids, HookKind, Instance, InstanceKey, Picture, RebuildPlan, RecoveryError, Refused, Resume,
    Surplus, due_rebuilds, plan_rebuild,
};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::Controller;
use crate::error::Error;
use crate::hooks::{self, Facts};

/// How often progress is recorded. Each time is an entry in the log.
const PROGRESS_PAUSE: Duration = Duration::from_secs(2);
/// How often the server is probed during a wait.
const POLL_PAUSE: Duration = Duration::from_millis(200);
/// How long it may take to restart with its new data. That includes a crash recovery.
const RESTART_TIMEOUT: Duration = Duration::from_secs(1_800);
/// How far apart the earliest and the latest start are that fit a server's uptime.
const UPTIME_ERROR_MS: u64 = 2_000;
/// How long it may take to connect to the primary.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause after the policy could not begin a rebuild.
const RETRY_PAUSE_MS: u64 = 60_000;
/// The owner of the maintenance, if nobody has asked.
const POLICY: &str = "quorate";

fn refused(reason: impl Into<String>) -> Error {
    Refused(reason.into()).into()
}

impl Controller {
    /// Begins a rebuild. Its server's entry in the registry shows how it goes on.
    pub async fn rebuild(
        &self,
        who: &str,
        key: &InstanceKey,
        donor: Option<&InstanceKey>,
        is_forced: bool,
    ) -> Result<(), Error> {
        drop(self.probe(key).await);
        let plan = plan_rebuild(key, donor, is_forced, &self.picture())?;
        // The copy gets the donor's accounts.
        self.act(&plan.donor, &Action::VerifyCounting).await?;
        if self.hooks(HookKind::Rebuild).is_empty() {
            self.verify_clone(key, &plan.donor).await?;
        }
        let begun = self.change(|registry, now_ms| {
            let plan = plan_rebuild(key, Some(&plan.donor), is_forced, &self.picture_of(registry.clone().into()))?;
            registry.begin_rebuild(&plan.key, plan.cluster, who, self.0.term, now_ms)
        });
        begun.await?;
        self.spawn_rebuild(who.to_owned(), plan);
        Ok(())
    }

    async fn verify_clone(&self, key: &InstanceKey, donor: &InstanceKey) -> Result<(), Error> {
        if self.registry().address_of(donor).host().contains(':') {
            return Err(refused(format!(
                "CLONE takes no IPv6 address. Give {donor} a name with register-hostname-unresolve"
            )));
        }
        for server in [key, donor] {
            self.act(server, &Action::VerifyClone).await?;
        }
        self.act(donor, &Action::VerifyTablesAreCloned).await.map(drop)
    }

    /// Not async, so that the task is not compiled again in each crate that awaits [`Self::rebuild`].
    fn spawn_rebuild(&self, who: String, plan: RebuildPlan) {
        let this = self.clone();
        self.spawn(async move {
            let outcome = Rebuilding { controller: &this, plan: &plan }.run().await;
            this.end_rebuild(who, &plan.key, outcome.map_err(|error| error.to_string().into())).await;
        });
    }

    pub(super) fn start_due_rebuilds(&self, picture: &Picture) {
        for RebuildPlan { key, .. } in due_rebuilds(picture, self.policy()) {
            if self.memory().rebuilds.contains_key(&key) {
                continue;
            }
            self.memory().rebuilds.insert(key.clone(), picture.now_ms + RETRY_PAUSE_MS);
            let this = self.clone();
            self.spawn(async move {
                if let Err(error) = this.rebuild(POLICY, &key, None, false).await {
                    this.metrics().failed_rebuilds.increment();
                    warn!(server = %key, %error, "a rebuild could not begin");
                }
            });
        }
    }

    async fn end_rebuild(&self, who: String, key: &InstanceKey, outcome: Result<(), RecoveryError>) {
        let message = outcome.as_ref().map_or_else(|reason| format!("failed: {reason}"), |()| "done".to_owned());
        if outcome.is_err() {
            self.metrics().failed_rebuilds.increment();
        }
        info!(server = %key, outcome = message, "rebuild ended");
        let entry =
            AuditEntry { at_ms: self.now_ms(), who, operation: "rebuild".to_owned(), key: Some(key.clone()), message };
        loop {
            let ended = self.change(|registry, _| {
                registry.note(entry.clone());
                registry.end_rebuild(key, outcome.clone())
            });
            // Otherwise it would count as running for the rest of the term.
            let Err(Error::Cluster(_)) = ended.await else { return };
            sleep(POLL_PAUSE).await;
        }
    }
}

/// A rebuild under way.
struct Rebuilding<'a> {
    controller: &'a Controller,
    plan: &'a RebuildPlan,
}

impl Rebuilding<'_> {
    async fn run(&self) -> Result<(), Error> {
        let RebuildPlan { key, donor, is_forced, .. } = self.plan;
        let delay_s = self.controller.picture().instance(key).and_then(|it| it.channel()).map_or(0, |it| it.delay_s);
        match self.close_and_save().await {
            Err(error @ (Error::Refused(_) | Error::Database { .. })) if *is_forced => {
                self.say(format!("not saved: {error}")).await?
            }
            Err(error) => {
                return Err(refused(format!("{error}; its data is untouched, and -force goes on without saving")));
            }
            Ok(()) => {}
        }
        if self.plan.closes_donor {
            self.close_donor().await?;
        }
        let of_donor = self.controller.probe(donor).await?.executed.clone();
        let began_ms = self.controller.now_ms();
        // If this rebuild fails, the end of its maintenance must not put half a copy into service.
        self.controller.change_with_state(|registry, _, _| registry.note_hidden_differences(key)).await?;
        self.say(format!("copying the data of {donor}")).await?;
        self.copy().await?;
        self.say(format!("waiting for {key} to start with the copy")).await?;
        self.await_copy(&of_donor, began_ms).await?;
        self.follow_primary().await?;
        self.say(format!("catching up, and comparing its tables with those of {donor}")).await?;
        self.controller.compare_tables(key, donor).await?;
        if delay_s > 0 {
            self.controller.act(key, &Action::Delay(String::new(), delay_s)).await?;
        }
        Ok(())
    }

    async fn close_and_save(&self) -> Result<(), Error> {
        let controller = self.controller;
        let key = &self.plan.key;
        let stops: Vec<_> =
            controller.probe(key).await?.channels.iter().map(|it| Action::Stop(it.name.clone())).collect();
        for action in [Action::SetReadOnly { grace_ms: Some(0) }, Action::KillClients].iter().chain(&stops) {
            controller.act(key, action).await?;
        }
        let before = controller.probe(key).await?;
        controller.probe(&self.primary()?).await?;
        let picture = controller.picture();
        let cluster = picture.registry.cluster(self.plan.cluster).ok_or_else(|| refused("its cluster is gone"))?;
        let (what, shared) = match picture.surplus(key, cluster) {
            Surplus::None => return self.say("it has no transaction that the primary lacks".to_owned()).await,
            Surplus::Known { own, shared } => (format!("the binary logs with {own}"), Some(shared)),
            Surplus::Unknown => ("all its binary logs".to_owned(), None),
        };
        let directory = controller.settings().save_directory.as_ref();
        let directory = directory.ok_or_else(|| refused("there is no failover.save_directory for its transactions"))?;
        let file = directory.join(format!("{}-{}-{}.binlog", key.host(), key.port(), controller.now_ms()));
        self.say(format!("saving to {} on {}: {what}", file.display(), controller.node().name())).await?;
        let notes = controller.act(key, &Action::SaveBinlogs { file, shared }).await?;
        if controller.probe(key).await?.executed != before.executed {
            return Err(refused("somebody has written to it meanwhile"));
        }
        self.say(format!("saved {}", notes.join("; "))).await
    }

    async fn close_donor(&self) -> Result<(), Error> {
        let controller = self.controller;
        let RebuildPlan { donor, cluster, .. } = self.plan;
        self.say(format!("making {donor} read-only until the end: its commits wait for a replica")).await?;
        controller.act(donor, &Action::Fence { grace_ms: 0 }).await?;
        // The registry forgets the note if it sees the primary writable.
        controller.probe(donor).await?;
        let noted = controller.change(|registry, _| {
            registry.reopen_later(*cluster);
            Ok(())
        });
        noted.await
    }

    async fn copy(&self) -> Result<(), Error> {
        let controller = self.controller;
        let RebuildPlan { key, donor, .. } = self.plan;
        let hooks = controller.hooks(HookKind::Rebuild);
        let copying = async {
            if hooks.is_empty() {
                controller.act(key, &Action::Clone(controller.registry().address_of(donor))).await?;
            }
            for hook in hooks {
                let failed = |reason| refused(format!("the rebuild hook failed: {reason}"));
                hooks::run(hook, &Facts::of_rebuild(key, donor)).await.map_err(failed)?;
            }
            Ok(())
        };
        let reporting = async {
            let began = Instant::now();
            loop {
                sleep(PROGRESS_PAUSE.max(began.elapsed() / 20)).await;
                let copied = if hooks.is_empty() { controller.act(key, &Action::ReviewClone).await.ok() } else { None };
                let parts =
                    [format!("{} s", began.elapsed().as_secs())].into_iter().chain(copied.into_iter().flatten());
                let progress = parts.collect::<Vec<_>>().join(": ");
                // The next one may get through.
                drop(controller.change(|registry, _| registry.edit_rebuild(key, |it| it.progress = progress)).await);
            }
        };
        tokio::select! {
            biased;
            copied = copying => copied,
            never = reporting => never,
        }
    }

    /// Waits for proof that the copy is in place: the server has what the donor had, and nothing of its own.
    async fn await_copy(&self, of_donor: &Gtids, began_ms: u64) -> Result<(), Error> {
        let controller = self.controller;
        let key = &self.plan.key;
        let deadline = Instant::now() + RESTART_TIMEOUT;
        let is_cloned = controller.hooks(HookKind::Rebuild).is_empty();
        loop {
            if controller.probe(key).await.is_ok() && controller.probe(&self.primary()?).await.is_ok() {
                let picture = controller.picture();
                // After a clone it still answers for a moment with its old data.
                let may_be_newer =
                    |time_ms| picture.sightings.get(key).is_some_and(|it| it.may_have_started_after(time_ms));
                if (!is_cloned || may_be_newer(began_ms)) && picture.is_rebuilt(key, of_donor) {
                    return Ok(());
                }
                if !is_cloned || may_be_newer(began_ms + UPTIME_ERROR_MS) {
                    return Err(refused("it lacks transactions of the donor, or still has some of its own"));
                }
            }
            if Instant::now() >= deadline {
                return Err(refused(format!("it has not come back within {RESTART_TIMEOUT:?}")));
            }
            sleep(POLL_PAUSE).await;
        }
    }

    async fn follow_primary(&self) -> Result<(), Error> {
        let controller = self.controller;
        let key = &self.plan.key;
        let primary = self.primary()?;
        self.say(format!("pointing it at {primary}")).await?;
        let instance = controller.probe(key).await?;
        let mut actions = vec![Action::DisableEvents, Action::SetReadOnly { grace_ms: Some(0) }];
        // Its applier would wait for replicas that it doesn't have.
        actions.extend(instance.semi_sync.is_source_enabled.then_some(Action::SetSemiSyncSource(false)));
        // These are the donor's, without their relay logs.
        actions.extend(instance.channels.iter().map(|channel| Action::Reset(channel.name.clone())));
        actions.push(controller.registry().follow_action(key, "", &primary, Resume::Gtids));
        for action in actions.iter().chain([&Action::Start(String::new())]) {
            controller.act(key, action).await?;
        }
        let deadline = Instant::now() + CONNECT_TIMEOUT;
        loop {
            sleep(POLL_PAUSE).await;
            match replication_error(&*controller.probe(key).await?) {
                None => return Ok(()),
                Some(error) if Instant::now() >= deadline => {
                    return Err(refused(format!("it does not replicate: {error}")));
                }
                Some(_) => {}
            }
        }
    }

    /// The primary may change while a rebuild runs.
    fn primary(&self) -> Result<InstanceKey, Error> {
        let primary = self.controller.registry().cluster(self.plan.cluster).map(|cluster| cluster.primary.clone());
        primary.ok_or_else(|| refused("its cluster is gone"))
    }

    /// Records that a step begins. It is not taken unless this succeeds.
    async fn say(&self, line: String) -> Result<(), Error> {
        info!(server = %self.plan.key, "rebuild: {line}");
        self.controller.change(|registry, _| registry.edit_rebuild(&self.plan.key, |it| it.say(&line))).await
    }
}

fn replication_error(instance: &Instance) -> Option<String> {
    let error = instance.channel().and_then(|it| it.receiver_error.as_ref().or(it.applier_error.as_ref()));
    (!instance.is_replicating()).then(|| error.map_or("it has not connected".to_owned(), |error| error.text.clone()))
}
