//! The machines of a run, the processes on them, and the faults that they suffer.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_actor::cluster::providers::Test;
use quorate_actor::remote::Remote;
use quorate_actor::{System, Task};
use quorate_actor_sim::network::{Damage, Wires, node_of};
use quorate_actor_sim::scheduler::Scheduler;
use quorate_grid::flow::Inlet;
use quorate_grid::hosts::{BuildId, Host, OnDeath, OnPoison, Spread, TroubleKind};
use quorate_grid::{Descriptor, StaticSystem};
use tokio::sync::oneshot;
use tokio::time::sleep;
use tracing::{Instrument as _, info, info_span};

use crate::graph::{Build, DISCARDED, GROUPS, STATELESS, graph};
use crate::journal::Flaky;
use crate::picky::{self, REFUSING};
use crate::{Plan, Scenario, Variant};

/// The machine that sends the signals. It can be cut off or frozen, but does not die.
const CLIENT: usize = 0;

pub(crate) struct World {
    plan: Plan,
    random: fastrand::Rng,
    /// The first build, and the one that replaces it.
    builds: [StaticSystem; 2],
    wires: Arc<Wires>,
    provider: Test,
    journal: Arc<Flaky>,
    /// One for each machine.
    processes: Vec<Process>,
    version: u64,
    on_poison: OnPoison,
}

struct Process {
    scheduler: Arc<Scheduler>,
    system: System,
    host: Arc<Host>,
    /// A position in the builds.
    build: usize,
}

/// Runs a future as a task of a process, which must not die meanwhile.
async fn run_in<T: Send + 'static>(process: &System, work: impl Future<Output = T> + Send + 'static) -> T {
    let (sender, outcome) = oneshot::channel();
    process.spawn_task(work.map(|it| drop(sender.send(it))));
    outcome.await.expect("the task has panicked")
}

impl World {
    pub(crate) async fn start(plan: Plan, system: &StaticSystem) -> Result<Self, String> {
        let mut random = fastrand::Rng::with_seed(plan.seed);
        let journal = Arc::new(Flaky::new(random.u64(..), plan.variant == Variant::ForgetfulJournal));
        let (wires, hosts) = (Wires::new(random.u64(..)), random.usize(3..=5));
        let (builds, provider, processes) =
            ([system.clone(), graph(plan.next_build(), plan.poison()).system], Test::new(), Vec::new());
        let mut world = Self {
            plan,
            random,
            builds,
            wires,
            provider,
            journal,
            processes,
            version: 0,
            on_poison: plan.first_policy(),
        };
        for machine in 0..=hosts {
            let process = world.boot(machine, 0).await?;
            world.processes.push(process);
        }
        world.rearrange().await.map(|()| world)
    }

    pub(crate) fn client(&self) -> &Host {
        &self.processes[CLIENT].host
    }

    /// A new build is refused while the hosts that have the descriptor are evicted. A supervisor would try again.
    async fn boot(&mut self, machine: usize, build: usize) -> Result<Process, String> {
        loop {
            match self.try_to_boot(machine, build).await {
                Err(problem) if problem.contains("No host has a descriptor yet") => sleep(Duration::from_secs(1)).await,
                outcome => return outcome,
            }
        }
    }

    async fn try_to_boot(&mut self, machine: usize, build: usize) -> Result<Process, String> {
        let (scheduler, span) = (Scheduler::new(self.random.u64(..)), info_span!(parent: None, "machine", machine));
        let owner = scheduler.clone();
        let wrap = move |task: BoxFuture<'static, ()>| {
            owner.clone().adopt(picky::on(machine, task).instrument(span.clone()).boxed())
        };
        let system = System::builder().seed(self.random.u64(..)).wrap_tasks(wrap).build();
        let node = Remote::builder(&system).network(self.wires.reset(machine)).listen(node_of(machine));
        let host = Host::builder(&name_of(machine), &self.builds[build]).journal(self.journal.clone());
        let provider = self.provider.clone();
        let host = run_in(&system, async move {
            let remote = node.start().await.map_err(|error| error.to_string())?;
            host.start(&remote, provider).await.map_err(|error| error.to_string())
        });
        let host = Arc::new(host.await.inspect_err(|_| scheduler.end())?);
        Ok(Process { scheduler, system, host, build })
    }

    /// Applies a new random descriptor.
    async fn rearrange(&mut self) -> Result<(), String> {
        self.version += 1;
        let mut descriptor = Descriptor::new(self.version, "", OnDeath::Wait);
        for &path in self.plan.next_build().subsystems().iter().chain(&["/keyed"]) {
            let on_death = match self.plan.scenario() {
                Scenario::Snapshots if self.random.u8(..4) > 0 => OnDeath::Restore,
                Scenario::Crashes | Scenario::Moves if self.random.bool() => OnDeath::Move,
                _ => OnDeath::Wait,
            };
            if STATELESS.contains(&path) {
                // While builds are mixed, no subsystem may get its second instance.
                let counts = if !self.is_rolling() {
                    1..=3
                } else if self.plan.seed.is_multiple_of(5) {
                    1..=1
                } else {
                    2..=3
                };
                let hosts = Vec::from_iter((0..self.random.u8(counts)).map(|_| name_of(self.any_host())));
                let spread = if self.random.bool() { Spread::Key } else { Spread::RoundRobin };
                descriptor = descriptor.instances(path, hosts, spread, on_death);
            } else if path == "/keyed" {
                let fewest = if self.is_rolling() { 2 } else { 1 };
                let hosts = Vec::from_iter((0..self.random.usize(fewest..=GROUPS)).map(|_| name_of(self.any_host())));
                descriptor = descriptor.partition(path, hosts, on_death);
            } else if path == "/" || self.random.u8(..4) > 0 {
                descriptor = descriptor.place(path, &name_of(self.any_host()), on_death);
            }
        }
        descriptor = descriptor.with_spares((1..self.processes.len()).map(name_of));
        if self.is_rolling() {
            descriptor = descriptor.allow_builds(self.builds.iter().map(|it| BuildId::of(it.schema())));
            descriptor = DISCARDED.into_iter().fold(descriptor, Descriptor::discard);
        }
        if self.plan.scenario() == Scenario::Snapshots {
            descriptor = descriptor.snapshots(Duration::from_millis(self.random.u64(0..1_500)));
        }
        descriptor = descriptor.on_poison(self.on_poison);
        info!(?descriptor, "the operator applies");
        self.client().apply(descriptor).await.map_err(|error| error.to_string())
    }

    /// Rearranges while one host can't decode some states. Signals must flow all the same.
    pub(crate) async fn fail_moves(&mut self, inlet: Inlet) -> Result<(), String> {
        let flows = async || {
            sleep(Duration::from_millis(500)).await;
            inlet.quiescent().await.map_err(|error| error.to_string())
        };
        flows().await?;
        REFUSING.set(Some(self.any_host()));
        self.rearrange().await?;
        flows().await?;
        // An outage must not cost the states of a subsystem that has stayed where it was.
        if self.plan.scenario() != Scenario::Outages {
            REFUSING.set(None);
        }
        Ok(())
    }

    /// Waits until the first poison signal has stopped the deployment, and then has all set aside.
    pub(crate) async fn meet_poison(&mut self) -> Result<(), String> {
        if self.plan.poison().panics() && self.on_poison == OnPoison::Stop {
            let is_named = |signal: &String| signal.starts_with("/count/in = ");
            while !self.client().troubles().iter().any(|it| it.is_stuck && it.signal.iter().any(is_named)) {
                sleep(Duration::from_millis(100)).await;
            }
            self.on_poison = OnPoison::SetAside;
            self.rearrange().await?;
        }
        Ok(())
    }

    /// Does what the troubles ask for: it brings back a build whose last host has died. Any other stall is an error.
    pub(crate) async fn tend(&mut self) -> Result<(), String> {
        match self.client().troubles().into_iter().find(|it| it.is_stuck) {
            Some(trouble) if trouble.kind == TroubleKind::NeedsBuild => {
                let is_absent = |build: &usize| self.processes[1..].iter().all(|process| process.build != *build);
                if let Some(build) = (0..2).find(is_absent) {
                    let machine = self.any_host();
                    self.kill(machine);
                    self.processes[machine] = self.boot(machine, build).await?;
                }
                Ok(())
            }
            Some(trouble) => Err(trouble.to_string()),
            None => Ok(()),
        }
    }

    /// Runs a task in a random process, with which it dies.
    pub(crate) fn spawn<F>(&mut self, task: impl FnOnce(Arc<Host>) -> F) -> Task
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let Process { system, host, .. } = &self.processes[self.random.usize(..self.processes.len())];
        system.spawn_task(task(host.clone())).into()
    }

    fn is_rolling(&self) -> bool {
        self.plan.next_build() != Build::First
    }

    /// Subsystems of the new build need a second host of it.
    fn can_leave(&self, machine: usize) -> bool {
        let mut others = (1..self.processes.len()).filter(|other| *other != machine);
        !self.is_rolling() || others.any(|other| self.processes[other].build >= self.processes[machine].build)
    }

    /// Replaces the hosts that still have the first build, one by one.
    pub(crate) async fn finish_rolling(&mut self) -> Result<(), String> {
        for machine in 1..self.processes.len() {
            if self.is_rolling() && self.plan.scenario() == Scenario::Moves && self.processes[machine].build == 0 {
                self.leave(machine).await?;
                self.processes[machine] = self.boot(machine, 1).await?;
                self.pause(500).await;
            }
        }
        Ok(())
    }

    fn any_host(&mut self) -> usize {
        self.random.usize(1..self.processes.len())
    }

    async fn pause(&mut self, ms_max: u64) {
        // Short ones often, so that one fault hits the recovery from the last.
        let ms_max = if self.random.bool() { ms_max } else { ms_max / 50 };
        sleep(Duration::from_millis(self.random.u64(0..=ms_max))).await;
    }

    /// Makes one or two things happen, and mends them.
    pub(crate) async fn rage(&mut self) -> Result<(), String> {
        let (mut killed, mut frozen) = (Vec::new(), Vec::new());
        let scenario = self.plan.scenario();
        for fault in 0..self.random.u64(1..=2) {
            let machine = self.random.usize(..self.processes.len());
            match (scenario, self.random.u8(..5)) {
                (Scenario::Outages, 0..=2) | (Scenario::Snapshots | Scenario::Crashes, 0) => self.cut(fault, machine),
                (Scenario::Outages, _) | (Scenario::Snapshots | Scenario::Crashes, 1) => {
                    info!(machine, "it freezes");
                    self.processes[machine].scheduler.freeze();
                    frozen.push(machine);
                }
                (Scenario::Snapshots | Scenario::Crashes, 2 | 3) if machine != CLIENT => {
                    killed.push(self.kill(machine))
                }
                (Scenario::Moves, 0..=1) if machine != CLIENT && killed.is_empty() && self.can_leave(machine) => {
                    killed.push(self.leave(machine).await?);
                }
                _ if frozen.contains(&CLIENT) => {}
                _ => self.rearrange().await?,
            }
            self.pause(1_000).await;
        }
        self.pause(4_000).await;
        info!("all is mended");
        (0..2).for_each(|fault| self.wires.mend(fault));
        self.processes.iter().for_each(|process| process.scheduler.thaw());
        (0..self.processes.len()).for_each(|machine| self.provider.reconnect(&node_of(machine)));
        killed.dedup();
        for machine in killed {
            // Some go back to the first build.
            let build = usize::from(self.random.u8(..5) > 0);
            self.processes[machine] = self.boot(machine, build).await?;
        }
        self.pause(2_000).await;
        Ok(())
    }

    /// Kills all processes, and starts them again. Only the journal is left.
    pub(crate) async fn restart_all(&mut self) -> Result<(), String> {
        (0..self.processes.len()).for_each(|machine| _ = self.kill(machine));
        for machine in 0..self.processes.len() {
            self.processes[machine] = self.boot(machine, 1).await?;
        }
        self.rearrange().await
    }

    /// Cuts a machine off from some others, and perhaps from the provider.
    fn cut(&mut self, fault: u64, machine: usize) {
        let damage = [Damage::Cut, Damage::Cut, Damage::OneWay][self.random.usize(..3)];
        let others = (0..self.processes.len()).filter(|other| *other != machine && self.random.u8(..4) > 0);
        let links = others.map(|other| (damage, machine, other)).collect();
        info!(?links, "the network is damaged");
        self.wires.damage(fault, links);
        if self.random.bool() {
            self.provider.cut_off(&node_of(machine));
        }
    }

    fn kill(&mut self, machine: usize) -> usize {
        info!(machine, "it dies");
        self.processes[machine].scheduler.end();
        self.wires.reset(machine);
        machine
    }

    async fn leave(&mut self, machine: usize) -> Result<usize, String> {
        info!(machine, "it leaves");
        if self.plan.variant != Variant::AbruptLeave {
            let Process { system, host, .. } = &self.processes[machine];
            let host = host.clone();
            run_in(system, async move { host.leave().await }).await.map_err(|error| error.to_string())?;
        }
        Ok(self.kill(machine))
    }
}

fn name_of(machine: usize) -> String {
    format!("host-{machine}")
}
