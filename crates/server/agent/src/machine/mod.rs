//! The local state as a state machine: it is fed requests, results of runs and the time, and returns [`Effect`]s.
//!
//! - `services`: registering and removing;
//! - `sidecars`, `proxies`: the ports of sidecars, and the central defaults of all proxies;
//! - `checks`: when a check runs, how results change its status, and when a critical service is deregistered;
//! - `exposed`: checks that go through a proxy;
//! - `aliases`: checks that take over the health of others;
//! - `sync`, `backlog`: what the catalog doesn't know yet;
//! - `compare`: finding out by comparing everything;
//! - `inherit`: the statuses that a different agent has left in the catalog;
//! - `resume`: the statuses that this agent had before a quick restart;
//! - `tokens`: on whose behalf each write is made;
//! - `turns`: which checks may run, and which wait;
//! - `timers`: the one table of deadlines.
//!
//! Times are milliseconds since the agent started. After each call the caller takes the effects and looks at
//! [`Machine::next_deadline`].

mod aliases;
mod backlog;
mod checks;
mod compare;
mod exposed;
mod inherit;
mod proxies;
mod resume;
mod services;
mod sidecars;
mod sync;
mod timers;
mod tokens;
mod turns;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use imbl::OrdMap;
use quorate_base::SplitMix64;
use quorate_state::{CheckStatus, Secret, Service};

use crate::definition::{CheckDefinition, ServiceDefinition, Source};
use crate::settings::Settings;
use inherit::Inheritance;
use timers::{Timer, Timers};
use turns::Turns;

pub(crate) use aliases::health_of;
pub use exposed::ExposedCheck;
pub use proxies::{DefaultsQuery, ProxyState};
pub use services::{Changed, Reason};
pub(crate) use services::{maintenance_check, maintenance_of};
pub use sync::{Extent, NodeView, Outcome, Rejection, Step};
pub use tokens::Writer;

/// The id of a service or check.
pub type Id = Arc<str>;

/// Something to do outside of the machine.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Run a check, then call [`Machine::run_ended`].
    Run {
        /// The run, numbered from 1.
        run: u64,
        check: Arc<CheckDefinition>,
    },
    /// Watch the node or service that an alias stands for on a different node, until this is cancelled. Call
    /// [`Machine::followed`] with its health, initially and after each change.
    Follow {
        run: u64,
        check: Arc<CheckDefinition>,
        /// The longest time between two lookups if nothing changes, in milliseconds.
        interval_ms: u64,
    },
    /// Watch the central defaults of a proxy, until this is cancelled. Call [`Machine::set_defaults`] with them,
    /// initially and after each change.
    FollowDefaults {
        run: u64,
        proxy: Id,
        /// What to ask.
        query: DefaultsQuery,
    },
    /// End a run whose result is no longer needed. [`Machine::run_ended`] is still called after `Run`.
    Cancel { run: u64 },
    /// Store the report of a TTL check.
    KeepState(Id, TtlState),
    /// Store a status for a quick restart.
    KeepStatus(Id, TtlState),
    /// Store what the agent has added to a proxy.
    KeepProxy(Id, ProxyState),
    /// Remove this file.
    Forget(StoreKey),
    /// There is something to write to the catalog, or to compare.
    Sync,
    /// A service changed, or the checks that a proxy exposes. Wake the requests that wait for this.
    ServicesChanged,
    /// Log the new status of a check, with the client that caused it.
    StatusChanged {
        check: Id,
        /// The old status.
        before: CheckStatus,
        /// The new status.
        status: CheckStatus,
    },
}

/// What a file on disk is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StoreKey {
    /// The definition of a service.
    Service(Id),
    /// The definition of a check.
    Check(Id),
    /// The last report of a TTL check, or the status of any check.
    State(Id),
    /// What the agent has added to a proxy.
    Proxy(Id),
}

/// The last report of a TTL check, or a status for a quick restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TtlState {
    pub status: CheckStatus,
    pub output: String,
    /// How long it remains valid, in milliseconds.
    pub left_ms: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunResult {
    /// The status that it found.
    pub status: CheckStatus,
    pub output: String,
}

/// A service as it is now.
#[derive(Clone, Debug)]
pub struct ServiceEntry {
    /// The service. With `EnableTagOverride`, its tags are the catalog's.
    pub service: Service,
    /// Where it came from.
    pub source: Source,
    /// The token that it was registered with.
    token: Secret,
    /// The definition from a configuration file, to compare with at the next reload.
    of_file: Option<Box<ServiceDefinition>>,
}

/// A check as it is now.
#[derive(Clone, Debug)]
pub struct CheckEntry {
    /// What was registered.
    pub definition: Arc<CheckDefinition>,
    /// Where it came from.
    pub source: Source,
    /// Whether it was registered as part of its service.
    pub is_of_service: bool,
    pub status: CheckStatus,
    /// Its last output.
    pub output: String,
    /// The port on which its service's proxy exposes it.
    pub exposed_port: Option<u16>,
    /// The number of results in a row that were not critical.
    successes: u32,
    /// The number of results in a row that were critical.
    failures: u32,
    /// The run that is under way.
    run: Option<u64>,
    /// Whether it waits for its turn to run.
    is_queued: bool,
    /// Whether its last run was slow.
    was_slow: bool,
    /// Whether its status is from before a restart.
    is_resumed: bool,
    /// Whether its status is from a report that has not expired. Such a status outlasts any restart.
    has_report: bool,
}

/// Services by id. Copies are cheap snapshots.
pub type Services = OrdMap<Id, ServiceEntry>;
/// Checks by id. Copies are cheap snapshots.
pub type Checks = OrdMap<Id, CheckEntry>;
/// The ids of checks by their service; those of the node have an empty one.
type ChecksOf = OrdMap<Id, BTreeSet<Id>>;

/// A snapshot of all services and checks, to read without blocking the machine.
#[derive(Clone, Default)]
pub struct Entries {
    pub services: Services,
    pub checks: Checks,
    checks_of: ChecksOf,
}

impl Entries {
    /// The checks of a service, or of the node for the empty id.
    pub fn checks_of<'a>(&'a self, service_id: &str) -> impl Iterator<Item = &'a CheckEntry> {
        checks_of(&self.checks, &self.checks_of, service_id)
    }
}

fn checks_of<'a>(checks: &'a Checks, ids: &'a ChecksOf, service_id: &str) -> impl Iterator<Item = &'a CheckEntry> {
    ids.get(service_id).into_iter().flatten().filter_map(|id| checks.get(id))
}

/// The local state.
pub struct Machine {
    settings: Arc<Settings>,
    services: Services,
    checks: Checks,
    /// The checks of each service.
    checks_of: ChecksOf,
    /// The alias checks that stand for each service of this node, or for the node itself under the empty id.
    aliases_of: ChecksOf,
    /// Stored checks that were refused at the start. They stay on disk until they are deregistered.
    unrestored_checks: BTreeMap<Id, CheckDefinition>,
    proxies: BTreeMap<Id, proxies::Proxy>,
    exposed: exposed::Exposed,
    has_mesh: bool,
    /// The definitions of files, while their sidecars wait for a mesh.
    awaiting_mesh: Option<(Vec<ServiceDefinition>, Vec<CheckDefinition>)>,
    /// While this is set, nothing is written to the catalog.
    inheritance: Option<Inheritance>,
    /// Whether the catalog was read since the start.
    has_compared: bool,
    timers: Timers,
    turns: Turns,
    runs_started: u64,
    sync: sync::SyncState,
    effects: VecDeque<Effect>,
    random: SplitMix64,
}

impl Machine {
    /// An empty local state. The first comparison with the catalog is due immediately.
    pub fn new(settings: Arc<Settings>, seed: u64) -> Self {
        let mut machine = Self {
            has_mesh: settings.mesh.is_enabled,
            awaiting_mesh: None,
            inheritance: settings.inherits_statuses.then(|| Inheritance::Catalog { known: BTreeSet::new() }),
            unrestored_checks: BTreeMap::new(),
            proxies: BTreeMap::new(),
            exposed: exposed::Exposed::default(),
            settings,
            services: OrdMap::new(),
            checks: OrdMap::new(),
            checks_of: OrdMap::new(),
            aliases_of: OrdMap::new(),
            has_compared: false,
            timers: Timers::default(),
            turns: Turns::default(),
            runs_started: 0,
            sync: sync::SyncState::default(),
            effects: VecDeque::new(),
            random: SplitMix64::new(seed),
        };
        machine.timers.set(Timer::FullSync, 0);
        machine
    }

    /// Applies new settings, except for the node's name.
    pub fn set_settings(&mut self, settings: Arc<Settings>) {
        if settings.node != self.settings.node {
            self.sync.is_node_dirty = true;
            self.emit(Effect::Sync);
        }
        self.settings = settings;
    }

    /// The services by id.
    pub fn services(&self) -> &Services {
        &self.services
    }

    /// The checks by id.
    pub fn checks(&self) -> &Checks {
        &self.checks
    }

    /// A snapshot of both. This is cheap.
    pub fn entries(&self) -> Entries {
        Entries { services: self.services.clone(), checks: self.checks.clone(), checks_of: self.checks_of.clone() }
    }

    fn checks_of<'a>(&'a self, service_id: &str) -> impl Iterator<Item = &'a CheckEntry> {
        checks_of(&self.checks, &self.checks_of, service_id)
    }

    /// When to call [`Self::handle_timeout`] next.
    pub fn next_deadline(&self) -> Option<u64> {
        self.timers.next()
    }

    /// The next effect, in order.
    pub fn take_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Handles every deadline that has come.
    pub fn handle_timeout(&mut self, now: u64) {
        while let Some(timer) = self.timers.take_due(now) {
            match timer {
                Timer::Run(id) => self.run_is_due(&id),
                Timer::Ttl(id) => self.ttl_expired(now, &id),
                Timer::GiveUp(id) => self.give_up(now, &id),
                Timer::Output(id) => self.output_is_due(now, &id),
                Timer::FullSync => self.full_sync_is_due(now),
                Timer::SyncRetry => self.retry_is_due(),
                Timer::Inheritance => self.end_inheritance(),
                Timer::Heartbeat => self.heartbeat_is_due(now),
                Timer::Turn => {}
            }
        }
        self.start_runs(now);
    }

    fn emit(&mut self, effect: Effect) {
        // One of these is as good as several.
        let is_signal = matches!(effect, Effect::Sync | Effect::ServicesChanged);
        if !is_signal || !self.effects.contains(&effect) {
            self.effects.push_back(effect);
        }
    }
}

/// A duration in the machine's milliseconds.
fn ms(duration: std::time::Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
