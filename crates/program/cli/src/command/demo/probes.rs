//! Observes the demo's cluster from outside, by HTTP and DNS.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context as _;
use quorate_api::client::{AddressError, Client, Consistency, Query, Write};
use quorate_api::federation::Federation;
use tokio::time::{Instant, sleep, timeout};

use super::dns;
use super::facts::Fact;
use super::layout::{ALL, EAST, PAYMENTS, Process, UI_AGENT, WEST, agent_of, other, servers};
use super::ports::{Port, Ports};

/// The pause between two attempts, and so the precision of the measured times.
pub(super) const POLL_PAUSE: Duration = Duration::from_millis(20);

/// Covers the 7 s for which an agent holds a request during an election.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(8);

/// When the demo stops waiting. Nothing takes this long, even on a busy machine.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// The key to which test writes go. Its flags count them.
const PROBE_KEY: &str = "demo/probe";

pub(super) struct Probes<'a> {
    ports: &'a Ports,
    clients: BTreeMap<Process, Client>,
    writes: Cell<u64>,
}

impl<'a> Probes<'a> {
    pub(super) fn new(ports: &'a Ports) -> Result<Self, AddressError> {
        let client = |process| Ok((process, Client::new(ports.address(process, Port::Http).to_string().parse()?)));
        Ok(Self { ports, clients: ALL.into_iter().map(client).collect::<Result<_, _>>()?, writes: Cell::new(0) })
    }

    pub(super) fn client(&self, datacenter: &str) -> &Client {
        &self.clients[&agent_of(datacenter)]
    }

    /// Waits until all servers vote, and the UI's agent is in the catalog. Only servers are asked: the UI's port is not
    /// reserved, so it is known to be ours only once its agent has started.
    pub(super) async fn until_formed(&self) -> anyhow::Result<()> {
        for server in &servers(EAST) | &servers(WEST) {
            let client = &self.clients[&server];
            let datacenter = server.datacenter;
            let has_joined = async || {
                let checks = client.health_node(agent_of(datacenter).name, &stale()).await?.value;
                let is_listed = checks.iter().any(|check| check.check_id == "serfHealth" && check.status == "passing");
                let members = client.raft_configuration(&stale()).await?.servers;
                Ok(is_listed && members.iter().filter(|it| it.voter).count() == servers(datacenter).len())
            };
            repeat(has_joined).await.with_context(|| format!("{datacenter} did not form a cluster"))?;
        }
        Ok(())
    }

    pub(super) async fn until(&self, fact: Fact) -> anyhow::Result<()> {
        let writes_before = self.writes.get();
        repeat(async || self.holds(fact, writes_before).await)
            .await
            .with_context(|| format!("could not confirm that {fact}"))
    }

    async fn holds(&self, fact: Fact, writes_before: u64) -> anyhow::Result<bool> {
        match fact {
            Fact::Writes(datacenter) => self.write(datacenter).await,
            Fact::CaughtUp(server) => {
                self.write(server.datacenter).await?;
                let stored = self.clients[&server].kv_get(PROBE_KEY, &stale()).await?.value;
                Ok(stored.is_some_and(|pair| pair.flags > writes_before))
            }
            Fact::InDns { instance, service, is_listed } => {
                let name = format!("{service}.service.{}.consul", instance.datacenter);
                Ok(self.resolve(agent_of(instance.datacenter), &name).await?.contains(&instance) == is_listed)
            }
            Fact::Link { from, is_up: true } => {
                self.client(from).in_datacenter(other(from)).kv_get(PROBE_KEY, &Query::default()).await?;
                Ok(true)
            }
            Fact::Link { from, is_up: false } => {
                let answer = self.client(from).raw_get("/v1/operator/datacenters", &[], &Query::default()).await?;
                let federation: Federation = quorate_json::from_slice(&answer.success()?)?;
                Ok(federation.datacenters.iter().any(|it| it.name == other(from) && it.link == "down"))
            }
            Fact::Query(found) => {
                Ok(self.resolve(UI_AGENT, &format!("{PAYMENTS}.query.consul")).await? == found.as_slice())
            }
        }
    }

    async fn write(&self, datacenter: &str) -> anyhow::Result<bool> {
        self.writes.set(self.writes.get() + 1);
        let write = Write { flags: self.writes.get(), ..Write::default() };
        Ok(self.client(datacenter).kv_put(PROBE_KEY, "The demo writes this key to time a recovery.", &write).await?)
    }

    async fn resolve(&self, agent: Process, name: &str) -> anyhow::Result<Vec<Process>> {
        let ports = dns::ports_of(name, self.ports.address(agent, Port::Dns)).await?;
        Ok(ALL.into_iter().filter(|it| ports.contains(&self.ports.number(*it, Port::Http))).collect())
    }

    /// The leader of a datacenter. It waits for an election that is under way.
    pub(super) async fn leader(&self, datacenter: &str) -> Option<Process> {
        let answer = timeout(ATTEMPT_TIMEOUT, self.client(datacenter).raft_configuration(&Query::default())).await;
        let leader = answer.ok()?.ok()?.servers.into_iter().find(|server| server.leader)?;
        ALL.into_iter().find(|it| it.name == leader.node)
    }
}

/// A read of the server's own state.
fn stale() -> Query {
    Query { consistency: Consistency::Stale, ..Query::default() }
}

/// Repeats an attempt until it returns true. When the time is up, the error is that of the last one.
pub(super) async fn repeat(attempt: impl AsyncFn() -> anyhow::Result<bool>) -> anyhow::Result<()> {
    let started = Instant::now();
    loop {
        let outcome = timeout(ATTEMPT_TIMEOUT, attempt()).await;
        if matches!(outcome, Ok(Ok(true))) || started.elapsed() >= WAIT_MAX {
            anyhow::ensure!(outcome.context("no answer")??, "gave up after {WAIT_MAX:?}");
            return Ok(());
        }
        sleep(POLL_PAUSE).await;
    }
}
