//! The parallel runner on two threads against the reference.

use std::hint::black_box;
use std::time::Instant;

use quorate_grid::{Error, ParallelRunner, Runner};

use crate::measure::{Line, add, compare};

const INPUTS: u64 = 2_000;

/// Work, not waiting: a thread that has no core makes no progress with it.
fn churn(rounds: u64, number: u64) -> u64 {
    (0..rounds).fold(number, |number, _| (number ^ (number >> 29)).wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1)
}

fn rounds_per_microsecond() -> u64 {
    let time = |_| {
        #[allow(clippy::disallowed_methods, reason = "this measures real time")]
        let start = Instant::now();
        black_box(churn(black_box(1_000_000), 1));
        start.elapsed().as_micros() as u64
    };
    1_000_000 / (0..5).map(time).min().unwrap()
}

fn sum(mut sum: u64, outputs: Result<Vec<u64>, Error>) -> u64 {
    add(&mut sum, outputs.unwrap());
    sum
}

pub fn run() {
    let per_microsecond = rounds_per_microsecond();
    let with_work = [(10, false, INPUTS), (10, true, INPUTS), (1, false, INPUTS)];
    for (micros, has_states, len) in with_work.into_iter().chain([INPUTS, 40, 2].map(|len| (0, false, len))) {
        let rounds = micros * per_microsecond;
        let line = Line::<u64, u64>::new(|input, output| {
            let last = ["first", "second", "third"].into_iter().fold(input, |from, name| {
                if !has_states {
                    return from.map(move |number| churn(rounds, number));
                }
                from.map_with(from.builder().state(name, 0), move |state, number| {
                    *state = churn(rounds, *state ^ number);
                    *state
                })
            });
            last.to(output);
        });
        let (mut reference, mut parallel) = (Runner::new(&line.system), ParallelRunner::with_threads(&line.system, 2));
        let lists = || (0..INPUTS).step_by(len as usize).map(|first| first..first + len);
        let states = if has_states { "each with a state" } else { "without states" };
        let times = compare(
            &format!("three links of {micros} µs, {states}, lists of {len}"),
            INPUTS as usize,
            &mut [
                ("reference", &mut || lists().map(|it| reference.transduce(line.input, line.output, it)).fold(0, sum)),
                ("two threads", &mut || lists().map(|it| parallel.transduce(line.input, line.output, it)).fold(0, sum)),
            ],
        );
        println!("  speed-up {:.2}", times[0] / times[1]);
    }
}
