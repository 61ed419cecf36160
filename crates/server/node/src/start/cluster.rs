//! Starts a node as a cluster member.
//!
//! The ports are bound first, so that nothing else happens if they are in use. Then the node starts and begins serving
//! other nodes. Only then does it look for them, so any node that discovers it can talk to it.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::OptionFuture;
use quorate_base::Host;
use quorate_consensus::{BoxFuture, NodeId, StartError};
use quorate_gossip::{Gossip, Owner};
use quorate_peer::{Endpoint, Identity, Limits, Role, Tls};
use quorate_protocol::tags::{MIXED_WAN_PORT, PoolKind, WAN_PORT};
use quorate_protocol::{Caller, Govern, Refusal, calls};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use uuid::Uuid;

use super::announce::Announcement;
use super::coordinates;
use super::cut_off;
use super::gossip_keys::GossipKeys;
use super::incoming::{Incoming, PortExtension};
use super::moves;
use crate::certificates::agent_ca::rotation::REVISION_TAG;
use crate::doctor::Sightings;
use crate::federation::wan::Wan;
use crate::federation::wan::member::{WanConfig, WanMember};
use crate::leader::Duty;
use crate::local::UseKeys;
use crate::membership::admission::Admission;
use crate::membership::bootstrap::Bootstrap;
use crate::membership::connections::Connections;
use crate::membership::duplicate;
use crate::membership::elections;
use crate::membership::identity::{ClusterId, KeepCluster};
use crate::membership::pool::{CoordinateConfig, Joining, NotJoined, join, join_once};
use crate::node::config::Config;
use crate::node::handle::Handle;
use crate::routing::Upstream;
use crate::routing::link::{Adapters, Context};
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
    /// The commit that it was built from; empty if that is unknown.
    pub revision: String,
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
        address: SocketAddr,
        /// The OS error.
        error: std::io::Error,
    },
    /// Consensus did not start.
    #[error(transparent)]
    Consensus(#[from] StartError),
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
    let admission = Arc::new(cluster.admission(&config, host));
    let tags = admission.own.tags_in(Some(PoolKind::Quorate));
    let membership = Membership { rules: admission.clone(), admission, tags, upstream: None };
    Box::pin(async move { Started::new(config, cluster, membership, duties, host).await?.join(None).await })
}

/// How a node takes part in its pool.
pub struct Membership {
    /// The usual rules.
    pub admission: Arc<Admission>,
    /// Those, or rules that build on them.
    pub rules: Arc<dyn Owner>,
    /// Its first tags.
    pub tags: Tags,
    /// Servers of a different kind, which a client agent may use.
    pub upstream: Option<Arc<dyn Upstream>>,
}

/// A node that runs, but neither serves nor looks for others yet.
pub struct Started {
    pub node: Handle,
    /// The node as a member of its pool.
    pub gossip: Gossip,
    /// Its routes to the servers.
    pub connections: Arc<Connections>,
    /// Its tags, if it is a server.
    pub announcement: Arc<Announcement>,
    cluster: ClusterConfig,
    admission: Arc<Admission>,
    bootstrap: Arc<Bootstrap>,
    wan: Option<WanMember>,
}

impl Started {
    /// Binds the gossip ports, and starts the node. Boxed, so that it is compiled once, and not in each crate that
    /// starts a node.
    pub fn new(
        mut config: Config,
        mut cluster: ClusterConfig,
        Membership { admission, rules, tags, upstream }: Membership,
        duties: Vec<Arc<dyn Duty>>,
        host: &Host,
    ) -> BoxFuture<'_, Result<Self, ClusterError>> {
        Box::pin(async move {
            let is_server = config.consensus.is_some();
            let own = &admission.own;
            let endpoint =
                Endpoint::new(host.clone(), identity(&config, &cluster), cluster.tls.clone(), &config.metrics);
            let originals = admission.original.subscribe();
            let sightings = is_server.then(|| Arc::new(Sightings::new(rules.clone(), admission.clone())));
            let rules = sightings.clone().map_or(rules, |sightings| sightings as _);
            let settings = quorate_gossip::Settings { tags, yields_to_original: !is_server, ..cluster.gossip.clone() };
            let gossip = Gossip::start(host, settings, rules)?;
            if is_server {
                host.spawn(duplicate::hold_calls(originals, gossip.clone(), endpoint.clone()));
            }
            let connections = connect(&config, host, &gossip, endpoint.clone(), upstream);
            let announcement = Arc::new(Announcement::new(own.clone(), gossip.clone()));
            let wan = cluster.wan.take().filter(|_| is_server);
            let wan = wan.and_then(|wan| open_wan(wan, &config, host, &endpoint, own, &gossip));
            if let Some(WanMember { wan, .. }) = &wan {
                let tag = if wan.has_adapters() { MIXED_WAN_PORT } else { WAN_PORT };
                announcement
                    .update(|own| _ = own.others.insert(tag.to_owned(), wan.gossip().address().port().to_string()));
            }
            config.peers = Some(connections.clone());
            config.gossip = Some(gossip.clone());
            config.wan = wan.as_ref().map(|member| member.wan.clone());
            let is_id_fixed = config.consensus.as_ref().is_some_and(|consensus| consensus.is_id_fixed);
            let bootstrap = Arc::new(Bootstrap::new(own, is_id_fixed, admission.cluster.clone()));
            let node = Handle::start(config, duties, host.clone(), connections.clone()).await?;
            node.0.local.cluster.get_or_init(|| admission.cluster.watch());
            let links = wan.as_ref().map(|member| member.wan.clone());
            endpoint.set_secret(Arc::new(GossipKeys { lan: gossip.clone(), wan: links.as_ref().map(Arc::downgrade) }));
            node.0.local.use_keys.get_or_init(|| use_keys(gossip.clone(), links, announcement.clone()));
            if !is_server {
                node.0.acl.follow_servers(&gossip, cluster.gossip.directory.clone());
            }
            if let Some(sightings) = sightings {
                node.0.doctor.sightings.get_or_init(|| sightings);
            }
            admission.responder.get_or_init(|| node.0.doctor.responder());
            host.spawn(moves::follow(Arc::downgrade(&node.0), connections.clone()));
            Ok(Self { node, gossip, connections, announcement, cluster, admission, bootstrap, wan })
        })
    }

    /// Begins to serve other nodes, and then looks for them.
    pub fn join(
        mut self,
        extension: Option<Arc<dyn PortExtension>>,
    ) -> BoxFuture<'static, Result<(Handle, Cluster), ClusterError>> {
        Box::pin(async move {
            let wan = self.wan.as_ref().map(|member| member.wan.clone());
            let server = self.node.0.role.server().cloned();
            let listener = server.map(|server| self.serve(server, extension)).transpose()?;
            let Self { node, gossip, cluster, .. } = self;
            if cluster.coordinates.is_enabled {
                node.host().spawn(coordinates::report(Arc::downgrade(&node.0), cluster.coordinates));
            }
            let not_joined = look_for_others(node.host(), &gossip, node.id(), cluster.join, cluster.retry_join).await?;
            Ok((node, Cluster { gossip, wan, listener, not_joined }))
        })
    }

    /// Opens a server's port, and starts the tasks that only a server has.
    fn serve(
        &mut self,
        server: Arc<Server>,
        extension: Option<Arc<dyn PortExtension>>,
    ) -> Result<quorate_peer::Server, ClusterError> {
        let Self { node: Handle(node, _), gossip, connections, announcement, cluster, admission, bootstrap, wan } =
            self;
        let host = &node.local.host;
        let id = &admission.cluster;
        let handler = Incoming {
            node: node.clone(),
            server: server.clone(),
            cluster: id.clone(),
            bootstrap: bootstrap.clone(),
            extension,
        };
        let listener = connections.endpoint.listen(cluster.bind, cluster.limits, Arc::new(handler));
        let listener = listener.map_err(|error| ClusterError::Listen { address: cluster.bind, error })?;
        if let Some(member) = wan.take() {
            let known = connections.servers.clone();
            host.spawn(member.run(server.clone(), node.store.clone(), id.clone(), gossip.clone(), known));
        }
        admission.server.get_or_init(|| Arc::downgrade(&server));
        host.spawn(cut_off::watch(Arc::downgrade(node), gossip.clone()));
        host.spawn(announcement.clone().keep_current(id.clone(), Arc::downgrade(node), connections.endpoint.clone()));
        let addresses = [&cluster.join[..], &cluster.retry_join.addresses].concat();
        let others = Joining { addresses, ..cluster.retry_join.clone() };
        host.spawn(found(bootstrap.clone(), server.clone(), connections.clone(), gossip.clone(), others));
        host.spawn(coordinates::write(Arc::downgrade(node), cluster.coordinates.clone()));
        host.spawn(elections::stay_connected(Arc::downgrade(&server), connections.clone()));
        host.spawn(elections::watch_leaders(server, connections.clone()));
        Ok(listener)
    }
}

fn use_keys(lan: Gossip, wan: Option<Arc<Wan>>, announcement: Arc<Announcement>) -> UseKeys {
    Box::new(move |revision, keyring, federation| {
        lan.replace_keys(keyring.clone());
        if let Some(wan) = &wan {
            wan.use_keys(keyring, federation);
        }
        announcement.update(|own| _ = own.others.insert(REVISION_TAG.to_owned(), revision.to_string()));
    })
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
    upstream: Option<Arc<dyn Upstream>>,
) -> Arc<Connections> {
    let (sender, known) = watch::channel(claims(gossip));
    host.spawn(follow_servers(gossip.clone(), sender));
    let rpc_timeout = config.consensus.as_ref().map_or(Duration::ZERO, |it| Duration::from_millis(it.rpc_timeout_ms));
    Arc::new(Connections::new(host.clone(), endpoint, known, config.id, rpc_timeout, upstream))
}

/// Opens the port of the WAN pool.
fn open_wan(
    wan: WanConfig,
    config: &Config,
    host: &Host,
    endpoint: &Endpoint,
    own: &Own,
    lan: &Gossip,
) -> Option<WanMember> {
    let adapters =
        wan.extension.clone().map(|extension| -> Box<Adapters> { Box::new(move |name| extension.adapter(name)) });
    let context = Context {
        host: host.clone(),
        datacenter: config.datacenter.clone(),
        format_newest: config.format_newest,
        timeouts: config.links().timeouts,
        endpoint: endpoint.clone(),
        metrics: config.metrics.clone(),
        adapters,
        source: wan.source,
        forwarded: config.metrics.counter("consul.rpc.cross-dc"),
        news: watch::Sender::new(()),
        started: Instant::now(),
    };
    WanMember::start(wan, own, lan, context)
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

impl ClusterConfig {
    /// The usual rules for the pool of a node with this configuration.
    pub fn admission(&self, config: &Config, host: &Host) -> Admission {
        let is_read_replica = self.is_read_replica;
        let expected = if is_read_replica { 0 } else { self.expected };
        let server = OwnServer { port: self.bind.port(), expected, cluster: self.cluster, is_read_replica };
        let own = Own {
            id: config.id,
            datacenter: config.datacenter.clone(),
            version: self.version.clone(),
            revision: self.revision.clone(),
            consul_version: self.consul_version.clone(),
            format_newest: config.format_newest,
            server: config.consensus.is_some().then_some(server),
            standing: None,
            has_served: false,
            allows_consul_agents: false,
            others: self.tags.clone(),
        };
        let id = ClusterId::new(host.clone(), self.cluster, self.keep_cluster.clone());
        Admission::new(own, id, self.is_allowed.clone())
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
