//! Runs simulated clusters of actors from seeds.
//!
//! Each seed gets its own process. tokio wakes the receivers of a `watch` in an order that it draws from the operating
//! system and from a counter, and a run must be the same whether it is the first or the hundredth.

// The two simulators share this file. Depending on the other would mean building all of Quorate.
#[path = "../../../sim/src/randomness.rs"]
#[expect(unreachable_pub, reason = "the other simulator has it in its library")]
mod randomness;

use std::num::NonZero;
use std::process::{Command, ExitCode};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clap::{Parser, ValueEnum};
use quorate_actor_sim::{Plan, ProviderKind, Variant, Violation, run};
use tokio::time::Instant;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;

/// How long a run may really take. It needs less than a second, but CI gives it only idle time, and on a busy machine
/// that can be none for minutes.
const STUCK_AFTER: Duration = Duration::from_secs(900);

/// Runs simulated clusters of actors from seeds. Example: `quorate-actor-sim --seed 7 --verbose`
#[derive(Parser)]
struct Arguments {
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How many consecutive seeds to run.
    #[arg(long, default_value_t = 1)]
    runs: u64,
    /// Where the members keep their view.
    #[arg(long, default_value = "register")]
    provider: ProviderKind,
    /// Breaks the cluster in this way, to prove that the properties notice.
    #[arg(long, default_value = "intact")]
    variant: Variant,
    /// Prints the history and the members' logs.
    #[arg(long, conflicts_with = "runs")]
    verbose: bool,
}

fn main() -> ExitCode {
    let Arguments { seed, runs, provider, variant, verbose } = Arguments::parse();
    let plan = Plan { seed, provider, variant };
    if verbose {
        tracing_subscriber::fmt()
            .with_max_level(LevelFilter::DEBUG)
            .with_timer(SimulatedTime)
            .with_target(false)
            .init();
    }
    let has_passed = if runs == 1 { run_here(plan) } else { run_children(plan, runs) };
    if has_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// The arguments that replay a plan.
fn arguments(Plan { seed, provider, variant }: Plan) -> [String; 3] {
    [format!("--seed={seed}"), format!("--provider={}", name(&provider)), format!("--variant={}", name(&variant))]
}

fn name(value: &impl ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

/// Runs each seed in its own process, as many at a time as there are processors.
fn run_children(first: Plan, runs: u64) -> bool {
    let (started, passed) = (AtomicU64::new(0), AtomicU64::new(0));
    let run_some = || {
        while let index = started.fetch_add(1, Ordering::Relaxed)
            && index < runs
        {
            let plan = Plan { seed: first.seed + index, ..first };
            match std::env::current_exe().and_then(|program| Command::new(program).args(arguments(plan)).status()) {
                Ok(status) if status.success() => _ = passed.fetch_add(1, Ordering::Relaxed),
                // It has said why.
                Ok(status) if status.code() == Some(1) => {}
                outcome => report(plan, &[Violation { property: "process", what: format!("{outcome:?}") }]),
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, NonZero::get) {
            scope.spawn(run_some);
        }
    });
    let passed = passed.into_inner();
    println!("{passed} passed, {} failed", runs - passed);
    passed == runs
}

fn run_here(plan: Plan) -> bool {
    randomness::seed_this_process(plan.seed);
    // Actors catch panics, and a run without one of its tasks proves less than it claims.
    std::panic::set_hook(Box::new(move |panic| abandon(plan, "no-panic", panic.to_string())));
    // Simulated time stands still while a task is busy, so a task that never waits stops everything.
    std::thread::spawn(move || {
        std::thread::sleep(STUCK_AFTER);
        abandon(plan, "end", format!("the run has not ended after {STUCK_AFTER:?}"));
    });
    // A new thread draws its hash seeds after the process was seeded.
    std::thread::spawn(move || simulate(plan)).join().unwrap_or(false)
}

fn simulate(plan: Plan) -> bool {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let runtime = runtime.expect("a runtime without I/O needs nothing from the system");
    let outcome = runtime.block_on(async {
        STARTED.get_or_init(Instant::now);
        run(plan).await
    });
    // The process ends now. Dropping the tasks would only log their dead letters.
    std::mem::forget(runtime);
    match &outcome {
        Ok(summary) => println!("seed {} passed: {summary}", plan.seed),
        Err(violations) => report(plan, violations),
    }
    outcome.is_ok()
}

fn abandon(plan: Plan, property: &'static str, what: String) {
    report(plan, &[Violation { property, what }]);
    std::process::exit(1);
}

fn report(plan: Plan, violations: &[Violation]) {
    for Violation { property, what } in violations {
        println!("seed {}: {property} violated: {what}", plan.seed);
    }
    println!("replay: cargo run -p quorate-actor-sim --release -- {} --verbose", arguments(plan).join(" "));
}

/// When the run began, on its own clock.
static STARTED: std::sync::OnceLock<Instant> = std::sync::OnceLock::new();

/// Stamps log lines with the simulated time.
struct SimulatedTime;

impl FormatTime for SimulatedTime {
    fn format_time(&self, writer: &mut Writer<'_>) -> std::fmt::Result {
        write!(writer, "{:>7.3}", STARTED.get().map(Instant::elapsed).unwrap_or_default().as_secs_f64())
    }
}
