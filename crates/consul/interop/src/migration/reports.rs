//! Sends the migration status to client agents, and collects their reports.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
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

use crate::error::MigrationError;
use crate::transport::ConsulListener;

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
) -> Result<MigrationReply, MigrationError> {
    let reply = connections.call_extension(id, server, request.encode(), at_most).await;
    MigrationReply::decode(&reply.map_err(|error| error.to_string())?).map_err(|error| error.to_string().into())
}

/// Asks all other live servers at once, and returns the answers that arrive in time.
async fn ask_others(
    own: NodeId,
    gossip: &Gossip,
    connections: &Connections,
    request: MigrationRequest,
) -> impl Iterator<Item = MigrationReply> + use<> {
    let servers = servers(gossip);
    let others = servers.iter().filter(|it| it.id != own && it.presence == Presence::Alive);
    let asked: Vec<_> =
        others.map(async |it| ask(connections, it.id, &it.raft_member(), request, GATHER_TIMEOUT).await).collect();
    join_all(asked).await.into_iter().flatten()
}

/// What agents have said to this server.
pub(crate) struct Reports {
    /// The last report of each member of the pool that has called lately.
    table: Mutex<BTreeMap<String, (Report, Instant)>>,
    listener: Option<Arc<dyn ConsulListener>>,
}

impl Reports {
    pub(crate) fn new(listener: Option<Arc<dyn ConsulListener>>) -> Self {
        Self { table: Mutex::default(), listener }
    }

    fn unsupported(&self) -> BTreeMap<String, u64> {
        self.listener.as_ref().map(|listener| listener.unsupported()).unwrap_or_default()
    }

    fn add(&self, agent: &str, report: Report) {
        let mut table = self.table.lock().or_abort();
        if table.insert(agent.to_owned(), (report, Instant::now())).is_none() {
            table.retain(|_, (_, at)| at.elapsed() < REPORT_TTL);
        }
    }

    fn recent(&self) -> BTreeMap<String, Report> {
        let table = self.table.lock().or_abort();
        let recent = table.iter().filter(|(_, (_, at))| at.elapsed() < REPORT_TTL);
        recent.map(|(agent, (report, _))| (agent.clone(), *report)).collect()
    }

    /// Answers a different node. Any may learn the migration status, as it may learn who leads.
    pub(crate) async fn answer(&self, node: &Handle, request: &Request, from: Asker) -> Result<Bytes, Refusal> {
        let reply = match MigrationRequest::decode(&request.body)
            .map_err(|error| Refusal::Refused(error.to_string()))?
        {
            MigrationRequest::Follow { seen, report } => {
                let status = self.status_for(Internals::of(node), &request.from.identity.name, seen, report).await;
                status.map_err(|error| Refusal::Refused(error.to_string()))?
            }
            MigrationRequest::Reports if from == Asker::Server => MigrationReply::Reports(self.recent()),
            MigrationRequest::Unsupported if from == Asker::Server => MigrationReply::Unsupported(self.unsupported()),
            MigrationRequest::Reports | MigrationRequest::Unsupported => {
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
        for reply in ask_others(own, gossip, connections, MigrationRequest::Reports).await {
            let MigrationReply::Reports(reports) = reply else { continue };
            for (agent, report) in reports {
                let known = all.entry(agent).or_insert(report);
                *known = std::cmp::max_by_key(*known, report, |it| (it.epoch, it.is_drained, it.consul_servers));
            }
        }
        all
    }

    /// The calls of Consul that were refused as unknown, added up over all servers that answer.
    pub(crate) async fn gather_unsupported(
        &self,
        own: NodeId,
        gossip: &Gossip,
        connections: &Connections,
    ) -> BTreeMap<String, u64> {
        let mut all = self.unsupported();
        for reply in ask_others(own, gossip, connections, MigrationRequest::Unsupported).await {
            let MigrationReply::Unsupported(counts) = reply else { continue };
            for (what, count) in counts {
                let total = all.entry(what).or_default();
                *total = total.saturating_add(count);
            }
        }
        all
    }
}
