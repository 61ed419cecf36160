//! Serves the local ports that lead to database clusters.
//!
//! They have a thread of their own, so that queries and consensus don't wait for each other.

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

/// Ports that listen, but are not served yet.
pub(super) struct Prepared<'a> {
    thread: Arc<SideThread>,
    routes: Vec<(&'a RouteSettings, Vec<(Role, Port)>)>,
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

impl<'a> Prepared<'a> {
    pub(super) fn new(settings: &'a [RouteSettings]) -> anyhow::Result<Self> {
        let thread = Arc::new(SideThread::new("routes"));
        let mut routes = Vec::new();
        for route in settings {
            let _within = thread.runtime().enter();
            let mut ports = Vec::new();
            for (role, address) in [(Role::Primary, route.primary), (Role::Replica, route.replicas)] {
                let Some(address) = address else { continue };
                let port =
                    Port::bind(address).with_context(|| format!("failover.routes: can't listen on {address}"))?;
                info!(cluster = route.cluster, role = role.name(), %address, "listening for database clients");
                ports.push((role, port));
            }
            routes.push((route, ports));
        }
        Ok(Self { thread, routes })
    }

    /// Serves the ports until the thread is stopped.
    pub(super) fn start(self, node: &Handle, metrics: &Registry) -> Arc<SideThread> {
        // Each connection has two sockets.
        let permits = Arc::new(Semaphore::new(open_files::share_of_routes() / 2));
        for (route, ports) in self.routes {
            let mut senders = Vec::new();
            for (role, port) in ports {
                let labels = [("cluster", route.cluster.as_str()), ("role", role.name())];
                let shared = Shared {
                    name: format!("{} of {}", role.name(), route.cluster),
                    permits: permits.clone(),
                    connections: metrics.gauge(MetricName::with_labels("quorate.failover.route.connections", &labels)),
                    refused: metrics.counter(MetricName::with_labels("quorate.failover.route.refused", &labels)),
                };
                let why_empty = "the agent has not heard from its servers yet".to_owned();
                let (sender, targets) = watch::channel(Targets { why_empty, ..Targets::default() });
                self.thread.spawn(Box::pin(port.serve(targets, shared)));
                senders.push((role, sender));
            }
            node.host().spawn(follow(node.clone(), route.clone(), senders));
        }
        self.thread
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
