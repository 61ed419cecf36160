//! Starts a node as a cluster member.
//!
//! The ports are bound first, so that nothing else happens if they are in use. Then the node starts and begins serving
//! other nodes. Only then does it look for them, so any node that discovers it can talk to it.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::OptionFuture;
use quorate_base::Host;
use quorate_consensus::{BoxFuture, NodeId, StartError};
use quorate_gossip::Gossip;
use quorate_peer::{Endpoint, Identity, Limits, Role, Tls};
use quorate_protocol::tags::{MIXED_WAN_PORT, PoolKind, Standing, WAN_PORT};
use quorate_protocol::{Caller, Govern, Refusal, calls};
use quorate_state::MigrationStatus;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use uuid::Uuid;

use super::condition::Condition;
use super::coordinates;
use super::cut_off;
use super::incoming::Incoming;
use super::moves;
use crate::consul;
use crate::consul::callers::ConsulListener;
use crate::consul::migration;
use crate::federation::wan::Wan;
use crate::federation::wan::member::{WanConfig, WanMember};
use crate::leader::Duty;
use crate::membership::admission::Admission;
use crate::membership::bootstrap::Bootstrap;
use crate::membership::connections::Connections;
use crate::membership::duplicate;
use crate::membership::elections;
use crate::membership::identity::{ClusterId, KeepCluster};
use crate::membership::pool::{CoordinateConfig, JoinCheck, Joining, NotJoined, join, join_once};
use crate::membership::pool_files;
use crate::node::Node;
use crate::node::config::Config;
use crate::node::handle::Handle;
use crate::routing::ConsulRoute;
use crate::routing::link::Context;
use crate::routing::members::{Own, OwnServer, Tags, claims, follow_servers, live_servers};
use crate::server::Server;

/// How long a new server looks for an existing cluster before it helps to form one.
const FIRST_LOOK: Duration = Duration::from_secs(2);

/// How a node finds others and talks to them.
pub struct ClusterConfig {
    /// Where this server listens for other nodes. Client agents don't listen.
    pub bind: SocketAddr,
    /// How many servers must be present before they form a new cluster; 0 to join an existing one only. Servers only.
    pub expected: usize,
    /// Whether this server keeps the data without voting. It then takes no part in forming a cluster.
    pub is_read_replica: bool,
    /// The cluster that this server already belongs to, as persisted by [`KeepCluster`].
    pub cluster: Option<Uuid>,
    /// See [`KeepCluster`].
    pub keep_cluster: Arc<KeepCluster>,
    /// How gossip works. This module sets its tags.
    pub gossip: quorate_gossip::Settings,
    /// How a server finds other datacenters; `None` for no WAN pool.
    pub wan: Option<WanConfig>,
    /// How TLS is used between nodes.
    pub tls: Arc<Tls>,
    /// Limits on the resources that other nodes may use on this server.
    pub limits: Limits,
    /// What serves Consul's protocol on the server port. Without it, such connections are refused.
    pub consul_listener: Option<Arc<dyn ConsulListener>>,
    /// Whether members may be at this address.
    pub is_allowed: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>,
    /// Addresses of which at least one must answer for the node to start.
    pub join: Vec<String>,
    /// The addresses that are tried until one answers.
    pub retry_join: Joining,
    /// How often network coordinates are reported and written.
    pub coordinates: CoordinateConfig,
    /// The version of this program.
    pub version: String,
    /// The version of Consul whose API it implements.
    pub consul_version: String,
    /// More tags, which only tools need.
    pub tags: Tags,
}

/// Why a node could not start as a cluster member.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// Gossip did not start.
    #[error(transparent)]
    Gossip(#[from] quorate_gossip::StartError),
    /// The port for other nodes is taken, for example.
    #[error("this server can't listen for other nodes at {address}: {error}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The OS error.
        error: std::io::Error,
    },
    /// Consensus did not start.
    #[error(transparent)]
    Consensus(#[from] StartError),
    /// What the data directory says about a migration can't be read, or contradicts the configuration.
    #[error("{0}")]
    Migration(String),
    /// None of the `join` addresses answered.
    #[error(transparent)]
    NotJoined(#[from] NotJoined),
}

/// A node's connections to the others, to be closed when it stops.
pub struct Cluster {
    gossip: Gossip,
    wan: Option<Arc<Wan>>,
    listener: Option<quorate_peer::Server>,
    /// Why nobody could be reached, once the attempts are over.
    not_joined: mpsc::Receiver<NotJoined>,
}

/// Starts a node, and then looks for the others. With a configuration for consensus it is a server, otherwise a client
/// agent.
pub fn start(
    config: Config,
    cluster: ClusterConfig,
    duties: Vec<Arc<dyn Duty>>,
    host: &Host,
) -> BoxFuture<'_, Result<(Handle, Cluster), ClusterError>> {
    // Boxed, so that it is compiled once, and not in each crate that starts a node.
    Box::pin(start_member(config, cluster, duties, host))
}

async fn start_member(
    mut config: Config,
    cluster: ClusterConfig,
    duties: Vec<Arc<dyn Duty>>,
    host: &Host,
) -> Result<(Handle, Cluster), ClusterError> {
    let is_server = config.consensus.is_some();
    let id = Arc::new(ClusterId::new(host.clone(), cluster.cluster, cluster.keep_cluster.clone()));
    let directory = cluster.gossip.directory.clone();
    let kept = migration::at_start(&mut config, &*host.disk, directory.as_deref()).map_err(ClusterError::Migration)?;
    let mut own = own(&config, &cluster, kept);
    let kind = pool_kind(&config).or_else(|| pool_files::at_start(&*host.disk, directory.as_deref()?));
    let admission = Arc::new(Admission::new(own.clone(), id.clone(), cluster.is_allowed.clone(), kind));
    let endpoint = Endpoint::new(host.clone(), identity(&config, &cluster), cluster.tls.clone(), &config.metrics);
    let gossip = quorate_gossip::Settings { tags: admission.tags(), ..cluster.gossip };
    let originals = admission.original.subscribe();
    let gossip = Gossip::start(host, gossip, admission.clone())?;
    if is_server {
        host.spawn(duplicate::hold_calls(originals, gossip.clone(), endpoint.clone()));
    }
    if let (None, Some(directory)) = (kind, directory.clone()) {
        host.spawn(pool_files::note_own_pool(host.clone(), directory, admission.changes()));
    }
    let connections = connect(&config, host, &gossip, endpoint.clone(), admission.clone(), kept);
    config.peers = Some(connections.clone());
    config.gossip = Some(gossip.clone());
    let wan_member =
        cluster.wan.filter(|_| is_server).and_then(|wan| open_wan(wan, &config, host, &endpoint, &mut own, &gossip));
    let wan = wan_member.as_ref().map(|member| member.wan.clone());
    config.wan.clone_from(&wan);
    let is_id_fixed = config.consensus.as_ref().is_some_and(|consensus| consensus.is_id_fixed);
    let bootstrap = Arc::new(Bootstrap::new(&own, is_id_fixed, id.clone()));
    let node = Handle::start(config, duties, host.clone(), connections.clone()).await?;
    node.0.local.cluster.get_or_init(|| id.watch());

    host.spawn(moves::follow(Arc::downgrade(&node.0), connections.clone()));
    migration::follow(&node, &connections, admission.clone(), &gossip, directory);

    let mut listener = None;
    if let Some(server) = node.0.role.server() {
        let handler = Incoming {
            node: node.0.clone(),
            server: server.clone(),
            cluster: id.clone(),
            bootstrap: bootstrap.clone(),
            consul_handler: cluster.consul_listener.map(|port| port.open(node.clone())),
        };
        let listen = endpoint.listen(cluster.bind, cluster.limits, Arc::new(handler));
        listener = Some(listen.map_err(|error| ClusterError::Listen { address: cluster.bind, error })?);
        if let Some(member) = wan_member {
            let known = connections.servers.clone();
            host.spawn(member.run(server.clone(), node.0.store.clone(), id.clone(), gossip.clone(), known));
        }
        admission.server.get_or_init(|| Arc::downgrade(server));
        host.spawn(cut_off::watch(Arc::downgrade(&node.0), gossip.clone()));
        if own.allows_consul_agents && node.0.consul_servers.is_some() {
            let join_check = JoinCheck::new(gossip.clone(), cluster.is_allowed.clone());
            host.spawn(node.0.pool.join_check.get_or_init(|| join_check).clone().note_pruned());
        }
        host.spawn(announce(own, id, Arc::downgrade(&node.0), gossip.clone(), endpoint));
        let addresses = [&cluster.join[..], &cluster.retry_join.addresses].concat();
        let others = Joining { addresses, ..cluster.retry_join.clone() };
        host.spawn(found(bootstrap, server.clone(), connections.clone(), gossip.clone(), others));
        host.spawn(coordinates::write(Arc::downgrade(&node.0), cluster.coordinates.clone()));
        host.spawn(elections::stay_connected(Arc::downgrade(server), connections.clone()));
        host.spawn(elections::watch_leaders(server.clone(), connections));
    }
    if cluster.coordinates.is_enabled {
        host.spawn(coordinates::report(Arc::downgrade(&node.0), cluster.coordinates));
    }
    let keeps_looking = !cluster.retry_join.is_empty();
    let not_joined = look_for_others(host, &gossip, node.id(), cluster.join, cluster.retry_join).await?;
    if !keeps_looking {
        admission.become_passive();
    }
    Ok((node, Cluster { gossip, wan, listener, not_joined }))
}

/// `None` for a client agent that can use either kind.
fn pool_kind(config: &Config) -> Option<PoolKind> {
    match config.migrates_from_consul {
        true => Some(PoolKind::Consul),
        false => (config.consensus.is_some() || config.consul.is_none()).then_some(PoolKind::Quorate),
    }
}

fn identity(config: &Config, cluster: &ClusterConfig) -> Identity {
    Identity {
        id: config.id,
        name: config.name.clone(),
        datacenter: config.datacenter.clone(),
        role: if config.consensus.is_some() { Role::Server } else { Role::Client },
        cluster: cluster.cluster,
    }
}

/// The routes to the servers, which follow the pool from now on.
fn connect(
    config: &Config,
    host: &Host,
    gossip: &Gossip,
    endpoint: Endpoint,
    admission: Arc<Admission>,
    status: MigrationStatus,
) -> Arc<Connections> {
    let (sender, known) = watch::channel(claims(gossip));
    host.spawn(follow_servers(gossip.clone(), sender));
    if config.consensus.is_none() {
        host.spawn(consul::pool::announce(gossip.clone(), admission.clone(), known.clone()));
    }
    let consul = config.consul.clone().filter(|_| config.consensus.is_none());
    let consul = consul.map(|transport| Arc::new(ConsulRoute::new(transport, &config.metrics)));
    if let Some(consul) = &consul {
        consul.switch.set_status(status);
        host.spawn(consul::pool::follow(gossip.clone(), admission.clone(), consul.clone()));
    }
    let rpc_timeout = config.consensus.as_ref().map_or(Duration::ZERO, |it| Duration::from_millis(it.rpc_timeout_ms));
    Arc::new(Connections::new(host.clone(), endpoint, known, config.id, rpc_timeout, admission, consul))
}

/// Opens the port of the WAN pool, and announces it in the LAN pool.
fn open_wan(
    wan: WanConfig,
    config: &Config,
    host: &Host,
    endpoint: &Endpoint,
    own: &mut Own,
    lan: &Gossip,
) -> Option<WanMember> {
    let context = Context {
        host: host.clone(),
        datacenter: config.datacenter.clone(),
        format_newest: config.format_newest,
        timeouts: config.links().timeouts,
        endpoint: endpoint.clone(),
        metrics: config.metrics.clone(),
        consul: wan.consul.clone(),
        forwarded: config.metrics.counter("consul.rpc.cross-dc"),
        news: watch::Sender::new(()),
        started: Instant::now(),
    };
    let member = WanMember::start(wan, own, lan, context)?;
    let tag = if member.wan.allows_consul() { MIXED_WAN_PORT } else { WAN_PORT };
    own.others.insert(tag.to_owned(), member.wan.gossip().address().port().to_string());
    if let Err(error) = lan.set_tags(own.server_tags()) {
        tracing::error!(%error, "announcing this server's WAN port failed");
    }
    Some(member)
}

/// Takes part in forming a cluster, after first contacting nodes that may already belong to one.
async fn found(
    bootstrap: Arc<Bootstrap>,
    server: Arc<Server>,
    connections: Arc<Connections>,
    gossip: Gossip,
    others: Joining,
) {
    let mut addresses = others.addresses;
    // A cloud may take longer than the first look, and must not be the reason for a second cluster.
    for discovery in others.discovery {
        let found = discovery.addresses().await.unwrap_or_default();
        addresses.extend(found.iter().map(SocketAddr::to_string));
    }
    if !addresses.is_empty() {
        let look = join_once(&connections.host, &gossip, &addresses);
        // Nodes that don't respond in time are treated as absent.
        let _ = tokio::time::timeout(FIRST_LOOK, look).await;
    }
    bootstrap.run(server, gossip, connections).await;
}

fn own(config: &Config, cluster: &ClusterConfig, kept: MigrationStatus) -> Own {
    let port = cluster.bind.port();
    let is_read_replica = cluster.is_read_replica;
    let expected = if is_read_replica { 0 } else { cluster.expected };
    Own {
        id: config.id,
        datacenter: config.datacenter.clone(),
        version: cluster.version.clone(),
        consul_version: cluster.consul_version.clone(),
        format_newest: config.format_newest,
        server: config.consensus.is_some().then_some(OwnServer {
            port,
            expected,
            cluster: cluster.cluster,
            is_read_replica,
        }),
        standing: config.migrates_from_consul.then_some(Standing::Empty),
        has_served: kept.phase.is_at_quorate(),
        allows_consul_agents: config.allows_consul_agents,
        others: cluster.tags.clone(),
    }
}

/// Joins the pool through the `join` addresses, and starts trying those of `retry_join`.
async fn look_for_others(
    host: &Host,
    gossip: &Gossip,
    own: NodeId,
    must: Vec<String>,
    mut may: Joining,
) -> Result<mpsc::Receiver<NotJoined>, NotJoined> {
    if !must.is_empty() {
        join_once(host, gossip, &must).await.answered().map_err(|problems| NotJoined { waited_ms: 0, problems })?;
    }
    let (failed, not_joined) = mpsc::channel(1);
    if !may.is_empty() {
        let there = host.clone();
        let gossip = gossip.clone();
        host.spawn(async move {
            loop {
                if let Err(error) = join(&there, &gossip, &may).await {
                    // The receiver may be gone.
                    let _ = failed.send(error).await;
                    return;
                }
                may.retries_max = 0;
                // Nobody looks for members that have left, but they may be back.
                tokio::time::sleep(may.interval).await;
                while has_other_server(&gossip, own) {
                    tokio::time::sleep(may.interval).await;
                }
            }
        });
    }
    Ok(not_joined)
}

fn has_other_server(gossip: &Gossip, own: NodeId) -> bool {
    live_servers(gossip).iter().any(|server| *server != own)
}

/// Announces this server's cluster to the other nodes once it has joined one, its standing in a migration, and its
/// [`Condition`].
async fn announce(mut own: Own, id: Arc<ClusterId>, node: Weak<Node>, gossip: Gossip, endpoint: Endpoint) {
    let Some(mut migration) = node.upgrade().map(|node| node.store.migration_changes()) else { return };
    let mut clusters = id.watch();
    let mut condition = Condition::default();
    migration.mark_changed();
    loop {
        tokio::select! {
            biased;
            Ok(()) = clusters.changed() => {
                let cluster = *clusters.borrow_and_update();
                endpoint.set_cluster(cluster);
                own.server = own.server.map(|server| OwnServer { cluster, ..server });
            }
            Ok(()) = migration.changed(), if own.standing.is_some() => {
                let record = migration.borrow_and_update();
                own.standing = (!record.is_finished).then(|| Standing::of(&record));
                own.has_served |= record.status.phase.is_at_quorate();
            }
            changed = condition.changed(&node) => {
                let Some(changed) = changed else { return };
                condition = changed;
                condition.write(&mut own.others);
            }
        }
        if let Err(error) = gossip.ensure_tags(own.server_tags()) {
            tracing::error!(%error, "announcing this server's cluster to the other nodes failed");
        }
    }
}

/// Asks the other servers to remove this one from the cluster, if there are any.
async fn retire(node: &Handle) -> Result<(), Refusal> {
    let Some(server) = node.0.role.server() else { return Ok(()) };
    if server.consensus.status().borrow().members.members.len() < 2 {
        return Ok(());
    }
    server.hand_over().await;
    node.call(calls::govern(Govern::Remove(node.id())).by(Caller::itself())).await
}

impl Cluster {
    /// Waits until it is clear that nobody can be reached.
    pub async fn not_joined(&mut self) -> NotJoined {
        match self.not_joined.recv().await {
            Some(error) => error,
            None => std::future::pending().await,
        }
    }

    /// Leaves for good, so that the others neither wait for this node nor count on its vote.
    pub async fn leave(&self, node: &Handle, limit: Duration) {
        match tokio::time::timeout(limit, retire(node)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::warn!(%error, "this server is still in the Raft configuration; remove it with quorate operator raft")
            }
            Err(_) => tracing::warn!("timed out leaving the Raft configuration; remove it with quorate operator raft"),
        }
        let wan = OptionFuture::from(self.wan.as_ref().map(|wan| wan.leave(limit)));
        if let (Err(error), _) = futures_util::future::join(self.gossip.leave(limit), wan).await {
            tracing::warn!(%error, "some members will list this node as failed instead of left");
        }
    }

    /// Closes all connections. In-flight requests from other nodes get `grace` to finish.
    pub async fn stop(&mut self, grace: Duration) {
        self.gossip.stop().await;
        if let Some(wan) = &self.wan {
            wan.stop().await;
        }
        if let Some(listener) = self.listener.take() {
            listener.stop(grace).await;
        }
    }
}
