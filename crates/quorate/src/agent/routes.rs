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
    /// Dropping a sender ends the tasks of its route, and with them its connections.
    served: Vec<(RouteSettings, watch::Sender<()>)>,
}

#[derive(Clone, Copy)]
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
        Self { thread, node, metrics, permits, ports: Ports::default(), served: Vec::new() }
    }

    /// Opens the ports that [`Self::replace`] needs, and changes nothing else.
    pub(super) fn listen(&self, routes: &[RouteSettings]) -> anyhow::Result<Ports> {
        self.ports.for_routes(routes, &self.thread)
    }

    /// Serves these routes and no others. Those that stay the same keep their connections.
    pub(super) fn replace(&mut self, routes: &[RouteSettings], ports: Ports) {
        self.served.retain(|(route, _)| routes.contains(route));
        self.ports = ports;
        for route in routes {
            if self.served.iter().all(|(served, _)| served != route) {
                self.served.push((route.clone(), self.serve(route)));
            }
        }
    }

    fn serve(&self, route: &RouteSettings) -> watch::Sender<()> {
        let serving = watch::Sender::new(());
        let mut senders = Vec::new();
        for (role, address) in [(Role::Primary, route.primary), (Role::Replica, route.replicas)] {
            let Some(address) = address else { continue };
            info!(cluster = route.cluster, role = role.name(), %address, "listening for database clients");
            let why_empty = "the agent has not heard from its servers yet".to_owned();
            let (sender, targets) = watch::channel(Targets { why_empty, ..Targets::default() });
            let port = self.ports.0[&address].clone();
            let shared = self.shared(&route.cluster, role);
            let work = async move { port.serve(targets, shared).await };
            self.thread.spawn(Box::pin(until_dropped(serving.subscribe(), work)));
            senders.push((role, sender));
        }
        self.node.host().spawn(until_dropped(serving.subscribe(), follow(self.node.clone(), route.clone(), senders)));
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

async fn follow(node: Handle, route: RouteSettings, ports: Vec<(Role, watch::Sender<Targets>)>) {
    let report = |roles: Result<Roles, RolesError>| {
        for (role, sender) in &ports {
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
    follow_roles(&node, &route.service, &route.cluster, report).await;
}
