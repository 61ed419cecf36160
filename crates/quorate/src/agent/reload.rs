//! Reloads the configuration: applies what may change while the agent runs, and says what has to wait for a restart.
//!
//! A configuration is accepted as a whole or not at all: everything that can fail is tried before anything is changed.
//! Keys that are not in [`RELOADED`](quorate_config::keys::RELOADED) keep their value from the start, and each reload names those that have changed.
//!
//! Services, checks and watches whose definitions are the same are not disturbed, and neither are parked queries and
//! open connections.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_agent::{Agent, CheckSettings};
use quorate_base::metrics::{Counter, Gauge, Registry};
use quorate_dns::Zone;
use quorate_doctor::Exposure;
use quorate_http::Server;
use quorate_http::tls::Tls;
use quorate_node::Handle;
use tokio::sync::{oneshot, watch};
use tracing::{error, info, warn};

use super::consul::Consul;
use super::listening;
use super::routes::Routes;
use super::terms::{proposal_bytes_max, terms};
use super::tokens::Tokens;
use super::watches::Watches;
use super::{exposure, failover, local, registration};
use crate::logging::Log;
use quorate_config::definitions::Definitions;
use quorate_config::keys::{is_for_bootstrap, is_reloaded, needs_manual_reload};
use quorate_config::merge::Merged;
use quorate_config::network::Machine;
use quorate_config::settings::{HttpSettings, ProcessSettings, TelemetrySettings};
use quorate_config::{self as config, Configuration, Purpose, Settings, Treatment};

/// The reloaded keys that limit how large a write may be.
const SIZES: &[&str] = &["limits.kv_max_value_size", "limits.txn_max_req_len"];

/// What started a reload.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Trigger {
    Signal,
    Request,
    FileChange,
}

/// What a reload can change, where that depends on how the agent was started.
#[derive(Clone, Copy)]
struct Changeable {
    /// Whether HTTPS stays on or stays off. Only then can its certificates be replaced.
    https: bool,
    /// Whether writes as large as the new limits allow fit into the log files.
    sizes: bool,
    /// Whether failover or a lease runs, and still has its block. Only then can accounts and the API's rules be replaced.
    failover: bool,
    /// Whether databases are still published under the same service. Only then can the routes be replaced.
    routes: bool,
}

impl Changeable {
    /// Whether the new value of a key takes effect without a restart.
    fn applies(self, key: &str) -> bool {
        let is_of_https = key.starts_with("tls.") && !key.starts_with("tls.internal_rpc.");
        is_reloaded(key)
            && (self.https || !is_of_https)
            && (self.sizes || !SIZES.contains(&key))
            && if key == "failover.routes" { self.routes } else { self.failover || !key.starts_with("failover.") }
    }

    /// Adopts the settings that may change. Everything else keeps the value that sockets, files and the log were set up
    /// with.
    fn adopt(self, now: &mut Settings, fresh: Settings) {
        now.definitions = fresh.definitions;
        now.acl.tokens = fresh.acl.tokens;
        now.warnings = fresh.warnings;
        now.node.meta = fresh.node.meta;
        now.ui.dashboard_url_templates = fresh.ui.dashboard_url_templates;
        now.drain = fresh.drain;
        now.log.level = fresh.log.level;
        now.dns.zone = fresh.dns.zone;
        now.peers.tls = fresh.peers.tls;
        if self.https {
            now.grpc.tls = fresh.grpc.tls;
        }
        if let Some((now, fresh)) = now.failover.as_mut().zip(fresh.failover) {
            now.api.rules = fresh.api.rules;
            now.database.adopt_accounts(&fresh.database);
        }
        if let Some((now, fresh)) = now.lease.as_mut().zip(fresh.lease) {
            now.database.adopt_accounts(&fresh.database);
        }
        if self.routes {
            now.routes = fresh.routes;
        }
        now.process = ProcessSettings {
            pid_file: now.process.pid_file.take(),
            auto_reload: now.process.auto_reload,
            rejoin_age_max: now.process.rejoin_age_max,
            ..fresh.process
        };
        now.checks = CheckSettings {
            enable_scripts: now.checks.enable_scripts,
            enable_local_scripts: now.checks.enable_local_scripts,
            ..fresh.checks
        };
        now.request_limits = fresh.request_limits;
        let before = std::mem::replace(&mut now.limits, fresh.limits);
        if !self.sizes {
            now.limits.kv_value_bytes_max = before.kv_value_bytes_max;
            now.limits.txn_body_bytes_max = before.txn_body_bytes_max;
        }
        let before = std::mem::take(&mut now.http);
        now.http = HttpSettings {
            sockets: before.sockets,
            socket_access: before.socket_access,
            https: before.https,
            timeouts: before.timeouts,
            tls: if self.https { fresh.http.tls } else { before.tls },
            ..fresh.http
        };
    }
}

/// The parts of a running agent that a reload reaches.
pub(super) struct Parts {
    pub(super) log: Log,
    pub(super) server: Server,
    pub(super) agent: Agent,
    pub(super) node: Handle,
    pub(super) watches: Watches,
    /// TLS for HTTPS, if enabled.
    pub(super) tls: Option<Arc<Tls>>,
    /// TLS for gRPC, if that is served and has a certificate.
    pub(super) grpc_tls: Option<Arc<Tls>>,
    /// TLS for connections between nodes.
    pub(super) node_tls: Arc<quorate_peer::Tls>,
    pub(super) certificate_files: Arc<super::certificate_files::Watched>,
    /// Consul's protocol on the server port, if that is served.
    pub(super) consul: Consul,
    /// The API of failover, if that runs.
    pub(super) failover: Option<failover::Api>,
    /// The way to the database whose lease this agent holds.
    pub(super) leased: Option<Arc<quorate_mysql::Mysql>>,
    pub(super) routes: Routes,
    /// DNS, if that is served.
    pub(super) dns: Option<quorate_dns::Server>,
    pub(super) telemetry: watch::Sender<TelemetrySettings>,
    pub(super) exposure: watch::Sender<Exposure>,
    pub(super) tokens: Arc<Tokens>,
    pub(super) outcomes: Outcomes,
}

/// Publishes how reloads end.
pub(super) struct Outcomes {
    refused: Counter,
    last_refused: Gauge,
    accepted: watch::Sender<()>,
}

impl Outcomes {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            refused: registry.counter("quorate.config.reloads_refused"),
            last_refused: registry.gauge("quorate.config.last_reload_refused"),
            accepted: watch::Sender::new(()),
        }
    }

    /// Signals each reload that was accepted.
    pub(super) fn accepted(&self) -> watch::Receiver<()> {
        self.accepted.subscribe()
    }

    fn note_accepted(&self) {
        self.last_refused.set(0.0);
        self.accepted.send_replace(());
    }

    fn note_refused(&self) {
        self.last_refused.set(1.0);
        self.refused.increment();
    }
}

/// What the agent was started with, its current settings, and the parts that a reload affects.
pub(super) struct Reloader {
    started: Merged,
    /// The last configuration that was accepted.
    accepted: Merged,
    current: Settings,
    /// The largest command that the log was started for.
    proposal_bytes_max: usize,
    pub(super) parts: Parts,
}

/// Rereads all configuration sources that the agent was started with.
pub(super) fn read() -> Result<Configuration, String> {
    let Some(sources) = quorate_cli::agent_sources() else {
        return Err("the command line can't be read again".to_owned());
    };
    config::read_for(Purpose::Reload, sources, &Machine::this()).map_err(|error| error.to_string())
}

/// Reads files on a dedicated thread, so a hung file system delays only this reload and can't block process exit.
async fn on_own_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, String> {
    /// Later reloads wait for this one. Reading thousands of files takes about a second.
    const READ_TIMEOUT: Duration = Duration::from_secs(30);
    let (sender, receiver) = oneshot::channel();
    // Boxed, so that the code that starts a thread compiles once.
    let job: Box<dyn FnOnce() + Send> = Box::new(move || drop(sender.send(work())));
    let thread = std::thread::Builder::new().name("reload".to_owned());
    thread.spawn(job).map_err(|error| format!("no thread to read on: {error}"))?;
    let read = tokio::time::timeout(READ_TIMEOUT, receiver).await;
    let read =
        read.map_err(|_| format!("the configuration was not read within {READ_TIMEOUT:?}; is a file system hung?"))?;
    read.map_err(|_| "the configuration could not be read".to_owned())
}

/// The served keys whose values differ. Those without effect have a warning of their own.
fn changed_keys(before: &Merged, now: &Merged) -> Vec<&'static str> {
    let value = |of: &Merged, key: &str| of.get(key).map(|entry| entry.value.clone());
    let served = before.iter().chain(now).filter(|(_, entry)| entry.key.treatment == Treatment::Served);
    let keys: BTreeSet<&'static str> = served.map(|(key, _)| *key).collect();
    keys.into_iter().filter(|key| value(before, key) != value(now, key)).collect()
}

impl Reloader {
    pub(super) fn new(configuration: Configuration, parts: Parts) -> Self {
        let Configuration { settings, merged } = configuration;
        let proposal_bytes_max = proposal_bytes_max(&settings.limits);
        Self { started: merged.clone(), accepted: merged, current: settings, proposal_bytes_max, parts }
    }

    pub(super) fn current(&self) -> &Settings {
        &self.current
    }

    /// Reads the configuration again, and says which changes need a restart, if any. An error says why nothing was
    /// changed. If it is cancelled halfway, nothing but certificates has changed.
    pub(super) async fn reload(&mut self, trigger: Trigger) -> Result<String, String> {
        let outcome = self.try_reload(trigger).await;
        match outcome {
            Ok(_) => self.parts.outcomes.note_accepted(),
            Err(_) => self.parts.outcomes.note_refused(),
        }
        outcome
    }

    async fn try_reload(&mut self, trigger: Trigger) -> Result<String, String> {
        let configuration = on_own_thread(read).await??;
        if trigger == Trigger::FileChange {
            self.check_automatic(&configuration.merged)?;
        }
        let zone = self.check(&configuration)?;
        let changeable = self.changeable(&configuration);
        let routes = if changeable.routes { &configuration.settings.routes } else { &self.current.routes };
        let route_ports = self.parts.routes.listen(routes).map_err(|error| format!("{error:#}"))?;
        // This is the last step that can fail, and so the first that changes something.
        self.replace_certificates(&configuration.settings).await?;
        self.parts.tokens.reload(&self.current.acl, &configuration.settings.acl).await;
        // The others were logged before.
        let is_new = |warning: &&String| !self.current.warnings.contains(warning);
        for warning in configuration.settings.warnings.iter().filter(is_new) {
            warn!("{warning}");
        }
        let Configuration { settings, merged } = configuration;
        let changed = changed_keys(&self.started, &merged).into_iter().filter(|key| !changeable.applies(key));
        let (late, waiting): (Vec<_>, Vec<_>) = changed.partition(|key| is_for_bootstrap(key));
        let mut applied = changed_keys(&self.accepted, &merged);
        applied.retain(|key| changeable.applies(key));
        self.accepted = merged;
        changeable.adopt(&mut self.current, settings);
        self.apply();
        self.parts.routes.replace(&self.current.routes, route_ports);
        self.parts.exposure.send_replace(exposure::of(&self.current, &self.parts.node, &self.parts.node_tls));
        if let Some(dns) = &self.parts.dns {
            dns.set_zone(zone);
        }
        let Definitions { services, checks, watches, .. } = self.current.definitions.clone();
        for (id, error) in self.parts.agent.replace_files(services, checks) {
            error!(id, %error, "a service or check of the configuration was refused");
        }
        self.parts.watches.replace(watches, &self.current);
        if !waiting.is_empty() {
            warn!("changed, but needs a restart: {}", waiting.join(", "));
        }
        if !late.is_empty() {
            warn!("changed, but only applies to a new cluster: {}", late.join(", "));
        }
        if applied.is_empty() {
            info!("configuration reloaded");
        } else {
            info!(applied = applied.join(", "), "configuration reloaded");
        }
        Ok(if waiting.is_empty() {
            String::new()
        } else {
            format!("Changes that need a restart: {}", waiting.join(", "))
        })
    }

    /// Refuses changes that only an operator's own reload may apply.
    fn check_automatic(&self, merged: &Merged) -> Result<(), String> {
        let mut keys = changed_keys(&self.accepted, merged);
        keys.retain(|key| needs_manual_reload(key));
        if keys.is_empty() {
            return Ok(());
        }
        Err(format!("changes to {} are not applied automatically; run quorate reload", keys.join(", ")))
    }

    /// Checks whether the agent would accept a configuration; returns its zone.
    fn check(&self, configuration: &Configuration) -> Result<Zone, String> {
        let zone = listening::zone(&self.current, &configuration.settings.dns).map_err(|error| format!("{error:#}"))?;
        let agent = &self.parts.agent;
        let definitions = &configuration.settings.definitions;
        let refused = definitions.refusal(|services, checks| agent.refusal_of_files(services, checks));
        refused.map_err(|error| error.to_string())?;
        Ok(zone)
    }

    fn changeable(&self, Configuration { settings: fresh, merged }: &Configuration) -> Changeable {
        Changeable {
            routes: !changed_keys(&self.started, merged).contains(&"failover.service"),
            https: self.parts.tls.is_some() == fresh.http.tls.is_some()
                && (!fresh.grpc.is_on()
                    || !self.current.grpc.is_on()
                    || self.current.grpc.tls.is_some() == fresh.grpc.tls.is_some()),
            sizes: proposal_bytes_max(&fresh.limits) <= self.proposal_bytes_max,
            failover: match self.parts.failover {
                Some(_) => fresh.failover.is_some(),
                None => self.parts.leased.is_some() && fresh.lease.is_some(),
            },
        }
    }

    /// Replaces the certificates of HTTPS and those between nodes: both or neither.
    async fn replace_certificates(&self, fresh: &Settings) -> Result<(), String> {
        let settings = fresh.clone();
        let review = on_own_thread(move || settings.review_certificates()).await?;
        review.error.map_or(Ok(()), Err)?;
        review.warnings.iter().for_each(|warning| warn!("{warning}"));
        let host = self.parts.node.host().clone();
        let files = fresh.peers.tls.clone();
        let load =
            move || quorate_peer::Tls::new(&host, files.load()?).map_err(|error| format!("TLS between nodes: {error}"));
        let between_nodes = on_own_thread(load).await??;
        if let (Some(tls), Some(files)) = (self.parts.tls.clone(), fresh.http.tls.clone()) {
            on_own_thread(move || tls.replace(&files)).await?.map_err(|error| fresh.http.tls_problem(&error))?;
        }
        self.parts.node_tls.replace(&between_nodes);
        self.parts.certificate_files.set_node_files(fresh.peers.tls.clone());
        // The others have changed by now, so this can't fail the reload any more.
        let failover_tls = self.parts.failover.as_ref().and_then(|api| api.tls.clone());
        let failover_files = fresh.failover.as_ref().and_then(|failover| failover.api.tls.clone());
        let grpc = self.parts.grpc_tls.clone().zip(fresh.grpc.tls.clone());
        for (name, served) in [("the failover API", failover_tls.zip(failover_files)), ("gRPC", grpc)] {
            if let Some((tls, files)) = served
                && let Err(error) = on_own_thread(move || tls.replace(&files)).await?
            {
                warn!(%error, "certificate reload failed for {name}");
            }
        }
        Ok(())
    }

    /// Has all parts use the current settings.
    fn apply(&self) {
        let Parts { log, server, agent, node, consul, telemetry, .. } = &self.parts;
        log.set_level(self.current.log.level);
        server.set_terms(terms(&self.current));
        node.set_request_limits(self.current.request_limits);
        node.leader().set_registration(registration::of_agent(&self.current, node.status().id));
        agent.set_settings(local::agent_settings(&self.current, node));
        consul.reload(&self.current, &self.parts.node_tls);
        telemetry.send_replace(self.current.process.telemetry.clone());
        if let Some((api, settings)) = self.parts.failover.as_ref().zip(self.current.failover.as_ref()) {
            api.rules.send_replace(settings.api.rules.clone());
            api.databases.set_accounts(&settings.database);
        }
        if let Some((database, settings)) = self.parts.leased.as_ref().zip(self.current.lease.as_ref()) {
            database.set_accounts(&settings.database);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_config::Sources;

    fn read(hcl: &str) -> Settings {
        let sources = Sources { is_dev: true, hcl: vec![hcl.to_owned()], ..Sources::default() };
        config::read(sources, &Machine::this()).unwrap().settings
    }

    #[test]
    fn each_key_that_is_reloaded_changes_the_settings() {
        const STARTED: &str = r#"
            ports { https = 8501 grpc_tls = 8503 } tls { grpc { cert_file = "a" key_file = "a" } }
            tls { https { cert_file = "a" key_file = "a" } } failover { database { user = "a" } }
            acl { enabled = true }
        "#;
        const FRESH: &str = r#"
            ports { https = 8501 grpc_tls = 8503 } tls { grpc { cert_file = "b" key_file = "b" } }
            tls { defaults { ca_file = "b" } https { cert_file = "b" key_file = "b" } internal_rpc { verify_outgoing = true } }
            domain = "b" alt_domain = "c" recursors = ["192.0.2.1"] dns_config { only_passing = true }
            check_output_max_size = 5 check_update_interval = "1s" discard_check_output = true
            default_query_time = "1s" max_query_time = "2s" session_ttl_min = "1m" discovery_max_stale = "1s"
            http_config {
              allow_write_http_from = ["10.0.0.0/8"] allowed_origins = ["https://b.example"]
              block_endpoints = ["/v1/event"] max_header_bytes = 8192 response_headers { B = "b" }
            }
            limits {
              http_max_conns_per_client = 5 https_handshake_timeout = "1s"
              kv_max_value_size = 5 txn_max_ops = 5 txn_max_req_len = 6
              request_limits { mode = "enforcing" read_rate = 5 write_rate = 6 }
            }
            leave_on_terminate = true skip_leave_on_interrupt = false performance { leave_drain_time = "1s" }
            log_level = "ERR" node_meta { b = "b" } telemetry { metrics_prefix = "b" }
            service { name = "a" } services = [{ name = "b" }]
            check { name = "a" ttl = "1m" } checks = [{ name = "b" ttl = "1m" }]
            failover { database {
              user = "b" password = "b" replication_user = "b" replication_password = "b" credentials_file = "/dev/null"
              accounts = [{ pattern = "b" password = "c" }]
            } routes = [{ cluster = "b" primary_port = 6446 }] api {
              allow_anonymous_mutations = true allow_get_mutations = true read_only = true
              status_path = "b" url_prefix = "b"
              proxy_addresses = ["192.0.2.1"] proxy_header = "B" users = [{ name = "b" proxy = true }]
            } }
            watches = [{ type = "nodes" args = ["cat"] }]
            ui_config { dashboard_url_templates { service = "https://b.example" } }
            acl { enabled = true }
            acl { tokens { agent = "b" agent_recovery = "c" config_file_service_registration = "d" default = "e" dns = "f" } }
        "#;
        for key in quorate_config::keys::RELOADED {
            let name = key.trim_end_matches('.').rsplit('.').next().unwrap();
            assert!(FRESH.contains(&format!("{name} ")), "the test lacks {key}");
        }
        let mut now = read(STARTED);
        let fresh = read(FRESH);
        Changeable { https: true, sizes: true, failover: true, routes: true }.adopt(&mut now, fresh.clone());
        assert_eq!(format!("{now:#?}"), format!("{fresh:#?}"));
    }

    #[test]
    fn what_does_not_fit_the_start_waits_for_a_restart() {
        let changeable = Changeable { https: false, sizes: false, failover: false, routes: true };
        for (key, applies) in [
            ("tls.https.cert_file", false),
            ("tls.internal_rpc.cert_file", true),
            ("limits.kv_max_value_size", false),
            ("limits.txn_max_ops", true),
            ("failover.api.users", false),
            ("failover.routes", true),
            ("datacenter", false),
        ] {
            assert_eq!(changeable.applies(key), applies, "{key}");
        }
        let mut now = read("");
        let fresh = read("limits { kv_max_value_size = 5 txn_max_ops = 5 }");
        changeable.adopt(&mut now, fresh);
        assert_eq!((now.limits.kv_value_bytes_max, now.limits.txn_operations_max), (512 << 10, 5));
    }
}
