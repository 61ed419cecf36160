//! Routers for actors that exist already.

use std::convert::Infallible;
use std::fmt;
use std::sync::Arc;

use super::RouterError;
use super::routing::{Routing, hash};
use super::table::{Router, Table};
use crate::actor::{Actor, Context, Props};
use crate::address::Address;
use crate::delivery::Delivery;
use crate::envelope::Envelope;
use crate::failure::Failure;
use crate::pid::Pid;
use crate::system::System;

/// A router for actors that it does not own. Stopping it leaves them running. It is cheap to clone.
///
/// ```
/// # use quorate_actor::{Address, System, router::Routing};
/// # async fn example(system: System, ada: Address<String>, bob: Address<String>) -> Result<(), Box<dyn std::error::Error>> {
/// let room = system.spawn_group(Routing::broadcast(), [ada])?;
/// room.add(bob)?;
/// room.address().tell("Bob has joined".to_owned()).await?;
/// # Ok(()) }
/// ```
pub struct Group<M> {
    router: Arc<Router<M>>,
    address: Address<M>,
}

impl System {
    /// Starts a [`Group`] with these routees.
    pub fn spawn_group<M: Send + 'static>(
        &self,
        routing: Routing<M>,
        routees: impl IntoIterator<Item = Address<M>>,
    ) -> Result<Group<M>, RouterError> {
        Group::new(&self.spawn_prefixed("group", Props::new(|| GroupActor))?, routing, routees)
    }
}

impl<A: Actor> Context<A> {
    /// Starts a [`Group`] as a child, so that it ends with this actor.
    pub fn spawn_group<M: Send + 'static>(
        &mut self,
        routing: Routing<M>,
        routees: impl IntoIterator<Item = Address<M>>,
    ) -> Result<Group<M>, RouterError> {
        Group::new(&self.spawn_prefixed("group", Props::new(|| GroupActor))?, routing, routees)
    }
}

impl<M: Send + 'static> Group<M> {
    fn new(
        actor: &Address<Infallible>,
        routing: Routing<M>,
        routees: impl IntoIterator<Item = Address<M>>,
    ) -> Result<Self, RouterError> {
        let router = Router::new(actor, Table::new(), routing);
        let group = Self { address: Address::from_route(router.clone()), router };
        routees.into_iter().try_for_each(|routee| group.add(routee).map(drop)).inspect_err(|_| actor.pid().stop())?;
        Ok(group)
    }

    /// Where to send the messages that it routes.
    pub fn address(&self) -> &Address<M> {
        &self.address
    }

    /// Adds a routee. False if one with the same pid is there already.
    pub fn add(&self, routee: Address<M>) -> Result<bool, RouterError> {
        let hash = hash(&routee.pid().to_string());
        self.router.table.add(routee, hash)
    }

    /// Removes a routee, which keeps running. False if it was not there.
    pub fn remove(&self, routee: &Pid) -> bool {
        self.router.table.remove(routee)
    }

    /// Its routees, in the order in which they were added.
    pub fn routees(&self) -> Vec<Address<M>> {
        self.router.table.routees()
    }

    /// Sends each routee a message that `message` makes, whatever the routing is. See [`Routing::broadcast`].
    pub fn broadcast(&self, mut message: impl FnMut() -> M) -> Delivery {
        self.router.send_to_all(|| Envelope::new(message()))
    }
}

impl<M> Clone for Group<M> {
    fn clone(&self) -> Self {
        Self { router: self.router.clone(), address: self.address.clone() }
    }
}

impl<M: Send + 'static> fmt::Debug for Group<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Group({})", self.address.pid())
    }
}

/// Gives a group a pid and a place in the tree of actors.
struct GroupActor;

impl Actor for GroupActor {
    type Message = Infallible;

    async fn receive(&mut self, _: &mut Context<Self>, message: Infallible) -> Result<(), Failure> {
        match message {}
    }
}
