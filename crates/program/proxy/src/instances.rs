//! Finds the healthy instances of an upstream.
//!
//! They are looked up on demand and cached briefly. A watch for each upstream of each proxy would soon use up the
//! connections that an agent allows its host, and prepared queries can't be watched at all.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::client::{Client, Consistency, Query};
use quorate_base::host::{RealSpawn, Spawn as _};
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::agent::{self, list, text};
use crate::config::{Destination, Endpoint, Upstream};
use crate::error::{Error, within};

/// How long an answer is used, and so how late a change of health takes effect.
const CACHE_LIFE: Duration = Duration::from_secs(1);
/// How long a lookup may hold up connections when instances are already known: a round trip to a distant datacenter.
const REFRESH_WAIT: Duration = Duration::from_millis(300);
const NONE_FOUND: &str = "no healthy instances found";

/// Where to connect, and who must answer there.
#[derive(PartialEq, Eq, Hash)]
pub(crate) struct Instance {
    pub(crate) endpoint: Endpoint,
    pub(crate) service: String,
    pub(crate) datacenter: String,
}

pub(crate) struct Resolver {
    client: Client,
    destination: Destination,
    timeout: Duration,
    cache: watch::Sender<Cache>,
}

/// Connections share one lookup at a time.
struct Cache {
    /// The outcome of the last lookup: at least one instance, or why there is none.
    found: Result<Arc<[Instance]>, String>,
    ended_at: Instant,
    running_since: Option<Instant>,
}

impl Resolver {
    pub(crate) fn new(client: &Client, upstream: &Upstream) -> Arc<Self> {
        let client =
            if upstream.datacenter.is_empty() { client.clone() } else { client.in_datacenter(&upstream.datacenter) };
        let cache = watch::Sender::new(Cache {
            found: Err(NONE_FOUND.to_owned()),
            ended_at: Instant::now(),
            running_since: None,
        });
        Arc::new(Self { client, destination: upstream.destination.clone(), timeout: upstream.connect_timeout, cache })
    }

    /// The cached instances, if they are recent or the agent is slow.
    pub(crate) async fn cached(self: &Arc<Self>) -> Result<Arc<[Instance]>, Error> {
        let Ok(known) = self.found() else { return self.since(Instant::now()).await };
        if self.cache.borrow().ended_at.elapsed() < CACHE_LIFE {
            return Ok(known);
        }
        let started = self.start_lookup();
        timeout_at(started + REFRESH_WAIT.min(self.timeout / 2), self.since(started)).await.unwrap_or(Ok(known))
    }

    /// The instances from a lookup that ended after `moment`.
    pub(crate) async fn since(self: &Arc<Self>, moment: Instant) -> Result<Arc<[Instance]>, Error> {
        if self.cache.borrow().ended_at <= moment {
            self.start_lookup();
            // It can't fail while we have the sender.
            let _ = self.cache.subscribe().changed().await;
        }
        self.found()
    }

    fn found(&self) -> Result<Arc<[Instance]>, Error> {
        self.cache.borrow().found.clone().map_err(Error::Other)
    }

    /// Starts a lookup unless one is running, and returns since when it has been.
    fn start_lookup(self: &Arc<Self>) -> Instant {
        if let Some(started) = self.cache.borrow().running_since {
            return started;
        }
        let now = Instant::now();
        self.cache.send_modify(|cache| cache.running_since = Some(now));
        RealSpawn.spawn(Box::pin(self.clone().refresh()));
        now
    }

    async fn refresh(self: Arc<Self>) {
        let found = match (within(self.timeout, self.look_up()).await, self.found()) {
            (Ok(instances), _) if instances.is_empty() => Err(NONE_FOUND.to_owned()),
            (Ok(instances), _) => Ok(instances),
            (Err(Error::Agent(error)), _) if matches!(error.status(), Some(403 | 404)) => Err(error.to_string()),
            (Err(error), Ok(known)) => {
                tracing::debug!(upstream = self.destination.name(), %error, "Using the last known instances");
                Ok(known)
            }
            (Err(error), Err(_)) => Err(format!("can't look up instances: {error}")),
        };
        self.cache.send_replace(Cache { found, ended_at: Instant::now(), running_since: None });
    }

    async fn look_up(&self) -> Result<Arc<[Instance]>, Error> {
        let (path, switch) = match &self.destination {
            Destination::Service(name) => (format!("/v1/health/connect/{name}"), "passing"),
            Destination::Query(name) => (format!("/v1/query/{name}/execute"), "connect"),
        };
        let query = Query { consistency: Consistency::Stale, ..Query::default() };
        let answer = agent::json(self.client.raw_get(&path, &[(switch, "true")], &query).await?)?;
        // The name is the one that was asked for: an instance has no say in who it must be.
        let (service, entries) = match &self.destination {
            Destination::Service(name) => (name.as_str(), &answer),
            Destination::Query(_) => (text(&answer["Service"]), &answer["Nodes"]),
        };
        Ok(list(entries).iter().filter_map(|entry| instance(service, entry)).collect())
    }
}

/// `None` for gateways, and for instances without an address or a port.
fn instance(name: &str, entry: &Value) -> Option<Instance> {
    let node = &entry["Node"];
    let service = &entry["Service"];
    let host = [service, node].into_iter().map(|part| text(&part["Address"])).find(|host| !host.is_empty())?;
    let port = u16::try_from(service["Port"].as_u64()?).ok().filter(|port| *port != 0)?;
    (service["Kind"] == "connect-proxy" || service["Connect"]["Native"] == true).then(|| Instance {
        endpoint: Endpoint::Tcp(host.to_owned(), port),
        service: name.to_owned(),
        datacenter: text(&node["Datacenter"]).to_owned(),
    })
}
