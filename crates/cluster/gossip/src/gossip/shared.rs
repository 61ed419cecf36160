//! What the tasks and the handles of a member share.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::Host;
use quorate_base::panics::OrAbort as _;
use quorate_base::throttle::LogThrottle;
use tokio::sync::{Notify, Semaphore, broadcast, mpsc, watch};
use tokio::time::Instant;

use super::capacity::Capacity;
use super::keys::Keys;
use super::metrics::Metrics;
use super::owner::Owner;
use super::pings::Pinged;
use super::verdict::Verdict;
use super::watchers::Watcher;
use crate::pool::{Pool, QueryId, Response};
use crate::wire::message::Name;
use crate::wire::serf::{Event, LamportTime};
use crate::wire::{Nonce, Options};

/// The minimum interval between two warnings of one kind.
pub(super) const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The kinds of warnings that others can cause.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Warning {
    /// A packet or stream was dropped.
    Dropped,
    /// Members were refused.
    Refused,
    /// There is no room for more members.
    TableFull,
    /// Two members have the same name.
    NameConflict,
    /// The network returned an error.
    Network,
}

pub(super) struct Shared {
    pub(super) host: Host,
    pub(super) owner: Arc<dyn Owner>,
    pub(super) name: Name,
    /// Where the others reach this member.
    pub(super) address: SocketAddr,
    /// Where its sockets are. Streams leave from there, as datagrams do.
    pub(super) bound: SocketAddr,
    pub(super) options: Options,
    pub(super) metrics: Metrics,
    /// The start of the pool's time.
    pub(super) started: Instant,
    pub(super) pool: Mutex<Pool>,
    pub(super) keys: Keys,
    pub(super) verdict: Option<Verdict>,

    /// The pool was used, so there may be effects or an earlier deadline.
    pub(super) used: Notify,
    /// There is something new to remember for the next start.
    pub(super) unsaved: Notify,
    /// Whether all tasks should end. Each has a receiver, so the channel closes when they have.
    pub(super) is_stopped: watch::Sender<bool>,

    /// How often members have changed. Its sender, and that of events, end with the driver.
    pub(super) changes: watch::Receiver<u64>,
    pub(super) events: broadcast::WeakSender<(LamportTime, Event)>,
    pub(super) watchers: Mutex<Vec<Watcher>>,
    /// Who waits for answers to this member's queries.
    pub(super) askers: Mutex<BTreeMap<QueryId, mpsc::Sender<Response>>>,
    pub(super) pinged: Pinged,
    /// A permit for each incoming query being handled.
    pub(super) answering: Arc<Semaphore>,
    pub(super) capacity: Capacity,
    pub(super) warnings: LogThrottle<Warning>,
}

impl Shared {
    /// The pool's time.
    pub(super) fn now(&self) -> Duration {
        self.started.elapsed()
    }

    /// Uses the pool. The driver carries out the resulting effects.
    pub(super) fn with_pool<T>(&self, work: impl FnOnce(&mut Pool, Duration) -> T) -> T {
        let result = work(&mut self.pool.lock().or_abort(), self.now());
        self.used.notify_one();
        result
    }

    /// Starts a task that ends when this member is stopped.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let mut is_stopped = self.is_stopped.subscribe();
        self.host.spawn(async move {
            tokio::select! {
                biased;
                () = stopped(&mut is_stopped) => {}
                () = task => {}
            }
        });
    }

    pub(super) fn nonce(&self) -> Nonce {
        let mut nonce = Nonce::default();
        self.host.random.fill(&mut nonce);
        nonce
    }
}

/// Waits until all tasks should end.
pub(super) async fn stopped(is_stopped: &mut watch::Receiver<bool>) {
    // An error means that the sender is gone.
    let _ = is_stopped.wait_for(|is_stopped| *is_stopped).await;
}
