//! Carries out what [upkeep](quorate_topology::upkeep) asks for. Each chore has a task, so none waits for another.

use std::time::Duration;

use quorate_topology::{Action, Chore, InstanceKey, Picture, Registry, Task};
use tokio::time::sleep;
use tracing::{info, warn};

use super::{Controller, Reservation};
use crate::error::Error;

/// The pause after a chore has failed, if its own is shorter. The cause is mostly a missing privilege.
const FAILURE_PAUSE_MS: u64 = 1_000;
/// The time before which a chore is not tried again while it runs.
const UNDER_WAY: u64 = u64::MAX;
/// How often a forgotten primary is told to stop waiting for replicas, and the pause in between.
const RELEASE_ATTEMPTS: u32 = 20;
const RELEASE_PAUSE: Duration = Duration::from_secs(3);

impl Controller {
    pub(super) fn start_chores(&self, chores: Vec<(Chore, Task)>, picture: &Picture) {
        for (chore, task) in chores {
            let id = (task.key.clone(), chore);
            if self.memory().chores.get(&id).is_some_and(|not_before_ms| *not_before_ms > picture.now_ms) {
                continue;
            }
            let reservation = match picture.registry.cluster_of(&task.key) {
                // These change no topology, and can't wait.
                _ if matches!(chore, Chore::Fence | Chore::Evict | Chore::Reconnect) => None,
                _ if matches!(chore, Chore::CommitAlone | Chore::ReleaseCommits) => None,
                Some(cluster) if let Ok(reservation) = self.reserve(cluster.id) => Some(reservation),
                _ => continue,
            };
            self.memory().chores.insert(id.clone(), UNDER_WAY);
            let this = self.clone();
            self.spawn(async move {
                let pause_ms = if this.do_chore(chore, &task, reservation).await { 0 } else { FAILURE_PAUSE_MS };
                this.memory().chores.insert(id, this.now_ms() + pause_ms.max(chore.pause_ms()));
                this.0.news.notify_one();
                if matches!(chore, Chore::RequireSemiSync | Chore::CommitAlone | Chore::MakeWritable) {
                    this.0.progress.notify_one();
                }
            });
        }
    }

    /// Lets the primary of a cluster that was forgotten commit alone. Nobody would do that when its last replica dies.
    pub(super) fn release_forgotten(&self, old: &Registry, new: &Registry) {
        let forgotten = old.clusters().filter(|it| new.cluster(it.id).is_none() && new.server(&it.primary).is_none());
        for cluster in forgotten.filter(|it| it.may_go_alone()) {
            let this = self.clone();
            let key = cluster.primary.clone();
            self.spawn(async move { this.release(&key).await });
        }
    }

    async fn release(&self, key: &InstanceKey) {
        for _ in 0..RELEASE_ATTEMPTS {
            match self.act(key, &Action::SetSemiSyncSource(false)).await {
                Ok(_) => return info!(server = %key, "commits no longer wait, since the cluster is forgotten"),
                Err(error) => warn!(%error, "the commits of a forgotten primary may still wait for a replica"),
            }
            sleep(RELEASE_PAUSE).await;
            if self.registry().server(key).is_some() {
                return;
            }
        }
    }

    /// Whether a chore is restarting a server's receiver. It ends with a probe, so later pictures are right again.
    pub(super) fn is_reconnecting(&self, key: &InstanceKey) -> bool {
        let memory = self.memory();
        [Chore::Reconnect, Chore::Retry].into_iter().any(|it| memory.chores.get(&(key.clone(), it)) == Some(&UNDER_WAY))
    }

    /// What other observers say that a server has purged may be seconds old, and a move discards the relay log.
    async fn check_new_sources(&self, Task { key, actions }: &Task) -> Result<(), Error> {
        for action in actions {
            let Action::Follow { source, .. } = action else { continue };
            let replica = self.probe(key).await?;
            if replica.needs_purged_logs_of(&*self.probe(source).await?) {
                let message = format!("{source} has purged binary logs that it needs");
                return Err(Error::Database { key: key.clone(), message });
            }
        }
        Ok(())
    }

    /// Returns whether it has succeeded.
    async fn do_chore(
        &self,
        chore: Chore,
        task @ Task { key, actions }: &Task,
        reservation: Option<Reservation>,
    ) -> bool {
        self.metrics().chores.increment();
        let acted = async {
            self.check_new_sources(task).await?;
            let mut notes = Vec::new();
            for action in actions {
                let outcome = match &reservation {
                    Some(reservation) => reservation.act(key, action).await,
                    None => self.act(key, action).await,
                };
                match outcome {
                    Err(Error::Database { message, .. }) if task.is_optional(action) => notes.push(message),
                    outcome => notes.extend(outcome?),
                }
            }
            Ok::<_, Error>(notes)
        };
        let outcome = acted.await;
        drop(self.probe(key).await);
        drop(reservation);
        match outcome {
            // It is repeated, and mostly finds nobody.
            Ok(notes) if chore == Chore::Evict && notes.is_empty() => true,
            Ok(notes) => {
                let message = notes.iter().fold("done".to_owned(), |all, note| all + "; " + note);
                info!(server = %key, chore = chore.name(), "{message}");
                // The log has it, too.
                drop(self.audit("", chore.name(), key, message).await);
                true
            }
            Err(error) => {
                warn!(server = %key, chore = chore.name(), %error, "maintenance action failed and will be retried");
                false
            }
        }
    }
}
