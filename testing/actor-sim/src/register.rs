//! A model of the consul provider: a linearizable register and announcements that expire, on a machine of their own.
//!
//! A request that was sent takes effect even if its sender has given up or crashed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_actor::cluster::membership::{Call, Member, Provider, ProviderError, Stored, View};
use tokio::time::{Instant, sleep};

use crate::plan::Variant;
use crate::world::{Health, PROVIDER, World};
use crate::{lock, spawn};

/// How long an announcement counts, as with the real provider.
const TIME_TO_LIVE: Duration = Duration::from_secs(3);

pub(crate) struct Register {
    world: Arc<World>,
    health: Mutex<Health>,
    content: Mutex<Content>,
}

#[derive(Default)]
struct Content {
    stored: Stored,
    /// The announced members by id, and until when each counts.
    announced: BTreeMap<String, (Member, Instant)>,
}

impl Register {
    pub(crate) fn new(world: &Arc<World>) -> Arc<Self> {
        Arc::new(Self { world: world.clone(), health: Mutex::default(), content: Mutex::default() })
    }

    pub(crate) fn set_health(&self, health: Health) {
        *lock(&self.health) = health;
    }

    /// The provider for a member on this machine.
    pub(crate) fn client(self: &Arc<Self>, machine: usize) -> Client {
        Client { register: self.clone(), machine, last_read: Mutex::default() }
    }

    /// Carries a request or an answer.
    async fn travel(&self, from: usize, to: usize) -> Result<(), ProviderError> {
        let latency = lock(&self.health).latency(&self.world);
        sleep(latency.ok_or("the servers have no leader")?).await;
        self.world.wires.until_carries(from, to).await;
        Ok(())
    }
}

pub(crate) struct Client {
    register: Arc<Register>,
    machine: usize,
    /// For [`Variant::StaleReads`].
    last_read: Mutex<Stored>,
}

impl Client {
    fn call<T: Send + 'static>(&self, act: impl FnOnce(&mut Content) -> T + Send + 'static) -> Call<'_, T> {
        let (register, machine) = (self.register.clone(), self.machine);
        let exchange = async move {
            register.travel(machine, PROVIDER).await?;
            let answer = act(&mut lock(&register.content));
            register.travel(PROVIDER, machine).await.map(|()| answer)
        };
        Box::pin(async { spawn(exchange).await? })
    }
}

impl Provider for Client {
    fn announce<'a>(&'a self, me: &'a Member) -> Call<'a, ()> {
        let me = me.clone();
        self.call(|content| drop(content.announced.insert(me.id.clone(), (me, Instant::now() + TIME_TO_LIVE))))
    }

    fn withdraw<'a>(&'a self, me: &'a Member) -> Call<'a, ()> {
        let id = me.id.clone();
        self.call(move |content| drop(content.announced.remove(&id)))
    }

    fn discover(&self) -> Call<'_, Vec<Member>> {
        self.call(|content| {
            content.announced.retain(|_, (_, until)| Instant::now() < *until);
            content.announced.values().map(|(member, _)| member.clone()).collect()
        })
    }

    fn read(&self) -> Call<'_, Stored> {
        let world = &self.register.world;
        Box::pin(async {
            if world.plan.variant != Variant::StaleReads || world.wires.carries(self.machine, PROVIDER) {
                *lock(&self.last_read) = self.call(|content| content.stored.clone()).await?;
            }
            Ok(lock(&self.last_read).clone())
        })
    }

    fn swap(&self, version: u64, view: View) -> Call<'_, ()> {
        let world = self.register.world.clone();
        self.call(move |content| {
            if content.stored.version == version || world.plan.variant == Variant::BlindSwap {
                // Like an index in the servers' log, it grows by leaps.
                let index = world.next_number();
                content.stored = Stored { version: index, view: View { epoch: view.epoch.max(index), ..view } };
            }
        })
    }
}
