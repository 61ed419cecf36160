//! Runs simulated clusters from seeds.

use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use quorate_harness::{Seeds, SimulatedTime, Simulator, option, paused_runtime};
use quorate_sim::run::{Plan, Summary, Violation, run};
use quorate_sim::sabotage::Sabotage;
use quorate_sim::{failover, federation, migration};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

/// The allocator that the server uses. It also makes runs faster.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Runs simulated clusters from seeds. Example: `quorate-sim --seed 7 --servers 3`
#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    seeds: Seeds,
    /// The number of servers in the cluster.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=9))]
    servers: u64,
    /// How many simulated seconds to inject faults for.
    #[arg(long, default_value_t = 10)]
    seconds: u64,
    /// Breaks the cluster in this way, to prove that the checkers notice.
    #[arg(long)]
    sabotage: Option<Sabotage>,
    /// Simulates the failover of database servers instead, intact or broken in this way.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "intact")]
    #[arg(conflicts_with_all = ["sabotage", "only"])]
    failover: Option<failover::Variant>,
    /// Simulates three datacenters instead, intact or broken in this way. One has that many servers, the others one
    /// each.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "intact")]
    #[arg(conflicts_with_all = ["sabotage", "only", "failover"])]
    datacenters: Option<federation::Variant>,
    /// Simulates a move from Consul's servers and back instead, intact or broken in this way.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "intact")]
    #[arg(conflicts_with_all = ["sabotage", "only", "failover", "datacenters"])]
    migration: Option<migration::Variant>,
    /// Runs clients of the change feed instead of the usual ones, with restores and two releases.
    #[arg(long, conflicts_with_all = ["failover", "datacenters", "migration"])]
    feed: bool,
    /// Checks only this property.
    #[arg(long)]
    only: Option<String>,
    /// Prints the nodes' logs.
    #[arg(long)]
    verbose: bool,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if arguments.seeds.runs == 1 { run_here(&arguments) } else { run_children(&arguments) }
}

impl Arguments {
    fn simulator(&self) -> Simulator {
        let mut options = vec![format!("--servers={}", self.servers), format!("--seconds={}", self.seconds)];
        options.extend(self.sabotage.map(|sabotage| option("sabotage", sabotage)));
        options.extend(self.failover.map(|variant| option("failover", variant)));
        options.extend(self.datacenters.map(|variant| option("datacenters", variant)));
        options.extend(self.migration.map(|variant| option("migration", variant)));
        options.extend(self.feed.then(|| "--feed".to_owned()));
        options.extend(self.only.iter().map(|only| format!("--only={only}")));
        Simulator { package: env!("CARGO_PKG_NAME"), options, replay_options: &[] }
    }
}

/// Runs many seeds, and sums up their longest write gaps.
fn run_children(arguments: &Arguments) -> ExitCode {
    let batch = arguments.simulator().run_children(arguments.seeds);
    let mut gaps: Vec<u64> = batch.passed.iter().filter_map(|output| gap_ms(output)).collect();
    gaps.sort_unstable();
    if let Some(longest) = gaps.last() {
        let below = |percent: usize| gaps[(gaps.len() - 1) * percent / 100];
        println!(
            "longest time without a write while a majority was connected: {} ms in half of the runs, {} ms in 90 %, \
             {} ms in 99 %, {longest} ms in all",
            below(50),
            below(90),
            below(99)
        );
    }
    batch.exit_code()
}

/// The end of the line that a run prints.
const GAP: &str = " ms without a write";

/// The longest write gap in what a run has printed.
fn gap_ms(text: &str) -> Option<u64> {
    text.trim_end().strip_suffix(GAP)?.rsplit(' ').next()?.parse().ok()
}

fn run_here(arguments: &Arguments) -> ExitCode {
    if arguments.verbose {
        // openraft's own log is for those who work on it.
        let nodes = Targets::new().with_default(LevelFilter::DEBUG).with_target("openraft", LevelFilter::ERROR);
        let output = tracing_subscriber::fmt::layer().with_timer(SimulatedTime);
        tracing_subscriber::registry().with(nodes).with(output).init();
    }
    let seed = arguments.seeds.seed;
    let plan = Plan {
        seed,
        servers: arguments.servers as usize,
        seconds: arguments.seconds,
        sabotage: arguments.sabotage,
        is_about_feed: arguments.feed,
        only: arguments.only.clone(),
    };
    let run = arguments.simulator().run(seed);
    run.fail_on_panic("panic");
    // Each simulated second takes a fraction of this, even without optimisation.
    run.fail_after(Duration::from_secs(10) * (10 + arguments.seconds as u32));
    let Arguments { failover, datacenters, migration, .. } = *arguments;
    match run.simulate(move || simulate(plan, failover, datacenters, migration)) {
        Ok(Ok(summary)) => {
            println!("seed {seed}: {summary}");
            ExitCode::SUCCESS
        }
        Ok(Err(Violation { property, what })) => {
            run.report([(&*property, what)]);
            ExitCode::FAILURE
        }
        Err(_) => ExitCode::FAILURE,
    }
}

/// Runs one seed, and returns a line about it.
fn simulate(
    plan: Plan,
    failover: Option<failover::Variant>,
    datacenters: Option<federation::Variant>,
    migration: Option<migration::Variant>,
) -> Result<String, Violation> {
    let runtime = paused_runtime();
    if let Some(variant) = migration {
        return runtime.block_on(migration::run(&plan, variant));
    }
    if let Some(variant) = datacenters {
        return runtime.block_on(federation::run(&plan, variant));
    }
    if let Some(variant) = failover {
        let promotions = runtime.block_on(failover::run(plan.seed, plan.servers, variant))?;
        return Ok(format!("{promotions} promotions kept all properties"));
    }
    let Summary { steps, writes, calls, holds, trace, longest_gap } = runtime.block_on(run(plan))?;
    Ok(format!(
        "{steps} steps, {writes} writes kept, {calls} calls linearizable, {holds} locks held, trace {trace:016x}, \
         at most {}{GAP}",
        longest_gap.as_millis()
    ))
}
