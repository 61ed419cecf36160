//! The tasks of an agent: one for each run, and a few that last as long as the agent.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_base::{Backoff, Follower};
use tokio::sync::oneshot;

use super::Agent;
use crate::definition::{Check, CheckDefinition};
use crate::machine::{Extent, Machine};

/// How many catalog writes may be in flight. The servers' log syncs them as a batch.
const STEPS_AT_ONCE: usize = 16;

/// How long to batch changes to this node before comparing entries.
const REPAIR_DELAY: Duration = Duration::from_secs(1);
/// After this many repairs in a row, the delay backs off.
const QUICK_REPAIRS: u32 = 3;
const REPAIR_BACKOFF: Backoff = Backoff::new(REPAIR_DELAY, Duration::from_secs(64));

/// The pauses after watching the catalog has failed.
const WATCH_BACKOFF: Backoff = Backoff::from_millis(1_000, 10_000).gentle();

/// How long to gather changes of an alias's target. If its checks change all the time, this means ten lookups a second.
const FOLLOW_DELAY: Duration = Duration::from_millis(100);

/// The longest sleep of [`Agent::drive`], so that adding it to a time can't overflow.
const DRIVER_PAUSE_MS_MAX: u64 = 3_600_000;

impl Agent {
    pub(super) fn start_run(&self, run: u64, check: Arc<CheckDefinition>) {
        let (cancel, cancelled) = oneshot::channel();
        self.cancels().insert(run, cancel);
        let agent = self.clone();
        self.inner.has_run.store(true, Ordering::Relaxed);
        self.inner.runs_host.spawn(async move {
            let result = tokio::select! {
                result = agent.inner.runner.run(&check) => Some(result),
                _ = cancelled => None,
            };
            agent.cancels().remove(&run);
            let result = result.filter(|_| !agent.is_stopping());
            agent.act(|machine, now| machine.run_ended(now, run, &check.id, result));
        });
    }

    pub(super) fn start_following(&self, run: u64, check: Arc<CheckDefinition>, interval_ms: u64) {
        let (cancel, cancelled) = oneshot::channel();
        self.cancels().insert(run, cancel);
        let agent = self.clone();
        self.inner.host.spawn(async move {
            tokio::select! {
                () = agent.follow(run, &check, Duration::from_millis(interval_ms)) => {}
                _ = cancelled => {}
            }
            agent.cancels().remove(&run);
        });
    }

    /// Looks up the target of an alias, and again after each change there, until it is cancelled.
    async fn follow(&self, run: u64, check: &CheckDefinition, interval: Duration) {
        let Check::Alias(alias) = &check.check else { return };
        let catalog = &self.inner.catalog;
        loop {
            // Asked before the lookup, so that no change is missed.
            let index = catalog.changed(&alias.node, 0).await;
            let result = self.inner.runner.run(check).await;
            if self.is_stopping() {
                return;
            }
            self.act(|machine, now| machine.followed(now, run, &check.id, result));
            let changed = async {
                let changed = catalog.changed(&alias.node, index?).await;
                tokio::time::sleep(FOLLOW_DELAY).await;
                changed
            };
            tokio::select! {
                Ok(_) = changed => {}
                () = tokio::time::sleep(interval) => {}
            }
        }
    }

    /// Repeats a step for as long as the agent runs: on the program's own thread until the first check runs, and on
    /// that of the checks from then on. There, comparing ten thousand entries delays only checks, and an agent without
    /// checks needs no such thread.
    pub(super) fn repeat<F>(&self, step: impl Fn(Self) -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let agent = self.clone();
        self.inner.host.spawn(async move {
            while !agent.inner.has_run.load(Ordering::Relaxed) {
                step(agent.clone()).await;
            }
            agent.clone().inner.runs_host.spawn(async move {
                loop {
                    step(agent.clone()).await;
                }
            });
        });
    }

    /// Sleeps until the machine's next deadline and lets it act.
    pub(super) async fn drive(self) {
        let next = self.look(|machine| {
            let next = machine.next_deadline().unwrap_or(u64::MAX);
            // Under the lock, so that a thread that sets an earlier deadline sees this one.
            self.inner.driver_sleeps_until.store(next, Ordering::Relaxed);
            next
        });
        let pause = Duration::from_millis(next.saturating_sub(self.now()).min(DRIVER_PAUSE_MS_MAX));
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = self.inner.wake_driver.notified() => {}
        }
        self.act(|machine, now| machine.handle_timeout(now));
    }

    /// Compares with the catalog if that is due, then performs a batch of writes. Waits if there is nothing to write.
    pub(super) async fn keep_catalog(self) {
        if let Some(extent) = self.act(|machine, _| machine.take_comparison()).0 {
            self.compare(extent).await;
        }
        let with_writers = |machine: &mut Machine, _| {
            let steps = machine.take_steps(STEPS_AT_ONCE);
            steps.into_iter().map(|step| (machine.writer_of(&step), step)).collect::<Vec<_>>()
        };
        let steps = self.act(with_writers).0;
        if steps.is_empty() {
            return self.inner.wake_sync.notified().await;
        }
        let Ok(_turn) = self.inner.may_sync.acquire().await else { return std::future::pending().await };
        let writes = steps.iter().map(|(writer, step)| self.inner.catalog.write(step, writer));
        let outcomes = futures_util::future::join_all(writes).await;
        for ((_, step), outcome) in steps.into_iter().zip(outcomes) {
            self.act(|machine, now| machine.step_ended(now, step, outcome));
        }
    }

    /// Why comparisons with the catalog fail, if they do. It reads again, because the agent pauses for a while after an
    /// outage has ended.
    pub async fn comparison_error(&self) -> Option<String> {
        if !self.look(Machine::is_retrying) {
            return None;
        }
        self.inner.catalog.view(&self.inner.node_name).await.err().map(|error| error.to_string())
    }

    async fn compare(&self, extent: Extent) {
        match self.inner.catalog.view(&self.inner.node_name).await {
            Ok(view) => {
                self.inner.compared.send_modify(|index| *index = view.index.max(*index));
                self.act(|machine, now| {
                    machine.inherit(now, &view);
                    machine.compare(&view, extent);
                });
            }
            Err(reason) => {
                tracing::debug!(%reason, "reading the catalog failed and will be retried");
                self.act(|machine, now| machine.comparison_failed(now, extent, &reason.to_string()));
            }
        }
    }

    /// Asks for a comparison whenever the agent gets a different token, which may allow what was denied.
    pub(super) async fn watch_tokens(self) {
        let Some(mut changes) = self.inner.catalog.token_changes() else { return };
        while changes.changed().await.is_ok() {
            self.act(|machine, _| machine.compare_soon(Extent::All));
        }
    }

    /// Asks for a full comparison after each restore, which brings back what was deregistered since the snapshot.
    pub(super) async fn watch_restores(self) {
        // Only after the first comparison is it known what kind of servers there are. The sender is in `self`.
        let _ = self.inner.compared.subscribe().wait_for(|index| *index > 0).await;
        let mut last = None;
        let mut follower = Follower::new(REPAIR_DELAY, WATCH_BACKOFF, self.inner.host.random.clone());
        loop {
            let restored = self.inner.catalog.restored(follower.seen().unwrap_or(0)).await.ok();
            if let Some(index) = restored
                && last.replace(index).is_some_and(|last| last != index)
            {
                self.act(|machine, _| machine.compare_soon(Extent::All));
            }
            follower.advance(restored).await;
        }
    }

    /// Asks for a comparison whenever this node changes in the catalog. The agent's own writes count too, because one
    /// of them can hide a change by somebody else.
    pub(super) async fn watch_catalog(self) {
        let mut last = 0;
        let mut backoff = WATCH_BACKOFF;
        loop {
            let Ok(index) = self.inner.catalog.changed(&self.inner.node_name, last).await else {
                tokio::time::sleep(self.inner.host.random.jittered(backoff.fail())).await;
                continue;
            };
            // A repair that doesn't hold, as with two ids that differ only in case, must not repeat every second.
            let slow_repairs = self.look(Machine::repairs).saturating_sub(QUICK_REPAIRS);
            tokio::time::sleep(REPAIR_BACKOFF.after(slow_repairs)).await;
            // By now the entries may have been compared for a different reason.
            if *self.inner.compared.borrow() < index {
                self.act(|machine, _| machine.compare_soon(Extent::Repair));
            }
            last = index;
            backoff.reset();
        }
    }
}
