//! The system that is deployed. Each of its states depends on the order of all that it has seen, so a signal that is
//! lost, doubled or overtaken anywhere changes the outputs. All its builds give the same outputs.

use quorate_grid::{Builder, Contact, KeyHash, Port, StateMap, StaticSystem};

use crate::hash::mix;
use crate::picky::Picky;
use crate::poison::Poison;

/// How a build differs from the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Build {
    First,
    /// `/count/hash`, which calls no other subsystem, has an added state. Its other one has a new name, type and version.
    Leaves,
    /// Also, `/count/tally` is replaced by `/count/audit` and `/halve` by `/shift`, and `/split` has a new output.
    Callers,
}

impl Build {
    /// The paths of the subsystems that this build or the first has.
    pub(crate) fn subsystems(self) -> &'static [&'static str] {
        const ALL: [&str; 8] =
            ["/", "/split", "/count", "/count/hash", "/count/tally", "/halve", "/count/audit", "/shift"];
        if self == Self::Callers { &ALL } else { &ALL[..6] }
    }
}

/// The subsystems that may have several instances.
pub(crate) const STATELESS: [&str; 3] = ["/split", "/halve", "/shift"];

/// How many key groups `/keyed` has.
pub(crate) const GROUPS: usize = 3;

/// How many keys the map of each group has at most. With these, a restore needs several layers.
const KEYS: u64 = 150;

/// The states that only one of the builds has.
pub(crate) const DISCARDED: [&str; 3] = ["/count/hash/added", "/count/tally", "/count/audit"];

pub(crate) struct Graph {
    pub(crate) system: StaticSystem,
    pub(crate) numbers: Port<u64>,
    /// Each number comes out here once, whatever the states are.
    pub(crate) echo: Port<u64>,
    /// And here, with its position among all inputs.
    pub(crate) ranked: Port<(u64, u64)>,
}

type Boundary<'b> = (Contact<'b, u64>, Contact<'b, u64>);

fn boundary(system: &Builder) -> Boundary<'_> {
    (system.input("in").crosses(), system.output("out").crosses())
}

/// Its calls have keys.
fn stateless_boundary(system: &Builder) -> Boundary<'_> {
    let (input, output) = boundary(system);
    (input.keyed_by(|number| number % 5), output)
}

/// With its added output.
fn split(system: &Builder, build: Build) -> (Boundary<'_>, Option<Contact<'_, u64>>) {
    let (input, output) = stateless_boundary(system);
    let copy = (build == Build::Callers).then(|| system.output("copy").crosses());
    copy.into_iter().for_each(|copy| input.to(copy));
    let checked = input.try_map(|number| if number % 17 == 0 { Err("a multiple of 17") } else { Ok(number) });
    checked.flat_map(|number| (0..number % 4).map(move |part| number * 4 + part)).to(output);
    ((input, output), copy)
}

fn hash(system: &Builder, build: Build) -> Boundary<'_> {
    let (input, output) = boundary(system);
    if build == Build::First {
        let state = system.state("hash", 0).renamed_from("halves").migrate(2, from_halves);
        input.map_with(state, mix).to(output);
    } else {
        input.map_with(system.state("added", 0).portable(), mix).discard();
        let state = system.state("halves", halves(0)).renamed_from("hash").version(2).migrate(1, halves);
        let mix_halves = |state: &mut [u32; 2], number| {
            let mut whole = from_halves(*state);
            let mixed = mix(&mut whole, number);
            *state = halves(whole);
            mixed
        };
        input.map_with(state, mix_halves).to(output);
    }
    (input, output)
}

fn halves(whole: u64) -> [u32; 2] {
    [(whole >> 32) as u32, whole as u32]
}

fn from_halves([high, low]: [u32; 2]) -> u64 {
    u64::from(high) << 32 | u64::from(low)
}

/// It uses its state before and after a call.
fn count(system: &Builder, build: Build, poison: Poison) -> Boundary<'_> {
    let ((input, output), state) = (boundary(system), system.state("seen", 0).portable());
    // With this much, it is copied while it runs.
    input.update(system.state("ballast", ("x".repeat(64 << 10), Picky(0))).portable(), |_, _| ());
    let aside = if build == Build::Callers { "audit" } else { "tally" };
    input.filter(|number| number % 9 == 0).through(system.inner(aside, |it| hash(it, Build::First))).discard();
    let hashed = input.map_with(state, mix).through(system.inner("hash", |it| hash(it, build)));
    poison.mix(hashed, state).to(output);
    (input, output)
}

fn key_group(system: &Builder) -> Boundary<'_> {
    let (input, output) = boundary(system);
    let hashes = system.state("hashes", StateMap::from_iter((0..KEYS).map(|key| (key, 0)))).incremental();
    input
        .map_with(system.state("hash", Picky(0)).portable(), |state, number| mix(&mut state.0, number))
        .map_with(hashes, |hashes, number| {
            let removed = hashes.remove(&(number / KEYS % KEYS)).unwrap_or(0);
            mix(hashes.get_or_default(number % KEYS), number ^ removed)
        })
        .to(output);
    (input, output)
}

fn halve(system: &Builder) -> Boundary<'_> {
    let (input, output) = stateless_boundary(system);
    input.map(|number| number / 2).to(output);
    (input, output)
}

pub(crate) fn graph(build: Build, poison: Poison) -> Graph {
    let system = Builder::new("simulated");
    let numbers = system.input::<u64>("numbers").crosses();
    let [echo, mixed] = ["echo", "mixed"].map(|name| system.output::<u64>(name).crosses());
    let (total, merged) = (system.state("total", 0).portable(), system.contact("merged"));
    numbers.to(echo);
    let ranked = system.output("ranked").crosses();
    numbers
        .map_with(system.state("rank", 0_u64).portable(), |rank, it| (std::mem::replace(rank, *rank + 1), it))
        .to(ranked);
    let (split, copy) = system.inner("split", |it| split(it, build));
    copy.into_iter().for_each(Contact::discard);
    numbers.through(split).through(system.inner("count", |it| count(it, build, poison))).to(merged);
    let groups = system.partitioned("keyed", GROUPS, key_group);
    groups.route_or_broadcast(numbers, |group| group.0, |number| (number % 20 > 0).then(|| KeyHash::of(number)));
    groups.merge(|group| group.1).to(merged);
    // A cycle through a different host.
    let (round, halved) = system.inner(if build == Build::Callers { "shift" } else { "halve" }, halve);
    numbers.filter(|number| number % 50 == 0).map(|number| number % 7).to(round);
    halved.filter(|number| *number > 0).feed_back(round);
    halved.to(merged);
    merged.map_with(total, mix).to(mixed);
    let (numbers, echo, ranked) = (numbers.port(), echo.port(), ranked.port());
    Graph { system: system.build().expect("the graph has no faults"), numbers, echo, ranked }
}
