//! Finds out in advance what would keep a cluster from failing over, for the alert and for `doctor`.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_protocol::{Caller, Consistency};
use quorate_topology::{Action, Cluster, ClusterId, Picture, Problem};
use tokio::time::sleep;

use super::Controller;
use crate::lease;

/// The pause between reviews of hooks, privileges and settings. Each takes a connection to every server.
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
            let shared = self.missing_hooks().into_iter().next();
            let mut obstacles = BTreeMap::new();
            for cluster in picture.registry.clusters().filter(|it| it.is_selected(&self.policy().recover_primaries)) {
                let obstacle = match &shared {
                    Some(line) => Some(line.clone()),
                    None => self.unmet_requirement(cluster, &picture).await,
                };
                obstacles.extend(obstacle.map(|line| (cluster.id, line)));
            }
            self.memory().obstacles = obstacles.into();
            sleep(REVIEW_PAUSE + REVIEW_PAUSE_EACH * picture.registry.servers().count() as u32).await;
        }
    }

    /// What would make the failover of any cluster fail, or unsafe.
    pub fn shared_problems(&self) -> Vec<String> {
        self.missing_hooks().into_iter().chain(self.idle_leases()).collect()
    }

    /// A sentence for each lease that fences no known server.
    fn idle_leases(&self) -> Vec<String> {
        let state = self.node().reads().view_now(&Caller::itself(), Consistency::STALE);
        state.map(|state| lease::of_unknown_servers(&state, &self.registry())).unwrap_or_default()
    }

    async fn unmet_requirement(&self, cluster: &Cluster, picture: &Picture) -> Option<String> {
        for (key, _) in picture.registry.servers_of(cluster.id).filter(|(key, _)| picture.current(key).is_some()) {
            match self.act(key, &Action::ReviewRequirements).await {
                Ok(lines) if lines.is_empty() => {}
                Ok(lines) => return Some(format!("{key}: {}", lines[0])),
                // Probes keep their connection, and each action needs a new one.
                Err(error) if self.picture().current(key).is_some() => return Some(error.to_string()),
                Err(_) => {}
            }
        }
        None
    }

    pub(super) fn note_readiness(&self, problems: &[(ClusterId, Problem)], picture: &Picture) {
        let lines = |code| {
            let wanted = problems.iter().filter(move |(_, problem)| problem.code == code);
            let cluster =
                |id| picture.registry.cluster(id).filter(|it| it.is_selected(&self.policy().recover_primaries));
            wanted.filter_map(move |(id, it)| Some(format!("{}: {}", cluster(*id)?.alias, it.text)))
        };
        let mistakes = self.idle_filters(picture).chain(self.idle_leases());
        let unready: Vec<_> = lines(Problem::NO_FAILOVER).chain(mistakes).collect();
        self.metrics().unready.set(unready.len() as f64);
        self.memory().unready = lines(Problem::NO_WRITES).chain(unready).collect();
    }

    /// A sentence for each filter that is mistyped, or whose cluster has a different name by now.
    fn idle_filters(&self, picture: &Picture) -> impl Iterator<Item = String> {
        let policy = self.policy();
        let lists =
            [("recover_primaries", &policy.recover_primaries), ("require_semi_sync", &policy.require_semi_sync)];
        let filters = lists.into_iter().flat_map(|(key, filters)| filters.iter().map(move |filter| (key, filter)));
        let has_servers = picture.registry.servers().next().is_some();
        let is_idle = move |filter| !picture.registry.clusters().any(|it| it.is_selected(std::slice::from_ref(filter)));
        let idle = filters.filter(move |(_, filter)| has_servers && is_idle(filter));
        idle.map(|(key, filter)| format!("{:?}: {key} lists it, but no known cluster matches", filter.text()))
    }

    /// A sentence for each of the first clusters that take no writes, or would not fail over although they should.
    pub(crate) fn unready(&self) -> Vec<String> {
        self.memory().unready.iter().take(UNREADY_MAX).cloned().collect()
    }
}
