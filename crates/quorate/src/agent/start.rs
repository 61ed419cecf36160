//! The agent's startup sequence: steps that can fail come first, externally visible ones last.
//!
//! 0. a client agent takes over from Consul's, and an agent waits for its first certificate if the servers issue it;
//! 1. the ports and sockets are taken: a second server on the same machine then touches no data;
//! 2. the data directory and the node's id;
//! 3. the server itself, which reads its log, and the agent with what files define;
//! 4. clients are served.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use quorate_base::metrics::Registry;
use quorate_base::{Host, MemoryDisk};
use quorate_http::{Local, Server};
use quorate_node::{AgentSetup, Cluster, Config, Handle};
use quorate_protocol::{Consistency, NodeId, StatusFreshness, calls};
use tokio::sync::watch;
use tracing::{info, warn};

use super::certificate_files::Watched;
use super::certificates::Enrolled;
use super::cluster_ports::{ClusterPorts, calling_host};
use super::consul::{self, Consul};
use super::data_directory::{Adopted, raft_directory};
use super::expiry::{Expiry, InUse};
use super::files::Temporary;
use super::identity::Identity;
use super::needed_files::NeededFiles;
use super::reload::{Outcomes, Parts, Reloader};
use super::side_thread::SideThread;
use super::terms::{http_settings, node_config, terms};
use super::tokens::Tokens;
use super::watches::Watches;
use super::{
    Askers, backups, banner, certificates, check_tls, cluster, config_entries, data_directory, events, exposure,
    failover, files, gossip_key, grpc, joining, last_seen, lease, listening, local, measure, open_files, peers_file,
    preflight, reload, routes, self_signed, telemetry,
};
use crate::BUILD;
use crate::logging::Log;
use quorate_config::settings::{Mode, Openness};
use quorate_config::version;
use quorate_config::{Configuration, Purpose, Settings};

/// How much a development server may keep: the log and snapshots of some hundred thousand keys.
const DEV_DISK_BYTES: u64 = 2 << 30;

/// How long to wait for a leader before asking again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How long to wait for other members to learn that this node is leaving; as in Consul.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(15);

/// An agent that serves its clients.
pub(super) struct Running {
    pub(super) node: Handle,
    pub(super) reloader: Reloader,
    pub(super) cluster: Cluster,
    /// Whether it is a server that works without other nodes.
    pub(super) is_self_sufficient: bool,
    check_thread: Arc<SideThread>,
    http_thread: Option<Arc<SideThread>>,
    grpc: Option<grpc::Running>,
    failover: Option<failover::Running>,
    lease_thread: Option<Arc<SideThread>>,
    route_thread: Arc<SideThread>,
    /// Its socket files and PID file, which are removed on drop.
    _files: Vec<Temporary>,
    /// Its claim to Consul's data directory.
    _adopted: Option<Adopted>,
}

/// All that an agent listens on. Nobody is served yet.
struct Sockets<'a> {
    /// The thread that the HTTP listeners belong to, if it is not this one.
    http_thread: Option<Arc<SideThread>>,
    http: Vec<quorate_http::Listener>,
    /// The certificates of HTTPS.
    tls: Option<Arc<quorate_http::tls::Tls>>,
    dns: Vec<quorate_dns::Listeners>,
    failover: Option<failover::Prepared<'a>>,
    lease: Option<lease::Prepared>,
    route_thread: Arc<SideThread>,
    route_ports: routes::Ports,
    ports: ClusterPorts,
    /// Socket files and the PID file.
    files: Vec<Temporary>,
}

impl<'a> Sockets<'a> {
    fn open(settings: &'a Settings, host: &Host, directory: &Path) -> anyhow::Result<Self> {
        let http_thread = settings.http_thread.then(|| Arc::new(SideThread::new("http")));
        let (http, tls, mut files) = {
            let _within = http_thread.as_ref().map(|thread| thread.runtime().enter());
            listening::listen(settings)?
        };
        let dns = listening::listen_dns(settings)?;
        let failover = settings.failover.as_ref().map(|own| failover::Prepared::new(own, host)).transpose()?;
        let lease = settings.lease.as_ref().map(|own| lease::Prepared::new(own, host)).transpose()?;
        let route_thread = Arc::new(SideThread::new("routes"));
        let route_ports = routes::Ports::default().for_routes(&settings.routes, &route_thread)?;
        let ports = ClusterPorts::open(settings, host, directory)?;
        files.extend(settings.process.pid_file.as_deref().map(files::write_pid).transpose()?);
        Ok(Self { http_thread, http, tls, dns, failover, lease, route_thread, route_ports, ports, files })
    }
}

/// What every part of an agent is started with.
struct Base {
    host: Host,
    directory: PathBuf,
    id: NodeId,
    metrics: Registry,
    tokens: Arc<Tokens>,
    needed_files: Arc<NeededFiles>,
    /// The limit on open files.
    file_limit: Option<u64>,
}

/// Starts all parts of the agent. If it is dropped halfway, nothing was acknowledged yet.
pub(super) async fn start(configuration: Configuration, program: local::Program) -> anyhow::Result<Running> {
    preflight::check(&configuration.settings, Purpose::Start)?;
    joining::check_ports(&configuration.settings)?;
    let adopted = consul::take_over(&configuration.settings, &Host::real())?;
    let (configuration, node_tls, enrolled) = prepare(configuration).await?;
    let settings = &configuration.settings;
    let log = program.log.clone();
    let (base, Sockets { http_thread, http, tls, dns, failover, lease, route_thread, route_ports, ports, files }) =
        claim(settings, adopted.as_ref(), &log)?;
    let Base { host, directory, metrics, .. } = &base;

    let (node, cluster, consul) = start_node(settings, &base, &ports, node_tls.clone(), enrolled.as_ref()).await?;
    if let Some(enrolled) = &enrolled {
        joining::bootstrap(settings, &enrolled.enrolment, &node, directory, &log).await?;
    }
    host.spawn(config_entries::bootstrap(node.clone(), settings.entries.bootstrap.clone()));
    register_metrics(metrics, &node, tls.clone(), &log);
    let check_thread = Arc::new(SideThread::new("checks"));
    let hooks = program.hooks(base.tokens.clone(), consul.migrations());
    let checks = local::Checks { thread: check_thread.clone(), tls: check_tls::of(settings, &node_tls) };
    let mut local = local::start(settings, host, directory, adopted.as_ref(), &node, checks, hooks)?;
    let agent = local.agent.clone();
    let grpc = grpc::start(settings, &node, &agent, metrics)?;
    local.hooks.xds = grpc.as_ref().map(|grpc| grpc.shown.clone());
    let grpc_tls = grpc.as_ref().and_then(|grpc| grpc.tls.clone());
    if let Some(enrolled) = enrolled {
        enrolled.keep(&node, tls.iter().chain(&grpc_tls).cloned().collect());
    }
    node.receive_events(Arc::new(events::Receiver::new(settings, &node, &agent)));

    let server = http_server(settings, &base, &node, local);
    let dns = listening::serve_dns(settings, &node, host, metrics, dns)?;
    let (failover, failover_api) = failover.map(|prepared| prepared.start(&node, metrics)).unzip();
    serve_http(host, http_thread.clone(), &server, http);
    let leased = lease.as_ref().map(|prepared| prepared.database.clone());
    let lease_thread = lease.map(|prepared| prepared.start(&node));
    let mut routes = routes::Routes::new(route_thread.clone(), node.clone(), metrics.clone());
    routes.replace(&settings.routes, route_ports);
    let failover_tls = failover_api.as_ref().and_then(|api| api.tls.clone());
    let served = [("https", tls.clone()), ("grpc", grpc_tls.clone()), ("failover_api", failover_tls)];
    let served = served.into_iter().filter_map(|(usage, tls)| Some((usage, tls?))).collect();
    let parts = Parts {
        certificate_files: Arc::new(Watched::new(&configuration, node_tls.clone(), served)),
        watches: Watches::new(host, agent.guard()),
        telemetry: watch::Sender::new(settings.process.telemetry.clone()),
        exposure: watch::Sender::new(exposure::of(settings, &node, &node_tls)),
        outcomes: Outcomes::new(metrics),
        tokens: base.tokens.clone(),
        node: node.clone(),
        failover: failover_api,
        leased,
        routes,
        log,
        server,
        agent,
        tls,
        grpc_tls,
        node_tls,
        consul,
        dns,
    };
    Ok(Running {
        reloader: finish(configuration, base, parts, grpc.as_ref()),
        node,
        cluster,
        is_self_sufficient: ports.is_self_sufficient,
        check_thread,
        http_thread,
        grpc,
        failover,
        lease_thread,
        route_thread,
        _files: files,
        _adopted: adopted,
    })
}

/// Takes the ports, and then the data directory.
fn claim<'a>(settings: &'a Settings, adopted: Option<&Adopted>, log: &Log) -> anyhow::Result<(Base, Sockets<'a>)> {
    let file_limit = open_files::raise_limit();
    let (host, directory) = storage(settings);
    let needed_files = NeededFiles::new(host.disk.clone(), &directory);
    let host = Host { disk: needed_files.clone(), ..host };
    let identity = Identity::of(settings, &host, &directory)?;
    let sockets = Sockets::open(settings, &host, &directory)?;
    if let (Mode::Disk(directory), None) = (&settings.mode, adopted) {
        data_directory::prepare(&host, directory).with_context(|| format!("data directory {}", directory.display()))?;
    }
    joining::record_openness(settings, &host, &directory);
    let id = identity.keep(&host, &directory)?;
    log.print(&banner::of(settings, id, &sockets.ports));
    info!(version = version::QUORATE, revision = BUILD.revision, node = settings.node.name, %id, data = banner::data(settings), "starting");
    let metrics = Registry::new(host.wall.now_ms());
    let tokens = Tokens::load(&settings.acl, &host, &directory)?;
    if let Some(token) = joining::membership(settings).and_then(|membership| membership.token()) {
        tokens.in_use.set_issued(&token.exposed);
    }
    Ok((Base { host, directory, id, metrics, tokens, needed_files, file_limit }, sockets))
}

fn register_metrics(metrics: &Registry, node: &Handle, tls: Option<Arc<quorate_http::tls::Tls>>, log: &Log) {
    measure::register(metrics, node, tls);
    log.count_losses(metrics);
    let panicked = metrics.counter("quorate.requests.panicked");
    quorate_base::panics::after_contained(move || panicked.increment());
}

/// The server of the HTTP API. It leaves xDS and the routes to databases their shares of the open files.
fn http_server(settings: &Settings, base: &Base, node: &Handle, local: Local) -> Server {
    let of_xds = local.hooks.xds.as_ref().map_or(0, |_| open_files::share_of_xds() as u64);
    let of_routes = if settings.routes.is_empty() { 0 } else { open_files::share_of_routes() as u64 };
    let fixed = http_settings(settings, base.id, base.file_limit.map(|limit| limit.saturating_sub(of_xds + of_routes)));
    Server::with_agent(node.clone(), fixed, terms(settings), base.metrics.clone(), Some(local))
}

/// Starts what needs all other parts, and announces that the agent is running.
fn finish(configuration: Configuration, base: Base, mut parts: Parts, grpc: Option<&grpc::Running>) -> Reloader {
    let settings = &configuration.settings;
    parts.node.set_agent_setup(agent_setup(settings, &base, &parts, grpc));
    backups::start(settings, &parts.node, &base.metrics);
    base.host.spawn(telemetry::send(parts.telemetry.subscribe(), base.metrics));
    parts.watches.replace(settings.definitions.watches.clone(), settings);
    // Test containers and scripts wait for this Consul log line.
    info!("Consul agent running!");
    Reloader::new(configuration, parts)
}

/// What the node reports about the program around it. This starts watching for certificates that expire.
fn agent_setup(settings: &Settings, base: &Base, parts: &Parts, grpc: Option<&grpc::Running>) -> AgentSetup {
    let in_use = InUse {
        settings,
        node: &parts.node,
        node_tls: &parts.node_tls,
        https: parts.tls.as_ref(),
        grpc: parts.grpc_tls.as_ref(),
        failover_api: parts.failover.as_ref().and_then(|api| api.tls.as_ref()),
    };
    let expiry = Expiry::watch(&base.host, &base.metrics, in_use, parts.outcomes.accepted());
    let needed_files = base.needed_files.clone();
    let tokens = base.tokens.clone();
    let agent = parts.agent.clone();
    let digested = agent.clone();
    let address = parts.node.leader().registration().node.address.clone();
    let certificate_files = parts.certificate_files.clone();
    let xds = grpc.map(|grpc| grpc.server.clone());
    AgentSetup {
        directory: base.directory.clone(),
        is_in_memory: settings.mode == Mode::Dev,
        exposure: parts.exposure.subscribe(),
        expiring_certificates: Box::new(move || expiry.expiring()),
        deleted_files: Arc::new(move || needed_files.deleted()),
        unsaved_tokens: Box::new(move || tokens.unsaved()),
        sync_problem: Box::new(move || Box::pin(exposure::sync_problem(agent.clone()))),
        entries: Arc::new(move || exposure::entries(&digested, &address)),
        serves_dns: parts.dns.is_some(),
        certificate_files: Arc::new(move || certificate_files.changed()),
        xds_problems: Box::new(move || xds.as_ref().map(exposure::xds_problems).unwrap_or_default()),
    }
}

impl Running {
    /// Transfers leadership, lets watch handlers and clients finish, then stops the node. If `leaving` is set, it
    /// leaves the cluster permanently.
    pub(super) async fn end_in_order(&mut self, leaving: Option<Askers>) {
        let drain = self.reloader.current().drain;
        let Parts { server, agent, consul, watches, .. } = &mut self.reloader.parts;
        agent.freeze_checks();
        // Proxies go on with what they have, and see nothing of this agent's end.
        if let Some(grpc) = &self.grpc {
            grpc.thread.stop();
        }
        consul.drain();
        self.node.hand_over().await;
        if let Some(failover) = &self.failover {
            failover.stop();
        }
        watches.stop().await;
        let asking = leaving.as_ref().map_or(0, Vec::len);
        let open = server.drain(asking).await;
        if open > asking {
            warn!(open, "connections were still busy at the shutdown deadline");
        }
        if tokio::time::timeout(drain, agent.settle()).await.is_err() {
            warn!("the last statuses of checks are not on disk: writing them took too long");
        }
        if let Some(askers) = leaving {
            agent.stop_syncing().await;
            self.cluster.leave(&self.node, LEAVE_TIMEOUT).await;
            drop(askers);
            server.drain(0).await;
        }
        if let Some(thread) = &self.lease_thread {
            thread.stop();
        }
        self.cluster.stop(drain).await;
        self.node.shutdown().await;
        self.route_thread.stop();
        self.check_thread.stop();
        if let Some(thread) = &self.http_thread {
            thread.stop();
        }
    }
}

/// Sets up TLS between nodes. With `auto_config` the servers add to the configuration.
async fn prepare(
    configuration: Configuration,
) -> anyhow::Result<(Configuration, Arc<quorate_peer::Tls>, Option<Enrolled>)> {
    let settings = &configuration.settings;
    let (host, directory) = storage(settings);
    self_signed::create(settings, &host)?;
    let tls = cluster::tls(settings, &host)?;
    let enrolled = certificates::enrol(settings, &calling_host(settings, &host), &directory, tls.clone()).await?;
    let is_introduced = enrolled.as_ref().is_some_and(Enrolled::is_introduced);
    let mut configuration = if is_introduced { reload::read().map_err(anyhow::Error::msg)? } else { configuration };
    if joining::membership(&configuration.settings).is_some_and(|it| it.is_bootstrapping() && !it.is_open()) {
        configuration.settings.cluster.servers_expected = 1;
    }
    Ok((configuration, tls, enrolled))
}

/// The machine to run on, and where its data is, or will be.
fn storage(settings: &Settings) -> (Host, PathBuf) {
    let mut host = Host::real();
    match &settings.mode {
        Mode::Dev => {
            host.disk = Arc::new(MemoryDisk::new(DEV_DISK_BYTES));
            (host, PathBuf::from("/"))
        }
        Mode::Disk(path) => (host, path.clone()),
    }
}

/// Starts the node, which looks for others. No client is served yet.
async fn start_node(
    settings: &Settings,
    base: &Base,
    ports: &ClusterPorts,
    tls: Arc<quorate_peer::Tls>,
    enrolled: Option<&Enrolled>,
) -> anyhow::Result<(Handle, Cluster, Consul)> {
    let Base { host, directory, metrics, tokens, .. } = base;
    let has_log = data_directory::has_log(host, directory)?;
    let config = node_config(settings, base.id, raft_directory(directory), tokens.in_use.clone(), metrics.clone());
    let starts_relaxed = enrolled.is_some_and(|enrolled| enrolled.enrolment.admits_anonymous());
    let admits_servers = joining::admits_servers(settings, config.acl.is_some(), &tls);
    let config = Config { issuing: certificates::issuing(settings, host)?, starts_relaxed, admits_servers, ..config };
    if let Some(consensus) = &config.consensus {
        peers_file::recover(host, directory, consensus)?;
    }
    let cluster = cluster::for_ports(cluster::config(settings, base.id, host, directory, metrics, tls)?, ports);
    let listening = Host { network: ports.network.clone(), ..host.clone() };
    let (node, cluster, consul) =
        Consul::start_node(settings, config, cluster, calling_host(settings, host), &listening).await?;
    node.set_request_limits(settings.request_limits);
    last_seen::start(settings, &node);
    gossip_key::record(settings, host)?;
    if let Some(reason) = &ports.closed {
        warn!(
            "{reason}; this server runs on its own, and no other node can join it without free ports in \
             ports.server and ports.serf_lan"
        );
    }
    if settings.openness == Openness::Alone && !settings.is_dev {
        info!("this server was given no address and no peers, so no other machine can join it; -init makes a cluster");
    }
    if settings.openness == Openness::Inherited && ports.closed.is_none() {
        warn!("any machine that reaches this agent can join its cluster; `quorate doctor` says how to close it");
    }
    if has_log {
        host.spawn(say_what_was_recovered(node.clone()));
    }
    Ok((node, cluster, consul))
}

/// Says how much the data directory held. A server can't know that before there is a leader, because only the leader
/// knows how much of the log is committed.
async fn say_what_was_recovered(node: Handle) {
    while node.call(calls::status(StatusFreshness::After(Consistency::Default))).await.is_err() {
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    let counts = node.call(calls::counts()).await;
    let index = node.status().progress.applied.map_or(0, |at| at.index);
    if let Ok(counts) = counts {
        let keys = counts.keys;
        let nodes = counts.nodes;
        let services = counts.instances;
        info!(index, keys, nodes, services, "recovered the data");
    }
}

fn serve_http(host: &Host, thread: Option<Arc<SideThread>>, server: &Server, listeners: Vec<quorate_http::Listener>) {
    let host = match thread {
        Some(thread) => Host { tasks: thread, ..host.clone() },
        None => host.clone(),
    };
    for listener in listeners {
        info!(address = %listener.name(), "serving HTTP");
        let server = server.clone();
        host.spawn(async move { server.serve(listener).await });
    }
    let keeper = server.clone();
    host.spawn(async move { keeper.keep_metrics().await });
}
