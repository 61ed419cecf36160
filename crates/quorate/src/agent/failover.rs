//! Starts the failover of database servers, and orchestrator's API for it.
//!
//! All of it runs on a thread of its own, so that a thousand probes delay no heartbeat of consensus.

mod consul;

use std::sync::Arc;

use anyhow::Context as _;
use quorate_base::Host;
use quorate_base::metrics::Registry;
use quorate_failover::Failover;
use quorate_failover_http::v1::Gateway;
use quorate_http::tls::Tls;
use quorate_mysql::Mysql;
use quorate_node::{FailoverGateway, Handle};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tracing::info;

use self::consul::Consul;
use super::listening::bind;
use super::side_thread::SideThread;
use quorate_config::settings::{ApiSettings, FailoverSettings};

/// Failover that has its ports, and has not contacted anybody yet.
pub(super) struct Prepared<'a> {
    settings: &'a FailoverSettings,
    thread: Arc<SideThread>,
    /// The machine, with tasks on that thread.
    host: Host,
    databases: Mysql,
    consul: Option<Consul>,
    listeners: Vec<TcpListener>,
    /// The certificates of the API.
    tls: Option<Arc<Tls>>,
}

/// What a reload can replace.
pub(super) struct Api {
    pub(super) databases: Arc<Mysql>,
    /// The certificates of the API, if it uses TLS.
    pub(super) tls: Option<Arc<Tls>>,
    /// Who may do what.
    pub(super) rules: watch::Sender<quorate_failover_http::Settings>,
}

/// Failover at work.
pub(super) struct Running {
    thread: Arc<SideThread>,
    /// The node holds it only weakly.
    _gateway: Arc<dyn FailoverGateway>,
}

/// Fails if failover would not start with these settings, other than for a port that is taken.
pub(super) fn check(settings: &FailoverSettings) -> anyhow::Result<()> {
    databases(settings, Host::real())?;
    settings.consul.as_ref().map(Consul::new).transpose()?;
    certificates(&settings.api).map(drop)
}

fn databases(settings: &FailoverSettings, host: Host) -> anyhow::Result<Mysql> {
    Mysql::new(settings.database.clone(), host).context("failover.database")
}

fn certificates(api: &ApiSettings) -> anyhow::Result<Option<Arc<Tls>>> {
    let tls = api.tls.as_ref().map(Tls::new).transpose();
    Ok(tls.map_err(|error| anyhow::anyhow!("failover.api: {error}"))?.map(Arc::new))
}

impl<'a> Prepared<'a> {
    /// Does everything that can fail.
    pub(super) fn new(settings: &'a FailoverSettings, host: &Host) -> anyhow::Result<Self> {
        let thread = Arc::new(SideThread::new("failover"));
        let host = Host { tasks: thread.clone(), ..host.clone() };
        let listeners = {
            let _within = thread.runtime().enter();
            bind("failover API", &settings.api.addresses)?
        };
        let databases = databases(settings, host.clone())?;
        let tls = certificates(&settings.api)?;
        let consul = settings.consul.as_ref().map(Consul::new).transpose()?;
        Ok(Self { settings, thread, host, databases, consul, listeners, tls })
    }

    /// Starts watching database servers, and serves orchestrator's API and the routes under `/v1`.
    pub(super) fn start(self, node: &Handle, metrics: &Registry) -> (Running, Api) {
        let Self { settings, thread, host, databases, consul, listeners, tls } = self;
        let control = settings.control.clone();
        let handler = quorate_failover_http::call_handler();
        let databases = Arc::new(databases);
        let failover = Failover::start(node.clone(), host.clone(), control, databases.clone(), handler, metrics);
        if let Some(consul) = consul {
            host.spawn(failover.clone().mirror(consul));
        }
        let rules = watch::Sender::new(settings.api.rules.clone());
        let gateway: Arc<dyn FailoverGateway> = Arc::new(Gateway::new(failover.clone(), rules.subscribe()));
        node.leader().set_gateway(Arc::downgrade(&gateway));
        for listener in listeners {
            if let Ok(address) = listener.local_addr() {
                info!(%address, "serving the failover API");
            }
            let tls = tls.as_ref().map(Tls::server_config);
            let rules = rules.subscribe();
            host.spawn(quorate_failover_http::serve(listener, tls, failover.clone(), rules));
        }
        (Running { thread, _gateway: gateway }, Api { databases, tls, rules })
    }
}

impl Running {
    /// Ends probes, hooks and the API. The next leader resumes a recovery that is under way.
    pub(super) fn stop(&self) {
        self.thread.stop();
    }
}
