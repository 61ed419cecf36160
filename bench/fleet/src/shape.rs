//! The catalog, and who follows which part of it. Nodes, services and instances are numbered from 0.

use std::net::Ipv4Addr;
use std::ops::Range;

use anyhow::{Result, ensure};
use quorate_protocol::{HealthQuery, Instance, NodeId, Query};
use quorate_state::{CatalogVerb, Check, CheckStatus, Node, Operation, Registration, Service, TxnOperation};

/// The address of the first agent. The others follow it.
const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 64, 0, 1);
/// Keeps all addresses on the loopback network.
const AGENTS_MAX: usize = 1_000_000;

#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct Shape {
    /// Client agents, each with a node in the catalog.
    #[arg(long, default_value_t = 10_000)]
    pub(crate) agents: usize,
    /// Instances, spread evenly over the nodes and the services.
    #[arg(long, default_value_t = 172_000)]
    pub(crate) instances: usize,
    /// Services in the catalog.
    #[arg(long, default_value_t = 2_000)]
    pub(crate) services: usize,
    /// How many services each agent follows.
    #[arg(long, default_value_t = 10)]
    pub(crate) subscriptions: usize,
    /// How many agents each change must reach.
    #[arg(long, default_value_t = 50)]
    pub(crate) fan_out: usize,
    /// How many of the agents hold a session.
    #[arg(long, default_value_t = 1_000)]
    pub(crate) sessions: usize,
}

impl Shape {
    pub(crate) fn validate(self) -> Result<()> {
        ensure!(self.agents <= AGENTS_MAX, "--agents must be at most {AGENTS_MAX}");
        ensure!(self.sessions <= self.agents, "--sessions must be at most --agents");
        ensure!((1..=self.agents).contains(&self.fan_out), "--fan-out must be between 1 and --agents");
        ensure!(self.subscriptions > 0, "--subscriptions must be at least 1");
        let total = self.agents * self.subscriptions;
        ensure!(total.is_multiple_of(self.fan_out), "--fan-out must divide the {total} subscriptions");
        let followed = self.followed();
        ensure!(
            (followed..=self.instances).contains(&self.services),
            "--services must be between {followed} and --instances"
        );
        Ok(())
    }

    /// How many services have subscribers. They are the first ones, and only they change.
    pub(crate) fn followed(self) -> usize {
        self.agents * self.subscriptions / self.fan_out
    }

    pub(crate) fn followed_by(self, agent: usize) -> impl Iterator<Item = usize> {
        (0..self.subscriptions).map(move |offset| (agent * self.subscriptions + offset) % self.followed())
    }

    pub(crate) fn instances_of(self, service: usize) -> impl Iterator<Item = usize> {
        (service..self.instances).step_by(self.services)
    }

    /// The position of an instance in [`Self::instances_of`], if it is there.
    pub(crate) fn position(self, service: usize, instance: usize) -> Option<usize> {
        (instance < self.instances && instance % self.services == service).then_some(instance / self.services)
    }

    pub(crate) fn agent_of(self, instance: usize) -> usize {
        instance * self.agents / self.instances
    }

    fn instances_on(self, agent: usize) -> Range<usize> {
        let first = |agent: usize| (agent * self.instances).div_ceil(self.agents);
        first(agent)..first(agent + 1)
    }

    /// The steps that register an agent's node and everything on it.
    pub(crate) fn steps(self, agent: usize) -> Vec<TxnOperation> {
        // Stands in for `serfHealth`. The leader would remove a node that has that check and doesn't gossip.
        let alive = Check {
            node: node_name(agent),
            id: "alive".to_owned(),
            name: "Agent health".to_owned(),
            status: CheckStatus::Passing,
            output: "Agent alive and reachable".to_owned(),
            ..Check::default()
        };
        let mut steps = vec![
            TxnOperation::Node(CatalogVerb::Set, Box::new(node(agent))),
            TxnOperation::Check(CatalogVerb::Set, Box::new(alive)),
        ];
        for instance in self.instances_on(agent) {
            let service = Service {
                node: node_name(agent),
                id: instance_id(instance),
                name: service_name(instance % self.services),
                tags: vec!["production".to_owned(), "http".to_owned()].into(),
                port: 8080,
                ..Service::default()
            };
            steps.push(TxnOperation::Service(CatalogVerb::Set, Box::new(service)));
            steps.push(TxnOperation::Check(CatalogVerb::Set, Box::new(self.check(instance, 0))));
        }
        steps
    }

    /// The write that brings an instance to a version.
    pub(crate) fn change(self, instance: usize, version: u32) -> Operation {
        Operation::Register(Box::new(Registration {
            node: node(self.agent_of(instance)),
            skip_node_update: true,
            service: None,
            checks: vec![self.check(instance, version)],
        }))
    }

    fn check(self, instance: usize, version: u32) -> Check {
        Check {
            node: node_name(self.agent_of(instance)),
            id: format!("service:{}", instance_id(instance)),
            name: "Service health".to_owned(),
            status: if version.is_multiple_of(2) { CheckStatus::Passing } else { CheckStatus::Critical },
            output: version.to_string(),
            service_id: instance_id(instance),
            ..Check::default()
        }
    }
}

/// The number of the instance in a row, and how often it has changed.
pub(crate) fn identify(row: &Instance) -> Option<(usize, u32)> {
    Some((row.service.id.strip_prefix("instance-")?.parse().ok()?, row.checks.last()?.output.parse().ok()?))
}

pub(crate) fn health(service: usize) -> Query {
    Query::Health(Box::new(HealthQuery { service: service_name(service).into(), ..HealthQuery::default() }))
}

pub(crate) fn address(agent: usize) -> Ipv4Addr {
    Ipv4Addr::from_bits(FIRST_ADDRESS.to_bits() + agent as u32)
}

pub(crate) fn node_id(agent: usize) -> NodeId {
    NodeId::from_u64_pair(1, agent as u64)
}

pub(crate) fn node_name(agent: usize) -> String {
    format!("host-{agent}")
}

fn node(agent: usize) -> Node {
    Node {
        id: node_id(agent).to_string(),
        name: node_name(agent),
        address: address(agent).to_string(),
        ..Node::default()
    }
}

fn service_name(service: usize) -> String {
    format!("service-{service}")
}

fn instance_id(instance: usize) -> String {
    format!("instance-{instance}")
}
