//! Lets a node ask clouds for members. A node retries within milliseconds, and a cloud throttles the whole account, so
//! each outcome is reused for a while.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::{Backoff, Host};
use quorate_cloud::Environment;
use quorate_cloud::join::{Machine, Query};
use quorate_node::{Discovery, LookupError};
use quorate_protocol::BoxFuture;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// How long the first outcome is reused. Each next one lasts twice as long, up to the retry interval.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// How many machines are tried, chosen at random. A tag may match thousands, and one member is enough.
const MACHINES_MAX: usize = 32;

/// The port at which machines are contacted.
#[derive(Clone, Copy)]
pub(super) enum Port {
    /// Unless the cloud names one.
    Default(u16),
    Always(u16),
}

struct Cloud {
    query: Query,
    port: Port,
    /// Locked during a lookup, so that callers share it.
    cache: Mutex<Cache>,
}

struct Cache {
    outcome: Result<Vec<SocketAddr>, String>,
    expires: Instant,
    backoff: Backoff,
}

pub(super) fn discovery(queries: &[Query], port: Port, retry_interval: Duration) -> Vec<Arc<dyn Discovery>> {
    let cloud = |query: &Query| -> Arc<dyn Discovery> {
        let cache = Mutex::new(Cache {
            outcome: Ok(Vec::new()),
            expires: Instant::now(),
            backoff: Backoff::new(PAUSE_MIN, retry_interval),
        });
        Arc::new(Cloud { query: query.clone(), port, cache })
    };
    queries.iter().map(cloud).collect()
}

impl Discovery for Cloud {
    fn name(&self) -> String {
        self.query.to_string()
    }

    fn addresses(&self) -> BoxFuture<'_, Result<Vec<SocketAddr>, LookupError>> {
        Box::pin(async move {
            let mut cache = self.cache.lock().await;
            if Instant::now() >= cache.expires {
                self.refresh(&mut cache).await;
            }
            cache.outcome.clone().map_err(LookupError::Discovery)
        })
    }
}

impl Cloud {
    async fn refresh(&self, cache: &mut Cache) {
        let found = self.query.machines(&Environment::of_process()).await;
        let retry_after = found.as_ref().err().and_then(|error| error.retry_after).unwrap_or_default();
        let outcome = found.map(|machines| self.choose(machines)).map_err(|error| error.to_string());
        if let Ok(addresses) = &outcome
            && outcome != cache.outcome
        {
            let addresses = Vec::from_iter(addresses.iter().map(SocketAddr::to_string)).join(" ");
            tracing::info!(entry = self.name(), addresses, "discovered machines");
        }
        cache.expires = Instant::now() + cache.backoff.fail().max(retry_after);
        cache.outcome = outcome;
    }

    fn choose(&self, mut machines: Vec<Machine>) -> Vec<SocketAddr> {
        let random = Host::real().random;
        while machines.len() > MACHINES_MAX {
            machines.swap_remove(random.below(machines.len() as u64) as usize);
        }
        let address = |machine: Machine| match self.port {
            Port::Default(port) => SocketAddr::new(machine.ip, machine.port.unwrap_or(port)),
            Port::Always(port) => SocketAddr::new(machine.ip, port),
        };
        machines.into_iter().map(address).collect()
    }
}
