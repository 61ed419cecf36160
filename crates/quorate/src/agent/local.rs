//! The agent part of a server: its services and checks, and what the program does for the routes of the agent.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context as _;
use quorate_agent::catalog::NodeCatalog;
use quorate_agent::{Agent, AgentTls, MeshSettings, Settings as AgentSettings};
use quorate_base::Host;
use quorate_http::{HookError, Hooks, Leaving, Local, Reloading, SettingToken};
use quorate_node::Handle;
use quorate_node::extension::Migrations;
use tokio::sync::{mpsc, oneshot};
use tracing::warn;

use super::data_directory::{Adopted, agent_directory};
use super::open_files;
use super::side_thread::SideThread;
use super::tokens::Tokens;
use crate::logging::Log;
use quorate_config::Settings;
use quorate_config::definitions::OF_THE_SERVER;
use quorate_config::settings::Mode;

/// What the program does when a request asks for it.
pub(super) struct Program {
    /// What is logged.
    pub(super) log: Log,
    /// Carries requests to leave the cluster. Each caller waits until the program has left.
    pub(super) leave: mpsc::Sender<oneshot::Sender<()>>,
    /// Takes those who want a reload and wait for its result.
    pub(super) reload: mpsc::Sender<oneshot::Sender<Result<String, String>>>,
}

/// What checks run with.
pub(super) struct Checks {
    pub(super) thread: Arc<SideThread>,
    pub(super) tls: Option<AgentTls>,
}

/// Starts the agent.
pub(super) fn start(
    settings: &Settings,
    host: &Host,
    directory: &Path,
    adopted: Option<&Adopted>,
    node: &Handle,
    Checks { thread, tls }: Checks,
    hooks: Hooks,
) -> anyhow::Result<Local> {
    let files = agent_directory(directory);
    let directory = match settings.mode {
        Mode::Dev => None,
        Mode::Disk(_) => Some(files.clone()),
    };
    let inherits_statuses = adopted.is_some_and(|adopted| adopted.is_recent);
    let agent_settings =
        AgentSettings { directory, inherits_statuses, check_tls: tls, ..agent_settings(settings, node) };
    let catalog = Arc::new(NodeCatalog(node.clone()));
    let services = settings.definitions.services.clone();
    let checks = settings.definitions.checks.clone();
    let runs_host = Host { tasks: thread, ..host.clone() };
    let agent = Agent::start(agent_settings, host.clone(), runs_host, catalog, services, checks);
    let agent = agent.with_context(|| format!("the registrations in {}", files.display()))?;
    // Only now does the agent know the services that clients registered before.
    settings.definitions.refusal(|services, checks| agent.refusal_of_files(services, checks))?;
    Ok(Local { agent, hooks })
}

/// The settings of the agent, except for where its files are.
pub(super) fn agent_settings(settings: &Settings, node: &Handle) -> AgentSettings {
    let defaults = AgentSettings::default();
    // Without gRPC there is no Envoy that could expose a check.
    let expose_ports = settings.sidecars.expose_ports.clone().filter(|_| settings.grpc.is_on());
    AgentSettings {
        node: node.leader().registration().node.clone(),
        protected: OF_THE_SERVER.map(str::to_owned).into(),
        checks: settings.checks.clone(),
        mesh: MeshSettings { expose_ports, ..settings.sidecars.clone() },
        is_guarded: true,
        boot_id: std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok(),
        commands_max: open_files::commands_of_checks(defaults.commands_max),
        docker_socket: docker_socket().unwrap_or(defaults.docker_socket),
        connections_max: open_files::share_of_checks(defaults.connections_max),
        ..defaults
    }
}

/// The socket of the Docker engine that `DOCKER_HOST` names, as for Docker's own clients. Only sockets are supported:
/// with any other address, checks report that they can't reach Docker.
fn docker_socket() -> Option<PathBuf> {
    let host = quorate_config::input::variable("DOCKER_HOST")?;
    let socket = host.strip_prefix("unix://");
    if socket.is_none() {
        warn!(DOCKER_HOST = host, "checks can reach Docker only through a Unix socket; use unix:///path");
    }
    socket.map(PathBuf::from)
}

impl Program {
    pub(super) fn hooks(self, tokens: Arc<Tokens>, migrations: Option<Arc<dyn Migrations>>) -> Hooks {
        let Self { log, leave, reload } = self;
        Hooks {
            audit: log.audit_sink(),
            reload: Some(Arc::new(move || -> Reloading {
                let reload = reload.clone();
                Box::pin(async move {
                    let (sender, receiver) = oneshot::channel();
                    reload
                        .try_send(sender)
                        .map_err(|_| HookError("too many reloads are waiting already".to_owned()))?;
                    receiver.await.unwrap_or_else(|_| Err("the agent is stopping".to_owned())).map_err(HookError)
                })
            })),
            leave: Some(Arc::new(move || -> Leaving {
                let leave = leave.clone();
                Box::pin(async move {
                    let (sender, receiver) = oneshot::channel();
                    // Errors say that it is leaving already, or has left.
                    if leave.try_send(sender).is_ok() {
                        let _ = receiver.await;
                    }
                })
            })),
            set_token: Some(Arc::new(move |purpose, secret| -> SettingToken {
                let tokens = tokens.clone();
                Box::pin(async move { tokens.set(purpose, secret).await.map_err(HookError) })
            })),
            migrations,
            xds: None,
            logs: Some(log.followers),
        }
    }
}
