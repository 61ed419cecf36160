//! The virtual actor of the workload: a persistent counter of calls.

use std::sync::Arc;
use std::time::Duration;

use quorate_actor::cluster::{Activation, Kind};
use quorate_actor::persistence::{EventSourced, PersistenceError, Persistent};
use quorate_actor::remote::Protocol;
use quorate_actor::{Actor, Address, Context, Failure, Mailbox, Overflow, Reply};
use serde::{Deserialize, Serialize};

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

/// A call has its number.
#[derive(Protocol)]
pub(crate) enum Add {
    Tell(u64),
    /// The answer is the new count.
    Ask(u64, Reply<u64>),
    /// The counter fails.
    Poison,
    /// The counter stashes all messages for this long.
    Pause(Duration),
    #[protocol(local)]
    Resume,
}

#[derive(Default, Serialize, Deserialize)]
struct Count(u64);

impl EventSourced for Count {
    type Event = u64;

    fn apply(&mut self, _: &u64) {
        self.0 += 1;
    }
}

/// What the counters of one process need.
#[derive(Clone)]
pub(crate) struct Home {
    pub(crate) world: Arc<World>,
    pub(crate) store: Arc<Store>,
    pub(crate) process: ProcessId,
}

impl Home {
    pub(crate) fn kind(&self, kind: &'static str, idle: Duration) -> Kind<Counter> {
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

pub(crate) struct Counter {
    home: Home,
    identity: Identity,
    itself: Address<Add>,
    started: Option<(Instance, Persistent<Count>)>,
    is_paused: bool,
    private_stash: Vec<Add>,
}

impl Counter {
    fn stash(&mut self, cx: &mut Context<Self>, message: Add) -> Result<(), Failure> {
        match (self.home.world.plan.variant, &message) {
            (Variant::PrivateStash | Variant::ResentStash, Add::Tell(_) | Add::Ask(..)) => {
                self.private_stash.push(message)
            }
            _ => cx.stash(message)?,
        }
        Ok(())
    }

    async fn handle(&mut self, cx: &mut Context<Self>, message: Add) -> Result<(), Failure> {
        let (by, count) = self.started.as_mut().ok_or(PersistenceError::NotOpen)?;
        if let Add::Tell(call) | Add::Ask(call, _) = message {
            self.home.world.history.record(Event::Began { by: *by, call });
        }
        match message {
            Add::Tell(call) => _ = count.persist(call).await?,
            Add::Ask(call, reply) => reply.send(count.persist(call).await?.0),
            Add::Poison => return Err(Failure::new("poison")),
            Add::Pause(time) => {
                self.is_paused = true;
                cx.schedule_once(time, Add::Resume);
            }
            Add::Resume => {
                self.is_paused = false;
                cx.unstash_all();
            }
        }
        Ok(())
    }
}

impl Actor for Counter {
    type Message = Add;

    async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        let instance = Instance { identity: self.identity, process: self.home.process, epoch: cx.epoch() };
        self.home.world.history.record(Event::Activated(instance));
        let count = Persistent::new(self.home.store.client(instance)).snapshot_every(EVENTS_PER_SNAPSHOT);
        let (_, count) = self.started.insert((instance, count));
        Ok(count.open(format!("{:?}", instance.identity), instance.epoch).await?)
    }

    async fn receive(&mut self, cx: &mut Context<Self>, message: Add) -> Result<(), Failure> {
        if self.is_paused && !matches!(message, Add::Resume) {
            return self.stash(cx, message);
        }
        for message in std::mem::take(&mut self.private_stash).into_iter().chain([message]) {
            self.handle(cx, message).await?;
        }
        Ok(())
    }

    async fn stopping(&mut self, _: &mut Context<Self>) -> Result<(), Failure> {
        if self.home.world.plan.variant == Variant::ResentStash {
            self.private_stash.drain(..).try_for_each(|message| self.itself.try_tell(message))?;
        }
        Ok(())
    }
}

impl Drop for Counter {
    fn drop(&mut self) {
        if let Some((instance, _)) = self.started {
            self.home.world.history.record(Event::Deactivated(instance));
        }
    }
}
