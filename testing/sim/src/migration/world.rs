//! The machines of one pool, and what happens to them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use quorate_consul_interop::{Interop, Settings, start};
use quorate_fakes::MemoryNetwork;
use quorate_gossip::{Gossip, pool};
use quorate_node::Handle;
use quorate_node::extension::Migrations;
use quorate_protocol::NodeId;
use quorate_state::FORMAT_NEWEST;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use super::model::{self, SERVERS};
use super::seam::{Seam, Shared};
use crate::host::Life;
use crate::machine::{Machine, Running, empty_disk};
use crate::run::Plan;
use crate::settings;

/// The first machines are client agents, and the rest are servers. Nothing happens to the very first.
pub(super) const AGENTS: usize = 3;

pub(super) struct World {
    pub(super) consul: Shared,
    random: RefCell<Rng>,
    started: Instant,
    network: MemoryNetwork,
    machines: RefCell<Vec<Machine>>,
    /// Consul's servers as members of the pool.
    members: RefCell<[Option<(Life, Gossip)>; SERVERS]>,
    /// Those of each node since its last start.
    migrations: RefCell<BTreeMap<NodeId, Arc<dyn Migrations>>>,
    has_faults: bool,
    /// Whether Quorate's servers have `allow_consul_agents`, so that the way back needs `-join`.
    is_open: bool,
}

impl World {
    pub(super) async fn start(plan: &Plan, has_faults: bool, is_open: bool) -> Self {
        let machine = |at| Machine { format_newest: FORMAT_NEWEST, ..Machine::new(plan.seed, at, at >= AGENTS) };
        let world = Self {
            consul: Shared::default(),
            random: Rng::with_seed(plan.seed).into(),
            started: Instant::now(),
            network: MemoryNetwork::new(plan.seed),
            machines: RefCell::new((0..AGENTS + plan.servers).map(machine).collect()),
            members: RefCell::default(),
            migrations: RefCell::default(),
            has_faults,
            is_open,
        };
        world.start_consul();
        world.boot_all().await;
        world
    }

    pub(super) fn name(&self, position: usize) -> String {
        self.machines.borrow()[position].name.to_string()
    }

    /// The gossip address of one of Consul's servers, if those were started in a pool of their own.
    pub(super) fn separate_pool(&self) -> Option<SocketAddr> {
        let generation = self.consul.lock().generation as u16;
        (self.is_open && generation > 0)
            .then(|| (model::address(0).ip(), settings::GOSSIP_PORT + 10 + generation).into())
    }

    pub(super) fn below(&self, end: usize) -> usize {
        self.random.borrow_mut().usize(..end)
    }

    /// The node of a machine, if it is running.
    pub(super) fn node(&self, position: usize) -> Option<Handle> {
        self.machines.borrow()[position].node().cloned()
    }

    /// The node of a random server, if it is running.
    pub(super) fn any_server(&self) -> Option<Handle> {
        self.node(AGENTS + self.below(self.machines.borrow().len() - AGENTS))
    }

    /// The steps of a migration at a node that is running.
    pub(super) fn migrations(&self, node: &Handle) -> Arc<dyn Migrations> {
        self.migrations.borrow()[&node.id()].clone()
    }

    /// Starts those of Consul's servers that are not running.
    pub(super) fn start_consul(&self) {
        for (server, member) in self.members.borrow_mut().iter_mut().enumerate() {
            member.get_or_insert_with(|| self.join_as_consul(server));
            self.consul.lock().is_running[server] = true;
        }
    }

    fn join_as_consul(&self, server: usize) -> (Life, Gossip) {
        let peer = self.consul.lock().peer(server);
        let seed = self.random.borrow_mut().u64(..);
        let life = Life::new(seed, &empty_disk(seed), &self.network, peer.address.ip(), self.started);
        let tags = [("role", "consul"), ("dc", "dc1"), ("id", &peer.id), ("port", "8300"), ("build", "1.13.9:")];
        let separate = self.separate_pool();
        let port = separate.map_or(settings::GOSSIP_PORT, |pool| pool.port());
        let settings = quorate_gossip::Settings {
            tags: tags.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            config: pool::Config { swim: settings::watching(), ..pool::Config::default() },
            ..quorate_gossip::Settings::new(peer.name, (peer.address.ip(), port).into())
        };
        let gossip = Gossip::start(&life.host, settings, Arc::new(())).expect("its port is free");
        let own = (0..SERVERS).filter(|it| *it != server).map(|it| SocketAddr::new(model::address(it).ip(), port));
        let agent = separate.is_none().then(|| SocketAddr::new(self.machines.borrow()[0].address, port));
        for known in own.chain(agent) {
            let joining = gossip.clone();
            life.host.spawn(async move {
                while joining.join(known).await.is_err() {
                    sleep(Duration::from_secs(1)).await;
                }
            });
        }
        (life, gossip)
    }

    pub(super) fn stop_consul(&self, server: usize) {
        self.consul.lock().is_running[server] = false;
        if let Some((life, _)) = self.members.borrow_mut()[server].take() {
            life.end();
        }
    }

    /// Lets Consul do what it does by itself.
    pub(super) fn run_consul(&self) {
        let mut consul = self.consul.lock();
        if let Some((_, gossip)) = self.members.borrow().iter().flatten().next() {
            consul.members = gossip.members().iter().map(|member| member.name().to_string()).collect();
        }
        consul.settle();
    }

    /// Causes one fault, and repairs it some seconds later. The absent host stays down.
    pub(super) async fn disturb(&self, absent: Option<usize>) {
        let position = 1 + self.below(self.machines.borrow().len() - 1);
        let time = Duration::from_millis(self.below(4_000) as u64);
        match self.below(5) {
            0 | 1 => self.crash(position),
            2 => self.cut_off(position),
            3 => self.machines.borrow()[position].life().iter().for_each(|life| life.freeze(time)),
            _ => self.consul.lock().isolated = Some((self.below(SERVERS), Instant::now() + time)),
        }
        sleep(time).await;
        self.network.mend();
        if Some(position) != absent {
            self.boot(position).await;
        }
    }

    pub(super) fn crash(&self, position: usize) {
        let machine = &mut self.machines.borrow_mut()[position];
        if let Some(running) = machine.running.take() {
            running.life.end();
            machine.disk.crash();
        }
    }

    fn addresses(&self) -> Vec<std::net::IpAddr> {
        let consul = (0..SERVERS).map(|server| model::address(server).ip());
        consul.chain(self.machines.borrow().iter().map(|machine| machine.address)).collect()
    }

    fn cut_off(&self, position: usize) {
        let own = self.machines.borrow()[position].address;
        for other in self.addresses().into_iter().filter(|other| *other != own) {
            self.network.cut(own, other);
            self.network.cut(other, own);
        }
    }

    pub(super) async fn boot_all(&self) {
        let count = self.machines.borrow().len();
        for position in 0..count {
            self.boot(position).await;
        }
    }

    /// Starts a machine, unless it is running.
    pub(super) async fn boot(&self, position: usize) {
        if self.node(position).is_some() {
            return;
        }
        let (sender, receiver) = oneshot::channel();
        let life = {
            let machines = self.machines.borrow();
            let seed = self.random.borrow_mut().u64(..);
            let machine = &machines[position];
            let life = Life::new(seed, &machine.disk, &self.network, machine.address, self.started);
            let seam = Seam { consul: self.consul.clone(), host: life.host.clone(), may_stall: self.has_faults };
            let config = settings::node(machine, &life);
            let consul = Settings {
                migrates: machine.is_server,
                allows_agents: machine.is_server && self.is_open,
                ..Settings::new(Arc::new(seam))
            };
            let others = settings::others(machine, &life, &self.addresses(), machines.len() - AGENTS);
            let host = life.host.clone();
            life.host.spawn(async move { drop(sender.send(start(config, others, consul, Vec::new(), &host).await)) });
            life
        };
        let Interop { node, cluster: others, migrations } = receiver.await.expect("it has power").expect("it starts");
        self.migrations.borrow_mut().insert(node.id(), migrations);
        self.machines.borrow_mut()[position].running = Some(Running { life, node, others: Some(others) });
    }
}

/// Does something on a node's machine. The error may be that the machine is down, or crashes meanwhile.
pub(super) async fn on<T, Work>(node: Option<Handle>, work: impl FnOnce(Handle) -> Work) -> Result<T, String>
where
    T: Send + 'static,
    Work: Future<Output = Result<T, Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
{
    let node = node.ok_or("the machine is down")?;
    let (sender, receiver) = oneshot::channel();
    let work = work(node.clone());
    node.host().spawn(async move { drop(sender.send(work.await)) });
    drop(node);
    receiver.await.map_err(|_| "the machine crashed")?.map_err(|error| error.to_string())
}
