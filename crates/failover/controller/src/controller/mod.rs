//! The controller: what the leader does about database servers, for one term.

mod chores;
mod comparison;
mod readiness;
mod rebuild;
mod recover;
mod store;
mod watch;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::poll_fn;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Poll;

use quorate_base::Host;
use quorate_base::panics::OrAbort as _;
use quorate_node::Handle;
use quorate_state::{Format, Index};
use quorate_topology::{
    Action, ClusterId, Code, Databases, Instance, InstanceKey, Observations, ObserverId, Onsets, Picture, Policy,
    Probed, Refused, Registry, Sighting, Target,
};
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use crate::error::Error;
use crate::messages::{Orders, Report};
use crate::metrics::Metrics;
use crate::progress::Moves;
use crate::settings::Settings;

/// Clusters are made semi-synchronous from this format on. A release with an older one would leave a primary waiting
/// for a dead replica, so going back to that must be ruled out first.
const FORMAT_OF_SEMI_SYNC: Format = 18;

/// What outlasts a term.
pub(crate) struct Context {
    pub(crate) node: Handle,
    pub(crate) host: Host,
    pub(crate) settings: Settings,
    pub(crate) databases: Arc<dyn Databases>,
    pub(crate) metrics: Arc<Metrics>,
}

/// The leader's controller. It is of no use after its term. Clones are cheap.
#[derive(Clone)]
pub struct Controller(Arc<Inner>);

struct Inner {
    context: Arc<Context>,
    term: u64,
    /// Closes when the term ends.
    ended: tokio::sync::watch::Receiver<()>,
    /// A moment, and the time at it. A wall clock that is stepped later changes no deadline.
    clock: (Instant, u64),
    /// Which version of the documents the registry in memory is; `None` if it has to be read again. Held while the
    /// registry is changed.
    stored: Arc<tokio::sync::Mutex<Option<Index>>>,
    memory: Mutex<Memory>,
    /// Something has happened that should be looked at now.
    news: Notify,
    /// A chore has changed something that the registry should note now.
    progress: Notify,
    /// The keys that are published, or the clusters that have some, may have changed.
    key_changes: tokio::sync::watch::Sender<()>,
    moves: Moves,
    /// The format that was active at the last change.
    format: AtomicU8,
    /// The policy until [`FORMAT_OF_SEMI_SYNC`] is active.
    provisional_policy: Policy,
}

/// What is lost with the term.
#[derive(Default)]
struct Memory {
    /// The last that was committed.
    registry: Arc<Registry>,
    observations: Observations,
    /// The targets of each observer, with their digest.
    orders: BTreeMap<ObserverId, (u64, Vec<Target>)>,
    reserved: BTreeSet<ClusterId>,
    /// The servers whose recovery is about to begin.
    reacting: BTreeSet<InstanceKey>,
    /// The servers whose rebuild the policy has tried to begin, and the time before which it doesn't again.
    rebuilds: BTreeMap<InstanceKey, u64>,
    /// The recoveries that have a task.
    running: BTreeSet<u64>,
    /// The time before which a chore is not tried again.
    chores: BTreeMap<(InstanceKey, quorate_topology::Chore), u64>,
    findings: BTreeMap<InstanceKey, Code>,
    /// The clusters that take no writes.
    outages: BTreeSet<ClusterId>,
    onsets: Arc<Onsets>,
    /// What the last review of hooks and privileges has found.
    obstacles: Arc<BTreeMap<ClusterId, String>>,
    /// A sentence for each cluster that would not fail over.
    unready: Vec<String>,
    changelog: VecDeque<(u64, InstanceKey, Option<Code>)>,
}

impl Controller {
    pub fn settings(&self) -> &Settings {
        &self.0.context.settings
    }

    pub fn node(&self) -> &Handle {
        &self.0.context.node
    }

    /// The time in milliseconds since the Unix epoch.
    pub fn now_ms(&self) -> u64 {
        let (moment, then_ms) = self.0.clock;
        then_ms + moment.elapsed().as_millis() as u64
    }

    /// The topologies as they are now. Takes about a microsecond per database server.
    pub fn picture(&self) -> Arc<Picture> {
        Arc::new(self.picture_of(self.registry()))
    }

    fn picture_of(&self, registry: Arc<Registry>) -> Picture {
        let now_ms = self.now_ms();
        let mut picture = Picture::new(registry, self.sightings(now_ms), now_ms);
        picture.admits_untrusted = self.policy().admits_untrusted;
        picture.obstacles = self.memory().obstacles.clone();
        picture
    }

    fn sightings(&self, now_ms: u64) -> BTreeMap<InstanceKey, Sighting> {
        let voters = self.node().status().servers.iter().filter(|server| server.voter).count();
        self.memory().observations.sightings(voters, now_ms)
    }

    /// The observers that have reported lately.
    pub fn observers(&self) -> Vec<ObserverId> {
        self.memory().observations.fresh_observers(self.now_ms())
    }

    /// When each current problem was first seen in this term.
    pub fn onsets(&self) -> Arc<Onsets> {
        self.memory().onsets.clone()
    }

    /// The latest changes of findings in this term, oldest first, with their times.
    pub fn changelog(&self) -> Vec<(u64, InstanceKey, Option<Code>)> {
        self.memory().changelog.iter().cloned().collect()
    }

    /// Adds a server if it answers, and returns the name under which it is known.
    pub async fn discover(&self, key: &InstanceKey) -> Result<InstanceKey, Error> {
        if self.registry().server(key).is_some() {
            self.change(|registry, now_ms| registry.add(key, now_ms)).await?;
        }
        let instance = self.look(key).await;
        let instance = instance.result.map_err(|error| database(key, error))?;
        for name in [key].into_iter().chain(&instance.own_name) {
            self.change(|registry, now_ms| registry.add(name, now_ms)).await?;
            // Its own name may well be one that can't be reached from here.
            drop(self.probe(name).await);
        }
        self.follow().await?;
        Ok(self.registry().canonical(key).clone())
    }

    /// Probes a server now. The picture has the result afterwards.
    pub async fn probe(&self, key: &InstanceKey) -> Result<Arc<Instance>, Error> {
        let probed = self.look(key).await;
        let result = probed.result.clone();
        if self.memory().observations.report(self.node().id().as_u128(), vec![probed], self.now_ms()) {
            self.0.news.notify_one();
        }
        result.map_err(|error| database(key, error))
    }

    async fn look(&self, key: &InstanceKey) -> Probed {
        let began = Instant::now();
        let result = self.databases_for(key).inspect(key).await.map(Arc::new);
        let age_ms = began.elapsed().as_millis() as u64;
        let valid_ms = age_ms + 2 * self.policy().probe_interval_ms + self.policy().probe_timeout_ms;
        Probed { key: key.clone(), age_ms, valid_ms, result }
    }

    /// The database servers, knowing where this one last answered, and whether it is trusted.
    fn databases_for(&self, key: &InstanceKey) -> &dyn Databases {
        let databases = &*self.0.context.databases;
        let registry = self.registry();
        let server = registry.server(key);
        if let Some(address) = server.and_then(|server| server.address.as_ref()) {
            databases.remember(key, address);
        }
        databases.set_untrusted(key, server.is_some_and(|server| server.is_untrusted));
        databases
    }

    /// Carries out an action, if this server still leads. Returns lines for the audit.
    pub async fn act(&self, key: &InstanceKey, action: &Action) -> Result<Vec<String>, Error> {
        if *action == Action::SetSemiSyncReplica(true) {
            self.change_with_state(|registry, _, now_ms| registry.expect_acknowledgements(key, now_ms)).await?;
        }
        let notes = self.act_while_leading(key, action).await?;
        if *action == Action::SetSemiSyncReplica(false) {
            self.change_with_state(|registry, _, now_ms| registry.expect_no_acknowledgements(key, now_ms)).await?;
        }
        Ok(notes)
    }

    async fn act_while_leading(&self, key: &InstanceKey, action: &Action) -> Result<Vec<String>, Error> {
        let mut acting = self.databases_for(key).act(key, action);
        loop {
            // An action has several statements, and this process may be paused between any two. So the lease is checked
            // each time that the action is about to go on.
            let outcome = poll_fn(|context| match self.node().leads() && self.node().status().term == self.0.term {
                true => acting.as_mut().poll(context).map(Some),
                false => Poll::Ready(None),
            });
            match outcome.await {
                Some(outcome) => return outcome.map_err(|error| database(key, error)),
                // The lease may lapse for a moment while leadership stays.
                None => self.confirm_leadership().await?,
            }
        }
    }

    /// Keeps refactorings, takeovers and chores away from a cluster. Refused if one of them, or a recovery, is under
    /// way.
    pub fn reserve(&self, cluster: ClusterId) -> Result<Reservation, Error> {
        let mut memory = self.memory();
        memory.registry.check_idle(cluster)?;
        if !memory.reserved.insert(cluster) {
            return Err(Refused("the cluster is being changed by another operation; try again".to_owned()).into());
        }
        let last_recovery = last_recovery(&memory.registry, cluster);
        Ok(Reservation { controller: self.clone(), cluster, last_recovery })
    }

    pub(crate) fn take_report(&self, Report { observer, digest, term, sent_ms, mut probes }: Report) -> Orders {
        let mut memory = self.memory();
        let now_ms = self.now_ms();
        // The observer sends these again when it knows our clock.
        probes.retain(|_| term == self.0.term);
        probes.iter_mut().for_each(|probe| probe.age_ms = probe.age_ms.saturating_add(now_ms.saturating_sub(sent_ms)));
        let has_news = memory.observations.report(observer, probes, now_ms);
        let orders = memory.orders.get(&observer);
        if has_news || orders.is_none() {
            self.0.news.notify_one();
        }
        Orders { term: self.0.term, now_ms, targets: orders.filter(|(current, _)| *current != digest).cloned() }
    }

    /// Starts a task that ends with the term at the latest. The sender is closed then.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> oneshot::Sender<()> {
        let mut ended = self.0.ended.clone();
        let (sender, running) = oneshot::channel();
        self.0.context.host.spawn(async move {
            let _running = running;
            tokio::select! {
                biased;
                _ = ended.changed() => {}
                () = task => {}
            }
        });
        sender
    }

    pub(crate) fn key_changes(&self) -> tokio::sync::watch::Receiver<()> {
        self.0.key_changes.subscribe()
    }

    /// The planned moves of this term.
    pub fn moves(&self) -> &Moves {
        &self.0.moves
    }

    /// The policy in force.
    pub fn policy(&self) -> &Policy {
        let may_go_back = self.0.format.load(Relaxed) < FORMAT_OF_SEMI_SYNC;
        if may_go_back { &self.0.provisional_policy } else { &self.settings().policy }
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        &self.0.context.metrics
    }

    fn registry(&self) -> Arc<Registry> {
        self.memory().registry.clone()
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.0.memory.lock().or_abort()
    }
}

/// The sole right to change a cluster, until it is dropped. A recovery does not wait for it.
pub struct Reservation {
    controller: Controller,
    cluster: ClusterId,
    last_recovery: Option<u64>,
}

impl Reservation {
    /// Carries out an action, unless a recovery of the cluster has begun since the reservation.
    pub async fn act(&self, key: &InstanceKey, action: &Action) -> Result<Vec<String>, Error> {
        if last_recovery(&self.controller.registry(), self.cluster) != self.last_recovery {
            return Err(Refused("a recovery of the cluster has begun meanwhile".to_owned()).into());
        }
        self.controller.act(key, action).await
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.controller.memory().reserved.remove(&self.cluster);
    }
}

fn last_recovery(registry: &Registry, cluster: ClusterId) -> Option<u64> {
    let mut changing = registry.recoveries().filter(|it| it.kind != quorate_topology::Kind::Detection);
    changing.rfind(|recovery| recovery.cluster == cluster).map(|recovery| recovery.id)
}

fn database(key: &InstanceKey, error: impl std::fmt::Display) -> Error {
    Error::Database { key: key.clone(), message: error.to_string() }
}
