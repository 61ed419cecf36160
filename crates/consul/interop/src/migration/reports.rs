//! Sends the migration status to client agents, and collects their reports.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use quorate_base::panics::OrAbort as _;
use quorate_gossip::Gossip;
use quorate_node::extension::{Connections, Internals, RaftMember, servers};
use quorate_node::{Asker, Handle};
use quorate_peer::{Refusal, Request};
use quorate_protocol::migration::{MigrationReply, MigrationRequest, Report};
use quorate_protocol::{NodeId, Presence, ReadError};
use quorate_state::Phase;
use tokio::time::{Instant, timeout};

/// How long a report counts: somewhat longer than an agent's call may wait.
const REPORT_TTL: Duration = Duration::from_secs(15);
/// How long a different server may take to send its reports. Requests may be held meanwhile.
const GATHER_TIMEOUT: Duration = Duration::from_millis(500);

/// How long an agent's call waits for the next epoch. During a hold it must soon notice a server that is cut off.
pub(super) fn status_wait(phase: Phase) -> Duration {
    if phase.is_moving() { Duration::from_millis(500) } else { Duration::from_secs(10) }
}

/// Asks one of Quorate's servers.
pub(super) async fn ask(
    connections: &Connections,
    id: NodeId,
    server: &RaftMember,
    request: MigrationRequest,
    at_most: Duration,
) -> Result<MigrationReply, String> {
    let reply = connections.call_extension(id, server, request.encode(), at_most).await;
    MigrationReply::decode(&reply.map_err(|error| error.to_string())?).map_err(|error| error.to_string())
}

/// The last report of each member of the pool that has called this server lately.
#[derive(Default)]
pub(crate) struct Reports(Mutex<BTreeMap<String, (Report, Instant)>>);

impl Reports {
    fn add(&self, agent: &str, report: Report) {
        let mut table = self.0.lock().or_abort();
        if table.insert(agent.to_owned(), (report, Instant::now())).is_none() {
            table.retain(|_, (_, at)| at.elapsed() < REPORT_TTL);
        }
    }

    fn recent(&self) -> BTreeMap<String, Report> {
        let table = self.0.lock().or_abort();
        let recent = table.iter().filter(|(_, (_, at))| at.elapsed() < REPORT_TTL);
        recent.map(|(agent, (report, _))| (agent.clone(), *report)).collect()
    }

    /// Answers a different node. Any may learn the migration status, as it may learn who leads.
    pub(crate) async fn answer(&self, node: &Handle, request: &Request, from: Asker) -> Result<Bytes, Refusal> {
        let reply =
            match MigrationRequest::decode(&request.body).map_err(|error| Refusal::Refused(error.to_string()))? {
                MigrationRequest::Follow { seen, report } => {
                    let status = self.status_for(Internals::of(node), &request.from.identity.name, seen, report).await;
                    status.map_err(|error| Refusal::Refused(error.to_string()))?
                }
                MigrationRequest::Reports if from == Asker::Server => MigrationReply::Reports(self.recent()),
                MigrationRequest::Reports => {
                    return Err(Refusal::Refused("only servers of this datacenter may ask this".to_owned()));
                }
            };
        Ok(reply.encode())
    }

    /// Answers [`MigrationRequest::Follow`].
    async fn status_for(
        &self,
        node: Internals<'_>,
        agent: &str,
        seen: Option<u64>,
        report: Report,
    ) -> Result<MigrationReply, ReadError> {
        let is_member = node.gossip().is_some_and(|gossip| gossip.member(agent).is_some());
        if is_member {
            self.add(agent, report);
        }
        let mut changes = node.store().migration_changes();
        // An agent that gossip has yet to announce here should soon report again.
        let wait = status_wait(if is_member { changes.borrow().status.phase } else { Phase::ToQuorate });
        let _ = timeout(wait, changes.wait_for(|record| Some(record.status.epoch) != seen)).await;
        node.confirm_state().await?;
        let record = node.store().migration();
        Ok(if record.is_finished { MigrationReply::Finished } else { MigrationReply::Status(record.status) })
    }

    /// The furthest report of each agent, from all servers that answer.
    pub(crate) async fn gather(
        &self,
        own: NodeId,
        gossip: &Gossip,
        connections: &Connections,
    ) -> BTreeMap<String, Report> {
        let mut all = self.recent();
        let servers = servers(gossip);
        let others = servers.iter().filter(|it| it.id != own && it.presence == Presence::Alive);
        let asked: Vec<_> = others
            .map(async |it| ask(connections, it.id, &it.raft_member(), MigrationRequest::Reports, GATHER_TIMEOUT).await)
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
