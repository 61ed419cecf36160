//! The application in each member: it tells and asks random counters, and never repeats a call.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use quorate_actor::cluster::Cluster;
use quorate_actor::{Address, AskError};
use tokio::time::{Instant, sleep, sleep_until};

use crate::builds::Order;
use crate::counter::identities;
use crate::history::{Call, Event, Identity, ProcessId};
use crate::world::World;

/// How long an ask waits. A hand-over takes far less.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The longest pause between two calls. With four members, a counter is then idle for a third of a second on average.
const PAUSE_MS_MAX: u64 = 400;

/// How many calls follow a pause. A burst makes messages queue up. With none, the counter is only activated.
const CALLS: [usize; 8] = [0, 0, 1, 1, 1, 1, 2, 6];

/// More failures than a counter is restarted after.
const POISON_BURST: usize = 12;

/// The longest that a counter stashes. Several such pauses fit into the time-out of an ask.
const STASH_MS_MAX: u64 = 500;

/// How many tells a member sends when its view changes, and the longest pause between two. They outlast a hand-over.
const STREAM: usize = 12;
const STREAM_PAUSE_MS_MAX: u64 = 8;

#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) world: Arc<World>,
    pub(crate) process: ProcessId,
    pub(crate) cluster: Cluster,
    /// Makes an address that sends the messages of its build.
    pub(crate) address: fn(&Cluster, Identity) -> Address<Order>,
}

impl Client {
    /// Makes calls until `stop`, and then waits for the answers.
    pub(crate) async fn work(&self, stop: impl Future) {
        let mut asks = FuturesUnordered::new();
        tokio::select! {
            biased;
            _ = stop => {}
            () = self.make_calls(&mut asks) => {}
        }
        asks.count().await;
    }

    async fn make_calls<'a>(&'a self, asks: &mut FuturesUnordered<BoxFuture<'a, Result<u64, AskError>>>) {
        let (identities, mut next_at) = (identities(), Instant::now());
        let (is_busy, mut standing) = (self.world.plan.is_busy(), self.cluster.membership().standing());
        let mut view = 0;
        loop {
            tokio::select! {
                biased;
                Some(_) = asks.next() => continue,
                Ok(()) = standing.changed(), if is_busy => {
                    let number = standing.borrow().view.number;
                    if std::mem::replace(&mut view, number) != number {
                        self.stream(*self.world.pick(&identities)).await;
                    }
                    continue;
                }
                () = sleep_until(next_at) => {}
            }
            let to = *self.world.pick(&identities);
            if is_busy {
                self.disturb(to).await;
            }
            let calls = self.world.pick(CALLS);
            if calls == 0 {
                // It may fail like a tell, but there is nothing to lose.
                let _ = self.cluster.activate(to.kind, &to.number.to_string()).await;
            }
            for _ in 0..calls {
                if self.world.one_in(2) {
                    asks.push(Box::pin(self.ask(to)));
                } else {
                    self.tell(to).await;
                }
            }
            next_at = Instant::now() + self.world.time(0..=PAUSE_MS_MAX);
        }
    }

    /// Sometimes makes a counter stash or fail, so that the calls after that are left when it ends.
    async fn disturb(&self, to: Identity) {
        let messages = match self.world.pick(0..16) {
            0 => (0..POISON_BURST).map(|_| Order::Poison).collect(),
            1 => vec![Order::Poison],
            2..6 => vec![Order::Pause(self.world.time(0..=STASH_MS_MAX))],
            _ => Vec::new(),
        };
        for message in messages {
            let _ = (self.address)(&self.cluster, to).tell(message).await;
        }
    }

    async fn stream(&self, to: Identity) {
        for _ in 0..STREAM {
            self.tell(to).await;
            sleep(self.world.time(0..=STREAM_PAUSE_MS_MAX)).await;
        }
    }

    pub(crate) async fn ask(&self, to: Identity) -> Result<u64, AskError> {
        let (call, address) = self.prepare(to);
        let outcome = address.ask(|reply| Order::Ask(call.number, reply)).timeout(TIMEOUT).await;
        self.world.history.record(Event::Asked(call, outcome.clone()));
        outcome
    }

    async fn tell(&self, to: Identity) {
        let (call, address) = self.prepare(to);
        let outcome = address.tell(Order::Tell(call.number)).await;
        self.world.history.record(Event::Told(call, outcome));
    }

    fn prepare(&self, to: Identity) -> (Call, Address<Order>) {
        let call = Call { number: self.world.next_number(), from: self.process, to };
        tracing::debug!("Sending({call:?})");
        (call, (self.address)(&self.cluster, to))
    }
}
