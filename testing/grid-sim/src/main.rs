//! A grid on three to five hosts in one thread, driven by one seed.
//!
//! Hosts, membership and connections are the real ones; the network and the processors are those of the actors'
//! simulation. Signals flow while faults happen, and the outputs must be those of the reference runner.
//! `docs/internals/grid-hosts.md` has the scenarios.

mod feeding;
mod graph;
mod hash;
mod journal;
mod picky;
mod poison;
mod world;

use std::cell::Cell;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Parser, ValueEnum};
use quorate_grid::hosts::{OnPoison, Sabotage};
use quorate_grid::{Runner, Signals};
use quorate_harness::{Run, Seeds, Simulator, option, paused_runtime};
use tokio::time::{sleep, timeout};

use crate::graph::{Build, Graph, graph};
use crate::poison::Poison;
use crate::world::World;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// How long a run may take in simulated time. Repeated evictions block a host for up to a minute.
const RUN_MAX: Duration = Duration::from_secs(240);

/// A task that spins keeps simulated time from passing.
const REAL_TIME_MAX: Duration = Duration::from_secs(300);

/// Runs simulated deployments from seeds. Example: `quorate-grid-sim --seed 7 --runs 100`
#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    seeds: Seeds,
    /// Breaks the deployment in this way, to prove that the check notices.
    #[arg(long, default_value = "intact")]
    variant: Variant,
    /// How many times faults happen and are mended.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u8).range(..=10))]
    rounds: u8,
    /// Prints the hosts' logs.
    #[arg(long)]
    verbose: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Variant {
    Intact,
    /// The journal acknowledges snapshots, and has none.
    ForgetfulJournal,
    /// A host that should leave dies.
    AbruptLeave,
    /// A new session also sends what the other end has had.
    ResendsAll,
    /// A new session leaves out what was written before it.
    ResendsNothing,
    /// Signals are released before a snapshot covers them.
    ReleasesEarly,
    /// A caller that has lost its memory is taken for the one that it was.
    IgnoresLineage,
    /// The copy of a moving subsystem does not catch up with the original.
    SkipsReplay,
    /// After a failed move, a subsystem goes on with initial states.
    StaysWithoutStates,
    /// Any build repeats the signals since a snapshot.
    IgnoresAuthor,
    /// The intake confirms batches without logging them.
    SkipsLog,
    /// A feeder goes on after the last batch that was confirmed to it, and not at its stored position.
    IgnoresPosition,
    /// A feeder acknowledges outputs before it stores them.
    AcknowledgesEarly,
    /// What a poison signal has done to a state stays.
    HalfChanged,
    /// A link gives different results when it is run again.
    Fickle,
}

impl Variant {
    fn sabotage(self) -> Option<Sabotage> {
        match self {
            Self::Intact | Self::ForgetfulJournal | Self::AbruptLeave => None,
            Self::IgnoresPosition | Self::AcknowledgesEarly | Self::HalfChanged | Self::Fickle => None,
            Self::IgnoresAuthor => Some(Sabotage::IgnoresAuthor),
            Self::SkipsLog => Some(Sabotage::SkipsLog),
            Self::ResendsAll => Some(Sabotage::ResendsAll),
            Self::ResendsNothing => Some(Sabotage::ResendsNothing),
            Self::ReleasesEarly => Some(Sabotage::ReleasesEarly),
            Self::SkipsReplay => Some(Sabotage::SkipsReplay),
            Self::StaysWithoutStates => Some(Sabotage::StaysWithoutStates),
            Self::IgnoresLineage => Some(Sabotage::IgnoresLineage),
        }
    }
}

#[derive(Clone, Copy)]
struct Plan {
    seed: u64,
    rounds: u8,
    variant: Variant,
}

/// One for each promise of the module `hosts`. Only the first has snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scenario {
    /// Deaths, cuts, freezes and new descriptors.
    Snapshots,
    /// New descriptors, and hosts that leave and return.
    Moves,
    /// Cuts and freezes, while all subsystems wait.
    Outages,
    /// Like the first. States are lost, so only the echo must be whole.
    Crashes,
}

impl Plan {
    fn scenario(self) -> Scenario {
        [Scenario::Moves, Scenario::Outages, Scenario::Crashes]
            .get(self.seed as usize % 6)
            .copied()
            .unwrap_or(Scenario::Snapshots)
    }

    /// Whether the signals come from feeders: in a third of the seeds with snapshots.
    fn is_fed(self) -> bool {
        self.seed % 6 == 5
    }

    /// Half of the seeds have poison signals.
    fn poison(self) -> Poison {
        match self.variant {
            Variant::Fickle => Poison::Fickle,
            Variant::HalfChanged => Poison::PanicsLater,
            _ if self.seed / 6 % 2 == 1 => Poison::Panics,
            _ => Poison::None,
        }
    }

    /// Feeders stop at the first poison signal, until the operator has them set aside.
    fn first_policy(self) -> OnPoison {
        if self.poison().panics() && !self.is_fed() { OnPoison::SetAside } else { OnPoison::Stop }
    }

    /// The build that replaces the first, in a third of the seeds.
    fn next_build(self) -> Build {
        match self.scenario() {
            _ if !(self.seed / 6).is_multiple_of(3) => Build::First,
            Scenario::Snapshots if self.seed / 18 % 3 == 2 => Build::Leaves,
            _ => Build::Callers,
        }
    }
}

fn main() -> ExitCode {
    let Arguments { seeds, variant, rounds, verbose } = Arguments::parse();
    if cfg!(panic = "abort") {
        eprintln!("Poison signals would abort this build. Use `--profile simulation` instead of `--release`.");
        return ExitCode::from(2);
    }
    if verbose {
        tracing_subscriber::fmt().without_time().init();
    }
    let options = vec![option("variant", variant), format!("--rounds={rounds}")];
    let simulator = Simulator { package: env!("CARGO_PKG_NAME"), options, replay_options: &["--verbose"] };
    match seeds {
        Seeds { seed, runs: 1 } => {
            run_here(&simulator.run(seed).in_profile("simulation"), Plan { seed, rounds, variant })
        }
        _ => simulator.run_children(seeds).exit_code(),
    }
}

fn run_here(run: &Run, plan: Plan) -> ExitCode {
    let harmless = match plan.seed % 7 {
        3 => Some(Sabotage::Hurries),
        0 | 2 | 5 => Some(Sabotage::BatchesAll),
        _ => None,
    };
    plan.variant.sabotage().or(harmless).into_iter().for_each(Sabotage::commit);
    run.fail_after(REAL_TIME_MAX);
    let problem =
        match run.simulate(move || paused_runtime().block_on(async { timeout(RUN_MAX, simulate(plan)).await })) {
            Ok(Ok(Ok(()))) => return ExitCode::SUCCESS,
            Ok(Ok(Err(problem))) => problem,
            Ok(Err(_)) => "it has not recovered".into(),
            Err(_) => "it has panicked".into(),
        };
    println!("seed {} ({:?}): {problem}", plan.seed, plan.scenario());
    run.print_replay();
    ExitCode::FAILURE
}

async fn simulate(plan: Plan) -> Result<(), String> {
    if plan.is_fed() {
        return feeding::simulate(plan).await;
    }
    let Graph { system, numbers, echo, .. } = graph(Build::First, plan.poison());
    let mut world = World::start(plan, &system).await?;
    let ((inlet, mut outlet), is_raging) = (world.client().open(), Cell::new(true));
    let (probe, is_open) = (inlet.clone(), Cell::new(true));
    let rage = async {
        world.fail_moves(probe).await?;
        for _ in 0..plan.rounds {
            world.rage().await?;
            world.tend().await?;
        }
        world.finish_rolling().await?;
        is_raging.set(false);
        while is_open.get() {
            world.tend().await?;
            sleep(Duration::from_millis(200)).await;
        }
        Ok(())
    };
    let send = async {
        let (inlet, mut random, mut sent) = (inlet, fastrand::Rng::with_seed(plan.seed), 0);
        while is_raging.get() {
            let batch = sent..sent + random.u64(1..=5);
            sent = batch.end;
            inlet.send_all(Signals::of(numbers, batch)).await.map_err(|error| error.to_string())?;
            sleep(Duration::from_millis(random.u64(..150))).await;
        }
        Ok(sent)
    };
    let receive = async {
        let mut outputs = Signals::new();
        while is_open.get() {
            match outlet.recv().await {
                Ok(Some(more)) => outputs.append(more),
                Ok(None) => is_open.set(false),
                // The operator sees that too.
                Err(_) if outlet.is_stuck() => {}
                Err(error) => return Err(error.to_string()),
            }
        }
        Ok::<_, String>(outputs)
    };
    let ((), sent, mut outputs) = futures_util::future::try_join3(rage, send, receive).await?;
    let mut reference = Runner::new(&graph(Build::First, plan.poison().reference()).system);
    let mut expected = reference.run(Signals::of(numbers, 0..sent));
    if plan.scenario() == Scenario::Snapshots {
        // The flow has ended, so all that it has sent must outlast this.
        world.restart_all().await?;
        let ((inlet, outlet), more) = (world.client().open(), Signals::of(numbers, 1..=20));
        expected.append(reference.run(more.clone()));
        inlet.send_all(more).await.map_err(|error| error.to_string())?;
        drop(inlet);
        outputs.append(outlet.collect().await.map_err(|error| error.to_string())?);
    }
    if plan.scenario() == Scenario::Crashes {
        [outputs, expected] = [outputs, expected].map(|mut all| Signals::of(echo, all.take(echo)));
    }
    compare(&outputs, &expected)
}

fn compare(outputs: &Signals, expected: &Signals) -> Result<(), String> {
    let [ours, theirs] =
        [outputs, expected].map(|all| Vec::from_iter(all.iter().map(|it| poison::plain(format!("{it:?}")))));
    let same = ours.iter().zip(&theirs).take_while(|(ours, theirs)| ours == theirs).count();
    let differs = || format!("output {same} is {:?}, and the reference has {:?}", ours.get(same), theirs.get(same));
    if ours == theirs { Ok(()) } else { Err(differs()) }
}
