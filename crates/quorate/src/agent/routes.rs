//! Serves the local ports that lead to database clusters.
//!
//! They have a thread of their own, so that queries and consensus don't wait for each other.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Context as _;
use quorate_base::Spawn as _;
use quorate_base::metrics::{MetricName, Registry};
use quorate_config::settings::RouteSettings;
use quorate_failover::{Roles, RolesError, follow_roles};
use quorate_node::Handle;
use quorate_proxy::Endpoint;
use quorate_proxy::database::{Port, Shared, Targets};
use tokio::sync::{Semaphore, watch};
use tracing::info;

use super::open_files;
use super::side_thread::SideThread;

/// Ports that listen. Dropping them closes those that are not served.
#[derive(Default)]
pub(super) struct Ports(BTreeMap<SocketAddr, Arc<Port>>);

/// The routes that are served.
pub(super) struct Routes {
    thread: Arc<SideThread>,
    node: Handle,
    metrics: Registry,
    /// One for each connection.
    permits: Arc<Semaphore>,
    ports: Ports,
    served: BTreeMap<RoutePort, Running>,
    followed: BTreeMap<Cluster, Followed>,
}

/// Dropping it ends a task, and with that its connections.
type Running = watch::Sender<()>;

/// Where a database cluster is published.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Cluster {
    service: String,
    alias: String,
}

/// One port of a route, and where it leads.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct RoutePort {
    address: SocketAddr,
    cluster: Cluster,
    role: Role,
}

impl RoutePort {
    fn all_of(route: &RouteSettings) -> impl Iterator<Item = Self> {
        let cluster = Cluster { service: route.service.clone(), alias: route.cluster.clone() };
        let ports = [(Role::Primary, route.primary), (Role::Replica, route.replicas)].into_iter();
        ports.filter_map(move |(role, address)| Some(Self { address: address?, cluster: cluster.clone(), role }))
    }
}

/// The servers of a cluster by their roles, which all its ports share.
struct Followed {
    targets: BTreeMap<Role, watch::Receiver<Targets>>,
    _following: Running,
}

impl Followed {
    fn start(node: &Handle, cluster: &Cluster) -> Self {
        let unknown =
            || Targets { why_empty: "the agent has not heard from its servers yet".to_owned(), ..Targets::default() };
        let senders = [Role::Primary, Role::Replica].map(|role| (role, watch::Sender::new(unknown())));
        let targets = senders.iter().map(|(role, sender)| (*role, sender.subscribe())).collect();
        let following = Running::new(());
        node.host().spawn(until_dropped(following.subscribe(), follow(node.clone(), cluster.clone(), senders)));
        Self { targets, _following: following }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    Primary,
    Replica,
}

impl Role {
    fn name(self) -> &'static str {
        match self {
            Self::Primary => "primary",
            Self::Replica => "replica",
        }
    }

    fn targets(self, roles: &Roles) -> Targets {
        let (servers, is_switching) = match self {
            Self::Primary => (std::slice::from_ref(&roles.primary), roles.is_switching),
            Self::Replica => (roles.replicas.as_slice(), false),
        };
        let servers = servers.iter().map(|(host, port)| Endpoint::Tcp(host.clone(), *port)).collect();
        Targets { servers, is_switching, why_empty: "no replica is fresh".to_owned() }
    }
}

impl Ports {
    /// The ports of these routes. Those that are open already are shared.
    pub(super) fn for_routes(&self, routes: &[RouteSettings], thread: &SideThread) -> anyhow::Result<Self> {
        let mut ports = BTreeMap::new();
        for address in routes.iter().flat_map(RouteSettings::addresses) {
            let _within = thread.runtime().enter();
            let port = self.0.get(&address).cloned().map_or_else(|| Port::bind(address).map(Arc::new), Ok);
            ports.insert(address, port.with_context(|| format!("failover.routes: can't listen on {address}"))?);
        }
        Ok(Self(ports))
    }
}

impl Routes {
    /// Serves nothing yet.
    pub(super) fn new(thread: Arc<SideThread>, node: Handle, metrics: Registry) -> Self {
        // Each connection has two sockets.
        let permits = Arc::new(Semaphore::new(open_files::share_of_routes() / 2));
        Self {
            thread,
            node,
            metrics,
            permits,
            ports: Ports::default(),
            served: BTreeMap::new(),
            followed: BTreeMap::new(),
        }
    }

    /// Opens the ports that [`Self::replace`] needs, and changes nothing else.
    pub(super) fn listen(&self, routes: &[RouteSettings]) -> anyhow::Result<Ports> {
        self.ports.for_routes(routes, &self.thread)
    }

    /// Serves these routes and no others. A port keeps its connections if it leads where it did.
    pub(super) fn replace(&mut self, routes: &[RouteSettings], ports: Ports) {
        let wanted: Vec<RoutePort> = routes.iter().flat_map(RoutePort::all_of).collect();
        self.served.retain(|port, _| wanted.contains(port));
        self.followed.retain(|cluster, _| wanted.iter().any(|port| port.cluster == *cluster));
        self.ports = ports;
        for port in wanted {
            if !self.served.contains_key(&port) {
                let serving = self.serve(&port);
                self.served.insert(port, serving);
            }
        }
    }

    fn serve(&mut self, RoutePort { address, cluster, role }: &RoutePort) -> Running {
        info!(cluster = cluster.alias, role = role.name(), %address, "listening for database clients");
        let followed = self.followed.entry(cluster.clone()).or_insert_with(|| Followed::start(&self.node, cluster));
        let targets = followed.targets[role].clone();
        let listener = self.ports.0[address].clone();
        let shared = self.shared(&cluster.alias, *role);
        let serving = Running::new(());
        let work = async move { listener.serve(targets, shared).await };
        self.thread.spawn(Box::pin(until_dropped(serving.subscribe(), work)));
        serving
    }

    fn shared(&self, cluster: &str, role: Role) -> Shared {
        let labels = [("cluster", cluster), ("role", role.name())];
        Shared {
            name: format!("{} of {cluster}", role.name()),
            permits: self.permits.clone(),
            connections: self.metrics.gauge(MetricName::with_labels("quorate.failover.route.connections", &labels)),
            refused: self.metrics.counter(MetricName::with_labels("quorate.failover.route.refused", &labels)),
        }
    }
}

async fn until_dropped(mut serving: watch::Receiver<()>, work: impl Future<Output = ()>) {
    tokio::select! {
        biased;
        _ = serving.changed() => {}
        () = work => {}
    }
}

async fn follow(node: Handle, cluster: Cluster, senders: [(Role, watch::Sender<Targets>); 2]) {
    let report = |roles: Result<Roles, RolesError>| {
        for (role, sender) in &senders {
            let new = match &roles {
                Ok(roles) => role.targets(roles),
                Err(error) if sender.borrow().servers.is_empty() => {
                    Targets { why_empty: error.to_string(), ..Targets::default() }
                }
                Err(_) => continue,
            };
            sender.send_if_modified(|targets| std::mem::replace(targets, new) != *targets);
        }
    };
    follow_roles(&node, &cluster.service, &cluster.alias, report).await;
}
