//! Hosts on the network and the processors of the actors' simulation. The clock must be paused, so a sleep ends only
//! after all that can happen in its time has happened.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use quorate_actor::System;
use quorate_actor::cluster::providers::Test;
use quorate_actor::persistence::{Journal, MemoryJournal};
use quorate_actor::remote::Remote;
use quorate_actor_sim::network::{Damage, Wires, node_of};
use quorate_actor_sim::scheduler::Scheduler;
use quorate_grid::hosts::Host;
use quorate_grid::{Descriptor, StaticSystem};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tracing::{Instrument, info, info_span};

/// Hosts have timers, so one that is stuck never lets the clock jump. This is far more than any recovery takes.
const PATIENCE: Duration = Duration::from_secs(120);

/// The names of the hosts, one for each machine.
pub(crate) const NAMES: [&str; 4] = ["a", "b", "c", "d"];

pub(crate) struct Machines {
    pub(crate) system: StaticSystem,
    rng: Rng,
    wires: Arc<Wires>,
    provider: Test,
    pub(crate) journal: Arc<MemoryJournal>,
    processes: BTreeMap<&'static str, Process>,
}

struct Process {
    scheduler: Arc<Scheduler>,
    tasks: System,
    host: Arc<Host>,
}

impl Machines {
    /// Starts these hosts, with one journal.
    pub(crate) async fn start(system: &StaticSystem, seed: u64, names: &[&'static str]) -> Self {
        let (system, rng, wires) = (system.clone(), Rng::with_seed(seed), Wires::new(seed));
        let (provider, journal, processes) = (Test::new(), Arc::default(), BTreeMap::new());
        let mut machines = Self { system, rng, wires, provider, journal, processes };
        for name in names {
            machines.boot(name).await;
        }
        machines
    }

    pub(crate) async fn boot(&mut self, name: &'static str) {
        self.boot_with(name, Some(self.journal.clone())).await;
    }

    pub(crate) async fn boot_with(&mut self, name: &'static str, journal: Option<Arc<dyn Journal>>) {
        info!(name, "it boots");
        let (scheduler, machine) = (Scheduler::new(self.rng.u64(..)), machine_of(name));
        let (owner, span) = (scheduler.clone(), info_span!(parent: None, "host", name));
        let wrap = move |task| owner.clone().adopt(Box::pin(Instrument::instrument(task, span.clone())));
        let tasks = System::builder().seed(self.rng.u64(..)).wrap_tasks(wrap).build();
        let node = Remote::builder(&tasks).network(self.wires.reset(machine)).listen(node_of(machine));
        let host = journal.into_iter().fold(Host::builder(name, &self.system), |host, journal| host.journal(journal));
        let provider = self.provider.clone();
        let host = run_in(&tasks, async move { host.start(&node.start().await.unwrap(), provider).await.unwrap() });
        let host = Arc::new(host.await);
        self.processes.insert(name, Process { scheduler, tasks, host });
    }

    pub(crate) fn host(&self, name: &str) -> &Host {
        &self.processes[name].host
    }

    pub(crate) fn is_up(&self, name: &str) -> bool {
        self.processes.contains_key(name)
    }

    /// Applies it on `a`.
    pub(crate) async fn apply(&self, descriptor: Descriptor) {
        info!(?descriptor, "the operator applies");
        self.host("a").apply(descriptor).await.unwrap();
    }

    /// Whether `a` knows that this subsystem has started on that host.
    pub(crate) fn runs_on(&self, path: &str, name: &str) -> bool {
        self.host("a").routers().get(path) == Some(&node_of(machine_of(name)))
    }

    /// Both still reach the provider.
    pub(crate) fn cut(&self, one: &str, other: &str) {
        self.wires.damage(0, vec![(Damage::Cut, machine_of(one), machine_of(other))]);
    }

    pub(crate) fn mend(&self) {
        self.wires.mend(0);
    }

    pub(crate) fn kill(&mut self, name: &str) {
        info!(name, "it dies");
        self.processes.remove(name).unwrap().scheduler.end();
        self.wires.reset(machine_of(name));
    }

    pub(crate) async fn leave(&mut self, name: &str) {
        info!(name, "it leaves");
        let Process { tasks, host, .. } = &self.processes[name];
        let host = host.clone();
        run_in(tasks, async move { host.leave().await }).await.unwrap();
        self.kill(name);
    }

    pub(crate) async fn stop(&mut self, name: &str) {
        let Process { scheduler, tasks, host } = self.processes.remove(name).unwrap();
        run_in(&tasks, Arc::into_inner(host).unwrap().stop()).await.unwrap();
        scheduler.end();
        self.wires.reset(machine_of(name));
    }
}

fn machine_of(name: &str) -> usize {
    NAMES.iter().position(|it| *it == name).unwrap()
}

/// Runs a future as a task of a process.
async fn run_in<T: Send + 'static>(tasks: &System, work: impl Future<Output = T> + Send + 'static) -> T {
    let (sender, outcome) = oneshot::channel();
    tasks.spawn_task(async move { drop(sender.send(work.await)) });
    outcome.await.expect("the task has panicked")
}

pub(crate) async fn in_time<T>(work: impl Future<Output = T>) -> T {
    timeout(PATIENCE, work).await.expect("the hosts are stuck")
}

pub(crate) async fn pass(ms: u64) {
    sleep(Duration::from_millis(ms)).await;
}
