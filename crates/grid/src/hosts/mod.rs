//! A system that is spread over hosts, and moved while it runs. Needs the feature `hosts`.
//!
//! Every host holds the whole [`StaticSystem`](crate::StaticSystem). A system whose inputs and outputs are marked with
//! [`crosses`](crate::Contact::crosses) is a *subsystem*: it runs on its own, with all systems in it that are not. The
//! outermost system must be one. A [`Descriptor`](crate::Descriptor) says which host runs which, and one process [opens](Host::open) the
//! deployment to send signals. The outputs are those of the [reference runner](crate::Runner), in the same order. For
//! several senders, or one that may die, use [feeders](Host::feeder).
//!
//! ```
//! use quorate_actor::cluster::providers::Test;
//! use quorate_actor::{System, remote::Remote};
//! use quorate_grid::hosts::{Host, OnDeath};
//! use quorate_grid::{Builder, Descriptor};
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let system = Builder::new("sums");
//! let (numbers, sums) = (system.input::<u64>("numbers").crosses(), system.output::<u64>("sums").crosses());
//! let adder = system.inner("adder", |system| {
//!     let (input, output) = (system.input::<u64>("in").crosses(), system.output("out").crosses());
//!     input.map_with(system.state("sum", 0).portable(), |sum, number| { *sum += number; *sum }).to(output);
//!     (input, output)
//! });
//! numbers.through(adder).to(sums);
//! let (numbers, sums) = (numbers.port(), sums.port());
//! let system = system.build()?;
//!
//! // Each of these would be a process of its own.
//! let (provider, mut hosts) = (Test::new(), Vec::new());
//! for name in ["a", "b"] {
//!     let remote = Remote::builder(&System::new()).start().await?;
//!     hosts.push(Host::builder(name, &system).start(&remote, provider.clone()).await?);
//! }
//! hosts[0].apply(Descriptor::new(1, "a", OnDeath::Wait)).await?;
//! let (inlet, mut outlet) = hosts[0].open();
//! inlet.send(numbers, 2).await?;
//! assert_eq!(outlet.recv().await?.unwrap().on(sums), [2]);
//!
//! // The adder moves, and takes its sum along.
//! hosts[0].apply(Descriptor::new(2, "a", OnDeath::Wait).place("/adder", "b", OnDeath::Wait)).await?;
//! inlet.send(numbers, 3).await?;
//! assert_eq!(outlet.recv().await?.unwrap().on(sums), [5]);
//! # Ok(()) }
//! ```
//!
//! A descriptor can also be a [text](crate::Descriptor::parse), in a file that a host [follows](Host::follow_file). A [`Plan`]
//! says what a change would do, and [`Host::counters`] what the subsystems are doing. Each subsystem works in a
//! `tracing` span named `subsystem`, at the level `INFO`, which has its `path`.
//!
//! With the feature `consul`, hosts run in a Quorate cluster: `Host::follow_kv` takes the descriptor from a key, and
//! reports to `quorate grid`. `docs/operating/grid.md` describes that, and which journal is for what.
//!
//! A subsystem with states can be [partitioned by key](crate::Contact::partition) over [hosts](crate::Descriptor::partition).
//! A subsystem without states can have [several instances](crate::Descriptor::instances). Hosts of different builds refuse
//! each other, except in a [rolling change](crate::deployment::Rollout::Rolling).
//!
//! # What is promised
//!
//! | what happens | with snapshots | without |
//! |---|---|---|
//! | a subsystem is moved, or a host [leaves](Host::leave) | the same outputs | the same outputs |
//! | a move fails | the same outputs. The subsystem runs where it was, and the new host [says why](Host::troubles) and tries again | the same |
//! | a connection breaks, or a host is cut off or frozen and is waited for | the same outputs | the same outputs |
//! | a host dies, or its subsystems are started elsewhere while it is cut off | the same outputs | Each input is answered once, in order. Its states are reset, and subsystems inside those that it ran can get a signal twice. Their hosts log a warning |
//! | a host dies or is evicted while a subsystem moves from it or to it | the same outputs | as if it had died with that subsystem |
//! | hosts leave, and return with a new build | Each signal is run once in each subsystem, by one of the two builds | the same |
//! | a host dies during such a change | The same: a host of its build repeats the signals since the last snapshot. If none is left and the other build differs, the subsystem is stuck until you start one | as any death |
//! | a build can't read a state, or lacks it | Its subsystem does not start, and [the state stays](crate::guide::states), unless the descriptor discards it | The move fails |
//! | a link panics | The outputs before that signal come. Then the subsystem is stuck, or [sets the signal aside](OnPoison) | the same |
//! | a [feeder](Host::feeder) dies, with any hosts | the same outputs, each kept until it is acknowledged | feeders need snapshots |
//! | the process that has opened the deployment dies | Its last inputs may or may not have been run, and their outputs are lost. If a host dies too, some subsystems may have run one that others have not | the same |
//!
//! Signals are run again after a death. So what a closure does outside its states can happen twice, and it has to give
//! the same results again: it must not depend on the time, on chance, or on the order of a `HashMap`. If a replay from a
//! snapshot differs, the subsystem is [stuck](OnDivergence). The outlet and [`Host::troubles`] say why one is. A value
//! that can't be encoded or decoded becomes an [`Error`](crate::Error) among the outputs.
//!
//! States of 64 KiB or more are copied while their subsystem runs, and the new host then runs the signals since the
//! copy again. If a subsystem has a `for_each` link or one labelled `inspect`, it pauses for the whole move instead.
//!
//! `docs/internals/grid-hosts.md` in the repository describes the protocols.

mod backlog;
mod blocking;
mod callee;
mod caller;
mod channel;
mod check_stored;
mod control;
mod demand;
mod digest;
mod failed_moves;
mod feeders;
mod follow;
mod frames;
mod fuzzing;
mod gateway;
mod handshake;
mod host;
mod image;
mod items;
#[cfg(feature = "consul")]
mod kv;
mod layers;
mod messages;
mod orders;
mod part;
mod post;
mod readings;
mod restore;
mod retry;
#[cfg(feature = "sabotage")]
mod sabotage;
mod samples;
mod snapshots;
#[cfg(feature = "consul")]
mod steadiness;
mod transfer;
mod troubles;
mod worker;

pub use self::check_stored::{CheckError, StoredStates, check_stored};
pub(crate) use self::feeders::Milestone;
pub use self::feeders::{Deliveries, Delivery, Feeder};
#[doc(hidden)]
pub use self::fuzzing::check_bytes;
pub use self::host::{Host, HostBuilder, HostError};
pub use self::restore::Outcome;
#[cfg(feature = "sabotage")]
#[doc(hidden)]
pub use self::sabotage::Sabotage;
pub use crate::deployment::{BuildId, OnDeath, OnDivergence, OnPoison, Plan, Spread, Trouble, TroubleKind};
