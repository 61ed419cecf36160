//! The agent: the machine behind one lock, and the tasks that carry out its effects.

mod access;
mod mesh;
mod restore;
mod tasks;

use std::collections::HashMap;
use std::io;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use quorate_api as api;
use quorate_base::Host;
use quorate_base::panics::OrAbort as _;
use quorate_protocol::{Caller, Permissions};
use quorate_state::{CheckStatus, Index};
use tokio::sync::{Notify, Semaphore, oneshot, watch};
use tokio::time::Instant;
use tracing::field::display;

use crate::catalog::Catalog;
use crate::convert;
use crate::definition::{CheckDefinition, ServiceDefinition, Source};
use crate::error::{AgentError, DefinitionError};
use crate::machine::{Changed, Effect, Entries, Machine, Reason, TtlState};
use crate::run::{Guard, Runner};
use crate::settings::Settings;
use crate::store::{Receipt, Record, Store};

/// A running agent. Clones are handles to the same one.
#[derive(Clone)]
pub struct Agent {
    inner: Arc<Inner>,
    /// The client on whose behalf this handle is used, for the log.
    client: Option<IpAddr>,
    /// What that client may do.
    permissions: Permissions,
}

struct Inner {
    host: Host,
    node_name: String,
    /// Where checks run. See [`Agent::start`].
    runs_host: Host,
    /// Whether any check has ever run.
    has_run: AtomicBool,
    /// See [`Agent::freeze_checks`].
    is_stopping: AtomicBool,
    started: Instant,
    machine: Mutex<Machine>,
    catalog: Arc<dyn Catalog>,
    runner: Runner,
    store: Option<Store>,
    /// Cancels each run that is under way. At most [`Settings::commands_max`] and [`Settings::connections_max`], plus
    /// one for each proxy, each alias of a different node, and those that are being cancelled.
    cancels: Mutex<HashMap<u64, oneshot::Sender<()>>>,
    /// Wakes the task that sleeps until the next deadline when there is an earlier one.
    wake_driver: Notify,
    /// The deadline that this task sleeps until, in the machine's milliseconds.
    driver_sleeps_until: AtomicU64,
    wake_sync: Notify,
    /// Its one permit is held while the catalog is written to.
    may_sync: Semaphore,
    /// The index of the node's entries at the last comparison.
    compared: watch::Sender<Index>,
    /// Counts the changes of services.
    changes: watch::Sender<u64>,
}

/// The most checks that a request may register with a service. Each is a file that is synced before the answer, which
/// takes some seconds for this many. More can be registered one by one.
const CHECKS_OF_SERVICE_MAX: usize = 1_024;

/// The names of definitions that were refused, and why.
pub type Refused = Vec<(String, AgentError)>;

impl Agent {
    /// Starts an agent: restores what clients had registered, registers what files define (which takes precedence), and
    /// keeps the catalog up to date from then on.
    ///
    /// Checks run on `runs_host`, which differs from `host` only in its tasks: they have a thread of their own, so they
    /// delay nothing else. From the first run on, the agent's deadlines and comparisons with the catalog are handled
    /// there as well; until then, nothing is started there.
    pub fn start(
        settings: Settings,
        host: Host,
        runs_host: Host,
        catalog: Arc<dyn Catalog>,
        services: Vec<ServiceDefinition>,
        checks: Vec<CheckDefinition>,
    ) -> io::Result<Self> {
        let settings = Arc::new(settings);
        let (store, records) = match &settings.directory {
            None => (None, Vec::new()),
            Some(directory) => {
                let (store, records) = Store::open(host.clone(), directory)?;
                (Some(store), records)
            }
        };
        let machine = Machine::new(settings.clone(), host.random.number());
        let inner = Inner {
            started: Instant::now(),
            machine: Mutex::new(machine),
            runner: Runner::new(settings.clone(), runs_host.clone(), catalog.clone()),
            runs_host,
            has_run: AtomicBool::new(false),
            is_stopping: AtomicBool::new(false),
            catalog,
            store,
            cancels: Mutex::default(),
            wake_driver: Notify::new(),
            driver_sleeps_until: AtomicU64::new(0),
            wake_sync: Notify::new(),
            may_sync: Semaphore::new(1),
            compared: watch::Sender::default(),
            changes: watch::Sender::new(0),
            node_name: settings.node.name.clone(),
            host: host.clone(),
        };
        let agent = Self { inner: Arc::new(inner), client: None, permissions: Permissions::all(Caller::anonymous()) };
        agent.restore(records, services, checks);
        // This asks for the first comparison, which must precede all writes: it fails if the node is not this agent's.
        agent.act(|machine, now| machine.handle_timeout(now));
        agent.repeat(Self::drive);
        agent.repeat(Self::keep_catalog);
        host.spawn(agent.clone().watch_catalog());
        host.spawn(agent.clone().watch_restores());
        host.spawn(agent.clone().watch_tokens());
        host.spawn(agent.clone().watch_for_mesh());
        if agent.inner.store.is_some() {
            let writer = agent.clone();
            host.spawn(async move {
                if let Some(store) = &writer.inner.store {
                    store.run().await;
                }
            });
        }
        Ok(agent)
    }

    /// A handle that acts on behalf of a client: the client's permissions apply, and its address is logged.
    pub fn for_client(&self, client: Option<IpAddr>, permissions: Permissions) -> Self {
        Self { inner: self.inner.clone(), client, permissions }
    }

    /// Applies new settings, except for the directory and the node's name.
    pub fn set_settings(&self, settings: Settings) {
        let settings = Arc::new(settings);
        self.inner.runner.set_settings(settings.clone());
        self.act(|machine, _| machine.set_settings(settings));
    }

    /// The guard that kills scripts if this program is killed; none without [`Settings::is_guarded`].
    pub fn guard(&self) -> Option<Arc<Guard>> {
        self.inner.runner.guard()
    }

    /// Reads the local state. This blocks the agent, so be quick.
    pub fn look<T>(&self, look: impl FnOnce(&Machine) -> T) -> T {
        look(&self.machine())
    }

    /// Changes whenever a service does, or the result of [`Machine::exposed_checks`].
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.inner.changes.subscribe()
    }

    /// Registers a service, as [`Machine::register_service`] does, and its sidecar: both or neither. When this returns,
    /// they are on disk.
    pub async fn register_service(&self, body: api::ServiceDefinition, replace_checks: bool) -> Result<(), AgentError> {
        let body = api::ServiceDefinition { token: self.token().to_owned(), ..body };
        let mut alone = body.clone();
        let count = body.checks.len() + convert::sidecar::take(&mut alone)?.map_or(0, |sidecar| sidecar.checks.len());
        if count > CHECKS_OF_SERVICE_MAX {
            let text =
                format!("{count} checks in one registration are more than {CHECKS_OF_SERVICE_MAX}, which is the limit");
            return Err(DefinitionError::Other(text).into());
        }
        let definition = ServiceDefinition::try_from(body)?;
        let ids: Vec<String> = definition.ids().map(str::to_owned).collect();
        let sidecar = match &definition.sidecar {
            // Boxed, so that other registrations don't pay for this future's size.
            Some(sidecar) => Some((Box::pin(self.for_sidecar(&definition, sidecar)).await?, sidecar.clone())),
            None => None,
        };
        let (registered, written) = self.act(|machine, now| {
            self.may_register_service(machine, &definition)?;
            let Some((proxy, (owner, sidecar))) = machine.sidecar_of(&definition)?.zip(sidecar) else {
                return self.put_service(machine, now, definition, alone, replace_checks);
            };
            owner.may_register_service(machine, &proxy)?;
            let body = sidecar.body(proxy.service.port);
            let definition = ServiceDefinition { sidecar: None, ..definition };
            let mut receipts = self.put_service(machine, now, definition, alone, replace_checks)?;
            receipts.extend(self.put_service(machine, now, proxy, body, replace_checks)?);
            Ok(receipts)
        });
        self.kept(registered?.into_iter().chain(written)).await?;
        for id in &ids {
            self.await_defaults(id).await;
        }
        Ok(())
    }

    /// Registers, logs and stores one service.
    fn put_service(
        &self,
        machine: &mut Machine,
        now: u64,
        definition: ServiceDefinition,
        body: api::ServiceDefinition,
        replace_checks: bool,
    ) -> Result<Vec<Receipt>, AgentError> {
        let id = definition.service.id.clone();
        let before = machine.entries();
        machine.register_service(now, definition, Source::Api, replace_checks)?;
        self.log_service(&id, &before, &machine.entries());
        Ok(self.keep_service(body))
    }

    /// Removes a service with its checks and its sidecar.
    pub async fn deregister_service(&self, id: &str) -> Result<(), AgentError> {
        let (removed, written) = self.act(|machine, now| {
            self.may_change_service(machine, id).and_then(|()| machine.deregister_service(now, id))
        });
        removed?;
        tracing::info!(service = id, client = self.client(), "Deregistering service");
        self.kept(written).await
    }

    /// Registers a check of the node or of an existing service.
    pub async fn register_check(&self, body: api::AgentCheckDefinition) -> Result<(), AgentError> {
        let body = api::AgentCheckDefinition { token: self.token().to_owned(), ..body };
        let record = Record::Check { definition: Box::new(body.clone()), is_of_service: false };
        let definition = CheckDefinition::try_from(body)?;
        let id = definition.id.clone();
        let registered = self.act(|machine, now| {
            self.may_register_check(machine, &definition)?;
            let before = machine.checks().get(&*id).map(|entry| entry.definition.clone());
            let is_same = before.as_deref() == Some(&definition);
            machine.register_check(now, definition, Source::Api)?;
            let client = self.client();
            match before {
                None => tracing::info!(check = id, client, "Registered check"),
                Some(_) if is_same => {
                    tracing::debug!(check = id, client, "Check registered again unchanged")
                }
                Some(_) => tracing::info!(check = id, client, "Changed check"),
            }
            Ok::<_, AgentError>(self.keep(record))
        });
        self.kept(registered.0?).await
    }

    /// Removes a check.
    pub async fn deregister_check(&self, id: &str) -> Result<(), AgentError> {
        let (removed, written) = self
            .act(|machine, now| self.may_change_check(machine, id).and_then(|()| machine.deregister_check(now, id)));
        removed?;
        tracing::info!(check = id, client = self.client(), "Deregistering check");
        self.kept(written).await
    }

    /// Takes a report for a TTL check. When this returns, the report survives a kill of the process, unless the disk hangs.
    pub async fn update_ttl(&self, id: &str, status: CheckStatus, output: String) -> Result<(), AgentError> {
        let (updated, written) = self.act(|machine, now| {
            self.may_change_check(machine, id).and_then(|()| machine.update_ttl(now, id, status, output))
        });
        // A client that waited for a hung disk would send no further report, and its healthy instance would drop out.
        const WRITE_WAIT: std::time::Duration = std::time::Duration::from_millis(250);
        updated?;
        tokio::time::timeout(WRITE_WAIT, self.kept(written)).await.unwrap_or(Ok(()))
    }

    /// Turns maintenance mode of a service on, with a reason, or off, with none.
    pub async fn service_maintenance(&self, id: &str, reason: Option<&str>) -> Result<(), AgentError> {
        let (kept, forgotten) = self.act(|machine, now| {
            self.may_change_service(machine, id)?;
            let changed = machine.service_maintenance(now, id, self.with_token(reason))?;
            let client = self.client();
            match &changed {
                Changed::Added(_) => {
                    tracing::info!(service = id, reason, client, "Service entered maintenance mode");
                }
                Changed::Removed => tracing::info!(service = id, client, "Service left maintenance mode"),
                Changed::Nothing => {}
            }
            Ok::<_, AgentError>(self.keep_maintenance(changed))
        });
        self.kept(kept?.into_iter().chain(forgotten)).await
    }

    /// Turns maintenance mode of the node on, with a reason, or off, with none.
    pub async fn node_maintenance(&self, reason: Option<&str>) -> Result<(), AgentError> {
        self.may_change_node()?;
        let (kept, forgotten) = self.act(|machine, now| {
            let changed = machine.node_maintenance(now, self.with_token(reason));
            let client = self.client();
            match &changed {
                Changed::Added(_) => tracing::info!(reason, client, "Node entered maintenance mode"),
                Changed::Removed => tracing::info!(client, "Node left maintenance mode"),
                Changed::Nothing => {}
            }
            self.keep_maintenance(changed)
        });
        self.kept(kept.into_iter().chain(forgotten)).await
    }

    /// Stores a service and its checks. Each check has a file of its own, since it may be removed or replaced alone.
    fn keep_service(&self, body: api::ServiceDefinition) -> Vec<Receipt> {
        let checks = convert::checks_of(&body).into_iter();
        let checks = checks.map(|check| Record::Check { definition: Box::new(check), is_of_service: true });
        let alone = api::ServiceDefinition { check: None, checks: Vec::new(), ..body };
        checks.chain([Record::Service(Box::new(alone))]).filter_map(|record| self.keep(record)).collect()
    }

    fn with_token<'a>(&'a self, reason: Option<&'a str>) -> Option<Reason<'a>> {
        reason.map(|text| Reason { text, token: self.token() })
    }

    fn keep_maintenance(&self, changed: Changed) -> Option<Receipt> {
        let Changed::Added(check) = changed else { return None };
        self.keep(Record::Maintenance { service_id: check.service_id, notes: check.notes, token: check.token })
    }

    /// Makes these the only definitions from configuration files, at startup and on reload. Unchanged ones are not
    /// disturbed.
    pub fn replace_files(&self, services: Vec<ServiceDefinition>, checks: Vec<CheckDefinition>) -> Refused {
        self.act(|machine, now| machine.replace_files(now, services, checks)).0
    }

    /// The name of the first definition that [`Self::replace_files`] would refuse, and why. Changes nothing.
    pub fn refusal_of_files(
        &self,
        services: &[ServiceDefinition],
        checks: &[CheckDefinition],
    ) -> Option<(String, AgentError)> {
        self.machine().refusal_of_files(services, checks)
    }

    /// Ignores the results of checks from now on. They may fail only because the agent is stopping: its scripts get the
    /// same signal, and its ports close.
    pub fn freeze_checks(&self) {
        self.inner.is_stopping.store(true, Ordering::Relaxed);
    }

    fn is_stopping(&self) -> bool {
        self.inner.is_stopping.load(Ordering::Relaxed)
    }

    /// Waits for the writes to the catalog that are under way, and makes no more. An agent that leaves would otherwise
    /// register its node again as soon as the leader has removed it.
    pub async fn stop_syncing(&self) {
        /// A write that takes longer has found no server.
        const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(1);
        let _turn = tokio::time::timeout(TIMEOUT, self.inner.may_sync.acquire()).await;
        self.inner.may_sync.close();
    }

    /// Whether a write to disk has been hanging for a while.
    pub fn is_disk_stalled(&self) -> bool {
        self.inner.store.as_ref().is_some_and(|store| store.is_stalled())
    }

    /// Waits until every write to disk requested so far was attempted.
    pub async fn settle(&self) {
        if let Some(store) = &self.inner.store {
            store.settle().await;
        }
    }

    /// Logs a registration, unless it changed nothing: some clients register every few seconds.
    fn log_service(&self, id: &str, before: &Entries, after: &Entries) {
        let registered = |entries: &Entries| {
            let service = entries.services.get(id)?.service.clone();
            let checks: Vec<_> = entries.checks_of(id).map(|entry| entry.definition.clone()).collect();
            Some((service, checks))
        };
        let before = registered(before);
        let after = registered(after);
        let checks = after.as_ref().map(|(_, checks)| checks.len());
        let client = self.client();
        if before.is_none() {
            tracing::info!(service = id, checks, client, "Registered service");
        } else if before != after {
            tracing::info!(service = id, checks, client, "Changed service");
        } else {
            tracing::debug!(service = id, client, "Service registered again unchanged");
        }
    }

    /// Logs a new status, in Consul's words where it has a line for it.
    fn log_status(&self, check: &str, before: CheckStatus, status: CheckStatus) {
        let was = before.as_str();
        let client = self.client();
        match status {
            CheckStatus::Passing => tracing::info!(check, was, client, "Check is now passing"),
            CheckStatus::Warning => tracing::warn!(check, was, client, "Check is now warning"),
            CheckStatus::Critical => tracing::warn!(check, was, client, "Check is now critical"),
        }
    }

    /// The client, as a field of the log.
    fn client(&self) -> Option<tracing::field::DisplayValue<IpAddr>> {
        self.client.map(display)
    }

    fn machine(&self) -> MutexGuard<'_, Machine> {
        self.inner.machine.lock().or_abort()
    }

    fn now(&self) -> u64 {
        u64::try_from(self.inner.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Calls the machine and carries out its effects. Also returns the writes to disk among them.
    fn act<T>(&self, call: impl FnOnce(&mut Machine, u64) -> T) -> (T, Vec<Receipt>) {
        let mut machine = self.machine();
        let now = self.now();
        let returned = call(&mut machine, now);
        (returned, self.perform_effects(&mut machine, now))
    }

    /// The part of [`Self::act`] that need not be compiled for each call.
    fn perform_effects(&self, machine: &mut Machine, now: u64) -> Vec<Receipt> {
        machine.start_runs(now);
        let mut written = Vec::new();
        while let Some(effect) = machine.take_effect() {
            written.extend(self.perform(effect));
        }
        let next = machine.next_deadline().unwrap_or(u64::MAX);
        // Read and written under the machine's lock, so an earlier deadline can't be missed.
        if next < self.inner.driver_sleeps_until.load(Ordering::Relaxed) {
            self.inner.wake_driver.notify_one();
        }
        written
    }

    /// Carries out an effect, without waiting for the result.
    fn perform(&self, effect: Effect) -> Option<Receipt> {
        match effect {
            Effect::Run { run, check } => self.start_run(run, check),
            Effect::Follow { run, check, interval_ms } => self.start_following(run, check, interval_ms),
            Effect::FollowDefaults { run, proxy, query } => self.start_following_defaults(run, proxy, query),
            Effect::Cancel { run } => {
                // The run's task reports its end. If it is ending already, this does nothing.
                drop(self.cancels().remove(&run));
            }
            Effect::KeepState(id, TtlState { status, output, left_ms }) => {
                let expires_ms = self.inner.host.wall.now_ms().saturating_add(left_ms);
                return self.keep(Record::State { id: id.to_string(), status, output, expires_ms });
            }
            Effect::KeepStatus(id, TtlState { status, output, left_ms }) => {
                let until_ms = self.inner.host.wall.now_ms().saturating_add(left_ms);
                return self.keep(Record::Status { id: id.to_string(), status, output, until_ms });
            }
            Effect::KeepProxy(id, state) => {
                return self.keep(Record::Proxy { id: id.to_string(), state });
            }
            Effect::Forget(key) => return self.inner.store.as_ref().map(|store| store.put(&key, None)),
            Effect::Sync => self.inner.wake_sync.notify_one(),
            Effect::ServicesChanged => self.inner.changes.send_modify(|changes| *changes += 1),
            Effect::StatusChanged { check, before, status } => self.log_status(&check, before, status),
        }
        None
    }

    fn keep(&self, record: Record) -> Option<Receipt> {
        Some(self.inner.store.as_ref()?.put(&record.key(), Some(record.encode())))
    }

    /// Waits until all of these writes were attempted. Fails if one of them did.
    async fn kept(&self, receipts: impl IntoIterator<Item = Receipt>) -> Result<(), AgentError> {
        let mut kept = Ok(());
        for receipt in receipts {
            kept = kept.and(receipt.received().await);
        }
        kept.map_err(|error| AgentError::NotKept(error.to_string()))
    }

    fn cancels(&self) -> MutexGuard<'_, HashMap<u64, oneshot::Sender<()>>> {
        self.inner.cancels.lock().or_abort()
    }
}
