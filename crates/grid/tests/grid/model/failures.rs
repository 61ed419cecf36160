//! Errors, limits, panics and wrong ports.

use std::panic::{AssertUnwindSafe, catch_unwind};

use quorate_grid::{Builder, Contact, Error, Limits, Runner};

use super::Running;

fn error(at: &str, path: &str, message: &str) -> String {
    format!("{at} {:?}", Error { path: path.into(), message: message.into() })
}

fn positive(number: i32) -> Result<i32, String> {
    if number > 0 { Ok(number) } else { Err(format!("{number} is too small")) }
}

fn checker(system: &Builder) -> (Contact<'_, i32>, Contact<'_, i32>) {
    let (input, output) = (system.input("in"), system.output("out"));
    input.try_map(positive).to(output);
    (input, output)
}

#[test]
fn an_unhandled_error_is_an_output_and_stops_nothing() {
    let system = Builder::new("test");
    let (input, output, count) = (system.input("in"), system.output("out"), system.state("count", 0));
    input.update(count, |count, _| *count += 1);
    input.through(system.inner("part", checker)).read(count).to(output);
    let (input, output) = (input.port(), output.port());
    let mut running = Running::new(system);
    let expected = ["/out 1", &error("/$unhandled", "/part/in", "0 is too small"), "/out 3"];
    assert_eq!(running.send_all("/in", [5, 0, 5]), expected);

    let first = running.runner.transduce(input, output, [-1, -2, 5]).unwrap_err();
    assert_eq!(first.to_string(), "/part/in: -1 is too small");
    assert_eq!(running.send("/in", 5), ["/out 7"]);
}

#[test]
fn the_nearest_handler_gets_an_error() {
    let system = Builder::new("test");
    let (input, output) = (system.input("in"), system.output("out"));
    let guarded = system.inner("guarded", |guarded| {
        let (input, output) = (guarded.input("in"), guarded.output("out"));
        input.through(guarded.inner("part", checker)).to(output);
        guarded.errors().map(|_| -1).to(output);
        (input, output)
    });
    input.through(guarded).to(output);
    input.through(system.inner("bare", checker)).to(output);
    system.errors().to(system.output("caught"));
    assert_eq!(Running::new(system).send("/in", 0), ["/out -1", &error("/caught", "/bare/in", "0 is too small")]);
}

#[test]
fn an_error_is_a_signal_of_the_next_tick() {
    let system = Builder::new("test");
    checker(&system);
    system.errors().discard();
    assert_eq!(Running::new(system).trace("/in", 0), ["0 /in 0", &error("1 /$errors", "/in", "0 is too small")]);
}

/// Passes a signal on to its output. A positive one also goes round for ever.
fn spinner(system: &Builder) -> (Contact<'_, i32>, Contact<'_, i32>) {
    let (input, output) = (system.input("in"), system.output("out"));
    input.to(output);
    let round = input.filter(|it| *it > 0).named("round");
    round.delay().named("back").feed_back(round);
    (input, output)
}

fn limited(ticks_max: usize, signals_max: usize) -> Builder {
    let system = Builder::new("test");
    system.limits(Limits { ticks_max, signals_max });
    system
}

#[test]
fn an_endless_cycle_is_an_error_that_names_it() {
    let system = limited(10, 100);
    spinner(&system);
    system.errors().discard();
    let mut running = Running::new(system);
    let message = "a run has taken more than 10 ticks, in or before the cycle /round -> /back -> /round";
    assert_eq!(running.send_all("/in", [1, 0]), ["/out 1", &error("/$unhandled", "/", message), "/out 0"]);
}

#[test]
fn the_limit_on_ticks_is_exact() {
    let outputs = |links: u16| {
        let system = limited(4, 100);
        system.input::<i32>("in").delay_by(links - 1).to(system.output("out"));
        Running::new(system).send("/in", 1)
    };
    assert_eq!(outputs(4), ["/out 1"]);
    assert_eq!(outputs(5), [error("/$unhandled", "/", "a run has taken more than 4 ticks")]);
}

#[test]
fn the_system_around_hears_of_an_exceeded_limit() {
    let system = limited(10, 100);
    let part = system.inner("part", |part| {
        part.errors().discard();
        spinner(part)
    });
    system.input("in").through(part).to(system.output("out"));
    system.errors().to(system.output("caught"));
    let message = "a run has taken more than 10 ticks, in or before the cycle /part/round -> /part/back -> /part/round";
    assert_eq!(Running::new(system).send("/in", 1), ["/out 1", &error("/caught", "/part", message)]);
}

#[test]
fn an_endless_nested_run_is_an_error_of_its_own_system() {
    let system = limited(10, 100);
    let start = system.contact::<i32>("start");
    start.feed_back(start);
    system.input("in").nested_until(start, []);
    system.errors().to(system.output("caught"));
    let message = "a run has taken more than 10 ticks, in or before the cycle /start -> /start";
    assert_eq!(Running::new(system).send("/in", 1), [error("/caught", "/", message)]);
}

#[test]
fn too_many_signals_in_one_tick() {
    let system = limited(100, 3);
    system.input("in").flat_map(|count: u64| 0..count).to(system.output("out"));
    let mut running = Running::new(system);
    let expected = error("/$unhandled", "/", "a run has made more than 3 signals at once");
    assert_eq!(running.send_all("/in", [4, u64::MAX]), [expected.clone(), expected]);
    assert_eq!(running.send("/in", 3_u64), ["/out 0", "/out 1", "/out 2"]);
}

#[test]
fn too_many_outputs_of_one_run() {
    let system = limited(100, 2);
    let round = system.input::<i32>("in").delay().named("round");
    round.to(system.output("out"));
    round.feed_back(round);
    let message = "a run has made more than 2 signals at once, in or before the cycle /round -> /round";
    let expected = ["/out 1", "/out 1", "/out 1", &error("/$unhandled", "/", message)];
    assert_eq!(Running::new(system).send("/in", 1), expected);
}

#[test]
fn too_many_nested_runs() {
    let system = Builder::new("test");
    let start = system.input::<i32>("in").delay().named("start");
    start.delay().named("again").nested_until(start, []);
    let message = "more than 1000 runs are nested, in or before the cycle /start -> /again -> /start";
    assert_eq!(Running::new(system).send("/in", 1), [error("/$unhandled", "/", message)]);
}

#[test]
fn a_trace_is_bounded() {
    let system = limited(100, 200_000);
    let input = system.input("in");
    input.flat_map(|count: u32| 0..count).discard();
    let input = input.port();
    let (_, trace) = Running::new(system).runner.trace(input, 100_004);
    assert_eq!((trace.steps.len(), trace.omitted), (100_000, 5));
}

fn panic_of<R>(call: impl FnOnce() -> R) -> String {
    let panic = catch_unwind(AssertUnwindSafe(|| drop(call()))).unwrap_err();
    panic.downcast_ref::<&str>().map_or_else(|| panic.downcast_ref::<String>().unwrap().clone(), |it| (*it).to_owned())
}

#[test]
fn a_panic_reaches_the_caller_and_ends_the_runner() {
    let system = Builder::new("test");
    system.input("in").inspect(|it: &i32| assert!(*it > 0, "too small")).to(system.output("out"));
    let mut running = Running::new(system);
    assert_eq!(panic_of(|| running.send("/in", 0)), "too small");
    assert_eq!(panic_of(|| running.send("/in", 1)), "a link of this runner has panicked");
    running.runner = Runner::new(&running.system);
    assert_eq!(running.send("/in", 1), ["/out 1"]);
}

#[test]
fn a_wrong_port_panics_and_harms_nothing() {
    let (system, other) = (Builder::new("test"), Builder::new("other"));
    let (output, (inner_input, inner_output)) = (system.output("out"), system.inner("part", checker));
    let input = system.input("in");
    input.through((inner_input, inner_output)).to(output);
    let foreign = Vec::from_iter((0..20).map(|it| other.input::<u8>(&it.to_string()).port()));
    let not_inputs = [output, inner_input, inner_output].map(Contact::port);
    let mut running = Running::new(system);
    let expected = "the port is not one of this system, or an output was used as an input";
    for port in not_inputs {
        assert_eq!(panic_of(|| running.runner.send(port, 1)), expected);
    }
    for port in foreign {
        assert_eq!(panic_of(|| running.runner.trace(port, 1)), expected);
    }
    assert_eq!(running.send("/in", 1), ["/out 1"]);
}

#[test]
fn a_port_is_found_by_path_and_type() {
    let system = Builder::new("test");
    checker(&system);
    let system = system.build().unwrap();
    let ports = "the ports are /$unhandled (Error), /in (i32), /out (i32)";
    let (wrong_type, internal) = (system.port::<u8>("/in").unwrap_err(), system.port::<i32>("/#1").unwrap_err());
    assert_eq!(wrong_type.to_string(), format!("there is no port /in of the type u8; {ports}"));
    assert_eq!(internal.to_string(), format!("there is no port /#1 of the type i32; {ports}"));
}
