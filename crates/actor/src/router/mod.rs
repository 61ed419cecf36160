//! One address for many actors.
//!
//! A router passes each message to one of its *routees*, or to all, as its [`Routing`] says. The sender's own task does
//! that, so a router adds no mailbox hop and is no bottleneck. A routee with a full mailbox makes the sender wait, as
//! if it had been sent the message directly.
//!
//! - A [`Pool`] spawns its routees as its children, and can be resized.
//! - A [`Group`] routes to actors that exist already, on any node. They can be added and removed.
//!
//! ```
//! use quorate_actor::router::Routing;
//! use quorate_actor::{Actor, Context, Failure, Props, Reply, System};
//!
//! struct Worker;
//! struct Square(u64, Reply<u64>);
//!
//! impl Actor for Worker {
//!     type Message = Square;
//!
//!     async fn receive(&mut self, _: &mut Context<Self>, Square(number, reply): Square) -> Result<(), Failure> {
//!         reply.send(number * number);
//!         Ok(())
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let system = System::new();
//! let pool = system.spawn_pool(Routing::round_robin(), 4, Props::new(|| Worker)).await?;
//! assert_eq!(pool.address().ask(|reply| Square(7, reply)).await?, 49);
//!
//! pool.resize(8).await?;
//! assert_eq!(pool.routees().len(), 8);
//! # Ok(()) }
//! ```
//!
//! A routee that ends leaves its router, and so does one whose node can't be reached. But an address that is only a
//! name, as from `Remote::address` or `Cluster::address`, stays until you [remove](Group::remove) it. So it works again
//! after its node has restarted. Until then, its share of the messages becomes dead letters.
//!
//! With no routees, a message is a dead letter with [`SendError::NoRoute`](crate::SendError::NoRoute). The
//! [pid](crate::Address::pid) of a router's address stops and watches the router. To reach a router by name, also from
//! other nodes, spawn a [`Relay`] for it.

mod group;
mod pool;
mod relay;
mod routing;
mod table;

pub use self::group::Group;
pub use self::pool::Pool;
pub use self::relay::Relay;
pub use self::routing::Routing;
use crate::system::SpawnError;

/// The most routees of one router. A broadcast and a consistent hash visit all of them for each message.
pub const ROUTEES_MAX: usize = 10_000;

/// Why a router was not made or changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RouterError {
    /// The router or a routee could not be spawned.
    #[error(transparent)]
    Spawn(#[from] SpawnError),
    /// It would have more than [`ROUTEES_MAX`] routees.
    #[error("a router can have {ROUTEES_MAX} routees, not {0}")]
    TooMany(usize),
    /// The router has stopped.
    #[error("the router has stopped")]
    Stopped,
}
