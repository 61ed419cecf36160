//! Sends the migration status to client agents, and collects their reports.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_base::panics::OrAbort as _;
use quorate_protocol::migration::{MigrationReply, MigrationRequest, Report};
use quorate_protocol::{Consistency, ReadError};
use quorate_state::Phase;
use tokio::time::{Instant, timeout};

use super::Server;
use crate::routing::members::{Presence, servers};

/// How long a report counts: somewhat longer than an agent's call may wait.
const REPORT_TTL: Duration = Duration::from_secs(15);
/// How long a different server may take to send its reports. Requests may be held meanwhile.
const GATHER_TIMEOUT: Duration = Duration::from_millis(500);

/// How long an agent's call waits for the next epoch. During a hold it must soon notice a server that is cut off.
pub(crate) fn status_wait(phase: Phase) -> Duration {
    if phase.is_moving() { Duration::from_millis(500) } else { Duration::from_secs(10) }
}

/// The last report of each member of the pool that has called this server lately.
#[derive(Default)]
pub(crate) struct Reports(Mutex<BTreeMap<String, (Report, Instant)>>);

impl Reports {
    fn add(&self, agent: &str, report: Report) {
        let mut table = self.lock();
        if table.insert(agent.to_owned(), (report, Instant::now())).is_none() {
            table.retain(|_, (_, at)| at.elapsed() < REPORT_TTL);
        }
    }

    pub(crate) fn recent(&self) -> BTreeMap<String, Report> {
        let table = self.lock();
        let recent = table.iter().filter(|(_, (_, at))| at.elapsed() < REPORT_TTL);
        recent.map(|(agent, (report, _))| (agent.clone(), *report)).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, (Report, Instant)>> {
        self.0.lock().or_abort()
    }
}

impl Server {
    /// Answers [`MigrationRequest::Follow`].
    pub(crate) async fn migration_status_for(
        &self,
        agent: &str,
        seen: Option<u64>,
        report: Report,
    ) -> Result<MigrationReply, ReadError> {
        let is_member = self.gossip.as_ref().is_some_and(|gossip| gossip.member(agent).is_some());
        if is_member {
            self.reports.add(agent, report);
        }
        let mut changes = self.store.migration_changes();
        // An agent that gossip has yet to announce here should soon report again.
        let wait = status_wait(if is_member { changes.borrow().status.phase } else { Phase::ToQuorate });
        let _ = timeout(wait, changes.wait_for(|record| Some(record.status.epoch) != seen)).await;
        self.ready(Consistency::Default, self.router.timeouts().leader_wait.for_others()).await?;
        let record = self.store.migration();
        Ok(if record.is_finished { MigrationReply::Finished } else { MigrationReply::Status(record.status) })
    }

    /// The furthest report of each agent, from all servers that answer.
    pub(crate) async fn gather_reports(&self) -> BTreeMap<String, Report> {
        let mut all = self.reports.recent();
        let (Some(gossip), Some(peers)) = (&self.gossip, self.router.peers()) else { return all };
        let servers = servers(gossip);
        let others = servers.iter().filter(|it| it.id != self.local.id && it.presence == Presence::Alive);
        let asked: Vec<_> = others
            .map(|it| peers.ask_about_migration(it.id, &it.raft_member(), MigrationRequest::Reports, GATHER_TIMEOUT))
            .collect();
        for reply in join_all(asked).await {
            let Ok(MigrationReply::Reports(reports)) = reply else { continue };
            for (agent, report) in reports {
                let known = all.entry(agent).or_insert(report);
                *known = std::cmp::max_by_key(*known, report, |it| (it.epoch, it.is_drained, it.consul_servers));
            }
        }
        all
    }
}
