//! Starts a node that can work with Consul.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::{Disk, Host};
use quorate_node::extension::{Internals, Membership, Migrations, PortExtension, Started};
use quorate_node::{Asker, Cluster, ClusterConfig, ClusterError, Config, Duty, Handle};
use quorate_peer::{ConsulHandler, Refusal, Request};
use quorate_protocol::BoxFuture;
use quorate_protocol::tags::{PoolKind, Standing};
use quorate_state::MigrationStatus;

use crate::error::UnreadableFile;
use crate::lan::{Rules, files, successors};
use crate::migration::successor::{self, ConsulTokens};
use crate::migration::{self, Follower, Reports};
use crate::migrator::{Context, JoinCheck};
use crate::route::{self, ConsulRoute};
use crate::transport::{ConsulDatacenters, ConsulListener, ConsulTransport};
use crate::wan::{MixedWan, StandIn};
use crate::{duties, primary};

/// How a node works with Consul.
pub struct Settings {
    /// How requests get to Consul's servers in this datacenter.
    pub transport: Arc<dyn ConsulTransport>,
    /// Whether this server joins a pool of Consul, and serves programs only once it has taken over from Consul's servers.
    pub migrates: bool,
    /// Whether Consul's client agents may join this server's pool, and use it.
    pub allows_agents: bool,
    /// How requests get to datacenters of Consul. Without it, none is admitted.
    pub datacenters: Option<Arc<ConsulDatacenters>>,
    /// What serves Consul's protocol on the server port. Without it, such connections are refused.
    pub listener: Option<Arc<dyn ConsulListener>>,
}

impl Settings {
    /// With these, a client agent may join a pool of Consul, and a server has nothing to do with Consul.
    pub fn new(transport: Arc<dyn ConsulTransport>) -> Self {
        Self { transport, migrates: false, allows_agents: false, datacenters: None, listener: None }
    }
}

/// Why a node could not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// What the data directory says about a migration can't be read.
    #[error("{0}")]
    Unreadable(UnreadableFile),
    /// The server has taken over from Consul's, and no longer has the setting.
    #[error(
        "this server has taken over from Consul, and its agents accept it only with migrate_from_consul = true; \
         put that setting back until it has seen `quorate migrate finish`"
    )]
    SettingRemoved,
    /// Anything that has nothing to do with Consul.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
}

/// A running node that can work with Consul.
pub struct Interop {
    pub node: Handle,
    /// Its connections to the others.
    pub cluster: Cluster,
    /// The steps of a migration.
    pub migrations: Arc<dyn Migrations>,
}

/// Does what [`quorate_node::start_cluster`] does, and adds all that it takes to work with Consul.
pub fn start(
    config: Config,
    cluster: ClusterConfig,
    settings: Settings,
    duties: Vec<Arc<dyn Duty>>,
    host: &Host,
) -> BoxFuture<'_, Result<Interop, StartError>> {
    Box::pin(start_member(config, cluster, settings, duties, host))
}

async fn start_member(
    mut config: Config,
    mut cluster: ClusterConfig,
    mut settings: Settings,
    mut duties: Vec<Arc<dyn Duty>>,
    host: &Host,
) -> Result<Interop, StartError> {
    let is_server = config.consensus.is_some();
    let directory = cluster.gossip.directory.clone();
    let kept = resume(&mut config, &mut settings, &*host.disk, directory.as_deref())?;
    let Settings { transport, migrates, allows_agents, datacenters, listener } = settings;
    let consul = migrates.then(|| transport.clone());
    config.predecessors = consul.clone().map(|consul| Arc::new(ConsulTokens(consul)) as _);
    duties.extend(duties::all());
    let stand_in = Arc::new(StandIn::new(host.clone()));
    if let Some(wan) = &mut cluster.wan {
        let mixed = |open| MixedWan::new(host.clone(), config.datacenter.clone(), open, migrates, stand_in.clone());
        wan.extension = datacenters.map(|open| Arc::new(mixed(open)) as _);
        wan.source = Some(primary::new_source);
    }

    let mut admission = cluster.admission(&config, host);
    admission.own.standing = migrates.then_some(Standing::Empty);
    admission.own.has_served = kept.phase.is_at_quorate();
    admission.own.allows_consul_agents = allows_agents;
    let admission = Arc::new(admission);
    let kind = match (migrates, is_server) {
        (true, _) => Some(PoolKind::Consul),
        (false, true) => Some(PoolKind::Quorate),
        (false, false) => directory.as_deref().and_then(|directory| files::at_start(&*host.disk, directory)),
    };
    let undecided = directory.clone().filter(|_| kind.is_none());
    let known = undecided.as_deref().map_or(Ok(Vec::new()), |directory| successors::load(&*host.disk, directory));
    let known = known.map_err(StartError::Unreadable)?;
    let rules = Arc::new(Rules::new(admission.clone(), kind, &known));
    let route = (!is_server).then(|| Arc::new(ConsulRoute::new(transport, rules.clone(), &config)));
    route.iter().for_each(|route| route.switch.set_status(kept));
    let upstream = route.clone().map(|route| route as _);
    let membership = Membership { admission, rules: rules.clone(), tags: rules.tags(), upstream };

    let keeps_looking = !cluster.retry_join.is_empty();
    let is_allowed = cluster.is_allowed.clone();
    let started = Started::new(config, cluster, membership, duties, host).await?;
    if let Some(directory) = undecided {
        host.spawn(files::note_own_pool(host.clone(), directory.clone(), rules.changes()));
        host.spawn(successors::follow(host.clone(), directory, known, started.gossip.clone(), rules.clone()));
    }
    match route {
        Some(route) => follow_as_client(&started, rules.clone(), route, directory),
        None if migrates => follow_as_successor(&started, rules.clone(), directory),
        None => {}
    }
    let join_check =
        (is_server && migrates && allows_agents).then(|| JoinCheck::new(started.gossip.clone(), is_allowed));
    join_check.iter().for_each(|check| host.spawn(check.clone().note_pruned()));
    let context = Context {
        node: started.node.clone(),
        gossip: started.gossip.clone(),
        connections: started.connections.clone(),
        consul: consul.filter(|_| is_server),
        reports: Arc::new(Reports::new(listener.clone())),
        stand_in,
        last_probe: Arc::default(),
        join_check,
    };
    let protocol = listener.filter(|_| is_server).map(|listener| listener.open(started.node.clone()));
    let port = Port { node: started.node.clone(), reports: context.reports.clone(), protocol };
    let (node, cluster) = started.join(Some(Arc::new(port))).await?;
    if !keeps_looking {
        rules.become_passive();
    }
    Ok(Interop { node, cluster, migrations: Arc::new(context) })
}

/// The migration status that a node starts with. Clears [`Settings::migrates`] if the migration is finished.
fn resume(
    config: &mut Config,
    settings: &mut Settings,
    disk: &dyn Disk,
    directory: Option<&Path>,
) -> Result<MigrationStatus, StartError> {
    let Some(directory) = directory else { return Ok(MigrationStatus::default()) };
    let kept = migration::load(disk, directory).map_err(StartError::Unreadable)?;
    let has_moved = kept.is_none_or(|kept| kept.phase.is_at_quorate());
    if settings.migrates || has_moved {
        // Its programs are used to Consul, which holds a read for as long as a write.
        config.read_wait = Duration::from_millis(config.leader_wait_ms);
    }
    match kept {
        Some(_) if has_moved && config.consensus.is_some() && !settings.migrates => Err(StartError::SettingRemoved),
        Some(kept) => Ok(kept),
        None => {
            if std::mem::take(&mut settings.migrates) {
                tracing::warn!("the migration is finished, so migrate_from_consul has no effect; remove it");
            }
            Ok(MigrationStatus::default())
        }
    }
}

/// Starts the tasks with which a client agent follows its pool, and a migration.
fn follow_as_client(started: &Started, rules: Arc<Rules>, route: Arc<ConsulRoute>, directory: Option<PathBuf>) {
    let Started { node, gossip, connections, .. } = started;
    node.host().spawn(rules.clone().announce(gossip.clone(), connections.servers.clone()));
    node.host().spawn(route::follow(gossip.clone(), route.clone()));
    node.host().spawn(Follower::new(started, route, rules, directory).run());
}

/// Starts the tasks with which a server follows its migration.
fn follow_as_successor(started: &Started, rules: Arc<Rules>, directory: Option<PathBuf>) {
    let host = started.node.host();
    let record = Internals::of(&started.node).store().migration_changes();
    host.spawn(successor::follow(host.clone(), directory, record.clone(), rules));
    host.spawn(successor::announce(started.announcement.clone(), record));
}

/// What a server answers besides Quorate's own calls.
struct Port {
    node: Handle,
    reports: Arc<Reports>,
    protocol: Option<Arc<dyn ConsulHandler>>,
}

impl PortExtension for Port {
    fn call<'a>(&'a self, request: &'a Request, from: Asker) -> Option<BoxFuture<'a, Result<Bytes, Refusal>>> {
        let has_migration = Internals::of(&self.node).store().has_migration();
        has_migration.then(|| Box::pin(self.reports.answer(&self.node, request, from)) as _)
    }

    fn protocol(&self) -> Option<Arc<dyn ConsulHandler>> {
        self.protocol.clone()
    }
}
