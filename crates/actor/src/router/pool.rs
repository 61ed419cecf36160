//! Routers that spawn their routees. The pool's actor is their parent, and sees none of their messages.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use super::routing::{Routing, hash};
use super::table::{Router, Table};
use super::{ROUTEES_MAX, RouterError};
use crate::actor::{Actor, Context, Props};
use crate::address::Address;
use crate::delivery::Delivery;
use crate::envelope::Envelope;
use crate::failure::Failure;
use crate::pid::Pid;
use crate::reply::Reply;
use crate::system::{SpawnError, System};

/// A router that spawns its routees as its children. The [module](super) has an example. It is cheap to clone.
///
/// The routees are [supervised](Props::supervised) as their props say. One that restarts keeps its place and its
/// mailbox. One that ends is not replaced until the next [`resize`](Self::resize), so a limit on restarts holds. If one
/// escalates, the pool restarts: it stops all routees and spawns new ones.
///
/// Stopping the pool stops the routees. Poisoning it lets them finish their mailboxes first.
pub struct Pool<M> {
    router: Arc<Router<M>>,
    address: Address<M>,
    actor: Address<Resize>,
}

impl System {
    /// Starts a [`Pool`] of `size` actors, and returns when they take messages.
    pub async fn spawn_pool<R: Actor>(
        &self,
        routing: Routing<R::Message>,
        size: usize,
        routee: Props<R>,
    ) -> Result<Pool<R::Message>, RouterError> {
        Pool::start(routing, size, routee, |props| self.spawn_prefixed("pool", props)).await
    }
}

impl<A: Actor> Context<A> {
    /// Starts a [`Pool`] of `size` actors as a child, and returns when they take messages.
    pub async fn spawn_pool<R: Actor>(
        &mut self,
        routing: Routing<R::Message>,
        size: usize,
        routee: Props<R>,
    ) -> Result<Pool<R::Message>, RouterError> {
        Pool::start(routing, size, routee, |props| self.spawn_prefixed("pool", props)).await
    }
}

impl<M: Send + 'static> Pool<M> {
    async fn start<R: Actor<Message = M>>(
        routing: Routing<M>,
        size: usize,
        routee: Props<R>,
        spawn: impl FnOnce(Props<PoolActor<R>>) -> Result<Address<Resize>, SpawnError>,
    ) -> Result<Self, RouterError> {
        let table = Table::new();
        let plan = Arc::new(Plan { routee, table: table.clone(), size: AtomicUsize::new(0) });
        let actor = spawn(Props::new(move || PoolActor { plan: plan.clone(), seats: BTreeMap::new() }))?;
        let router = Router::new(&actor, table, routing);
        let pool = Self { address: Address::from_route(router.clone()), router, actor };
        let mut unclaimed = Unclaimed(Some(pool.actor.pid()));
        pool.resize(size).await?;
        unclaimed.0 = None;
        Ok(pool)
    }

    /// Where to send the messages that it routes.
    pub fn address(&self) -> &Address<M> {
        &self.address
    }

    /// Spawns or retires routees until there are `size`. A retired one gets no new messages, and finishes those that it
    /// has. If a routee can't be spawned, those before it stay.
    pub async fn resize(&self, size: usize) -> Result<(), RouterError> {
        if size > ROUTEES_MAX {
            return Err(RouterError::TooMany(size));
        }
        // The pool's actor either answers or ends, so the only error is that it has stopped.
        let resized = self.actor.ask(|reply| Resize(size, reply)).timeout(Duration::MAX);
        resized.await.unwrap_or(Err(RouterError::Stopped))
    }

    /// Its routees, oldest first. To remove a particular one, poison it.
    pub fn routees(&self) -> Vec<Address<M>> {
        self.router.table.routees()
    }

    /// Sends each routee a message that `message` makes, whatever the routing is. See [`Routing::broadcast`].
    pub fn broadcast(&self, mut message: impl FnMut() -> M) -> Delivery {
        self.router.send_to_all(|| Envelope::new(message()))
    }
}

impl<M> Clone for Pool<M> {
    fn clone(&self) -> Self {
        Self { router: self.router.clone(), address: self.address.clone(), actor: self.actor.clone() }
    }
}

impl<M: Send + 'static> fmt::Debug for Pool<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Pool({})", self.address.pid())
    }
}

/// Stops a pool whose start has failed or was cancelled. Nobody else has its address.
struct Unclaimed(Option<Pid>);

impl Drop for Unclaimed {
    fn drop(&mut self) {
        self.0.iter().for_each(Pid::stop);
    }
}

struct Resize(usize, Reply<Result<(), RouterError>>);

/// What outlasts a restart of the pool's actor.
struct Plan<R: Actor> {
    routee: Props<R>,
    table: Arc<Table<R::Message>>,
    size: AtomicUsize,
}

struct PoolActor<R: Actor> {
    plan: Arc<Plan<R>>,
    /// The routees by their numbers, which decide their keys. So a replacement gets the keys of the one that it
    /// replaces.
    seats: BTreeMap<usize, Pid>,
}

impl<R: Actor> PoolActor<R> {
    fn resize(&mut self, cx: &mut Context<Self>, size: usize) -> Result<(), RouterError> {
        let Plan { routee, table, .. } = &*self.plan;
        self.plan.size.store(size, Relaxed);
        self.seats.retain(|_, pid| pid.status().is_some_and(|status| status.takes_messages));
        for seat in 0..size {
            if self.seats.len() < size && !self.seats.contains_key(&seat) {
                let child = cx.spawn_prefixed("routee", routee.clone())?;
                self.seats.insert(seat, child.pid());
                table.add(child, hash(&seat))?;
            }
        }
        while self.seats.len() > size
            && let Some((_, retired)) = self.seats.pop_last()
        {
            table.remove(&retired);
            retired.poison();
        }
        Ok(())
    }
}

impl<R: Actor> Actor for PoolActor<R> {
    type Message = Resize;

    async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        Ok(self.resize(cx, self.plan.size.load(Relaxed))?)
    }

    async fn receive(&mut self, cx: &mut Context<Self>, Resize(size, reply): Resize) -> Result<(), Failure> {
        reply.send(self.resize(cx, size));
        Ok(())
    }

    async fn stopping(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        self.plan.table.close();
        cx.drain_children().await;
        Ok(())
    }
}
