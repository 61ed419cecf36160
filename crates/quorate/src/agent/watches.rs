//! Runs the watches of the configuration.
//!
//! A watch is a task that queries the agent's own HTTP listener, with the same client and plan as the `watch` command,
//! so that only the routes know what a query means, its limits and its JSON. A change is handled before the next query:
//! runs of one watch never overlap, and any changes during a run trigger one more run.
//!
//! **Invariants**
//! - A watch that a reload did not change keeps its state, and its handler does not run because of the reload.
//! - A handler ends with everything it started when its watch is removed, or when the agent stops or is killed. The new
//!   watches of a reload start only when the removed ones have ended.

mod handling;

use std::sync::Arc;

use quorate_agent::run::Guard;
use quorate_api::client::{Address, Client, ClientSettings, Consistency, Query, TlsError, TlsSettings};
use quorate_base::Host;
use tokio::sync::{oneshot, watch};
use tracing::{error, info, warn};

use self::handling::Runner;
use quorate_config::Settings;
use quorate_config::watches::Watch;
use quorate_scripts::watch::Plan;

/// The watches that run.
pub(super) struct Watches {
    host: Host,
    listener: Option<Listener>,
    runner: Arc<Runner>,
    running: Vec<Running>,
    /// Those that are ending: each resolves when it has ended.
    ending: Vec<oneshot::Receiver<()>>,
}

struct Running {
    watch: Watch,
    /// Its task ends when this is dropped.
    stop: watch::Sender<()>,
    ended: oneshot::Receiver<()>,
}

impl Watches {
    /// Starts with no watches. The guard kills their scripts if the agent is killed.
    pub(super) fn new(host: &Host, guard: Option<Arc<Guard>>) -> Self {
        let runner = Arc::new(Runner::new(guard));
        Self { host: host.clone(), listener: None, runner, running: Vec::new(), ending: Vec::new() }
    }

    /// Runs these watches and no others. New ones connect to the agent's listener as configured in these settings.
    pub(super) fn replace(&mut self, watches: Vec<Watch>, settings: &Settings) {
        self.listener = Listener::of(settings);
        let mut before = std::mem::take(&mut self.running);
        let mut fresh = Vec::new();
        for watch in watches {
            match before.iter().position(|running| running.watch == watch) {
                Some(position) => self.running.push(before.swap_remove(position)),
                None => fresh.push(watch),
            }
        }
        let gone = self.end(before);
        for watch in fresh {
            self.start(watch, gone.clone());
        }
    }

    /// Stops all watches, and waits for their handler processes to exit.
    pub(super) async fn stop(&mut self) {
        let running = std::mem::take(&mut self.running);
        let mut gone = self.end(running);
        // An error means that the sender was dropped, which is what we are waiting for.
        let _ = gone.changed().await;
    }

    /// Stops watches. The returned channel closes once they, and any that were already stopping, have ended.
    fn end(&mut self, watches: Vec<Running>) -> watch::Receiver<()> {
        for Running { stop, ended, watch } in watches {
            info!(watch = watch.name, "watch removed");
            drop(stop);
            self.ending.push(ended);
        }
        let (all_ended, gone) = watch::channel(());
        let ending = std::mem::take(&mut self.ending);
        let (ended, last) = oneshot::channel::<()>();
        self.ending.push(last);
        self.host.spawn(async move {
            for one in ending {
                let _ = one.await;
            }
            drop((all_ended, ended));
        });
        gone
    }

    fn start(&mut self, watch: Watch, mut after: watch::Receiver<()>) {
        let client = match self.listener.as_ref().map(|listener| listener.client(&watch)) {
            Some(Ok(client)) => client,
            Some(Err(error)) => return error!(watch = watch.name, %error, "a watch can't connect to this agent"),
            None => return warn!(watch = watch.name, "a watch does not run, because this agent does not serve HTTP"),
        };
        let (stop, mut stopped) = watch::channel(());
        let (ends, ended) = oneshot::channel::<()>();
        let consistency = if watch.is_stale { Consistency::Stale } else { Consistency::Default };
        let query = Query { consistency, ..Query::default() };
        let mut plan = Plan::new(client, watch.question.clone(), query);
        let handler = watch.handler.clone();
        let name = watch.name.clone();
        let runner = self.runner.clone();
        self.host.spawn(async move {
            let _ends = ends;
            let _ = after.changed().await;
            loop {
                let failed = |problem: &str, wait| {
                    warn!(watch = name, problem, ?wait, "a watch query failed and will be retried");
                };
                let news = tokio::select! {
                    _ = stopped.changed() => return,
                    news = plan.news(failed) => news,
                };
                runner.run(&handler, &name, news, &mut stopped).await;
            }
        });
        self.running.push(Running { watch, stop, ended });
    }
}

/// Where the agent itself is asked.
struct Listener {
    address: Address,
    tls: TlsSettings,
}

impl Listener {
    /// The first of HTTP, Unix sockets and HTTPS that is served.
    fn of(settings: &Settings) -> Option<Self> {
        let http = &settings.http;
        let local = |scheme: &str, address: &std::net::SocketAddr| {
            let mut address = *address;
            match address.ip() {
                ip if !ip.is_unspecified() => {}
                std::net::IpAddr::V4(_) => address.set_ip(std::net::Ipv4Addr::LOCALHOST.into()),
                std::net::IpAddr::V6(_) => address.set_ip(std::net::Ipv6Addr::LOCALHOST.into()),
            }
            format!("{scheme}://{address}")
        };
        let in_the_clear = settings.addresses.http.iter().map(|address| local("http", address));
        let sockets = http.sockets.iter().map(|path| format!("unix://{}", path.display()));
        let secure = http.https.iter().map(|address| local("https", address));
        let address = in_the_clear.chain(sockets).chain(secure).find_map(|address| address.parse().ok())?;
        // The agent connects to itself, so the names in the certificate don't matter. If a client certificate is
        // required, it presents the same one.
        let files = http.tls.as_ref();
        let tls = TlsSettings {
            is_unverified: true,
            certificate_file: files.map(|files| files.certificate_file.clone()),
            key_file: files.map(|files| files.key_file.clone()),
            ..TlsSettings::default()
        };
        Some(Self { address, tls })
    }

    fn client(&self, watch: &Watch) -> Result<Client, TlsError> {
        let settings = ClientSettings {
            token: watch.token.clone(),
            datacenter: watch.datacenter.clone(),
            ..ClientSettings::default()
        };
        Client::with_tls(self.address.clone(), settings, &self.tls)
    }
}
