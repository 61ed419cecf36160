//! Random systems on hosts, with random descriptors. While the signals flow, subsystems move, their
//! instances change in number, key groups get other hosts, moves fail, and hosts die.

use std::time::Duration;

use fastrand::Rng;
use quorate_grid::flow::Inlet;
use quorate_grid::hosts::{OnDeath, Spread};
use quorate_grid::schema::{KeyGroup, Schema};
use quorate_grid::{Descriptor, Runner, Signals};

use crate::machines::{Machines, NAMES, in_time, pass};
use crate::random::{Case, list, seeds};

/// How many times the signals of a case are sent. Each time, something happens to the hosts.
const ROUNDS: usize = 4;

/// How many signals the links of a case may make in one round. Each can cost a trip through the network.
const WORK_MAX: u64 = 5_000;

struct Operator {
    machines: Machines,
    rng: Rng,
    has_snapshots: bool,
    has_instances: bool,
    version: u64,
}

impl Operator {
    async fn rearrange(&mut self) {
        self.version += 1;
        let mut descriptor = Descriptor::new(self.version, "", OnDeath::Wait);
        let schema = self.machines.system.schema();
        for path in subsystems(schema) {
            let elsewhere = if self.has_snapshots { OnDeath::Restore } else { OnDeath::Move };
            if let Some(group) = KeyGroup::at(&path) {
                let hosts = (0..self.rng.usize(1..=group.count)).map(|_| NAMES[self.rng.usize(..NAMES.len())]);
                descriptor = descriptor.partition(group.whole, hosts, elsewhere);
            } else if path == "/" || self.rng.u8(..4) > 0 {
                let on_death = if self.rng.u8(..4) > 0 { elsewhere } else { OnDeath::Wait };
                let (mut count, mut spread) = (1, Spread::RoundRobin);
                if self.has_instances && may_be_many(schema, &path) {
                    (count, spread) = (self.rng.usize(1..=4), if self.rng.bool() { Spread::Key } else { spread });
                }
                let hosts = (0..count).map(|_| NAMES[self.rng.usize(..NAMES.len())]);
                descriptor = descriptor.instances(&path, hosts, spread, on_death);
            }
        }
        descriptor = descriptor.with_spares(NAMES);
        if self.has_snapshots {
            descriptor = descriptor.snapshots(Duration::from_millis([0, 200, 1_000][self.rng.usize(..3)]));
        }
        self.machines.apply(descriptor).await;
    }

    /// The host `a` has opened the deployment, so it stays.
    async fn disturb(&mut self) {
        let name = NAMES[self.rng.usize(1..NAMES.len())];
        match self.rng.u8(..5) {
            _ if !self.machines.is_up(name) => self.machines.boot(name).await,
            0 => {
                // A subsystem can't move while its runs wait for a host that is down.
                self.mend().await;
                self.machines.leave(name).await;
            }
            1..=3 if self.has_snapshots => self.machines.kill(name),
            _ => self.rearrange().await,
        }
    }

    /// Mostly a few trips through the network, so that calls are under way when the next thing happens.
    async fn pause(&mut self) {
        let ms_max = [3, 10, 30, 600][self.rng.usize(..4)];
        pass(self.rng.u64(..ms_max)).await;
    }

    /// Orders all subsystems to a host that can't take them, because it has no journal. Signals must flow all the same.
    async fn fail_moves(&mut self, inlet: &Inlet, signals: Signals) {
        self.version += 2;
        let on = |version, host| Descriptor::new(version, host, OnDeath::Wait).snapshots(Duration::ZERO);
        self.machines.leave("d").await;
        self.machines.boot_with("d", None).await;
        self.machines.apply(on(self.version - 1, "b")).await;
        pass(500).await;
        self.machines.apply(on(self.version, "d")).await;
        pass(500).await;
        inlet.send_all(signals).await.unwrap();
        inlet.quiescent().await.unwrap();
        assert_eq!(self.machines.host("d").troubles().len(), subsystems(self.machines.system.schema()).len());
        self.machines.kill("d");
    }

    async fn mend(&mut self) {
        for name in NAMES {
            if !self.machines.is_up(name) {
                self.machines.boot(name).await;
            }
        }
    }
}

fn subsystems(schema: &Schema) -> Vec<String> {
    let crosses = |system: &usize| schema.contacts.iter().any(|it| it.system == *system && it.crosses);
    (0..schema.systems.len()).filter(crosses).map(|system| schema.systems[system].path.clone()).collect()
}

/// Whether a subsystem has no states and no subsystems in it.
fn may_be_many(schema: &Schema, path: &str) -> bool {
    let top = schema.system(path).unwrap();
    let has_subsystems =
        schema.contacts.iter().any(|it| it.crosses && it.system != top && schema.is_within(it.system, top));
    path != "/"
        && !path.contains('@')
        && !has_subsystems
        && !schema.states.iter().any(|it| schema.is_within(it.system, top))
}

fn has_instances(seed: u64) -> bool {
    seed % 2 == 1
}

/// Most systems have no inner subsystem, and would try little.
fn case(seed: u64) -> Case {
    let is_rich = |case: &Case| {
        let (schema, paths) = (case.system.schema(), subsystems(case.system.schema()));
        paths.len() > seed as usize % 4 && (!has_instances(seed) || paths.iter().any(|path| may_be_many(schema, path)))
    };
    let is_short = |case: &Case| {
        let mut runner = Runner::new(&case.system);
        drop(runner.run(case.inputs()));
        runner.counts().iter().sum::<u64>() <= WORK_MAX
    };
    let new = if seed % 5 < 2 { Case::for_batches } else { Case::new };
    (seed << 16..).map(new).filter(is_rich).find(is_short).unwrap()
}

async fn outputs_on_hosts(case: &Case, seed: u64) -> Signals {
    let (machines, mut rng) = (Machines::start(&case.system, seed, &NAMES).await, Rng::with_seed(!seed));
    let (has_snapshots, has_instances) = (!seed.is_multiple_of(3), has_instances(seed));
    let mut operator = Operator { machines, rng: rng.fork(), has_snapshots, has_instances, version: 0 };
    let (inlet, outlet) = operator.machines.host("a").open();
    let send = async {
        let begins_badly = seed % 6 == 2;
        if begins_badly {
            operator.fail_moves(&inlet, case.inputs()).await;
        }
        operator.rearrange().await;
        for _ in usize::from(begins_badly)..ROUNDS {
            let (before, after) = case.signals.split_at(rng.usize(..=case.signals.len()));
            for signals in [before, after] {
                inlet.send_all(list(signals)).await.unwrap();
                operator.pause().await;
                operator.disturb().await;
                operator.pause().await;
            }
            // Otherwise, most signals would wait until all is over.
            if rng.bool() {
                operator.mend().await;
                inlet.quiescent().await.unwrap();
            }
        }
        operator.mend().await;
        drop(inlet);
    };
    tokio::join!(send, outlet.collect()).1.unwrap()
}

/// `GRID_SEED=7 GRID_SEEDS=1` replays one seed, with the logs of the hosts.
#[test]
fn random_systems_give_the_outputs_of_the_reference() {
    let (first, count) = (std::env::var("GRID_SEED").map_or(0, |seed| seed.parse().unwrap()), seeds(12));
    let logs = || tracing_subscriber::fmt().without_time().with_test_writer().finish();
    let _logs = (count == 1).then(|| tracing::subscriber::set_default(logs()));
    for seed in first..first + count {
        let case = case(seed);
        let (mut reference, mut expected) = (Runner::new(&case.system), Signals::new());
        (0..ROUNDS).for_each(|_| expected.append(reference.run(case.inputs())));
        println!("seed {seed}");
        // The tasks of the hosts end with it.
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        let outputs = runtime.block_on(in_time(outputs_on_hosts(&case, seed)));
        assert_eq!(format!("{outputs:?}"), format!("{expected:?}"), "seed {seed}");
    }
}
