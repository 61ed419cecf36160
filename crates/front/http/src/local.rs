//! What the agent's routes need besides the node: the agent, and what only the surrounding program can do.

use std::future::Future;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use quorate_agent::{Agent, EnvoyStatus};
use quorate_node::AgentToken;
use quorate_node::extension::Migrations;
use quorate_state::Secret;
use tokio::sync::mpsc;
use tracing::Level;

use crate::audit::AuditSink;

/// The agent that a server speaks for, with its hooks.
#[derive(Clone)]
pub struct Local {
    pub agent: Agent,
    /// What the surrounding program can do.
    pub hooks: Hooks,
}

/// What the program does on request. Without a hook, the route answers that it can't be done.
#[derive(Clone, Default)]
pub struct Hooks {
    /// Reloads the configuration. The text is for the client: what needs a restart, if anything, or why the reload
    /// failed.
    pub reload: Option<Arc<dyn Fn() -> Reloading + Send + Sync>>,
    /// Leaves the cluster and stops the program. Resolves when the others know that this agent has left; the request is
    /// still answered after that.
    pub leave: Option<Arc<dyn Fn() -> Leaving + Send + Sync>>,
    /// Sets one of the agent's tokens and keeps it over restarts. Without this hook, it is set until the agent stops.
    pub set_token: Option<Arc<dyn Fn(AgentToken, Secret) -> SettingToken + Send + Sync>>,
    /// The steps of a migration from Consul.
    pub migrations: Option<Arc<dyn Migrations>>,
    /// The source of log lines.
    pub logs: Option<Arc<dyn LogSource>>,
    /// Where audit events go. Without it, there are none.
    pub audit: Option<AuditSink>,
    /// What serves Envoy, if anything does.
    pub xds: Option<Arc<Xds>>,
}

/// Where xDS is served, and to whom.
pub struct Xds {
    /// The addresses of `ports.grpc` that could be opened.
    pub addresses: Vec<SocketAddr>,
    /// Its Unix sockets.
    pub sockets: Vec<PathBuf>,
    /// The addresses of `ports.grpc_tls` that could be opened.
    pub tls_addresses: Vec<SocketAddr>,
    /// Lists the Envoys that are connected.
    pub envoys: Box<dyn Fn() -> Vec<EnvoyStatus> + Send + Sync>,
    /// Says whether a gRPC program of a service is connected.
    pub has_program: Box<dyn Fn(&str) -> bool + Send + Sync>,
}

/// Why the agent did not reload or set a token. The message is for the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct HookError(pub String);

/// A reload in progress.
pub type Reloading = Pin<Box<dyn Future<Output = Result<String, HookError>> + Send>>;

/// A token on its way to the disk. The error is for the client.
pub type SettingToken = Pin<Box<dyn Future<Output = Result<(), HookError>> + Send>>;

/// An agent that is leaving.
pub type Leaving = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Where log lines come from.
pub trait LogSource: Send + Sync {
    /// The lines from now on, down to a level, as JSON or as text, each with its line end. A reader that is too slow
    /// misses lines, and a line says so. Ends when the receiver is dropped.
    fn follow(&self, level: Level, as_json: bool) -> mpsc::Receiver<Bytes>;
}
