//! The virtual actor of the workload: a persistent counter of calls.

use std::sync::Arc;
use std::time::Duration;

use quorate_actor::cluster::{Activation, Kind};
use quorate_actor::persistence::{PersistenceError, Persistent};
use quorate_actor::{Actor, Address, Context, Failure, Mailbox, Overflow};

use crate::builds::{Message, Order, State};
use crate::history::{Event, Identity, Instance, ProcessId};
use crate::journal::Store;
use crate::plan::Variant;
use crate::world::World;

/// The kind that is placed by rendezvous hashing.
pub(crate) const HASHED: &str = "hashed";

/// The kind that is placed where its first message comes from.
pub(crate) const LOCAL: &str = "local";

/// Few, so that the members compete for them.
const IDENTITIES_PER_KIND: u8 = 4;

/// Few, so that most activations start from a snapshot.
const EVENTS_PER_SNAPSHOT: u64 = 8;

/// The default size of a mailbox, and one that every burst fills.
const MAILBOXES: [usize; 2] = [1_024, 2];

/// All identities of the workload.
pub(crate) fn identities() -> Vec<Identity> {
    let of_kind = |kind| (0..IDENTITIES_PER_KIND).map(move |number| Identity { kind, number });
    of_kind(HASHED).chain(of_kind(LOCAL)).collect()
}

/// What the counters of one process need.
#[derive(Clone)]
pub(crate) struct Home {
    pub(crate) world: Arc<World>,
    pub(crate) store: Arc<Store>,
    pub(crate) process: ProcessId,
}

impl Home {
    pub(crate) fn kind<M: Message, S: State>(&self, kind: &'static str, idle: Duration) -> Kind<Counter<M, S>> {
        let home = self.clone();
        let produce = move |activation: &Activation| {
            let number = activation.identity().parse().expect("an identity is a number");
            let itself = activation.cluster().address(kind, activation.identity());
            Counter {
                home: home.clone(),
                identity: Identity { kind, number },
                itself,
                started: None,
                is_paused: false,
                private_stash: Vec::new(),
            }
        };
        let capacity = if self.world.plan.is_busy() { self.world.pick(MAILBOXES) } else { MAILBOXES[0] };
        Kind::new(kind, produce)
            .passivate_after(idle)
            .props(move |props| props.mailbox(Mailbox::bounded(capacity, Overflow::Wait)))
    }
}

pub(crate) struct Counter<M, S: State> {
    home: Home,
    identity: Identity,
    itself: Address<M>,
    started: Option<(Instance, Persistent<S>)>,
    is_paused: bool,
    private_stash: Vec<Order>,
}

impl<M: Message, S: State> Counter<M, S> {
    fn stash(&mut self, cx: &mut Context<Self>, message: Order) -> Result<(), Failure> {
        match (self.home.world.plan.variant, &message) {
            (Variant::PrivateStash | Variant::ResentStash, Order::Tell(_) | Order::Ask(..)) => {
                self.private_stash.push(message)
            }
            _ => cx.stash(message.into())?,
        }
        Ok(())
    }

    async fn handle(&mut self, cx: &mut Context<Self>, message: Order) -> Result<(), Failure> {
        let (by, count) = self.started.as_mut().ok_or(PersistenceError::NotOpen)?;
        if let Order::Tell(call) | Order::Ask(call, _) = message {
            self.home.world.history.record(Event::Began { by: *by, call });
        }
        match message {
            Order::Tell(call) => _ = count.persist(S::event(call)).await?,
            Order::Ask(call, reply) => reply.send(count.persist(S::event(call)).await?.count()),
            Order::Poison => return Err(Failure::new("poison")),
            Order::Pause(time) => {
                self.is_paused = true;
                cx.schedule_once(time, Order::Resume.into());
            }
            Order::Resume => {
                self.is_paused = false;
                cx.unstash_all();
            }
        }
        Ok(())
    }
}

impl<M: Message, S: State> Actor for Counter<M, S> {
    type Message = M;

    async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        let instance = Instance { identity: self.identity, process: self.home.process, epoch: cx.epoch() };
        self.home.world.history.record(Event::Activated(instance));
        let count = Persistent::new(self.home.store.client(instance)).snapshot_every(EVENTS_PER_SNAPSHOT);
        let (_, count) = self.started.insert((instance, count));
        Ok(count.open(format!("{:?}", instance.identity), instance.epoch).await?)
    }

    async fn receive(&mut self, cx: &mut Context<Self>, message: M) -> Result<(), Failure> {
        let message: Order = message.into();
        if self.is_paused && !matches!(message, Order::Resume) {
            return self.stash(cx, message);
        }
        for message in std::mem::take(&mut self.private_stash).into_iter().chain([message]) {
            self.handle(cx, message).await?;
        }
        Ok(())
    }

    async fn stopping(&mut self, _: &mut Context<Self>) -> Result<(), Failure> {
        if self.home.world.plan.variant == Variant::ResentStash {
            self.private_stash.drain(..).try_for_each(|message| self.itself.try_tell(message.into()))?;
        }
        Ok(())
    }
}

impl<M, S: State> Drop for Counter<M, S> {
    fn drop(&mut self) {
        if let Some((instance, _)) = self.started {
            self.home.world.history.record(Event::Deactivated(instance));
        }
    }
}
