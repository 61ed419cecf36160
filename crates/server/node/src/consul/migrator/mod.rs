//! What a server does for `quorate migrate`. The command decides on the steps, and the state refuses those that come
//! too late. docs/internals/migration.md says why that is safe.

mod acls;
mod federation;
mod finish;
mod hand_back;
mod joins;
mod overview;
mod separate;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use quorate_consensus::BoxFuture;
use quorate_gossip::Gossip;
use quorate_protocol::migration::{Advance, Depth, Finding, HOLD_MS_MAX, NOTE_BYTES_MAX, RaftPeer};
use quorate_protocol::{
    Access, Archive, Ask, Body, Caller, Consistency, ConsulError, ConsulServer, ConsulTransport, ReadError, Refusal,
    Reply, Request, Resource, calls,
};
use quorate_state::{MigrationStep, Operation, Phase, Response};
use tokio::time::Instant;

use crate::node::handle::Handle;
use crate::node::restore::Restore;
use crate::routing::members::{Member, Presence, allows_consul_agents, consul_servers};
use crate::routing::next_try;
use crate::server::Server;

/// Why a step of a migration failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MigrationError {
    /// It is not allowed now, or its epoch is over. The data has not moved.
    #[error("{0}")]
    Conflict(String),
    /// Anything else.
    #[error(transparent)]
    Refused(#[from] Refusal),
}

/// A server that takes part in a migration, and a caller that may direct it.
#[derive(Clone)]
pub struct Migrator {
    node: Handle,
    server: Arc<Server>,
    gossip: Gossip,
    consul: Arc<dyn ConsulTransport>,
    caller: Caller,
    /// Consul's servers in a pool of their own.
    separate: Vec<Member>,
}

impl Migrator {
    /// Why there is none after the finish.
    pub const FINISHED: &str = "the migration is finished; migrate_from_consul is no longer needed";

    /// The caller needs `acl:write`, as for any snapshot, and `operator:write`.
    pub async fn new(node: &Handle, caller: Caller) -> Result<Self, Refusal> {
        let permissions = node.cluster_permissions(&caller).await?;
        permissions.require(Resource::Acl, Access::Write, "")?;
        permissions.require(Resource::Operator, Access::Write, "")?;
        let state = node.0.store.published();
        if state.migration().is_some_and(|it| it.is_finished) {
            return Err(Refusal::Other(Self::FINISHED.to_owned()));
        }
        let is_in_use = state.key_count() > 0 && state.migration().is_none_or(|it| it.restored_in.is_none());
        match (node.0.role.server().cloned(), node.0.pool.gossip.clone(), node.0.consul_servers.clone()) {
            (Some(_), _, Some(_)) if is_in_use => Err(Refusal::Other(
                "these servers have keys of their own, which a migration would replace; use empty ones".to_owned(),
            )),
            (Some(server), Some(gossip), Some(consul)) => {
                Ok(Self { node: node.clone(), server, gossip, consul, caller, separate: Vec::new() })
            }
            _ => Err(Refusal::Other("this agent is not a Quorate server with migrate_from_consul = true".to_owned())),
        }
    }

    /// Begins the next epoch, and returns it.
    pub async fn advance(&self, Advance { epoch, phase, hold_ms, note }: Advance) -> Result<u64, MigrationError> {
        if phase.is_moving() && !(1..=HOLD_MS_MAX).contains(&hold_ms) {
            return Err(MigrationError::Conflict(format!("a hold must last 1 to {HOLD_MS_MAX} ms, not {hold_ms}")));
        }
        if note.len() > NOTE_BYTES_MAX {
            return Err(MigrationError::Conflict(format!(
                "the note is longer than the limit of {NOTE_BYTES_MAX} bytes"
            )));
        }
        let epoch = self.take(epoch, MigrationStep::Enter { phase, hold_ms, note }).await?;
        tracing::info!(epoch, ?phase, "the migration has a new epoch");
        if phase == Phase::Quorate && allows_consul_agents(&self.gossip) {
            self.announce_stopped_servers();
        }
        Ok(epoch)
    }

    /// Consul's agents fail a request at each stopped server until they hear that it is gone. Before the release, that news
    /// could make Consul's autopilot shrink its quorum.
    fn announce_stopped_servers(&self) {
        for (server, _) in consul_servers(&self.gossip).into_iter().filter(|(_, it)| *it == Presence::Alive) {
            let finding = self.examine(server.address, Depth::Local);
            let gossip = self.gossip.clone();
            self.node.host().spawn(async move {
                if finding.await == Finding::Stopped {
                    gossip.declare_failed(&server.name);
                }
            });
        }
    }

    /// What a server of Consul says about itself. Its contents are reported only if its cluster fits this one.
    pub fn examine(&self, server: SocketAddr, depth: Depth) -> BoxFuture<'static, Finding> {
        let this = self.clone();
        Box::pin(async move {
            match this.consul.examine(&this.consul_server(server), &this.caller, depth).await {
                Finding::Running(view) if depth == Depth::Contents => {
                    this.check_fit(&view.peers).await.map_or_else(Finding::Unknown, |()| Finding::Running(view))
                }
                finding => finding,
            }
        })
    }

    async fn check_fit(&self, consul: &[RaftPeer]) -> Result<(), String> {
        self.compare_acls(consul).await?;
        if self.node.0.store.migration().status.phase.is_at_quorate() {
            self.check_joins().await?;
        }
        Ok(())
    }

    /// The state that a server of Consul has now, even without a leader.
    pub async fn snapshot_of(&self, server: SocketAddr) -> Result<Archive, Refusal> {
        let save = calls::save(Consistency::STALE).by(self.caller.clone());
        let saved = save.via(|request| self.consul.ask(&self.consul_server(server), request)).await;
        saved.map_err(|error| failed_at(server, &error))
    }

    /// Starts restoring Consul's state here. It fails unless it ends in this epoch.
    pub fn restore(&self, epoch: u64, client: Option<IpAddr>) -> Restore {
        Restore::from_consul(&self.node, epoch, client)
    }

    /// Answers a query from the state that this server has, even if that is only rehearsed.
    pub fn read(&self, ask: Ask, client: Option<IpAddr>) -> BoxFuture<'_, Result<Reply, Refusal>> {
        let request = Request { client, ..Request::by(self.caller.clone(), Body::Ask(Ask { wait: None, ..ask })) };
        Box::pin(async move {
            self.catch_up().await?;
            self.node.0.answer(&request, self.node.0.leader_wait()).await.reply().await
        })
    }

    /// Commits a step that begins the next epoch, and returns that.
    async fn take(&self, epoch: u64, step: MigrationStep) -> Result<u64, MigrationError> {
        match self.node.propose(Operation::Migrate(epoch, step.into())).await.map_err(Refusal::from)? {
            Response::Refused(refusal) => Err(MigrationError::Conflict(refusal.to_string())),
            _ => Ok(epoch.saturating_add(1)),
        }
    }

    /// Waits until this server's own state has all that was committed before the call.
    async fn catch_up(&self) -> Result<(), Refusal> {
        let wait = self.node.0.leader_wait();
        let deadline = Instant::now() + wait.0;
        loop {
            match self.server.ready(Consistency::Consistent, wait).await {
                Err(ReadError::NotLeader { .. }) if Instant::now() < deadline => next_try(deadline).await,
                ready => return Ok(ready.map(drop)?),
            }
        }
    }

    /// A stopped server must be examined even if the pool has forgotten it.
    fn consul_server(&self, address: SocketAddr) -> ConsulServer {
        let separate = self.separate.iter().filter_map(|member| Some((member.consul_server()?, member.presence)));
        let there = separate.chain(consul_servers(&self.gossip)).filter(|(server, _)| server.address == address);
        match there.min_by_key(|(_, presence)| *presence != Presence::Alive) {
            Some((server, _)) => server,
            None => ConsulServer {
                id: uuid::Uuid::nil(),
                name: address.to_string(),
                address,
                version: [0; 3],
                uses_tls: false,
            },
        }
    }
}

fn failed_at(server: SocketAddr, error: &ConsulError) -> Refusal {
    Refusal::Other(format!("Consul's server at {server}: {error}"))
}
