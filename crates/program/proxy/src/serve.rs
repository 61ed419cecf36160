//! The life of a proxy: wait for a configuration and an identity, serve, follow changes, drain.

use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use quorate_api::client::Client;
use quorate_base::metrics::Registry;
use serde_json::Value;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::config::Config;
use crate::error::Error;
use crate::listeners::Listeners;
use crate::registration::Registration;
use crate::{agent, identity};

/// How long connections may go on after the signal to stop. Nomad kills a task after 5 s.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(4);
/// The pause after a failure to listen or to accept.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Where the configuration comes from.
#[derive(Debug)]
pub enum Source {
    /// The command line. An address that can't be listened on ends the proxy.
    Fixed(Box<Config>),
    /// The agent's service with this ID. Such an address is tried again, while the others are served.
    Agent(String),
}

/// Everything that a proxy starts with.
pub struct Proxy {
    pub client: Client,
    pub source: Source,
    /// What it registers once it listens.
    pub registration: Option<Registration>,
    /// Where it counts connections and bytes.
    pub metrics: Registry,
    /// Gets `config.telemetry` of each configuration from the agent, and returns warnings about it.
    pub set_telemetry: SetTelemetry,
}

type SetTelemetry = Box<dyn Fn(&Value) -> Vec<String> + Send + Sync>;
type Task<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

impl Proxy {
    /// Serves until `stop` completes.
    pub fn run(self, stop: Task<'_, ()>) -> Task<'_, Result<(), Error>> {
        Box::pin(async move {
            let Self { client, source, registration, metrics, set_telemetry } = self;
            let (sender, configs) = watch::channel(Config::default());
            let is_fixed = matches!(source, Source::Fixed(_));
            let mut watcher = JoinSet::new();
            match source {
                Source::Fixed(config) => drop(sender.send_replace(*config)),
                Source::Agent(id) => drop(watcher.spawn(follow_config(client.clone(), id, sender, set_telemetry))),
            }
            let (deregister, deregistered) = oneshot::channel();
            let registration = registration.map(|registration| (registration, deregistered));
            let listeners = Listeners::new(client.clone(), metrics);
            let mut server = Server { client, configs, is_fixed, listeners, registration, heartbeat: JoinSet::new() };
            let outcome = tokio::select! {
                outcome = server.serve() => outcome,
                () = stop => Ok(()),
            };
            drop(deregister);
            tokio::join!(server.heartbeat.join_next(), server.listeners.drain(DRAIN_TIMEOUT));
            outcome
        })
    }
}

async fn follow_config(client: Client, id: String, configs: watch::Sender<Config>, set_telemetry: SetTelemetry) {
    let changed = |service: &Value| {
        let (config, warnings) = Config::read(service)?;
        for warning in warnings.into_iter().chain(set_telemetry(&service["Proxy"]["Config"]["telemetry"])) {
            tracing::warn!("{warning}");
        }
        configs.send_replace(config);
        Ok(())
    };
    agent::follow(&client, &format!("/v1/agent/service/{id}"), &changed).await;
}

struct Server {
    client: Client,
    /// Until the first one has come, it names no service.
    configs: watch::Receiver<Config>,
    is_fixed: bool,
    listeners: Listeners,
    /// Becomes the `heartbeat` when the proxy is ready.
    registration: Option<(Registration, oneshot::Receiver<()>)>,
    heartbeat: JoinSet<()>,
}

impl Server {
    async fn serve(&mut self) -> Result<(), Error> {
        let has_service = |config: &Config| !config.service.is_empty();
        loop {
            let Ok(service) = self.configs.wait_for(has_service).await.map(|config| config.service.clone()) else {
                return Ok(());
            };
            self.serve_as(service).await?;
            self.listeners.close();
        }
    }

    /// Serves until the configuration names a different service. Nothing listens before there is a certificate, so a
    /// TCP check passes only when the proxy works.
    async fn serve_as(&mut self, service: String) -> Result<(), Error> {
        let (sender, mut identities) = watch::channel(None);
        let mut watcher = JoinSet::new();
        watcher.spawn(identity::follow(self.client.clone(), service.clone(), sender));
        let mut errors = Vec::new();
        let mut is_ready = false;
        loop {
            let config = self.configs.borrow_and_update().clone();
            let identity = identities.borrow_and_update().clone();
            if config.service != service {
                return Ok(());
            }
            if identity.is_some() {
                errors = self.configure(&config, &errors).await?;
                if !std::mem::replace(&mut is_ready, true) {
                    self.announce();
                }
            }
            let accept = async {
                let identity = identity?;
                Some(poll_fn(|context| self.listeners.poll_serve(context, &identity)).await)
            };
            tokio::select! {
                biased;
                Ok(()) = self.configs.changed() => {}
                Ok(()) = identities.changed() => {}
                () = sleep(RETRY_PAUSE), if !errors.is_empty() => {}
                Some(error) = accept => {
                    tracing::error!(%error, "Can't accept connections");
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    /// Returns the errors of the listeners that need another try, and logs those that are new.
    async fn configure(&mut self, config: &Config, logged: &[String]) -> Result<Vec<String>, Error> {
        let errors = self.listeners.configure(config).await;
        if self.is_fixed && !errors.is_empty() {
            return Err(Error::Other(errors.join("; ")));
        }
        for error in errors.iter().filter(|error| !logged.contains(error)) {
            tracing::error!("{error}; retrying every second");
        }
        Ok(errors)
    }

    fn announce(&mut self) {
        tracing::info!("Proxy loaded config and ready to serve");
        if let Some((registration, stop)) = self.registration.take() {
            self.heartbeat.spawn(registration.maintain(self.client.clone(), stop));
        }
    }
}
