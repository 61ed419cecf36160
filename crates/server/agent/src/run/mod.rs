//! One run of a check: finding its status, with bounds on the time and on the output that is kept.
//!
//! Each kind has a file. All of them return a [`RunResult`], never an error: what went wrong is the output of a
//! critical check, in the words of Go's libraries where Consul's users know them. A run that is dropped leaves nothing
//! behind: its sockets close, and its script is killed with all descendants.

mod body;
mod descendants;
mod dial;
mod docker;
mod exchange;
mod grpc;
mod guard;
mod h2ping;
mod http;
mod orphans;
mod os_service;
mod output;
mod response_head;
mod running;
mod script;
mod tcp;
mod tls;
mod udp;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use quorate_base::Host;
use quorate_base::duration::go_text;
use quorate_state::{CheckStatus, Secret};

use crate::catalog::Catalog;
use crate::definition::{Alias, Check, CheckDefinition};
use crate::machine::{RunResult, health_of};
use crate::settings::Settings;
use crate::url::InvalidUrl;

pub use grpc::read_health_reply;
pub use guard::{GUARD_COMMAND, Guard, guard_scripts};
pub use http::{Sender, read_http_answer};
pub use output::{Tail, output_pipe};
pub use running::{GRACE, Running};

/// Why a check got no answer to judge. The message becomes the check's output, so it is worded as Go words it.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error(transparent)]
    Url(#[from] InvalidUrl),
    #[error("dial tcp {address}: connect: {}", dial::words(.error))]
    Connect { address: SocketAddr, error: std::io::Error },
    #[error("{}", tls::words(.0))]
    Handshake(std::io::Error),
    #[error("{}", exchange::words(.0))]
    Exchange(hyper::Error),
    #[error("{0}")]
    Other(String),
}

impl From<String> for RunError {
    fn from(message: String) -> Self {
        Self::Other(message)
    }
}

impl From<&str> for RunError {
    fn from(message: &str) -> Self {
        Self::Other(message.to_owned())
    }
}

/// Runs checks.
pub struct Runner {
    settings: ArcSwap<Settings>,
    /// Ends scripts if the agent is killed.
    guard: Option<Arc<Guard>>,
    host: Host,
    catalog: Arc<dyn Catalog>,
    tls: tls::TlsConfigs,
}

/// How long after its time-out a run may take to report it, before it is cut off.
const CUT_AFTER: Duration = Duration::from_secs(1);

/// Enough to see why a trial has failed.
const TRIAL_OUTPUT_BYTES_MAX: usize = 200;

impl Runner {
    /// A runner that asks `catalog` about aliases of other nodes.
    pub fn new(settings: Arc<Settings>, host: Host, catalog: Arc<dyn Catalog>) -> Self {
        let guard = settings.is_guarded.then(Arc::default);
        let tls = tls::TlsConfigs::new(settings.check_tls.clone());
        Self { settings: ArcSwap::new(settings), guard, host, catalog, tls }
    }

    /// The guard that kills scripts if the agent is killed, for other code that runs scripts.
    pub fn guard(&self) -> Option<Arc<Guard>> {
        self.guard.clone()
    }

    /// Applies new settings to future runs.
    pub fn set_settings(&self, settings: Arc<Settings>) {
        self.settings.store(settings);
    }

    /// Runs a check once.
    pub async fn run(&self, definition: &CheckDefinition) -> RunResult {
        let timeout = definition.run_timeout();
        let run = self.run_kind(definition, timeout);
        // Boxed, so that a run takes the memory of its own kind only, not of the largest.
        match tokio::time::timeout(timeout + CUT_AFTER, Box::pin(run)).await {
            Ok(result) => result,
            Err(_) => critical(format!("Timed out ({}) running check", go_text(timeout))),
        }
    }

    async fn run_kind(&self, definition: &CheckDefinition, timeout: Duration) -> RunResult {
        let settings = self.settings.load_full();
        let bytes_max = definition.output_bytes_max(settings.checks.output_bytes_max);
        match &definition.check {
            Check::Script(script) => script::run(self.guard.as_ref(), script, timeout, bytes_max).await,
            Check::Http(http) => http::run(&self.tls, http, timeout, bytes_max).await,
            Check::Tcp(target) => tcp::run(&self.tls, target, timeout).await,
            Check::Udp(address) => udp::run(address, timeout).await,
            Check::Grpc(grpc) => grpc::run(&self.tls, &self.host, grpc, timeout).await,
            Check::H2Ping(ping) => h2ping::run(&self.tls, ping, timeout).await,
            Check::Docker(docker) => docker::run(&settings.docker_socket, docker, timeout, bytes_max).await,
            Check::Alias(alias) => self.look_up(alias, &definition.token).await,
            Check::OsService(name) => os_service::run(self.guard.as_ref(), name, timeout, bytes_max).await,
            // The machine never runs these.
            Check::Ttl(_) | Check::Maintenance => critical("this kind of check does not run"),
        }
    }

    async fn look_up(&self, alias: &Alias, token: &Secret) -> RunResult {
        match self.catalog.health(alias, token).await {
            Ok(view) => {
                let checks = view.checks.iter().map(|(name, status, output)| (&**name, *status, &**output));
                let (status, output) = health_of(&alias.node, &alias.service_id, view.exists, checks);
                RunResult { status, output }
            }
            Err(reason) => critical(format!("Failure checking alias: {reason}")),
        }
    }
}

/// Runs a check once, without an agent. `None` unless it uses the network: commands need the agent's user and environment.
pub async fn try_once(host: &Host, definition: &CheckDefinition) -> Option<RunResult> {
    let tls = tls::TlsConfigs::default();
    let timeout = definition.run_timeout();
    let run = async {
        Some(match &definition.check {
            Check::Http(http) => http::run(&tls, http, timeout, TRIAL_OUTPUT_BYTES_MAX).await,
            Check::Tcp(target) => tcp::run(&tls, target, timeout).await,
            Check::Udp(address) => udp::run(address, timeout).await,
            Check::Grpc(grpc) => grpc::run(&tls, host, grpc, timeout).await,
            Check::H2Ping(ping) => h2ping::run(&tls, ping, timeout).await,
            _ => return None,
        })
    };
    tokio::time::timeout(timeout + CUT_AFTER, Box::pin(run)).await.unwrap_or_else(|_| Some(critical("Timed out")))
}

fn passing(output: impl Into<String>) -> RunResult {
    RunResult { status: CheckStatus::Passing, output: output.into() }
}

fn critical(output: impl Into<String>) -> RunResult {
    RunResult { status: CheckStatus::Critical, output: output.into() }
}
