//! Finds out in advance what would keep a cluster from failing over, for the alert and for `doctor`.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_topology::{Action, Cluster, ClusterId, Picture, Problem};
use tokio::time::sleep;

use super::Controller;

/// The pause between reviews of hooks and privileges. Each takes a connection to every server.
const REVIEW_PAUSE: Duration = Duration::from_secs(30);
/// What each database server adds to that.
const REVIEW_PAUSE_EACH: Duration = Duration::from_millis(100);
/// By then a new leader has the probes of all servers.
const FIRST_REVIEW: Duration = Duration::from_secs(5);
/// How many clusters `doctor` is told about. `check` has them all.
const UNREADY_MAX: usize = 20;

impl Controller {
    /// Looks for what no probe shows. Runs until dropped.
    pub(super) async fn keep_reviewing(&self) {
        sleep(FIRST_REVIEW).await;
        loop {
            let picture = self.picture();
            let missing_hook = self.missing_hooks().into_iter().next();
            let mut obstacles = BTreeMap::new();
            for cluster in picture.registry.clusters().filter(|it| it.is_selected(&self.policy().recover_primaries)) {
                let obstacle = match &missing_hook {
                    Some(line) => Some(line.clone()),
                    None => self.missing_privileges(cluster, &picture).await,
                };
                obstacles.extend(obstacle.map(|line| (cluster.id, line)));
            }
            self.memory().obstacles = obstacles.into();
            sleep(REVIEW_PAUSE + REVIEW_PAUSE_EACH * picture.registry.servers().count() as u32).await;
        }
    }

    async fn missing_privileges(&self, cluster: &Cluster, picture: &Picture) -> Option<String> {
        for (key, _) in picture.registry.servers_of(cluster.id).filter(|(key, _)| picture.current(key).is_some()) {
            // The probes report a server that doesn't answer.
            if let Some(line) = self.act(key, &Action::ReviewPrivileges).await.unwrap_or_default().first() {
                return Some(format!("{key}: {line}"));
            }
        }
        None
    }

    pub(super) fn note_readiness(&self, problems: &[(ClusterId, Problem)], picture: &Picture) {
        let unready = problems.iter().filter(|(_, problem)| problem.code == Problem::NO_FAILOVER);
        let lines =
            unready.filter_map(|(id, it)| Some(format!("{}: {}", picture.registry.cluster(*id)?.alias, it.text)));
        let lines: Vec<_> = lines.collect();
        self.metrics().unready.set(lines.len() as f64);
        self.memory().unready = lines;
    }

    /// A sentence for each of the first clusters that are selected for recovery, and would not fail over.
    pub(crate) fn unready(&self) -> Vec<String> {
        self.memory().unready.iter().take(UNREADY_MAX).cloned().collect()
    }
}
