//! Many members in one process, over virtual time, on a network that loses datagrams. Everything follows from a seed.
//!
//! `cargo test` runs some hundred members. The full size is
//!
//! ```text
//! GOSSIP_MEMBERS=10000 GOSSIP_SECONDS=3600 GOSSIP_FAULT_EVERY=120 \
//!     cargo test --release -p quorate-gossip --test all -- --nocapture deaths
//! ```
//!
//! which takes 3 GB and about ten minutes. With seed 1 there was no false death in 60 pauses, and 30 deaths were known
//! to all within 7.2 s. Each member sent 5.3 datagrams per second. `GOSSIP_SEED` chooses a different course.

mod faults;
mod queue;
mod random;
mod report;
mod restart;
mod world;

use std::fmt::Display;
use std::str::FromStr;
use std::time::Duration;

use self::faults::{DEATH_KNOWN_WITHIN, Faults};
use self::report::Report;
use self::world::World;

/// A number from the environment.
fn setting<T: FromStr<Err: Display>>(name: &str, default: T) -> T {
    match std::env::var(name) {
        Ok(text) => text.parse().unwrap_or_else(|error| panic!("{name}={text}: {error}")),
        Err(_) => default,
    }
}

fn run(members: usize, seconds: u64, faults: Faults) -> Report {
    let seed = setting("GOSSIP_SEED", 1);
    let mut world = World::new(members, faults, seed);
    world.run(Duration::from_secs(seconds));
    let report = world.report.clone();
    println!("{members} members for {seconds} s, seed {seed}:\n{report}");
    // It takes seconds to drop a hundred million references.
    std::mem::forget(world);
    report
}

#[test]
fn deaths_are_known_to_all_soon_and_nobody_is_called_dead_who_is_not() {
    let members = setting("GOSSIP_MEMBERS", 300);
    let seconds = setting("GOSSIP_SECONDS", 120);
    // Each death costs everyone some work, so in an hour there should not be many more than 60.
    let every = Duration::from_secs(setting("GOSSIP_FAULT_EVERY", 10));
    let report = run(members, seconds, Faults { every, ..Faults::loss_only(0.05) });
    assert_eq!(report.false_deaths, 0);
    assert_eq!(report.unnoticed, 0);
    assert!(report.deaths > 0 && report.pauses > 0);
    assert!(report.slowest <= DEATH_KNOWN_WITHIN, "{:?}", report.slowest);
}

#[test]
fn the_load_of_a_member_does_not_grow_with_their_number() {
    let loads = [30, 300].map(|members| run(members, 60, Faults::loss_only(0.05)).load());
    let [small, large] = loads;
    assert!(large.datagrams <= small.datagrams * 1.1, "{loads:?}");
    assert!(large.bytes <= small.bytes * 1.1, "{loads:?}");
    // In a pool of up to 64, exchanges are as frequent as configured.
    assert!(large.states <= 64.0 * 2.0 / 30.0 * 1.1, "{loads:?}");
}

#[test]
fn a_mass_restart_settles() {
    let mut world = World::new(60, Faults { stream_loss: 0.04, ..Faults::loss_only(0.01) }, 1);
    let settled = world.restart(40, Duration::from_secs(20), Duration::from_secs(60));
    assert!(settled.is_some());
    assert_eq!(world.report.false_deaths, 0);
}
