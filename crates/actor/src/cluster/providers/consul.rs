//! The provider for Quorate and Consul: a service for discovery, and a key for the view.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_api::client::{AddressError, Client, Consistency, PutCondition, Query, Write};
use quorate_api::{CheckUpdate, HealthEntry, ServiceDefinition};

use super::announcements::{TIME_TO_LIVE, host_and_port, node_of};
use super::summary_key::SummaryKey;
use crate::cluster::membership::{Call, Member, Provider, ProviderError, Stored, SummaryStore, View};
use crate::lock;
use crate::remote::Remote;

/// The key of the service's metadata that has the member's id, as in Proto.Actor.
const META_ID: &str = "id";

/// The key that has a member's address as it advertises it. A service without this key is a foreign member.
const META_NODE: &str = "quorate-actor-node";

/// When the agent removes the service of a dead member. Consul allows no less.
const DEREGISTER_AFTER: Duration = Duration::from_secs(60);

/// How long the health query waits for a change, as in Proto.Actor.
const WAIT: Duration = Duration::from_secs(20);

const PASSING: &str = "passing";

/// Membership through a Quorate or Consul agent. This is the provider for production: a member that is cut off from the
/// majority of the servers stops its virtual actors before anybody else starts them.
///
/// Each member registers a service that is named after the cluster, as Proto.Actor does: with its kinds as tags and a
/// check that it refreshes every second. So Proto.Actor's members and ours see each other. The view is in the key
/// `quorate-actor/CLUSTER/view`. Don't delete it while members run.
///
/// With ACLs, the token needs `service:write` for the cluster's name, `node:read` for the members' nodes, and
/// `key:write` for that key.
///
/// For the web UI, each member of a cluster also keeps a summary in `quorate-actor/CLUSTER/members/ID`, unless you
/// [turn that off](Self::without_summary). This needs `key:write` there, and `session:write` for the agent's node.
/// A member without them works all the same.
///
/// ```
/// use quorate_actor::cluster::providers::Consul;
///
/// let provider = Consul::new("127.0.0.1:8500", "shop")?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Consul {
    client: Client,
    cluster: String,
    key: String,
    /// The id that the agent is thought to know.
    registered: Mutex<Option<String>>,
    /// The index of the last answer to the health query.
    index: AtomicU64,
    has_summary: bool,
}

impl Consul {
    /// A provider that asks the agent at this address, such as `127.0.0.1:8500`, about the cluster with this name.
    pub fn new(agent: &str, cluster: &str) -> Result<Self, AddressError> {
        Ok(Self::with_client(Client::new(agent.parse()?), cluster))
    }

    /// A provider that asks about the named cluster through a client of your own, for a token or TLS.
    pub fn with_client(client: Client, cluster: &str) -> Self {
        Self {
            client,
            cluster: cluster.to_owned(),
            key: format!("quorate-actor/{cluster}/view"),
            registered: Mutex::new(None),
            index: AtomicU64::new(0),
            has_summary: true,
        }
    }

    /// Publishes no summary of this member. That saves the servers a session, and up to one write per second.
    #[must_use]
    pub fn without_summary(self) -> Self {
        Self { has_summary: false, ..self }
    }

    fn service(&self, me: &Member) -> Result<ServiceDefinition, ProviderError> {
        let (host, port) = host_and_port(&me.node)?;
        let mut service = ServiceDefinition {
            id: me.id.clone(),
            name: self.cluster.clone(),
            tags: me.kinds.clone(),
            address: host.to_owned(),
            port: port.into(),
            meta: [(META_ID.to_owned(), me.id.clone()), (META_NODE.to_owned(), me.node.clone())].into(),
            ..ServiceDefinition::default()
        };
        let check = service.check.insert(Default::default());
        check.status = PASSING.to_owned();
        check.ttl.0 = TIME_TO_LIVE.as_nanos().try_into()?;
        check.deregister_critical_service_after.0 = DEREGISTER_AFTER.as_nanos().try_into()?;
        Ok(service)
    }
}

impl Provider for Consul {
    fn attach(&mut self, _: &Remote) -> Result<(), ProviderError> {
        if self.cluster.is_empty() {
            return Err("the cluster needs a name".into());
        }
        Ok(())
    }

    fn announce<'a>(&'a self, me: &'a Member) -> Call<'a, ()> {
        Box::pin(async move {
            if lock(&self.registered).as_ref() == Some(&me.id) {
                let update = CheckUpdate { status: PASSING.to_owned(), output: String::new() };
                match self.client.agent_check_update(&format!("service:{}", me.id), &update).await {
                    // The agent has forgotten the service. Older versions of Consul say so with 500.
                    Err(error) if matches!(error.status(), Some(404 | 500)) => {}
                    outcome => return Ok(outcome?),
                }
            }
            self.client.agent_service_register(&self.service(me)?).await?;
            *lock(&self.registered) = Some(me.id.clone());
            Ok(())
        })
    }

    fn withdraw<'a>(&'a self, me: &'a Member) -> Call<'a, ()> {
        Box::pin(async move {
            match self.client.agent_service_deregister(&me.id).await {
                Err(error) if error.status() == Some(404) => Ok(()),
                outcome => Ok(outcome?),
            }
        })
    }

    fn discover(&self) -> Call<'_, Vec<Member>> {
        Box::pin(async move {
            // After a failure, the next query doesn't wait.
            let index = self.index.swap(0, Ordering::Relaxed);
            let query = Query { index, wait: Some(WAIT), ..Query::default() };
            let answer = self.client.health_service(&self.cluster, &query).await?;
            self.index.store(answer.index, Ordering::Relaxed);
            Ok(answer.value.iter().filter_map(member_of).collect())
        })
    }

    fn read(&self) -> Call<'_, Stored> {
        Box::pin(async move {
            let query = Query { consistency: Consistency::Consistent, ..Query::default() };
            let Some(pair) = self.client.kv_get(&self.key, &query).await?.value else { return Ok(Stored::default()) };
            let mut view: View = quorate_json::from_slice(pair.value_bytes())
                .map_err(|error| format!("the key {} does not hold a view: {error}", self.key))?;
            // The written epoch is the higher one only if the servers have lost their log.
            view.epoch = view.epoch.max(pair.modify_index);
            Ok(Stored { version: pair.modify_index, view })
        })
    }

    fn swap(&self, version: u64, view: View) -> Call<'_, ()> {
        Box::pin(async move {
            let write = Write { condition: PutCondition::Cas(version), ..Write::default() };
            self.client.kv_put(&self.key, serde_json::to_vec(&view)?, &write).await?;
            Ok(())
        })
    }

    fn summary_store(&self) -> Option<Box<dyn SummaryStore>> {
        self.has_summary.then(|| Box::new(SummaryKey::new(self.client.clone(), &self.cluster)) as _)
    }
}

/// The member that an instance of the service stands for, if all its checks pass.
fn member_of(HealthEntry { node, service, checks }: &HealthEntry<'_>) -> Option<Member> {
    if checks.is_empty() || checks.iter().any(|check| check.status != PASSING) {
        return None;
    }
    let meta = |key: &str| service.meta.as_ref().and_then(|meta| meta.get(key)).cloned();
    let host = if service.address.is_empty() { &node.address } else { &service.address };
    Some(Member {
        id: meta(META_ID).unwrap_or_else(|| service.id.to_string()),
        node: meta(META_NODE).unwrap_or_else(|| format!("protoactor://{}", node_of(host, service.port))),
        kinds: service.tags.as_deref().unwrap_or_default().to_vec(),
        is_leaving: false,
        is_foreign: meta(META_NODE).is_none(),
    })
}
