//! Measures gossip in a large pool. docs/internals/gossip.md has results, and says what is simulated.
//!
//! ```text
//! cargo run --release -p quorate-gossip --example large-pool -- 2000 restart
//! ```

mod costs;
#[path = "../../tests/simulated"]
mod simulated {
    pub(crate) mod faults;
    mod queue;
    mod random;
    mod report;
    mod restart;
    pub(crate) mod world;
}

use std::time::Duration;

use clap::{Parser, ValueEnum};

use self::simulated::faults::Faults;
use self::simulated::world::World;

/// Measures gossip in a large pool.
#[derive(Parser)]
struct Flags {
    /// The size of the pool; simulating 10,000 takes at least 3 GB
    #[arg(value_parser = clap::value_parser!(u16).range(2..))]
    members: u16,
    /// What to measure
    scenario: Scenario,
    /// The most seconds to simulate
    #[arg(long, default_value_t = 300)]
    seconds: u64,
    /// The percentage of members that restart
    #[arg(long, default_value_t = 33, value_parser = clap::value_parser!(u8).range(1..100))]
    percent: u8,
    /// How many seconds they are down
    #[arg(long, default_value_t = 20)]
    downtime: u64,
    /// The seed of the simulation
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

#[derive(Clone, Copy, ValueEnum)]
enum Scenario {
    /// 1 % loss, with a death, a pause and an absence every minute
    Loss,
    /// 1 % loss, and a mass restart
    Restart,
    /// What one member's work costs
    Costs,
}

fn main() {
    let flags = Flags::parse();
    let members = usize::from(flags.members);
    let limit = Duration::from_secs(flags.seconds);
    // A ping over a stream needs four packets, and may have no time to resend one.
    let faults = Faults { stream_loss: 0.04, ..Faults::loss_only(0.01) };
    let world = match flags.scenario {
        Scenario::Costs => return costs::measure(members),
        Scenario::Loss => {
            let mut world = World::new(members, Faults { every: Duration::from_mins(1), ..faults }, flags.seed);
            world.run(limit);
            println!("{} table entries were out of date after 10 s", world.report.unnoticed);
            world
        }
        Scenario::Restart => {
            let mut world = World::new(members, faults, flags.seed);
            let count = members * usize::from(flags.percent) / 100;
            match world.restart(count, Duration::from_secs(flags.downtime), limit) {
                Some(time) => println!("a restart of {count} settled after {time:?}"),
                None => println!("a restart of {count} did not settle: {} table entries are missing", world.missing()),
            }
            world.run(world.now);
            println!("  deaths reported after the member was back: {}", world.report.late_deaths);
            world
        }
    };
    println!("{}", world.report);
    // It takes seconds to drop a hundred million references.
    std::mem::forget(world);
}
