//! Starts a node: its parts, and the tasks that run with it.
//!
//! - `cluster` starts it among others, `announce` keeps a server's tags current, and `incoming` and `registrar` answer their calls.
//! - `condition`, `coordinates`, `cut_off`, `moves` and `sweep` are tasks that last as long as the node.

mod announce;
mod cluster;
mod condition;
mod coordinates;
mod cut_off;
mod gossip_keys;
mod incoming;
mod moves;
mod registrar;
mod sweep;

use std::sync::Arc;
use std::time::Duration;

use quorate_base::Host;
use quorate_consensus::{
    BootstrapError, BoxFuture, Member, NodeId, Rpc, RpcReply, StartError, Transport, TransportError,
};
use quorate_state::Registration;

pub use self::announce::Announcement;
pub use self::cluster::{Cluster, ClusterConfig, ClusterError, Membership, Started, start as start_cluster};
pub use self::incoming::PortExtension;
use crate::acl::limits::Limiter;
use crate::acl::{Acl, AclWriter};
use crate::certificates::agent_ca::Ca;
use crate::certificates::agent_ca::datacenters::Federator;
use crate::certificates::agent_ca::rotation::Rotator;
use crate::certificates::identities::Identities;
use crate::certificates::requester::Requester;
use crate::certificates::service_ca::ServiceIssuer;
use crate::client::Client;
use crate::doctor::Doctor;
use crate::federation::Datacenters;
use crate::leader::{Duty, LeaderState, run_duties};
use crate::local::Local;
use crate::local::fair_queue::FairQueue;
use crate::local::workers::Workers;
use crate::membership::pool::Pool;
use crate::node::Node;
use crate::node::config::Config;
use crate::node::handle::Handle;
use crate::reads::{AnswerCache, Parked, Reads, end_waits_when_lost};
use crate::role::Role;
use crate::server::Server;
use crate::store::Store;
use crate::writes::Writes;
use crate::writes::config_entries::ConfigWriter;

impl Handle {
    /// Starts a node: it reads its data directory, takes part in consensus and, while it leads, runs a leader's duties:
    /// its own and the ones given here.
    pub async fn start(
        config: Config,
        duties: Vec<Arc<dyn Duty>>,
        host: Host,
        transport: Arc<dyn Transport>,
    ) -> Result<Self, StartError> {
        let rotation_spread = config.rotation_spread;
        let node = Arc::new(boxed_assemble(config, host, transport).await?);
        spawn_tasks(&node, duties);
        let identities = Arc::new(Identities::new(requester(&node), rotation_spread));
        sweep::spawn(&node, &identities);
        Ok(Self(node, identities))
    }

    /// Starts a server that is a cluster of its own and talks to no other node. For tests, and for programs that want a
    /// state of their own.
    pub async fn start_alone(config: Config, duties: Vec<Arc<dyn Duty>>, host: Host) -> Result<Self, StartError> {
        let Registration { node, service, .. } = &config.registration;
        let address = format!("{}:{}", node.address, service.as_ref().map_or(0, |service| service.port));
        let itself = (config.id, Member { name: config.name.clone(), address });
        let node = Self::start(config, duties, host, Arc::new(Alone)).await?;
        // A server that was started before has its cluster already.
        match node.form([itself].into()).await {
            Ok(()) | Err(BootstrapError::AlreadyMember) => Ok(node),
            Err(error) => Err(StartError::Raft(error.to_string())),
        }
    }
}

/// Boxed, so that consensus is compiled once, and not in each crate that starts a node.
#[inline(never)]
fn boxed_assemble(
    config: Config,
    host: Host,
    transport: Arc<dyn Transport>,
) -> BoxFuture<'static, Result<Node, StartError>> {
    Box::pin(assemble(config, host, transport))
}

/// Builds the parts, each from those before it.
async fn assemble(config: Config, host: Host, transport: Arc<dyn Transport>) -> Result<Node, StartError> {
    let links = config.links();
    let allows_by_default = config.allows_by_default();
    let Config { id, name, datacenter, format_newest, gossip, metrics, autopilot, .. } = config;
    let local = Arc::new(Local {
        host: host.clone(),
        id,
        name,
        datacenter,
        cluster: std::sync::OnceLock::new(),
        use_keys: std::sync::OnceLock::new(),
        joiner: std::sync::OnceLock::new(),
        configured_primary: config.primary_datacenter,
        format_newest,
        format_of_new_cluster: config.format_of_new_cluster,
        domain: config.domain,
        connect: config.connect,
        allows_by_default,
        admits_servers: config.admits_servers,
    });
    let store = Arc::new(Store::new(config.watches_max, &metrics, config.predecessors));
    let workers = Arc::new(Workers::new(host, config.account.clone()));
    let role = match config.consensus {
        Some(settings) => {
            let settings = quorate_consensus::Config { metrics: metrics.clone(), id, ..settings };
            Role::Server(Server::start(settings, local.clone(), store.clone(), transport, links, gossip.clone()).await?)
        }
        None => Role::Client(Client::start(
            local.clone(),
            store.clone(),
            workers.clone(),
            links,
            config.request_rate,
            &metrics,
        )),
    };
    let base = (local.clone(), store.clone(), workers.clone());
    let wan = config.wan.clone().map(|wan| wan as _);
    let acl = Acl::new(base.clone(), role.clone(), gossip.clone(), wan, config.acl, config.tokens);
    let acl = Arc::new(acl);
    if config.starts_relaxed {
        acl.relax();
    }
    let parked = Arc::new(Parked::new(config.parked_max, config.account));
    let cache = AnswerCache::new(config.cached_answer_bytes_max);
    let reads = Arc::new(Reads::new(base.clone(), role.clone(), acl.clone(), parked.clone(), cache, autopilot.clone()));
    let writes = Writes { store: store.clone(), workers: workers.clone(), role: role.clone(), acl: acl.clone() };
    let ca = Arc::new(Ca {
        local: local.clone(),
        store: store.clone(),
        workers: workers.clone(),
        role: role.clone(),
        acl: acl.clone(),
        gossip: gossip.clone(),
        wan: config.wan.clone(),
        issuing: config.issuing,
        name_conflicts: std::sync::Mutex::default(),
    });
    let tombstone_ttl = Duration::from_millis(config.tombstone_ttl_ms);
    let leader =
        LeaderState::new(local.clone(), store.clone(), role.clone(), config.registration, autopilot, tombstone_ttl);
    let leader = Arc::new(leader);
    let pool = Arc::new(Pool::new(base.clone(), acl.clone(), parked.clone(), gossip.clone()));
    let config_writer = ConfigWriter::new(base.clone(), role.clone());
    let limiter = Limiter::new(metrics.clone());
    let datacenters = Datacenters::new(
        base.clone(),
        role.clone(),
        acl.clone(),
        reads.clone(),
        parked.clone(),
        (pool.clone(), config.wan),
        metrics.clone(),
    );
    let datacenters = Arc::new(datacenters);
    let doctor = Doctor::new(base.clone(), role.clone(), acl.clone(), leader.clone(), datacenters.clone(), gossip);
    let service_ca =
        ServiceIssuer::new(base, role.clone(), acl.clone(), datacenters.clone(), metrics, config.service_ca);
    Ok(Node {
        acl_writer: AclWriter::new(acl.clone(), config.web),
        reads,
        leader,
        pool,
        datacenters,
        service_ca: Arc::new(service_ca),
        doctor: Arc::new(doctor),
        history_scans: FairQueue::new(),
        restore_step_bytes: config.restore_step_bytes,
        local,
        store,
        workers,
        role,
        acl,
        limiter,
        parked,
        writes,
        config_writer,
        ca,
    })
}

/// Lets the holders of certificates send requests through the whole node.
fn requester(node: &Arc<Node>) -> Arc<Requester> {
    let sender = node.clone();
    Arc::new(Requester {
        local: node.local.clone(),
        role: node.role.clone(),
        acl: node.acl.clone(),
        store: node.store.clone(),
        parked: node.parked.clone(),
        gossip: node.pool.gossip.clone(),
        send: Box::new(move |request| {
            let node = sender.clone();
            Box::pin(async move { node.serve(request, node.leader_wait()).await.reply().await })
        }),
    })
}

/// Starts what runs beside a server.
#[inline(never)]
fn spawn_tasks(node: &Node, mut duties: Vec<Arc<dyn Duty>>) {
    let Some(server) = node.role.server() else { return };
    let host = &node.local.host;
    let acl = node.acl.clone();
    let gossip = node.pool.gossip.clone();
    duties.push(node.datacenters.clone());
    if let Some(issuing) = node.ca.issuing.clone().filter(|issuing| issuing.is_for_joining) {
        duties.push(Arc::new(Rotator { ca: node.ca.clone(), issuing }));
        duties.push(Arc::new(Federator(node.ca.clone())));
    }
    if node.local.connect {
        duties.push(node.service_ca.clone());
    }
    host.spawn(run_duties(node.leader.clone(), server.clone(), acl, gossip, node.parked.clone(), duties));
    host.spawn(end_waits_when_lost(Arc::downgrade(server), node.parked.clone()));
    host.spawn(Server::catch_up(Arc::downgrade(server)));
}

/// The transport for a server without peers.
struct Alone;

impl Transport for Alone {
    fn call(&self, _: NodeId, member: &Member, _: Rpc) -> BoxFuture<'static, Result<RpcReply, TransportError>> {
        let error = TransportError::Unreachable(format!("{}: this server is alone", member.name));
        Box::pin(std::future::ready(Err(error)))
    }
}
