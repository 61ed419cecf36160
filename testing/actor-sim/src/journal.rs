//! The journal that all members share: the real one in memory, with latency and failures.
//!
//! In half of the runs, every member always reaches it, so only the fence stops an activation that was replaced. In the
//! others it is on the provider's machine, and a partition holds requests back until it is mended. A request that was
//! sent takes effect even if its sender was killed.

use std::sync::{Arc, Mutex};

use quorate_actor::Epoch;
use quorate_actor::persistence::{Change, Head, Journal, JournalFuture, MemoryJournal, Opened, PersistenceError};
use tokio::time::sleep;

use crate::builds::Added;
use crate::history::{Event, Instance};
use crate::plan::Variant;
use crate::world::{Health, PROVIDER, World};
use crate::{lock, spawn};

/// With [`Variant::Forgetful`], one in this many writes is lost.
const FORGOTTEN_EVERY: u32 = 50;

pub(crate) struct Store {
    world: Arc<World>,
    health: Mutex<Health>,
    streams: MemoryJournal,
    is_at_provider: bool,
}

impl Store {
    pub(crate) fn new(world: &Arc<World>) -> Arc<Self> {
        let (streams, is_at_provider) = (MemoryJournal::new(), world.one_in(2));
        Arc::new(Self { world: world.clone(), health: Mutex::default(), streams, is_at_provider })
    }

    pub(crate) fn set_health(&self, health: Health) {
        *lock(&self.health) = health;
    }

    /// The journal for one activation.
    pub(crate) fn client(self: &Arc<Self>, instance: Instance) -> Arc<dyn Journal> {
        Arc::new(Client { store: self.clone(), instance })
    }

    /// Carries a request or an answer.
    async fn travel(&self, from: usize, to: usize) -> Result<(), PersistenceError> {
        let latency = lock(&self.health).latency(&self.world);
        sleep(latency.ok_or_else(|| PersistenceError::Storage("no answer".into()))?).await;
        if self.is_at_provider {
            self.world.wires.until_carries(from, to).await;
        }
        Ok(())
    }

    /// The epoch that is held against the fence.
    fn checked(&self, epoch: Epoch) -> Epoch {
        if self.world.plan.variant == Variant::Unfenced { Epoch::default() } else { epoch }
    }
}

struct Client {
    store: Arc<Store>,
    instance: Instance,
}

impl Client {
    fn call<T: Send + 'static, F>(&self, act: impl FnOnce(Arc<Store>) -> F) -> JournalFuture<'_, T>
    where
        F: Future<Output = Result<T, PersistenceError>> + Send + 'static,
    {
        let (store, machine, act) = (self.store.clone(), self.instance.process.machine, act(self.store.clone()));
        let exchange = async move {
            store.travel(machine, PROVIDER).await?;
            let answer = act.await;
            store.travel(PROVIDER, machine).await.and(answer)
        };
        Box::pin(async { spawn(exchange).await.map_err(|error| PersistenceError::Storage(error.to_string()))? })
    }
}

impl Journal for Client {
    fn open<'a>(&'a self, stream: &'a str, epoch: Epoch) -> JournalFuture<'a, Opened> {
        let (stream, instance) = (stream.to_owned(), self.instance);
        self.call(|store| async move {
            let opened = store.streams.open(&stream, store.checked(epoch)).await?;
            store.world.history.record(Event::Opened(instance));
            Ok(opened)
        })
    }

    fn write<'a>(&'a self, stream: &'a str, epoch: Epoch, expected: u64, change: Change) -> JournalFuture<'a, Head> {
        let (stream, by) = (stream.to_owned(), self.instance);
        self.call(|store| async move {
            let events = if let Change::Append(events) = &change { events.clone() } else { Vec::new() };
            if store.world.plan.variant == Variant::Forgetful && store.world.one_in(FORGOTTEN_EVERY) {
                return Ok(Head { fence: epoch, last: expected + events.len() as u64, ..Head::default() });
            }
            let head = store.streams.write(&stream, store.checked(epoch), expected, change).await?;
            for (position, event) in (expected + 1..).zip(events) {
                let Added { call } = quorate_json::from_slice(&event).expect("an event has the number of a call");
                store.world.history.record(Event::Stored { by, call, position });
            }
            Ok(head)
        })
    }

    fn read<'a>(&'a self, stream: &'a str, after: u64) -> JournalFuture<'a, Vec<Vec<u8>>> {
        let stream = stream.to_owned();
        self.call(|store| async move { store.streams.read(&stream, after).await })
    }
}
