//! Runs simulated clusters of actors from seeds.

use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use quorate_actor_sim::{Plan, ProviderKind, Variant};
use quorate_harness::{Run, Seeds, SimulatedTime, Simulator, option, paused_runtime};
use tracing_subscriber::filter::LevelFilter;

/// How long a run may really take. It needs less than a second on an idle machine.
const STUCK_AFTER: Duration = Duration::from_secs(120);

/// Runs simulated clusters of actors from seeds. Example: `quorate-actor-sim --seed 7 --verbose`
#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    seeds: Seeds,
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
    let Arguments { seeds, provider, variant, verbose } = Arguments::parse();
    if verbose {
        tracing_subscriber::fmt()
            .with_max_level(LevelFilter::DEBUG)
            .with_timer(SimulatedTime)
            .with_target(false)
            .init();
    }
    let options = vec![option("provider", provider), option("variant", variant)];
    let simulator = Simulator { package: env!("CARGO_PKG_NAME"), options, replay_options: &["--verbose"] };
    match seeds {
        Seeds { seed, runs: 1 } => run_here(&simulator.run(seed), Plan { seed, provider, variant }),
        _ => simulator.run_children(seeds).exit_code(),
    }
}

fn run_here(run: &Run, plan: Plan) -> ExitCode {
    run.fail_on_panic("no-panic");
    run.fail_after(STUCK_AFTER);
    let outcome = run.simulate(move || {
        let runtime = paused_runtime();
        let outcome = runtime.block_on(quorate_actor_sim::run(plan));
        // The process ends now. Dropping the tasks would only log their dead letters.
        std::mem::forget(runtime);
        outcome
    });
    match outcome {
        Ok(Ok(summary)) => {
            println!("seed {} passed: {summary}", plan.seed);
            ExitCode::SUCCESS
        }
        Ok(Err(violations)) => {
            run.report(violations.iter().map(|violation| (violation.property, &violation.what)));
            ExitCode::FAILURE
        }
        Err(_) => ExitCode::FAILURE,
    }
}
