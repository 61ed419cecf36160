//! The steps of a migration, as the HTTP API sees them.

use std::net::{IpAddr, SocketAddr};

use quorate_consensus::BoxFuture;
use quorate_protocol::migration::{Advance, Depth, Finding, Overview};
use quorate_protocol::{Archive, Body, Caller, Refusal, Reply};

use crate::node::restore::Restore;

/// The only way to a [`Migrator`].
pub trait Migrations: Send + Sync + 'static {
    /// Refuses unless this is a server that takes part in a migration, and the caller may direct it.
    fn direct(&self, caller: Caller) -> BoxFuture<'_, Result<Box<dyn Migrator>, Refusal>>;
}

/// A server that takes part in a migration, and a caller that may direct it. Addresses are those of the other side's
/// servers.
pub trait Migrator: Send + Sync {
    /// Also deals with the servers in the pool at this gossip address, unless that is this server's pool.
    fn include_pool(&mut self, address: SocketAddr) -> BoxFuture<'_, Result<(), Refusal>>;

    /// How far the migration has come.
    fn overview(&self) -> BoxFuture<'_, Result<Overview, Refusal>>;

    /// Begins the next epoch, and returns it.
    fn advance(&self, advance: Advance) -> BoxFuture<'_, Result<u64, Refusal>>;

    /// What a server says about itself. Its contents are reported only if its cluster fits this one.
    fn examine(&self, server: SocketAddr, depth: Depth) -> BoxFuture<'static, Finding>;

    /// The state that a server has now, even without a leader.
    fn snapshot_of(&self, server: SocketAddr) -> BoxFuture<'_, Result<Archive, Refusal>>;

    /// Asks the leader which of these keys have a lock delay. A restore here in this epoch gives the others none.
    fn find_lock_delays(&self, epoch: u64, leader: SocketAddr, keys: Vec<String>)
    -> BoxFuture<'_, Result<(), Refusal>>;

    /// Starts restoring such a state here. It fails unless it ends in this epoch.
    fn restore(&self, epoch: u64, client: Option<IpAddr>) -> Restore;

    /// Answers a query, or saves an archive, from the state that this server has, even if that is only rehearsed.
    fn read(&self, body: Body, client: Option<IpAddr>) -> BoxFuture<'_, Result<Reply, Refusal>>;

    /// Uploads the state to the other side's leader and sends the agents there. Returns the new epoch. The work goes on
    /// if the result is dropped, so that a command that dies leaves no upload unconfirmed.
    fn hand_back(&self, epoch: u64, leader: SocketAddr) -> BoxFuture<'static, Result<u64, Refusal>>;

    /// Gives up the way back, unless this epoch is over.
    fn finish(&self, epoch: u64) -> BoxFuture<'_, Result<(), Refusal>>;
}
