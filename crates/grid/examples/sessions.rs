//! Counts the clicks of each visit. A visit ends after 30 seconds without a click.

use quorate_grid::time::{Clock, Progress, Windows};
use quorate_grid::{Builder, Runner, Signals};
use std::time::Duration;

fn main() {
    let system = Builder::new("sessions");
    let (clicks, progress) = (system.input::<(&str, i64)>("clicks"), system.input("progress"));
    let (visits, late) = clicks
        .event_time("clock", Clock::new(|&(_, ms)| ms, Duration::from_secs(5)), progress)
        .window("visits", Windows::session(Duration::from_secs(30)), |(user, _)| user.to_string())
        .count();
    visits.for_each(|visit| println!("{}: {} clicks from {} ms", visit.key, visit.value, visit.start));
    late.for_each(|late| println!("{:?}: {}", late.event, late.reason));

    let mut inputs = Signals::of(clicks.port(), [("ann", 0), ("bob", 9_000), ("ann", 7_000), ("ann", 60_000)]);
    inputs.push(progress.port(), Progress::End);
    Runner::new(&system.build().unwrap()).run(inputs);
}
