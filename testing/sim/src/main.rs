//! Runs simulated clusters from seeds.
//!
//! Each seed gets its own process. Libraries draw their hash seeds once per process, and a run must be the same whether
//! it is the first or the hundredth.

use std::num::NonZero;
use std::process::{Command, ExitCode, Stdio};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use clap::{Parser, ValueEnum as _};
use quorate_sim::failover;
use quorate_sim::run::{Plan, Summary, Violation, run};
use quorate_sim::sabotage::Sabotage;
use tokio::time::Instant;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

/// The same allocator as in the server. It also makes runs faster.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Runs simulated clusters from seeds. Example: `quorate-sim --seed 7 --servers 3`
#[derive(Parser)]
struct Arguments {
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How many consecutive seeds to run.
    #[arg(long, default_value_t = 1)]
    runs: u64,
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
    /// Checks only this property.
    #[arg(long)]
    only: Option<String>,
    /// Prints the nodes' logs.
    #[arg(long)]
    verbose: bool,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if arguments.runs == 1 { run_here(&arguments) } else { run_children(&arguments) }
}

impl Arguments {
    /// The arguments that replay one of the seeds.
    fn replay(&self, seed: u64) -> Vec<String> {
        let mut words = vec![
            format!("--seed={seed}"),
            format!("--servers={}", self.servers),
            format!("--seconds={}", self.seconds),
        ];
        let sabotage = self.sabotage.and_then(|sabotage| sabotage.to_possible_value());
        words.extend(sabotage.map(|value| format!("--sabotage={}", value.get_name())));
        let failover = self.failover.and_then(|variant| variant.to_possible_value());
        words.extend(failover.map(|value| format!("--failover={}", value.get_name())));
        words.extend(self.only.iter().map(|only| format!("--only={only}")));
        words
    }
}

/// Runs each seed in its own process, as many at a time as there are processors; fails if any of them does.
fn run_children(arguments: &Arguments) -> ExitCode {
    let Ok(program) = std::env::current_exe() else {
        eprintln!("can't find this program's own file, which is needed to run each seed in its own process");
        return ExitCode::FAILURE;
    };
    let seeds = Mutex::new(arguments.seed..arguments.seed + arguments.runs);
    let next = || seeds.lock().unwrap_or_else(PoisonError::into_inner).next();
    // The longest write gap of each run that passed, in milliseconds, if it has measured one.
    let gaps = Mutex::new(Vec::new());
    let run_some = || {
        while let Some(seed) = next() {
            let output = Command::new(&program).args(arguments.replay(seed)).stderr(Stdio::inherit()).output();
            let Ok(output) = output else { continue };
            let text = String::from_utf8_lossy(&output.stdout);
            print!("{text}");
            if output.status.success() {
                gaps.lock().unwrap_or_else(PoisonError::into_inner).push(gap_ms(&text));
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, NonZero::get) {
            scope.spawn(run_some);
        }
    });
    let passed = gaps.into_inner().unwrap_or_else(PoisonError::into_inner);
    let failed = arguments.runs - passed.len() as u64;
    println!("{} passed, {failed} failed", passed.len());
    let mut gaps: Vec<u64> = passed.into_iter().flatten().collect();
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
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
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
        let output = tracing_subscriber::fmt::layer().with_timer(SimulatedTime(Instant::now()));
        tracing_subscriber::registry().with(nodes).with(output).init();
    }
    quorate_sim::randomness::seed_this_process(arguments.seed);
    let plan = Plan {
        seed: arguments.seed,
        servers: arguments.servers as usize,
        seconds: arguments.seconds,
        sabotage: arguments.sabotage,
        only: arguments.only.clone(),
    };
    let replay =
        format!("replay: cargo run -p quorate-sim --release -- {}", arguments.replay(arguments.seed).join(" "));
    end_with_panics(arguments.seed, replay.clone());
    end_if_stuck(arguments, replay.clone());
    let variant = arguments.failover;
    // A new thread draws its hash seeds after the process was seeded.
    match std::thread::spawn(move || simulate(plan, variant)).join() {
        Ok(Ok(summary)) => {
            println!("seed {}: {summary}", arguments.seed);
            ExitCode::SUCCESS
        }
        Ok(Err(violation)) => {
            println!("seed {}: {} violated: {}\n{replay}", arguments.seed, violation.property, violation.what);
            ExitCode::FAILURE
        }
        Err(_) => ExitCode::FAILURE,
    }
}

/// Fails as soon as anything panics. A task that panics would otherwise just end, and a run without one of its clients
/// proves less than it claims.
fn end_with_panics(seed: u64, replay: String) {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print(panic);
        println!("seed {seed}: panic violated: something panicked; see above\n{replay}");
        std::process::exit(1);
    }));
}

/// Fails when a run takes far too long. Simulated time stands still while any task is busy, so a task that never waits
/// stops everything, the checks of progress included.
fn end_if_stuck(arguments: &Arguments, replay: String) {
    let seed = arguments.seed;
    // Each simulated second takes a fraction of this, even without optimisation.
    let limit = Duration::from_secs(10) * (10 + arguments.seconds as u32);
    std::thread::spawn(move || {
        std::thread::sleep(limit);
        println!("seed {seed}: end violated: the run has not ended after {limit:?}\n{replay}");
        std::process::exit(1);
    });
}

/// The simulated time since the start.
struct SimulatedTime(Instant);

impl FormatTime for SimulatedTime {
    fn format_time(&self, writer: &mut Writer<'_>) -> std::fmt::Result {
        write!(writer, "{:>7.3}", self.0.elapsed().as_secs_f64())
    }
}

/// Runs one seed, and returns a line about it.
fn simulate(plan: Plan, failover: Option<failover::Variant>) -> Result<String, Violation> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let runtime = runtime.map_err(|error| Violation { property: "runtime".into(), what: error.to_string() })?;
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
