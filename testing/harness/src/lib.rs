//! What the simulators share: seeds, a process for each, repeatable randomness, and the line that replays a failure.
//!
//! Each seed gets its own process, because a run must be the same whether it is the first or the hundredth. Libraries
//! draw their hash seeds once per process, and tokio wakes the receivers of a `watch` in an order that it draws from
//! the operating system and from a counter.
//!
//! A simulator flattens [`Seeds`] into its arguments and describes the others as a [`Simulator`]. For one seed it
//! starts a [`Run`]; for more, [`Simulator::run_children`] starts the program again for each.

mod clock;
mod randomness;
mod run;
mod simulator;

pub use clock::{SimulatedTime, paused_runtime};
pub use run::Run;
pub use simulator::{Batch, Seeds, Simulator, option};
