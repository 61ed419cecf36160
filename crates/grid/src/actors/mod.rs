//! The runner on actors: chosen inner systems work at the same time, each on a different signal. It needs the feature
//! `actors`.
//!
//! The outermost system is one actor, and so is each *detached* inner system. Outputs and their order are those of the
//! reference [`Runner`](crate::Runner): a run overlaps with earlier ones only where it can't touch a state or a
//! detached system that they may still touch. So a chain of systems works like an assembly line, while systems in one
//! cycle mostly take turns. Each crossing costs messages; detach the systems that have real work to do.
//!
//! ```
//! use quorate_grid::actors::Actors;
//! use quorate_grid::{Builder, Signals};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let system = Builder::new("squares");
//! let (numbers, squares) = (system.input("numbers"), system.output("squares"));
//! let square = system.inner("square", |system| {
//!     let (input, output) = (system.input("in"), system.output("out"));
//!     input.map(|number: u64| number * number).to(output);
//!     (input, output)
//! });
//! numbers.through(square).to(squares);
//! let (numbers, squares) = (numbers.port(), squares.port());
//!
//! let actors = quorate_actor::System::new();
//! let (inlet, outlet, _monitor) = Actors::new(&system.build()?).detach("/square").start(&actors)?;
//! // The block owns the inlet, and dropping it ends the flow.
//! let send = async move { inlet.send_all(Signals::of(numbers, 1..=3)).await };
//! let ((), outputs) = tokio::try_join!(send, outlet.collect())?;
//! assert_eq!(outputs.on(squares), [1, 4, 9]);
//! # Ok(())
//! # }
//! ```
//!
//! Links run on the threads of the actors' runtime, so they must not block. To wait for something, use an
//! [async link](crate::flow::Outlet::link). After 5 ms of work, an actor lets other tasks go first, though it may
//! finish up to eight runs before that. Each works in a `tracing` span named `system`, at the level `DEBUG`.
//!
//! # Failures
//!
//! A panic in a link ends the flow with an [error](crate::flow::FlowError) that has the path of the system whose actor ran
//! the link, and [names the signal](Actors::quote_signals) that entered that system.
//! Nothing is restarted, since results would be wrong without the lost states. The same happens if an actor
//! is stopped from outside, as by `System::shutdown`. To lose nothing, drop the inlets and read the outlet to its end
//! first.

mod inputs;
mod monitor;
mod worker;

use futures_util::future::{join_all, select_all};
use quorate_actor::{Address, Reason, SpawnError, System};

pub use self::monitor::{Load, Monitor};
use self::worker::{Caller, Message, Setup};
use crate::flow::{self, ErrorKind, Feed, FlowError, Inlet, Outlet};
use crate::lags::Lags;
use crate::schema::{ROOT, Schema};
use crate::system::StaticSystem;

/// Batches are then large enough to make a message cheap, and looking through the paused runs is still quick.
const WINDOW_DEFAULT: usize = 512;

/// Says how to run a system on actors, and starts it. See the [module](self).
#[derive(Clone, Debug)]
#[must_use]
pub struct Actors {
    system: StaticSystem,
    name: String,
    detached: Vec<String>,
    window: usize,
    quotes_signals: bool,
}

/// Why a system was not started. None of its actors is left running.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// No system has this path.
    #[error("there is no system {0} to detach")]
    NoSuchSystem(String),
    /// A link in a system that was to be detached uses a state from outside it.
    #[error("{system} can't be detached: it shares the state {state} with a system around it")]
    SharedState {
        /// The path of the system.
        system: String,
        /// The path of the state.
        state: String,
    },
    /// An actor could not be spawned. If its name is taken, give the flow a [different one](Actors::named).
    #[error(transparent)]
    Spawn(#[from] SpawnError),
}

impl Actors {
    /// One actor for the whole system, until you detach inner ones.
    pub fn new(system: &StaticSystem) -> Self {
        let name = system.schema().name.clone();
        Self { system: system.clone(), name, detached: Vec::new(), window: WINDOW_DEFAULT, quotes_signals: false }
    }

    /// Gives an inner system its own actor. `path` is such as `/parser` or `/parser/lexer`.
    pub fn detach(mut self, path: &str) -> Self {
        self.detached.push(path.to_owned());
        self
    }

    /// Detaches each inner system that shares no state with a system around it.
    pub fn detach_all(mut self) -> Self {
        let schema = self.system.schema();
        let free = (0..schema.systems.len()).filter(|system| shared_state(schema, *system).is_none());
        self.detached.extend(free.map(|system| schema.systems[system].path.clone()));
        self
    }

    /// Sets how many runs each actor may have under way, and how many signals make a queue at the
    /// [boundary](crate::flow) full: 512 by default. With 1, inputs are run one after the other.
    ///
    /// # Panics
    /// If it is 0.
    pub fn window(self, window: usize) -> Self {
        assert!(window > 0, "a window must have room for at least one run");
        Self { window, ..self }
    }

    /// Sets the name of the outermost actor, which is that of the system by default. Each other actor has this name and
    /// then its path, such as `logs/parser`.
    pub fn named(self, name: &str) -> Self {
        Self { name: name.to_owned(), ..self }
    }

    /// Makes the error after a panic quote its signal, whatever the type. That costs a clone of each signal at each actor.
    ///
    /// By default, only small values without drop code are quoted. Others are named by their input and their number on it,
    /// counted from 1.
    pub fn quote_signals(self) -> Self {
        Self { quotes_signals: true, ..self }
    }

    /// Spawns the actors, with the initial values of all states. They stop when the flow ends or fails.
    ///
    /// # Errors
    /// Each case of [`StartError`].
    pub fn start(&self, actors: &System) -> Result<(Inlet, Outlet, Monitor), StartError> {
        let schema = self.system.schema();
        let spawner = actors.clone();
        let mut setup = Setup::new(&self.system, &self.name, self.tops()?, self.window);
        setup.quotes_signals = self.quotes_signals;
        let (inlet, outlet, feed) = flow::boundary(&self.system, self.window, Lags::default(), move |task| {
            spawner.spawn_task(task);
        });
        let monitor = Monitor::new(&self.system, &setup.tops, feed.clone());
        let mut crew = Crew { feed, members: Vec::new(), has_ended: false };
        // From the inside out, so that each is given the addresses of those that it calls.
        for &top in setup.tops.iter().rev() {
            let callees = crew.members.iter().filter(|member| setup.caller_of(member.system) == Some(top));
            let callees = callees.map(|member| (member.system, member.address.clone())).collect();
            let address = setup.spawn(actors, top, callees, monitor.gauge(top))?;
            crew.members.push(Member { system: top, path: schema.systems[top].path.clone(), address });
        }
        actors.spawn_task(crew.run());
        Ok((inlet, outlet, monitor))
    }

    /// The systems that get an actor, in the order of the schema.
    fn tops(&self) -> Result<Vec<usize>, StartError> {
        let schema = self.system.schema();
        let mut tops = vec![ROOT];
        for path in &self.detached {
            let system = schema.system(path).ok_or_else(|| StartError::NoSuchSystem(path.clone()))?;
            if let Some(state) = shared_state(schema, system) {
                return Err(StartError::SharedState { system: path.clone(), state: state.to_owned() });
            }
            tops.push(system);
        }
        tops.sort_unstable();
        tops.dedup();
        Ok(tops)
    }
}

/// The path of a state from outside a system that a link within it uses.
fn shared_state(schema: &Schema, system: usize) -> Option<&str> {
    let is_within = |inner| schema.outwards(inner).any(|it| it == system);
    let used = schema.links.iter().filter(|link| is_within(link.system)).filter_map(|link| link.state);
    used.map(|state| &schema.states[state]).find(|state| !is_within(state.system)).map(|state| state.path.as_str())
}

/// The actors of one flow. They end together, also if this is dropped.
struct Crew {
    feed: Feed,
    /// The outermost is last.
    members: Vec<Member>,
    has_ended: bool,
}

struct Member {
    system: usize,
    path: String,
    address: Address<Message>,
}

impl Crew {
    /// Feeds the outermost actor until the flow has drained or failed.
    async fn run(mut self) {
        let ends = self.members.iter().map(|member| Box::pin(member.address.pid().terminated()));
        tokio::select! {
            biased;
            (reason, position, _) = select_all(ends) => {
                let message = match reason {
                    Reason::Failed(failure) => failure.to_string(),
                    _ => "its actor was stopped".to_owned(),
                };
                self.feed.fail(FlowError::new(ErrorKind::Failed, &self.members[position].path, message));
            }
            () = self.pump() => {}
        }
        self.members.iter().for_each(|member| member.address.pid().stop());
        // So their names are free when the outlet reports the end.
        join_all(self.members.iter().map(|member| member.address.pid().terminated())).await;
        self.has_ended = true;
    }

    async fn pump(&self) {
        let outermost = self.members.last().expect("the outermost system has an actor");
        while let Some(signals) = self.feed.next_paced().await {
            // It can only fail if the actor has ended, which `run` reports.
            let _ = outermost.address.tell(Message::Calls(Caller::Boundary(self.feed.clone()), signals)).await;
        }
    }
}

impl Drop for Crew {
    fn drop(&mut self) {
        if self.has_ended {
            return self.feed.end();
        }
        self.members.iter().for_each(|member| member.address.pid().kill());
        self.feed.fail(FlowError::new(ErrorKind::Failed, "/", "its runtime has shut down"));
    }
}
