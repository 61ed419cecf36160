//! A name for an address that has none.

use std::fmt;

use crate::actor::{Actor, Context, Props};
use crate::address::Address;
use crate::failure::Failure;
use crate::pid::Terminated;

/// An actor that forwards each message to an address, and stops when that ends. An address that is only a name, as
/// from `Remote::address` or `Cluster::address`, never ends.
///
/// Only actors can be looked up by name or reached from other nodes. A relay lends that to a router, at the cost of one
/// mailbox hop.
///
/// ```
/// # use quorate_actor::{SpawnError, System, router::{Pool, Relay}};
/// # fn example(system: System, pool: Pool<String>) -> Result<(), SpawnError> {
/// system.spawn_named("workers", Relay::to(pool.address()))?;
/// # Ok(()) }
/// ```
pub struct Relay<M>(Address<M>);

impl<M: Send + 'static> Relay<M> {
    /// The props of a relay to `target`.
    pub fn to(target: &Address<M>) -> Props<Self> {
        let target = target.clone();
        Props::new(move || Self(target.clone()))
    }
}

impl<M: Send + 'static> Actor for Relay<M> {
    type Message = M;

    async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        let target = self.0.pid();
        if !target.outlives_actors() {
            cx.watch(&target);
        }
        Ok(())
    }

    async fn receive(&mut self, cx: &mut Context<Self>, message: M) -> Result<(), Failure> {
        // If it is not delivered, it is a dead letter.
        let _ = cx.forward(&self.0, message).await;
        Ok(())
    }

    async fn terminated(&mut self, cx: &mut Context<Self>, _: Terminated) -> Result<(), Failure> {
        cx.stop();
        Ok(())
    }
}

impl<M: Send + 'static> fmt::Debug for Relay<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Relay({})", self.0.pid())
    }
}
