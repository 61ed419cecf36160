//! Finds the healthy instances of an upstream.
//!
//! They are looked up on demand and cached briefly. A watch for each upstream of each proxy would soon use up the
//! connections that an agent allows its host, and prepared queries can't be watched at all.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::client::{Client, Consistency, Query};
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::agent::{self, list, text};
use crate::config::{Destination, Endpoint, Upstream};
use crate::error::{Error, within};

/// How long an answer is used, and so how late a change of health takes effect.
const CACHE_LIFE: Duration = Duration::from_secs(1);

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
    /// Locked during a lookup, so that connections share it.
    last: Mutex<Option<Lookup>>,
}

struct Lookup {
    ended_at: Instant,
    found: Result<Arc<[Instance]>, String>,
}

impl Resolver {
    pub(crate) fn new(client: &Client, upstream: &Upstream) -> Self {
        let client =
            if upstream.datacenter.is_empty() { client.clone() } else { client.in_datacenter(&upstream.datacenter) };
        // If the agent hangs, the other half is left for the instances that are already known.
        Self {
            client,
            destination: upstream.destination.clone(),
            timeout: upstream.connect_timeout / 2,
            last: Mutex::default(),
        }
    }

    /// At least one instance, from the cache if possible.
    pub(crate) async fn cached(&self) -> Result<Arc<[Instance]>, Error> {
        self.resolve(Instant::now(), CACHE_LIFE).await
    }

    /// At least one instance, from a lookup that ended after `moment`.
    pub(crate) async fn since(&self, moment: Instant) -> Result<Arc<[Instance]>, Error> {
        self.resolve(moment, Duration::ZERO).await
    }

    async fn resolve(&self, moment: Instant, age_max: Duration) -> Result<Arc<[Instance]>, Error> {
        let mut last = self.last.lock().await;
        if let Some(Lookup { ended_at, found }) = &*last
            && (*ended_at > moment || (found.is_ok() && *ended_at + age_max > moment))
        {
            return found.clone().map_err(Error::Other);
        }
        let known = last.as_ref().and_then(|last| last.found.clone().ok());
        let found = match (within(self.timeout, self.look_up()).await, known) {
            (Ok(instances), _) if instances.is_empty() => Err("no healthy instances found".to_owned()),
            (Ok(instances), _) => Ok(instances),
            (Err(Error::Agent(error)), _) if matches!(error.status(), Some(403 | 404)) => Err(error.to_string()),
            (Err(error), Some(known)) => {
                tracing::debug!(upstream = self.destination.name(), %error, "Using the last known instances");
                Ok(known)
            }
            (Err(error), None) => Err(format!("can't look up instances: {error}")),
        };
        *last = Some(Lookup { ended_at: Instant::now(), found: found.clone() });
        found.map_err(Error::Other)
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
    let (node, service) = (&entry["Node"], &entry["Service"]);
    let host = [service, node].into_iter().map(|part| text(&part["Address"])).find(|host| !host.is_empty())?;
    let port = u16::try_from(service["Port"].as_u64()?).ok().filter(|port| *port != 0)?;
    (service["Kind"] == "connect-proxy" || service["Connect"]["Native"] == true).then(|| Instance {
        endpoint: Endpoint::Tcp(host.to_owned(), port),
        service: name.to_owned(),
        datacenter: text(&node["Datacenter"]).to_owned(),
    })
}
