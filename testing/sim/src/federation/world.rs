//! The machines of three datacenters, and what happens to them.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use quorate_base::Host;
use quorate_fakes::MemoryNetwork;
use quorate_gossip::{pool, swim};
use quorate_node::{
    AclConfig, AgentToken, ClusterConfig, Config, DownPolicy, Handle, Joining, WanConfig, start_cluster,
};
use quorate_protocol::DefaultPolicy;
use quorate_state::FORMAT_NEWEST;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::host::Life;
use crate::machine::{Machine, Running};
use crate::run::{Plan, Violation};
use crate::settings;

/// The first is the primary at the start. It is not the first by name.
pub(super) const NAMES: [&str; 3] = ["north", "east", "west"];

pub(super) fn violation(property: &str, what: impl ToString) -> Violation {
    Violation { property: property.to_owned(), what: what.to_string() }
}

pub(super) struct World {
    seed: u64,
    started: Instant,
    network: MemoryNetwork,
    /// Each with the number of its datacenter.
    machines: Vec<(usize, Machine)>,
    copies_tokens: [bool; 3],
    is_dependent: bool,
    /// The datacenter whose machines never crash. Whatever goes wrong there comes from the WAN.
    pub(super) calm: usize,
}

impl World {
    pub(super) async fn start(
        plan: &Plan,
        random: &mut Rng,
        copies_tokens: [bool; 3],
        is_dependent: bool,
    ) -> Result<Self, Violation> {
        let seed = plan.seed;
        let network = MemoryNetwork::new(plan.seed);
        let places = (0..NAMES.len()).chain(std::iter::repeat_n(random.usize(..NAMES.len()), plan.servers - 1));
        let machine = |position| Machine { format_newest: FORMAT_NEWEST, ..Machine::new(seed, position, true) };
        let machines: Vec<_> =
            places.enumerate().map(|(position, datacenter)| (datacenter, machine(position))).collect();
        let calm = random.usize(..NAMES.len());
        let mut world = Self { seed, started: Instant::now(), network, machines, copies_tokens, is_dependent, calm };
        for (from, to) in [(0, 1), (1, 0), (0, 2), (2, 0), (1, 2), (2, 1)] {
            let delay = Duration::from_millis(random.u64(15..=40));
            world.between(from, to, |network, from, to| network.set_distance(from, to, delay));
        }
        world.repair().await?;
        Ok(world)
    }

    pub(super) fn machines_in(&self, datacenter: usize) -> impl Iterator<Item = &Machine> {
        self.machines.iter().filter(move |(own, _)| *own == datacenter).map(|(_, machine)| machine)
    }

    /// One of the running nodes of a datacenter.
    pub(super) fn node_in(&self, datacenter: usize, random: &mut Rng) -> Option<(Handle, Host)> {
        let running: Vec<_> = self.machines_in(datacenter).filter_map(|machine| machine.running.as_ref()).collect();
        random.choice(running).map(|it| (it.node.clone(), it.life.host.clone()))
    }

    fn between(&self, from: usize, to: usize, change: impl Fn(&MemoryNetwork, IpAddr, IpAddr)) {
        for one in self.machines_in(from) {
            self.machines_in(to).for_each(|other| change(&self.network, one.address, other.address));
        }
    }

    /// Now and then, causes or repairs a fault.
    pub(super) async fn disturb(&mut self, random: &mut Rng) -> Result<(), Violation> {
        let one = random.usize(..NAMES.len());
        let position = random.usize(..self.machines.len());
        let (datacenter, machine) = &mut self.machines[position];
        match random.u32(..300) {
            0..2 => self.between(one, (one + 1) % 3, MemoryNetwork::cut),
            2..4 => (1..3).for_each(|step| {
                self.between(one, (one + step) % 3, MemoryNetwork::cut);
                self.between((one + step) % 3, one, MemoryNetwork::cut);
            }),
            4..9 => self.network.mend(),
            9..12 if *datacenter != self.calm => {
                if let Some(running) = machine.running.take() {
                    running.life.end();
                    machine.disk.crash();
                }
            }
            12 if *datacenter != self.calm => {
                machine.life().iter().for_each(|life| life.freeze(Duration::from_secs(2)))
            }
            20..60 => self.boot(position).await?,
            _ => {}
        }
        Ok(())
    }

    pub(super) async fn repair(&mut self) -> Result<(), Violation> {
        self.network.mend();
        for position in 0..self.machines.len() {
            self.boot(position).await?;
        }
        Ok(())
    }

    /// Starts a machine, unless it is running.
    async fn boot(&mut self, position: usize) -> Result<(), Violation> {
        let (datacenter, machine) = &self.machines[position];
        if machine.running.is_some() {
            return Ok(());
        }
        let seed = self.seed.wrapping_mul(31) ^ (position as u64) << 32 ^ machine.starts;
        let life = Life::new(seed, &machine.disk, &self.network, machine.address, self.started);
        let (config, others) = self.settings(*datacenter, machine, &life);
        let host = life.host.clone();
        let (sender, receiver) = oneshot::channel();
        life.host.spawn(async move { drop(sender.send(start_cluster(config, others, Vec::new(), &host).await)) });
        let (node, others) = receiver.await.expect("it has power").map_err(|error| violation("start", error))?;
        let machine = &mut self.machines[position].1;
        (machine.running, machine.starts) = (Some(Running { life, node, others: Some(others) }), machine.starts + 1);
        Ok(())
    }

    fn settings(&self, datacenter: usize, machine: &Machine, life: &Life) -> (Config, ClusterConfig) {
        let acl = AclConfig {
            default_policy: DefaultPolicy::Deny,
            down_policy: if self.is_dependent { DownPolicy::Deny } else { DownPolicy::AsyncCache },
            replicates_tokens: self.copies_tokens[datacenter],
            ..settings::acl(settings::ACL_TTL)
        };
        let config = Config {
            datacenter: NAMES[datacenter].to_owned(),
            primary_datacenter: Some(NAMES[0].to_owned()),
            acl: Some(acl),
            ..settings::node(machine, life)
        };
        config.tokens.set(AgentToken::Replication, settings::MANAGEMENT_SECRET);
        let swim = swim::Config { probe_interval: Duration::from_secs(1), ..settings::watching() };
        let gossip = quorate_gossip::Settings {
            directory: Some("/wan".into()),
            config: pool::Config { swim, ..pool::Config::default() },
            ..quorate_gossip::Settings::new("", (machine.address, 8302).into())
        };
        // The other servers of a datacenter are found by flooding.
        let addresses = self.machines[..NAMES.len()].iter().map(|(_, it)| it.address.to_string()).collect();
        let join = Joining { addresses, discovery: Vec::new(), interval: Duration::from_secs(1), retries_max: 0 };
        let local: Vec<IpAddr> = self.machines_in(datacenter).map(|it| it.address).collect();
        let wan = Some(WanConfig { gossip, is_allowed: Arc::new(|_| true), join, extension: None, source: None });
        (config, ClusterConfig { wan, ..settings::others(machine, life, &local, local.len()) })
    }
}
