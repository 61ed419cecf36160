//! One seed, run in this process.

use std::fmt::Display;
use std::thread;
use std::time::Duration;

use crate::randomness::seed_this_process;

/// The run of one seed.
#[derive(Clone, Debug)]
pub struct Run {
    pub(crate) seed: u64,
    pub(crate) replay: String,
}

impl Run {
    /// Has its replay line name this Cargo profile instead of the release.
    #[must_use]
    pub fn in_profile(self, profile: &str) -> Self {
        Self { replay: self.replay.replacen("--release", &format!("--profile {profile}"), 1), ..self }
    }

    /// Seeds this process and runs a simulation. Fails if it panics.
    pub fn simulate<T: Send + 'static>(&self, simulation: impl FnOnce() -> T + Send + 'static) -> thread::Result<T> {
        seed_this_process(self.seed);
        // A new thread draws its hash seeds after the process was seeded.
        thread::spawn(simulation).join()
    }

    /// Ends the process as soon as anything panics, and reports that as a violation of `property`. A task that panics
    /// would otherwise just end, and a run without one of its tasks proves less than it claims.
    pub fn fail_on_panic(&self, property: &'static str) {
        let (run, print) = (self.clone(), std::panic::take_hook());
        std::panic::set_hook(Box::new(move |panic| {
            print(panic);
            run.abandon(property, panic);
        }));
    }

    /// Ends the process after this much real time. Simulated time stands still while any task is busy, so a task that
    /// never waits stops everything, including the checks of progress.
    pub fn fail_after(&self, limit: Duration) {
        let run = self.clone();
        thread::spawn(move || {
            thread::sleep(limit);
            run.abandon("end", format_args!("the run has not ended after {limit:?}"));
        });
    }

    /// Prints each violated property with what happened, and then how to replay the run.
    pub fn report<'a>(&self, violations: impl IntoIterator<Item = (&'a str, impl Display)>) {
        for (property, what) in violations {
            println!("seed {}: {property} violated: {what}", self.seed);
        }
        self.print_replay();
    }

    /// Prints the command that replays the run.
    pub fn print_replay(&self) {
        println!("replay: {}", self.replay);
    }

    fn abandon(&self, property: &str, what: impl Display) -> ! {
        self.report([(property, what)]);
        std::process::exit(1);
    }
}
