//! Faults that a review of the engine and the builder has found.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use quorate_grid::{Builder, Limits, Port, Runner, StaticSystem};

/// Each level used to go on starting runs after the deepest had been refused, which took 2^1000 steps.
#[test]
fn a_nested_run_that_starts_itself_twice_ends() {
    let system = Builder::new("recursion");
    let (input, start, stop) = (system.input::<()>("in"), system.contact("start"), system.output::<()>("stop"));
    let steps = system.state("steps", 0);
    start.update(steps, |steps, ()| {
        *steps += 1;
        assert!(*steps < 10_000, "it does not end");
    });
    start.filter(|()| false).to(stop);
    let _ = start.delay().flat_map(|()| [(), ()]).nested(start, stop);
    let _ = input.nested(start, stop);
    let input = input.port();
    let outputs = Runner::new(&system.build().unwrap()).send(input, ());
    assert!(outputs.errors()[0].message.starts_with("more than 1000 runs are nested"));
}

/// Each signal makes 100, and each of those 100 more in an inner system; the limit is 100. The number is that of the
/// most values that have lived at once.
pub(crate) fn square() -> (StaticSystem, Port<Arc<()>>, Arc<AtomicUsize>) {
    let (system, most) = (Builder::new("square"), Arc::new(AtomicUsize::new(0)));
    system.limits(Limits { signals_max: 100, ..Limits::default() });
    let (input, noted) = (system.input::<Arc<()>>("in"), most.clone());
    let inner = system.inner("inner", |system| {
        let (input, output) = (system.input::<Arc<()>>("in"), system.output("out"));
        let multiply = move |value| {
            noted.fetch_max(Arc::strong_count(&value), Relaxed);
            vec![value; 100]
        };
        input.flat_map(multiply).to(output);
        (input, output)
    });
    input.flat_map(|value| vec![value; 100]).through(inner).discard();
    let input = input.port();
    (system.build().unwrap(), input, most)
}

/// A tick used to keep all outputs of its inner systems, which can be the square of the limit.
#[test]
fn the_outputs_of_inner_systems_do_not_pile_up_beyond_the_limit() {
    let ((system, input, most), value) = (square(), Arc::new(()));
    let mut runner = Runner::new(&system);
    assert_eq!(runner.send(input, value.clone()).errors()[0].message, "a run has made more than 100 signals at once");
    assert!(most.load(Relaxed) <= 300, "{most:?} values at once");
    assert_eq!(Arc::strong_count(&value), 1);
}

#[test]
fn a_trace_has_the_error_that_ends_the_run() {
    let system = Builder::new("endless");
    system.limits(Limits { ticks_max: 3, ..Limits::default() });
    let (input, round) = (system.input::<u8>("in"), system.contact("round"));
    input.to(round);
    round.feed_back(round);
    let input = input.port();
    let (_, trace) = Runner::new(&system.build().unwrap()).trace(input, 0);
    assert_eq!(trace.steps.last().unwrap().path, "/$unhandled");
}

/// There used to be a second one, which took all errors from the first.
#[test]
fn a_renamed_contact_for_errors_stays_the_only_one() {
    let system = Builder::new("renamed");
    system.errors().named("failures").discard();
    assert_eq!(system.errors().path(), "/failures");
}

/// It used to return no values, as if the system had made none.
#[test]
#[should_panic(expected = "not an output")]
fn transduce_refuses_a_port_that_is_not_an_output() {
    let system = Builder::new("inside");
    let input = system.input::<u8>("in");
    let inside = input.delay();
    inside.discard();
    let (input, inside) = (input.port(), inside.port());
    let _ = Runner::new(&system.build().unwrap()).transduce(input, inside, [1]);
}
