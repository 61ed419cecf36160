//! The machines of a run, what runs on each, and the services beside them.

use std::sync::{Arc, Mutex};

use quorate_actor::cluster::membership::Provider;
use quorate_actor::cluster::providers::SupportNode;

use crate::builds::Build;
use crate::counter::Home;
use crate::history::ProcessId;
use crate::journal::Store;
use crate::lock;
use crate::network::node_of;
use crate::plan::ProviderKind;
use crate::process::Process;
use crate::register::Register;
use crate::world::{FOUNDERS, PROVIDER, World};

/// On the other machines, one in this many members only makes calls.
const CLIENT_EVERY: u32 = 4;

pub(crate) struct Machines {
    pub(crate) world: Arc<World>,
    pub(crate) register: Arc<Register>,
    pub(crate) store: Arc<Store>,
    /// What a process runs that starts now.
    build: Mutex<Build>,
    /// The latest process of each machine.
    processes: Mutex<[Option<Arc<Process>>; PROVIDER + 1]>,
}

impl Machines {
    /// All machines are on, and nothing runs on them.
    pub(crate) fn new(world: &Arc<World>) -> Arc<Self> {
        (0..=PROVIDER).for_each(|machine| drop(world.wires.reset(machine)));
        let (register, store) = (Register::new(world), Store::new(world));
        Arc::new(Self {
            world: world.clone(),
            register,
            store,
            build: Mutex::new(Build::First),
            processes: Mutex::default(),
        })
    }

    /// Starts the founders and the provider, where they don't run.
    pub(crate) fn start_essentials(&self) {
        (0..FOUNDERS).chain([PROVIDER]).for_each(|machine| self.start(machine));
    }

    /// Starts the process of a machine, unless it runs or the machine has none.
    pub(crate) fn start(&self, machine: usize) {
        if self.running(machine).is_some() || (machine == PROVIDER && !self.world.supports.contains(&machine)) {
            return;
        }
        // A call fails if no member hosts its kind.
        let has_hosts = self.members().iter().any(|it| it.id.machine < FOUNDERS && it.client.get().is_some());
        let latest = &mut lock(&self.processes)[machine];
        let id = ProcessId { machine, life: latest.as_ref().map_or(1, |process| process.id.life + 1) };
        let build = *lock(&self.build);
        tracing::info!(?build, "{id:?} starts");
        let process = latest.insert(Process::new(&self.world, id, build));
        if machine == PROVIDER {
            return process.run(process.clone().support(self.support_node()));
        }
        let provider: Box<dyn Provider> = match self.world.plan.provider {
            ProviderKind::Register => Box::new(self.register.client(machine)),
            ProviderKind::SupportNode => Box::new(self.support_node()),
        };
        let is_host = machine < FOUNDERS || !has_hosts || !self.world.one_in(CLIENT_EVERY);
        let home = is_host.then(|| Home { world: self.world.clone(), store: self.store.clone(), process: id });
        process.run(process.clone().member(provider, home));
    }

    pub(crate) fn deploy(&self, build: Build) {
        tracing::info!(?build, "a deployment begins");
        *lock(&self.build) = build;
    }

    /// Has the member of a machine leave, if somebody stays to take over its counters. Returns whether it does.
    pub(crate) fn ask_to_leave(&self, machine: usize) -> bool {
        let staying = |machine| self.running(machine).filter(|it| it.client.get().is_some() && !it.is_leaving());
        let has_heir = (0..FOUNDERS).any(|other| other != machine && staying(other).is_some());
        staying(machine).filter(|_| has_heir).inspect(|process| process.leave()).is_some()
    }

    fn support_node(&self) -> SupportNode {
        let clock_ms = self.world.history.now().as_millis() as u64;
        SupportNode::new(self.world.supports.iter().copied().map(node_of)).first_epoch(clock_ms)
    }

    pub(crate) fn running(&self, machine: usize) -> Option<Arc<Process>> {
        lock(&self.processes)[machine].clone().filter(|process| !process.scheduler.has_ended())
    }

    /// The running processes that are members, or want to be.
    pub(crate) fn members(&self) -> Vec<Arc<Process>> {
        (0..PROVIDER).filter_map(|machine| self.running(machine)).collect()
    }
}
