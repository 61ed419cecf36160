//! The system that is deployed. Each of its states depends on the order of all that it has seen, so a signal that is
//! lost, doubled or overtaken anywhere changes the outputs.

use quorate_grid::{Builder, Contact, Port, StaticSystem};

/// The paths of its subsystems.
pub(crate) const SUBSYSTEMS: [&str; 5] = ["/", "/split", "/count", "/count/hash", "/halve"];

pub(crate) struct Graph {
    pub(crate) system: StaticSystem,
    pub(crate) numbers: Port<u64>,
    /// Each number comes out here once, whatever the states are.
    pub(crate) echo: Port<u64>,
}

type Boundary<'b> = (Contact<'b, u64>, Contact<'b, u64>);

fn boundary(system: &Builder) -> Boundary<'_> {
    (system.input("in").crosses(), system.output("out").crosses())
}

fn mix(state: &mut u64, number: u64) -> u64 {
    *state = state.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(7) ^ number;
    *state
}

fn split(system: &Builder) -> Boundary<'_> {
    let (input, output) = boundary(system);
    let checked = input.try_map(|number| if number % 17 == 0 { Err("a multiple of 17") } else { Ok(number) });
    checked.flat_map(|number| (0..number % 4).map(move |part| number * 4 + part)).to(output);
    (input, output)
}

fn hash(system: &Builder) -> Boundary<'_> {
    let (input, output) = boundary(system);
    input.map_with(system.state("hash", 0).portable(), mix).to(output);
    (input, output)
}

/// It uses its state before and after a call.
fn count(system: &Builder) -> Boundary<'_> {
    let ((input, output), state) = (boundary(system), system.state("seen", 0).portable());
    input.map_with(state, mix).through(system.inner("hash", hash)).map_with(state, mix).to(output);
    (input, output)
}

fn halve(system: &Builder) -> Boundary<'_> {
    let (input, output) = boundary(system);
    input.map(|number| number / 2).to(output);
    (input, output)
}

pub(crate) fn graph() -> Graph {
    let system = Builder::new("simulated");
    let numbers = system.input::<u64>("numbers").crosses();
    let [echo, mixed] = ["echo", "mixed"].map(|name| system.output::<u64>(name).crosses());
    let (total, merged) = (system.state("total", 0).portable(), system.contact("merged"));
    numbers.to(echo);
    numbers.through(system.inner("split", split)).through(system.inner("count", count)).to(merged);
    // A cycle through a different host.
    let (round, halved) = system.inner("halve", halve);
    numbers.filter(|number| number % 50 == 0).map(|number| number % 7).to(round);
    halved.filter(|number| *number > 0).feed_back(round);
    halved.to(merged);
    merged.map_with(total, mix).to(mixed);
    let (numbers, echo) = (numbers.port(), echo.port());
    Graph { system: system.build().expect("the graph has no faults"), numbers, echo }
}
