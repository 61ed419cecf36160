//! The parallel runner against the reference.

use std::panic::{self, AssertUnwindSafe};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Barrier};
use std::thread;
use std::time::Duration;

use quorate_grid::{Builder, Contact, ParallelRunner, Port, Runner, Signals};

use crate::random::{Case, list};

/// Two calls, so that the second shows what the first has left in the states.
fn assert_equals_reference(seed: u64, case: &Case, reference: &Case, threads: usize) {
    let mut runner = ParallelRunner::with_threads(&case.system, threads).always_on_threads();
    let mut reference = Runner::new(&reference.system);
    let signals = [&case.signals[..], &case.signals].concat();
    for _ in 0..2 {
        let (outputs, expected) = (runner.run(list(&signals)), reference.run(list(&signals)));
        assert_eq!(format!("{outputs:?}"), format!("{expected:?}"), "seed {seed}");
        assert_eq!(runner.counts(), reference.counts(), "seed {seed}");
    }
}

#[test]
fn any_number_of_threads_gives_the_results_of_the_reference() {
    for seed in 0..100 {
        let case = Case::new(seed);
        assert_equals_reference(seed, &case, &case, seed as usize % 6);
    }
}

/// Left alone, one thread often finishes a short list before the next has started.
#[test]
fn runs_that_start_in_pairs_give_the_results_of_the_reference() {
    for seed in 100..300 {
        let pair = Arc::new(Barrier::new(2));
        let case = Case::with_probe(seed, Some(Arc::new(move || _ = pair.wait())));
        assert_equals_reference(seed, &case, &Case::with_probe(seed, Some(Arc::new(|| ()))), 2);
    }
}

/// It times some inputs alone, and they are slow enough for threads. Wherever it changes over, nothing may show.
#[test]
fn stretches_with_and_without_threads_give_the_results_of_the_reference() {
    let (caller, elsewhere) = (thread::current().id(), Arc::new(AtomicUsize::new(0)));
    for seed in 300..330 {
        let elsewhere = elsewhere.clone();
        let slow = move || {
            elsewhere.fetch_add(usize::from(thread::current().id() != caller), Relaxed);
            thread::sleep(Duration::from_micros(100));
        };
        let [case, quick] =
            [Case::with_probe(seed, Some(Arc::new(slow))), Case::with_probe(seed, Some(Arc::new(|| ())))];
        let (mut runner, mut reference) = (ParallelRunner::with_threads(&case.system, 2), Runner::new(&quick.system));
        let inputs = list(&case.signals.repeat(4));
        assert_eq!(format!("{:?}", runner.run(inputs.clone())), format!("{:?}", reference.run(inputs)), "seed {seed}");
        assert_eq!(runner.counts(), reference.counts(), "seed {seed}");
    }
    assert!(elsewhere.load(Relaxed) > 0);
}

fn two_threads(wire: impl FnOnce(Contact<'_, u32>) -> Contact<'_, u32>) -> (ParallelRunner, Port<u32>, Port<u32>) {
    let system = Builder::new("test");
    let (input, output) = (system.input("in"), system.output("out"));
    wire(input).to(output);
    let (input, output) = (input.port(), output.port());
    (ParallelRunner::with_threads(&system.build().unwrap(), 2), input, output)
}

/// Lets a signal pass only while the other thread has one here too.
fn meet(contact: Contact<'_, u32>) -> Contact<'_, u32> {
    let pair = Barrier::new(2);
    contact.map(move |number| (pair.wait(), number).1)
}

fn sum(contact: Contact<'_, u32>) -> Contact<'_, u32> {
    contact.map_with(contact.builder().state("sum", 0u32), |sum, number| {
        *sum = sum.wrapping_add(number);
        *sum
    })
}

#[test]
fn runs_overlap_before_and_after_a_state() {
    let (mut runner, input, output) = two_threads(|input| meet(sum(meet(input))));
    assert_eq!(runner.transduce(input, output, 1..=4).unwrap(), [1, 3, 6, 10]);
}

#[test]
fn single_signals_and_lists_use_the_same_states() {
    let (mut runner, input, output) = two_threads(sum);
    assert_eq!(runner.send(input, 1).on(output), [1]);
    assert_eq!(runner.transduce(input, output, [2, 3]).unwrap(), [3, 6]);
    assert!(runner.run(Signals::new()).is_empty());
    assert_eq!(runner.send(input, 4).on(output), [10]);
    assert_eq!(runner.counts(), [0, 4, 4, 4]);
}

/// If the reach were worked out after each use of the state, this would take 10¹⁰ steps.
#[test]
fn a_wide_tick_with_a_state_ends() {
    let (mut runner, input, output) = two_threads(|input| sum(input.flat_map(|it| std::iter::repeat_n(it, 100_000))));
    assert_eq!(runner.transduce(input, output, [1, 2]).unwrap().last(), Some(&300_000));
}

fn panic_of<T: std::fmt::Debug>(call: impl FnOnce() -> T) -> String {
    let payload = panic::catch_unwind(AssertUnwindSafe(call)).unwrap_err();
    payload.downcast_ref::<&str>().map_or_else(|| payload.downcast_ref::<String>().unwrap().clone(), |it| (*it).into())
}

#[test]
fn the_earliest_panic_reaches_the_caller_and_ends_the_runs_that_wait() {
    for failing in [0..1, 1..2, 0..2] {
        let expected = format!("failed on {}", failing.start);
        let fail = move |number| if failing.contains(&number) { panic!("failed on {number}") } else { number };
        let (mut runner, input, output) = two_threads(|input| sum(meet(input).map(fail)));
        assert_eq!(panic_of(|| runner.transduce(input, output, 0..2)), expected);
        assert_eq!(panic_of(|| runner.transduce(input, output, 0..2)), "a link of this runner has panicked");
        assert_eq!(panic_of(|| runner.send(input, 5)), "a link of this runner has panicked");
    }
}

#[test]
#[should_panic = "the port is not an output of this system"]
fn an_input_is_refused_as_the_output() {
    let (mut runner, input, _) = two_threads(sum);
    _ = runner.transduce(input, input, 0..2);
}
