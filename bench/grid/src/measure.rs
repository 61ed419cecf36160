//! Times several ways to do the same work.

use std::hint::black_box;
use std::time::Instant;

use quorate_grid::{Builder, Contact, Port, Runner, StaticSystem, Value};

/// How often each way is timed. The median counts.
const ROUNDS: usize = 21;

/// A name, and what does the work once.
pub type Way<'a, R> = (&'a str, &'a mut dyn FnMut() -> R);

/// Prints and returns the nanoseconds per input of each way. They take turns, so that all meet the same disturbances.
///
/// # Panics
/// If their results differ.
pub fn compare<R: PartialEq>(title: &str, inputs: usize, ways: &mut [Way<'_, R>]) -> Vec<f64> {
    let mut times = vec![Vec::new(); ways.len()];
    for round in 0..ROUNDS {
        let mut first = None;
        for turn in 0..ways.len() {
            // Every other round goes backwards, so that no way always gets the heap that a certain other has left.
            let position = if round % 2 == 0 { turn } else { ways.len() - 1 - turn };
            let ((name, work), times) = (&mut ways[position], &mut times[position]);
            #[allow(clippy::disallowed_methods, reason = "this measures real time")]
            let start = Instant::now();
            let result = black_box(work());
            times.push(start.elapsed().as_secs_f64() * 1e9 / inputs as f64);
            match &first {
                Some(first) => assert!(*first == result, "{title}: {name} has a different result"),
                None => first = Some(result),
            }
        }
    }
    println!("{title}");
    for ((name, _), own) in ways.iter().zip(&times) {
        let [low, time, high] = quartiles(own.iter().copied());
        print!("  {name:<18}{time:>10.2} ns per input ({low:.2} to {high:.2}), ");
        let [low, ratio, high] = quartiles(own.iter().zip(&times[0]).map(|(own, first)| own / first));
        println!("{ratio:.2} times the first ({low:.2} to {high:.2})");
    }
    times.into_iter().map(|times| quartiles(times)[1]).collect()
}

fn quartiles(numbers: impl IntoIterator<Item = f64>) -> [f64; 3] {
    let mut numbers = Vec::from_iter(numbers);
    numbers.sort_by(f64::total_cmp);
    [1, 2, 3].map(|quarter| numbers[quarter * numbers.len() / 4])
}

/// A system with one input and one output.
pub struct Line<T, U> {
    pub system: StaticSystem,
    pub input: Port<T>,
    pub output: Port<U>,
}

impl<T: Value, U: Value> Line<T, U> {
    /// `wire` links the input to the output.
    pub fn new(wire: impl for<'b> FnOnce(Contact<'b, T>, Contact<'b, U>)) -> Self {
        let system = Builder::new("bench");
        let (input, output) = (system.input("in"), system.output("out"));
        wire(input, output);
        Self { input: input.port(), output: output.port(), system: system.build().unwrap() }
    }

    /// Runs these values on a new reference runner, in lists of [`LIST_LEN`]. `take` gets the outputs of each.
    pub fn run(&self, values: &[T], mut take: impl FnMut(Vec<U>)) -> Runner {
        let mut runner = Runner::new(&self.system);
        for list in values.chunks(LIST_LEN) {
            take(runner.transduce(self.input, self.output, list.iter().cloned()).unwrap());
        }
        runner
    }
}

/// How many inputs one call gets. The lists stay in the cache, so neither memory nor page faults hide a cost.
pub const LIST_LEN: usize = 4_096;

/// Adds numbers to a checksum.
pub fn add(sum: &mut u64, numbers: Vec<u64>) {
    *sum = black_box(numbers).into_iter().fold(*sum, u64::wrapping_add);
}

impl<T: Value> Line<T, u64> {
    /// The checksum of the outputs for these values.
    pub fn sum(&self, values: &[T]) -> u64 {
        let mut sum = 0;
        self.run(values, |outputs| add(&mut sum, outputs));
        sum
    }
}
