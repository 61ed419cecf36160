//! The steps that move a live cluster from Consul's servers to Quorate's, and back.
//!
//! ```text
//! switch  back  finish      the steps
//! run  check                the epoch of one run; what is in the way
//! fence  obstacles          the verdicts; pure
//! survey  settings  losses  what the data and the settings would lose; pure
//! cluster                   all that the steps do to the world
//! ```
//!
//! `quorate migrate` implements [`Cluster`] over HTTP, and the simulator over its nodes. docs/internals/migration.md has
//! the protocol.
//!
//! **Invariant:** a run may end at any `await`. All that the next one needs is on Quorate's servers.

mod back;
mod check;
mod cluster;
mod federation;
mod fence;
mod finish;
mod listing;
mod losses;
mod obstacles;
mod restarts;
mod run;
mod settings;
mod spellings;
mod survey;
mod switch;
mod untested;

pub use self::check::{Assessment, check, check_way_back, consul_leader};
pub use self::cluster::{Cluster, Error, Snapshot, Step};
pub use self::finish::{examined_overview, ready_to_finish};
pub use self::losses::{Accepted, Loss};
pub use self::run::{Options, Outcome, Run};
