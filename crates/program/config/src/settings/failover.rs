//! The `failover` block: which database servers are watched, what is done when one fails, and who may interfere.
//!
//! The files of credentials and of certificates for database servers are read here, so that `validate` finds what is
//! wrong with them.

mod api;
mod block;
mod consul;
mod database;
mod database_files;
mod hooks;
mod lease;
mod policy;
mod routes;

use std::path::{Path, PathBuf};

use quorate_http::tls::TlsFiles;
use quorate_topology::Policy;

pub use self::api::ApiSettings;
use self::block::Block;
pub use self::consul::ConsulSettings;
pub use self::lease::LeaseSettings;
pub use self::routes::RouteSettings;
use super::Resolver;

/// The longest label of a DNS name.
const LABEL_BYTES_MAX: usize = 63;
/// The keys that routes read. They alone don't make a server watch databases.
const ROUTE_KEYS: [&str; 2] = ["failover.routes", "failover.service"];

/// Everything about failover. `Debug` shows no password.
#[derive(Clone, Debug)]
pub struct FailoverSettings {
    /// What observers and the controller go by.
    pub control: quorate_failover::Settings,
    /// How database servers are reached.
    pub database: quorate_mysql::Settings,
    /// orchestrator's API.
    pub api: ApiSettings,
    /// Where primaries are published too.
    pub consul: Option<ConsulSettings>,
}

impl Resolver<'_> {
    /// This agent's ports for database clusters.
    pub(super) fn routes(&self) -> Vec<RouteSettings> {
        let block = Block(self);
        if block.has("routes") { block.routes(&block.service()) } else { Vec::new() }
    }

    /// What else this agent does of failover: nothing without a key for it. `https` has its own certificates.
    pub(super) fn failover(&self, https: Option<&TlsFiles>) -> (Option<FailoverSettings>, Option<LeaseSettings>) {
        let has_routes = self.entry("failover.routes").is_some();
        let is_own = |path: &&str| path.starts_with("failover.") && !(has_routes && ROUTE_KEYS.contains(path));
        let own = || self.merged.values().map(|entry| entry.key.path).filter(is_own);
        let block = Block(self);
        if own().next().is_none() {
            return (None, None);
        }
        if self.is_server() || !self.is_read("server") {
            let control = block.control();
            let database = block.database(control.policy.probe_timeout_ms);
            block.check_database_files(&database.tls);
            let lease = block.lease(&database);
            return (
                Some(FailoverSettings { control, database, api: block.api(https), consul: block.consul() }),
                lease,
            );
        }
        // The keys of orchestrator's file are not to blame, but the key that names it.
        let file = self.entry("failover.orchestrator_config").map(|entry| entry.key.path);
        if let Some(path) = file.or_else(|| own().find(|path| !lease::is_for_clients(path))) {
            self.report(
                path,
                "only servers run failover; a client agent has only routes, and the lease of its database",
            );
            return (None, None);
        }
        let database = block.database(Policy::default().probe_timeout_ms);
        block.check_database_files(&database.tls);
        (None, block.lease(&database))
    }
}

impl Block<'_, '_> {
    fn service(self) -> String {
        let given = self.text("service").and_then(|name| self.parsed("service", name, service_name));
        given.unwrap_or_else(|| quorate_failover::Settings::default().service)
    }

    fn control(self) -> quorate_failover::Settings {
        let default = quorate_failover::Settings::default();
        quorate_failover::Settings {
            policy: self.policy(),
            seeds: self.each("seeds", str::parse),
            hooks: self.hooks(),
            key_prefix: self
                .text("key_prefix")
                .map_or(default.key_prefix, |prefix| prefix.trim_matches('/').to_owned()),
            service: self.service(),
            save_directory: self.text("save_directory").map(PathBuf::from).or_else(|| {
                let data = self.0.text("data_dir").filter(|path| !path.is_empty())?;
                Some(Path::new(data).join("saved-binlogs"))
            }),
        }
    }
}

fn service_name(name: &str) -> Result<String, &'static str> {
    if name.len() > LABEL_BYTES_MAX || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
        return Err("it becomes a label in DNS: at most 63 letters, digits and dashes");
    }
    if name.eq_ignore_ascii_case(quorate_state::SERVER_SERVICE) {
        return Err("that is the service of the servers themselves");
    }
    Ok(name.to_owned())
}
