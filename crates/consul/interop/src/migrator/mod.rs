//! What a server does for `quorate migrate`. The command decides on the steps, and the state refuses those that come
//! too late. docs/internals/migration.md says why that is safe.

mod acls;
mod federation;
mod hand_back;
mod join_check;
mod joins;
mod lock_delays;
mod overview;
mod separate;
mod server_entries;
mod snapshot;
mod takeover;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use quorate_gossip::Gossip;
use quorate_node::extension::{
    self, Connections, Internals, Migrations, Migrator as _, SendError, allows_consul_agents,
};
use quorate_node::{Handle, Restore};
use quorate_protocol::migration::{Advance, Depth, FINISHED, Finding, HOLD_MS_MAX, NOTE_BYTES_MAX, Overview, RaftPeer};
use quorate_protocol::tags::{Member, Presence};
use quorate_protocol::{
    Access, Archive, Ask, Body, BoxFuture, Caller, Consistency, ConsulServer, Refusal, Reply, Request, Resource,
};
use quorate_state::{Migration, MigrationStep, Operation, Phase, Response};

pub(crate) use self::join_check::JoinCheck;
use self::lock_delays::LastProbe;
use self::takeover::Takeover;
use crate::error::MigrationError;
use crate::members::{consul_servers, live_consul_servers};
use crate::migration::Reports;
use crate::transport::ConsulTransport;
use crate::wan::StandIn;

/// What any node has for a migration.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) node: Handle,
    pub(crate) gossip: Gossip,
    pub(crate) connections: Arc<Connections>,
    /// `None` unless this is a server that takes over from Consul's.
    pub(crate) consul: Option<Arc<dyn ConsulTransport>>,
    pub(crate) reports: Arc<Reports>,
    pub(crate) stand_in: Arc<StandIn>,
    pub(crate) last_probe: Arc<LastProbe>,
    /// Only on a server that may go back to Consul with `allow_consul_agents`.
    pub(crate) join_check: Option<Arc<JoinCheck>>,
}

impl Migrations for Context {
    /// The caller needs `acl:write`, as for any snapshot, and `operator:write`.
    fn direct(&self, caller: Caller) -> BoxFuture<'_, Result<Box<dyn extension::Migrator>, Refusal>> {
        Box::pin(async move {
            let permissions = self.node.acl().cluster_permissions(&caller).await?;
            permissions.require(Resource::Acl, Access::Write, "")?;
            permissions.require(Resource::Operator, Access::Write, "")?;
            let state = Internals::of(&self.node).store().published();
            if state.migration().is_some_and(|it| it.is_finished) {
                return Err(Refusal::Conflict(FINISHED.to_owned()));
            }
            let Self { node, gossip, connections, consul, reports, stand_in, last_probe, join_check } = self.clone();
            let Some(consul) = consul else {
                return Err(Refusal::Conflict(
                    "this agent is not a Quorate server with migrate_from_consul = true".to_owned(),
                ));
            };
            if state.key_count() > 0 && state.migration().is_none_or(|it| it.restored_in.is_none()) {
                return Err(Refusal::Conflict(
                    "these servers have keys of their own, which a migration would replace; use empty ones".to_owned(),
                ));
            }
            Ok(Box::new(Migrator {
                node,
                gossip,
                connections,
                consul,
                reports,
                stand_in,
                last_probe,
                join_check,
                caller,
                separate: Vec::new(),
            }) as _)
        })
    }
}

/// A server that takes part in a migration, and a caller that may direct it.
#[derive(Clone)]
struct Migrator {
    node: Handle,
    gossip: Gossip,
    connections: Arc<Connections>,
    consul: Arc<dyn ConsulTransport>,
    reports: Arc<Reports>,
    stand_in: Arc<StandIn>,
    last_probe: Arc<LastProbe>,
    join_check: Option<Arc<JoinCheck>>,
    caller: Caller,
    /// Consul's servers in a pool of their own.
    separate: Vec<Member>,
}

impl extension::Migrator for Migrator {
    fn include_pool(&mut self, address: SocketAddr) -> BoxFuture<'_, Result<(), Refusal>> {
        Box::pin(self.look_at_pool(address))
    }

    fn overview(&self) -> BoxFuture<'_, Result<Overview, Refusal>> {
        Box::pin(self.gather_overview())
    }

    fn advance(&self, advance: Advance) -> BoxFuture<'_, Result<u64, Refusal>> {
        Box::pin(self.enter(advance))
    }

    fn examine(&self, server: SocketAddr, depth: Depth) -> BoxFuture<'static, Finding> {
        let this = self.clone();
        Box::pin(async move {
            match this.consul.examine(&this.consul_server(server), &this.caller, depth).await {
                Finding::Running(mut view) if depth == Depth::Contents => {
                    view.replication_error = this.replication_error().await;
                    this.check_fit(&view.peers)
                        .await
                        .map_or_else(|error| Finding::Unknown(error.to_string()), |()| Finding::Running(view))
                }
                finding => finding,
            }
        })
    }

    fn snapshot_of(&self, server: SocketAddr) -> BoxFuture<'_, Result<Archive, Refusal>> {
        Box::pin(async move { self.save_consul(server).await.map_err(|error| failed_at(server, &error)) })
    }

    fn find_lock_delays(
        &self,
        epoch: u64,
        leader: SocketAddr,
        keys: Vec<String>,
    ) -> BoxFuture<'_, Result<(), Refusal>> {
        Box::pin(self.probe_locks(epoch, leader, keys))
    }

    fn restore(&self, epoch: u64, client: Option<IpAddr>) -> Restore {
        self.internals().import(Box::new(Takeover::new(epoch, self.last_probe.take(epoch))), client)
    }

    fn read(&self, body: Body, client: Option<IpAddr>) -> BoxFuture<'_, Result<Reply, Refusal>> {
        Box::pin(async move {
            let body = match body {
                Body::Ask(ask) => Body::Ask(Ask { wait: None, ..ask }),
                Body::Save(_) => body,
                _ => return Err(Refusal::Invalid("a rehearsal can only be read".to_owned())),
            };
            let request = Request { client, ..Request::by(self.caller.clone(), body) };
            self.catch_up().await?;
            self.internals().answer(request).await
        })
    }

    fn hand_back(&self, epoch: u64, leader: SocketAddr) -> BoxFuture<'static, Result<u64, Refusal>> {
        self.spawn_hand_back(epoch, leader)
    }

    fn finish(&self, epoch: u64) -> BoxFuture<'_, Result<(), Refusal>> {
        Box::pin(async move { self.take(epoch, MigrationStep::Finish).await.map(drop) })
    }
}

impl Migrator {
    fn internals(&self) -> Internals<'_> {
        Internals::of(&self.node)
    }

    fn record(&self) -> Arc<Migration> {
        self.internals().store().migration()
    }

    /// Begins the next epoch, and returns it.
    async fn enter(&self, Advance { epoch, phase, hold_ms, note }: Advance) -> Result<u64, Refusal> {
        if phase.is_moving() && !(1..=HOLD_MS_MAX).contains(&hold_ms) {
            return Err(Refusal::Conflict(format!("a hold must last 1 to {HOLD_MS_MAX} ms, not {hold_ms}")));
        }
        if note.len() > NOTE_BYTES_MAX {
            return Err(Refusal::Conflict(format!("the note is longer than the limit of {NOTE_BYTES_MAX} bytes")));
        }
        if phase == Phase::ToQuorate && note.is_empty() {
            self.remove_marker().await;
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
        for server in live_consul_servers(&self.gossip) {
            let finding = self.examine(server.address, Depth::Local);
            let gossip = self.gossip.clone();
            self.node.host().spawn(async move {
                if finding.await == Finding::Stopped {
                    gossip.declare_failed(&server.name);
                }
            });
        }
    }

    async fn check_fit(&self, consul: &[RaftPeer]) -> Result<(), MigrationError> {
        self.compare_acls(consul).await?;
        if self.record().status.phase.is_at_quorate() {
            self.check_joins().await?;
        }
        Ok(())
    }

    /// Commits a step that begins the next epoch, and returns that.
    async fn take(&self, epoch: u64, step: MigrationStep) -> Result<u64, Refusal> {
        match self.node.propose(Operation::Migrate(epoch, step.into())).await.map_err(Refusal::from)? {
            Response::Refused(refusal) => Err(Refusal::Conflict(refusal.to_string())),
            _ => Ok(epoch.saturating_add(1)),
        }
    }

    /// Waits until this server's own state has all that was committed before the call.
    async fn catch_up(&self) -> Result<(), Refusal> {
        Ok(self.internals().catch_up(Consistency::Consistent).await?)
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

fn failed_at(server: SocketAddr, error: &SendError) -> Refusal {
    Refusal::Failed(format!("Consul's server at {server}: {error}"))
}
