//! The runner on several threads.
//!
//! Each thread has a [`Machine`] of its own over the same states, and takes whole input signals in order. [`Turns`]
//! makes their runs use each state in that order. At the end, the outputs of all threads are put in that order too.
//! [`Pace`] decides which inputs are worth that.

mod pace;
mod turns;
mod worker;

use std::collections::VecDeque;
use std::num::NonZero;
use std::sync::Mutex;
use std::time::Instant;
use std::{fmt, iter, panic, thread};

use self::pace::{Pace, Stretch};
use self::turns::Turns;
use self::worker::{Feed, Panic, Share, Worker};
use crate::engine::Machine;
use crate::reach::Reach;
use crate::runner::Runner;
use crate::schema::ROOT;
use crate::signals::{Port, Signals, each_contact};
use crate::system::StaticSystem;
use crate::value::{Error, Value};

/// Runs several input signals at once, on threads. Outputs, states and counts are those of the reference [`Runner`].
///
/// All that comes of one input signal stays on one thread. It waits before a link with a state for as long as an
/// earlier input signal may still lead to that state.
///
/// ```
/// use quorate_grid::{Builder, ParallelRunner};
///
/// let system = Builder::new("primes");
/// let (numbers, primes) = (system.input::<u32>("numbers"), system.output("primes"));
/// let found = system.state("found", 0);
/// numbers
///     .filter(|number| (2..*number).all(|divisor| number % divisor != 0)) // on all cores at once
///     .map_with(found, |found, prime| {
///         *found += 1; // in the order of the inputs
///         (*found, prime)
///     })
///     .to(primes);
///
/// let (numbers, primes) = (numbers.port(), primes.port());
/// let mut runner = ParallelRunner::new(&system.build()?);
/// assert_eq!(runner.transduce(numbers, primes, 2..10)?, [(1, 2), (2, 3), (3, 5), (4, 7)]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # When it helps
/// - An input signal should cause several microseconds of work. The runner times its inputs, and stays on the caller's
///   thread while that is faster. Only its first list gets threads untimed, if it has fewer than eight inputs for
///   each thread.
/// - Pass many signals in one call. Each call starts its threads and ends them, and the caller's is one of them.
/// - Work between the first and the last use of one state does not overlap. So keep those uses close together.
///
/// # Panics
/// A panic in a link reaches the caller once all threads have ended. Of several, it is that of the earliest input
/// signal. Each later call panics too. So does a call with a port that is not an input of this system.
pub struct ParallelRunner {
    /// Holds the inputs and outputs of a call, and the counts. It runs by itself what needs no second thread.
    front: Runner,
    workers: Vec<Worker>,
    reach: Reach,
    /// `None` if it always uses its threads.
    pace: Option<Pace>,
}

impl ParallelRunner {
    /// A runner with one thread for each core that this process may use. Its states have their initial values.
    pub fn new(system: &StaticSystem) -> Self {
        Self::with_threads(system, thread::available_parallelism().map_or(1, NonZero::get))
    }

    /// A runner with at most so many threads, including the caller's. It uses that one even if `threads` is 0.
    pub fn with_threads(system: &StaticSystem, threads: usize) -> Self {
        let states = system.initial_states();
        Self {
            front: Runner::on(Machine::new(system, &states)),
            workers: iter::repeat_with(|| Worker::new(Machine::new(system, &states))).take(threads).collect(),
            reach: Reach::new(system.schema(), ROOT, &[]),
            pace: Some(Pace::default()),
        }
    }

    /// Makes it use its threads for each list, even where one would be faster. This is for links that wait for each
    /// other, and for tests.
    #[must_use]
    pub fn always_on_threads(self) -> Self {
        Self { pace: None, ..self }
    }

    /// Runs these signals, and returns all outputs in the order in which [`Runner::run`] does.
    pub fn run(&mut self, inputs: Signals) -> Signals {
        let threads = self.workers.len();
        let mut left = inputs.len();
        if threads.min(left) < 2 {
            return self.front.run(inputs);
        }
        let mut order = VecDeque::from(self.front.load(inputs));
        let mut outputs = Signals::new();
        let mut before = self.reading();
        while left > 0 {
            let all = Stretch { len: left, threads: threads.min(left) };
            let stretch = self.pace.as_ref().map_or(all, |pace| pace.next(left, threads));
            self.run_loaded(take_front(&mut order, stretch.len), stretch.threads, &mut outputs);
            let after = self.reading();
            if let Some(pace) = &mut self.pace {
                pace.record(stretch, after.0 - before.0, after.1 - before.1);
            }
            (left, before) = (left - stretch.len, after);
        }
        self.front.unload(outputs)
    }

    /// How many signals there have been, and the time.
    #[expect(clippy::disallowed_methods, reason = "threads take real time, and no result depends on it")]
    fn reading(&self) -> (u64, Instant) {
        (self.counts().iter().sum(), Instant::now())
    }

    fn run_loaded(&mut self, order: impl Iterator<Item = (u32, usize)>, threads: usize, outputs: &mut Signals) {
        if threads == 1 {
            return order.for_each(|(contact, count)| self.front.run_loaded(contact, count, outputs));
        }
        let workers = &mut self.workers[..threads];
        let shares = work_together(workers, Feed::new(&mut self.front.machine, order.collect()), &self.reach);
        merge(workers, shares, &mut self.front.machine, outputs);
    }

    /// Runs one signal, on the caller's thread.
    pub fn send<T: Value>(&mut self, input: Port<T>, value: T) -> Signals {
        self.front.send(input, value)
    }

    /// Sends values to one input, and returns those that come out of one output. Other outputs are dropped.
    ///
    /// # Errors
    /// The first error that no system has handled. All values have been run.
    ///
    /// # Panics
    /// If `output` is not an output of this system.
    pub fn transduce<T: Value, U: Value>(
        &mut self,
        input: Port<T>,
        output: Port<U>,
        values: impl IntoIterator<Item = T>,
    ) -> Result<Vec<U>, Error> {
        self.front.machine.system().assert_output(output);
        self.run(Signals::of(input, values)).into_result(output)
    }

    /// How many signals each contact has had, in the order of the [schema](crate::schema::Schema::contacts).
    pub fn counts(&self) -> &[u64] {
        self.front.counts()
    }
}

/// Takes the first `len` signals off the order of a list.
fn take_front(order: &mut VecDeque<(u32, usize)>, mut len: usize) -> impl Iterator<Item = (u32, usize)> {
    iter::from_fn(move || {
        let (contact, count) = order.pop_front_if(|_| len > 0)?;
        let taken = count.min(len);
        if taken < count {
            order.push_front((contact, count - taken));
        }
        len -= taken;
        Some((contact, taken))
    })
}

/// Runs all inputs. Returns the shares of the first so many workers: the system may refuse threads for the others.
fn work_together(workers: &mut [Worker], feed: Feed<'_>, reach: &Reach) -> Vec<Share> {
    let feed = &Mutex::new(feed);
    let turns = &Turns::new(workers.len());
    let mut results: Vec<Result<Share, Panic>> = thread::scope(|scope| {
        let mut jobs = workers.iter_mut().enumerate().map(|(at, it)| move || it.work(feed, turns.seat(at), reach));
        let own = jobs.next();
        let spawn = |job| thread::Builder::new().name("grid".into()).spawn_scoped(scope, job).ok();
        let others: Vec<_> = jobs.map_while(spawn).collect();
        let others = others.into_iter().map(|it| it.join().unwrap_or_else(|payload| panic::resume_unwind(payload)));
        own.map(|mut job| job()).into_iter().chain(others).collect()
    });
    let panics = results.extract_if(.., |result| result.is_err()).filter_map(Result::err);
    if let Some(earliest) = panics.min_by_key(|panic| panic.run) {
        panic::resume_unwind(earliest.payload);
    }
    results.into_iter().flatten().collect()
}

/// Moves the workers' outputs to `front` in the order of the inputs, and their counts too.
fn merge(workers: &mut [Worker], shares: Vec<Share>, front: &mut Machine, outputs: &mut Signals) {
    let mut runs = Vec::new();
    let mut contacts = Vec::new();
    for (at, (worker, share)) in workers.iter_mut().zip(shares).enumerate() {
        let list = worker.machine.unload(share.outputs);
        contacts.push(each_contact(worker.machine.load(list)));
        runs.extend(share.runs.into_iter().map(|(run, count)| (run, at, count)));
        worker.machine.move_counts(front);
    }
    // Each worker's part is sorted already, and this kind of sort makes use of that.
    runs.sort();
    for (_, at, count) in runs {
        for contact in contacts[at].by_ref().take(count) {
            let signal = workers[at].machine.admit_to(contact, front);
            front.gather(signal, outputs);
        }
    }
}

impl fmt::Debug for ParallelRunner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ParallelRunner").field(self.front.machine.system()).finish()
    }
}
