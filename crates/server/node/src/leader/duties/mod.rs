//! What only a leader does: a list of [`Duty`]s, the node's own and those that other crates add
//! ([`Handle::start`](crate::Handle::start)).
//!
//! The duties start once the leader's state includes everything committed before and has the baseline format. They
//! stop when it is no longer leader. Whatever they propose is committed in the leader's own term or not at all. So a
//! leader that was deposed but doesn't know it yet can't interfere with the duties of the next one.

mod acl;
mod history;
mod load;
mod members;
mod registration;
mod restores;
mod room;
mod servers;
mod sessions;
mod tombstones;
mod upgrade;
mod voters;

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_base::metrics::Sample;
use quorate_consensus::{BoxFuture, ReadError, Role};
use quorate_gossip::Gossip;
use quorate_protocol::ProposeError;
use quorate_state::{Operation, Response};
use tokio::time::{Instant, MissedTickBehavior};
use tracing::{info, warn};

pub use self::members::mark_failed;
use super::LeaderState;
use crate::acl::Acl;
use crate::local::Local;
use crate::reads::Parked;
use crate::server::{Server, refused};
use crate::store::Store;
use crate::store::watch::Watch;

/// How long a duty waits before it retries a failed proposal.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Something that only the leader does.
pub trait Duty: Send + Sync + 'static {
    /// Runs as long as this server leads; the future is dropped when it no longer does. A duty that returns has nothing
    /// more to do in this term.
    fn run(&self, leader: Leader) -> BoxFuture<'_, ()>;

    /// Whether it goes on while the state takes no writes. Other duties pause then, and start afresh afterwards.
    fn runs_on_standby(&self) -> bool {
        false
    }
}

/// The current leader, for its duties.
#[derive(Clone)]
pub struct Leader {
    local: Arc<Local>,
    store: Arc<Store>,
    server: Arc<Server>,
    acl: Arc<Acl>,
    gossip: Option<Gossip>,
    state: Arc<LeaderState>,
    term: u64,
}

impl Leader {
    /// The term in which it leads.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// The state of this server.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// This server as a member of its pool, if it has one.
    pub fn gossip(&self) -> Option<&Gossip> {
        self.gossip.as_ref()
    }

    /// Commits an operation in this term, or not at all.
    pub async fn propose(&self, operation: &Operation) -> Result<Response, ProposeError> {
        let wait = self.server.router.timeouts().leader_wait;
        Ok(self.server.commit(operation, Some(self.term), wait).await?.unwrap_or_else(refused))
    }

    /// Proposes an operation, and records how long that takes.
    async fn propose_timed(&self, operation: &Operation, times: &Sample) -> Result<Response, ProposeError> {
        let started = Instant::now();
        let response = self.propose(operation).await;
        times.record_duration(started.elapsed());
        response
    }
}

/// A duty that every node has.
struct OwnDuty {
    start: fn(Leader) -> BoxFuture<'static, ()>,
    runs_on_standby: bool,
}

impl Duty for OwnDuty {
    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        (self.start)(leader)
    }

    fn runs_on_standby(&self) -> bool {
        self.runs_on_standby
    }
}

fn own_duties() -> Vec<Arc<dyn Duty>> {
    let duties = [
        OwnDuty { start: |leader| Box::pin(sessions::run(leader)), runs_on_standby: false },
        OwnDuty { start: |leader| Box::pin(tombstones::run(leader)), runs_on_standby: false },
        OwnDuty { start: |leader| Box::pin(registration::run(leader)), runs_on_standby: false },
        OwnDuty { start: |leader| Box::pin(members::run(leader)), runs_on_standby: false },
        OwnDuty { start: |leader| Box::pin(servers::run(leader)), runs_on_standby: true },
        OwnDuty { start: |leader| Box::pin(room::run(leader)), runs_on_standby: true },
        OwnDuty { start: |leader| Box::pin(restores::run(leader)), runs_on_standby: true },
        OwnDuty { start: |leader| Box::pin(acl::run(leader)), runs_on_standby: true },
        OwnDuty { start: |leader| Box::pin(history::run(leader)), runs_on_standby: true },
        OwnDuty { start: |leader| Box::pin(load::run(leader)), runs_on_standby: true },
    ];
    duties.into_iter().map(|duty| Arc::new(duty) as Arc<dyn Duty>).collect()
}

/// Follows this server's role, and runs the duties while it leads. Ends when the server does.
pub(crate) async fn run(
    state: Arc<LeaderState>,
    server: Arc<Server>,
    acl: Arc<Acl>,
    gossip: Option<Gossip>,
    parked: Arc<Parked>,
    duties: Vec<Arc<dyn Duty>>,
) {
    let duties = [own_duties(), duties].concat();
    let mut status = server.consensus.status();
    let local = state.local.clone();
    let store = state.store.clone();
    let mut leader = Leader { local, store, server, acl, gossip, state, term: 0 };
    loop {
        let (role, term) = match status.wait_for(|status| matches!(status.role, Role::Leader | Role::Stopped)).await {
            Ok(status) => (status.role, status.term),
            Err(_) => return,
        };
        if role == Role::Stopped {
            return;
        }
        leader.term = term;
        let left =
            async { status.wait_for(|status| status.role != Role::Leader || status.term != term).await.is_err() };
        let is_over = tokio::select! {
            is_over = left => is_over,
            () = lead(&leader, &duties) => true,
        };
        let timers = leader.store.sessions.stop();
        leader.local.host.tasks.spawn_blocking(Box::new(move || drop(timers)));
        // It would be out of date if this server led again.
        leader.state.servers_health().clear();
        // Clients that were waiting at the leader are at the wrong server now.
        parked.nudge_all();
        info!(term, "cluster leadership lost");
        if is_over {
            return;
        }
    }
}

/// Runs the duties until dropped, or until the server has stopped.
async fn lead(leader: &Leader, duties: &[Arc<dyn Duty>]) {
    let elected = Instant::now();
    // Starts the term's clock now, not at the first command: nothing else may happen before a lock delay ends.
    let _ = leader.server.timestamp();
    while let Err(error) = leader.server.consensus.read_index().await {
        if matches!(error, ReadError::Stopped { .. }) {
            return;
        }
        warn!(%error, "the new leader's state is not confirmed yet; retrying");
        tokio::time::sleep(RETRY_DELAY).await;
    }
    upgrade::activate_baseline(leader).await;
    leader.store.metrics.barriers.increment();
    leader.store.metrics.barrier_time.record_duration(elected.elapsed());
    leader.store.sessions.start();
    let store = leader.store.clone();
    leader.local.host.offload(move || store.sessions.notice_all(&store.published)).await;
    // Scripts that start a server wait for this Consul log message.
    info!(term = leader.term, "cluster leadership acquired");
    info!(payload = leader.local.name, "New leader elected");
    let mut running: FuturesUnordered<_> = duties.iter().map(|duty| perform(&**duty, leader)).collect();
    while running.next().await.is_some() {}
    // All duties are done for this term, but the term continues.
    std::future::pending().await
}

/// Runs a duty whenever it may run, until it returns.
async fn perform(duty: &dyn Duty, leader: &Leader) {
    let start = || duty.run(leader.clone());
    if duty.runs_on_standby() { start().await } else { leader.store.while_writable(start).await }
}

/// Waits until a watch wakes; forever without one.
async fn touched(watch: &mut Option<Watch>) {
    match watch {
        Some(watch) => drop(watch.changed().await),
        None => std::future::pending().await,
    }
}

fn interval(period: Duration) -> tokio::time::Interval {
    let mut interval = tokio::time::interval(period);
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    interval
}
