//! The way from each observer to the models, and the properties that are checked whenever a server is made writable.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_topology::{
    Action, ActionError, Call, Gtids, Heartbeat, Instance, InstanceKey, LastAddress, ProbeError, Symptom, Thread,
    ThreadError, Writes,
};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::model::{Databases, End, Power, TICK_MS, Transaction, number_of};
use crate::run::Violation;

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const ACTION_TIMEOUT: Duration = Duration::from_secs(10);
/// How long MySQL may take to stop a receiver.
const SLOW_RECONNECT: Duration = Duration::from_secs(2);

/// How failover is broken, to prove that the properties notice. The first three are faults of orchestrator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Variant {
    /// Not at all.
    Intact,
    /// Not at all, but a reconnect takes as long as on MySQL. Meanwhile, probes show a stopped receiver. And a
    /// frozen primary thaws as soon as a failover stops a receiver, so that it is rolled back.
    SlowReconnects,
    /// Relay logs look empty, and no applier is started. `received` notices.
    BlindToRelayLogs,
    /// A refused account looks like a dead server to observers and to replicas. `needless` notices.
    Credulous,
    /// Nothing is ever made read-only. `writers` notices.
    Unfenced,
    /// The agents that hold leases can't make their databases read-only. `lease` notices.
    Toothless,
    /// A probe waits behind commits that wait for a replica, and counts that as a hang. `needless` notices.
    Impatient,
    /// Only `read_only` stops writers. `takeover` notices.
    Deferential,
    /// No server seems to have purged its binary logs. `purged` notices.
    BlindToPurges,
    /// Observers don't keep the addresses of names. `progress` notices.
    Forgetful,
    /// Commits stop waiting for a replica by themselves, as with a timeout. `acknowledged` notices.
    Lapsing,
}

/// The models, and what the properties need to know of their past.
pub(super) struct World {
    pub(super) databases: Databases,
    /// The server that was last made writable.
    pub(super) primary: usize,
    /// The servers that have failed or been cut off in this episode. What only they have received may be lost.
    pub(super) troubled: BTreeSet<usize>,
    pub(super) is_taking_over: bool,
    /// Whether a frozen primary has come back by itself in this episode, so that it need not be replaced.
    pub(super) has_thawed: bool,
    /// The server to which a client with all privileges keeps writing.
    pub(super) privileged: Option<usize>,
    /// Whether each database has an agent that holds its lease.
    pub(super) has_leases: bool,
    /// Whether the cluster is semi-synchronous.
    pub(super) is_synchronous: bool,
    /// Whether an operator has forced a failover in this episode, and so accepted any loss.
    pub(super) is_forced: bool,
    /// The commits that clients have been told of, and that no force has given up.
    promised: BTreeSet<Transaction>,
    /// What earlier promotions have lost.
    written_off: BTreeSet<Transaction>,
    /// When the last slow reconnect of each server ends.
    reconnects: BTreeMap<usize, Instant>,
    pub(super) promotions: u64,
    pub(super) violation: Option<Violation>,
    pub(super) variant: Variant,
}

#[derive(Clone)]
pub(super) struct Shared(Arc<Mutex<World>>);

impl Shared {
    pub(super) fn new(databases: Databases, has_leases: bool, is_synchronous: bool, variant: Variant) -> Self {
        let (troubled, written_off) = Default::default();
        let world = World {
            databases,
            primary: 0,
            troubled,
            is_taking_over: false,
            has_thawed: false,
            privileged: None,
            has_leases,
            is_synchronous,
            is_forced: false,
            promised: BTreeSet::new(),
            written_off,
            reconnects: BTreeMap::new(),
            promotions: 0,
            violation: None,
            variant,
        };
        Self(Arc::new(Mutex::new(world)))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, World> {
        self.0.lock().or_abort()
    }
}

impl World {
    /// A client writes. What it writes to a former primary is lost, whoever receives it.
    pub(super) fn write(&mut self, number: usize) {
        let written = self.databases.write(number);
        self.written_off.extend(written.filter(|_| number != self.primary));
    }

    /// The client with all privileges writes, if there is one.
    pub(super) fn write_privileged(&mut self) {
        let Some(number) = self.privileged else { return };
        if let Some(written) = self.databases.write_privileged(number).filter(|_| number != self.primary) {
            self.violate("takeover", format!("server {number} commits {written:?} after it has handed over"));
        }
    }

    /// Lets replication work for a moment, and notes what clients have been told.
    pub(super) fn tick(&mut self) {
        self.databases.tick();
        for server in self.databases.all.iter_mut().filter(|it| self.variant == Variant::Lapsing && it.takes_writes()) {
            self.databases.acknowledged.append(&mut server.pending);
        }
        self.note_promises();
    }

    fn note_promises(&mut self) {
        for transaction in std::mem::take(&mut self.databases.acknowledged) {
            if self.databases.all[self.primary].committed.contains(&transaction) {
                self.promised.insert(transaction);
            } else if self.is_synchronous && !self.is_forced {
                self.violate(
                    "acknowledged",
                    format!("{transaction:?} is acknowledged, and {} is the primary", self.primary),
                );
            }
        }
    }

    /// Checks that a new primary has all that clients were told of.
    fn keep_promises(&mut self, number: usize) {
        self.note_promises();
        let committed = &self.databases.all[number].committed;
        let lost = self.promised.extract_if(.., |it| !committed.contains(it)).last();
        if let Some(lost) = lost.filter(|_| self.is_synchronous && !self.is_forced) {
            self.violate("acknowledged", format!("{lost:?} was acknowledged, and {number} is promoted without it"));
        }
    }

    fn violate(&mut self, property: &str, what: String) {
        self.violation.get_or_insert(Violation { property: property.to_owned(), what });
    }

    fn act(&mut self, number: usize, action: &Action) -> Result<(), String> {
        match action {
            _ if self.databases.random.u8(..100) < self.databases.all[number].failures => return Err("bad luck".into()),
            Action::StartApplier(_) if self.variant == Variant::BlindToRelayLogs => return Ok(()),
            Action::Follow { .. } | Action::Reset(_) if self.variant == Variant::BlindToRelayLogs => {
                // It waits until the lock is gone, and no longer.
                self.databases.all[number].link.iter_mut().for_each(|link| link.is_blocked = false);
            }
            Action::SetReadOnly { .. } | Action::Fence { .. } if self.variant == Variant::Unfenced => return Ok(()),
            Action::Fence { .. } if self.variant == Variant::Deferential => {
                return self.databases.act(number, &Action::SetReadOnly { grace_ms: None });
            }
            Action::Follow { source, .. } => {
                let all = &self.databases.all;
                if number_of(source).is_some_and(|source| all[number].needs_purged_logs_of(&all[source])) {
                    self.violate("purged", format!("server {number} is pointed at {source}"));
                }
            }
            Action::Reconnect(_) if self.variant == Variant::SlowReconnects => {
                self.reconnects.insert(number, Instant::now() + SLOW_RECONNECT);
            }
            Action::StopReceiver(_) if self.variant == Variant::SlowReconnects => {
                let primary = &mut self.databases.all[self.primary];
                if primary.power == Power::Frozen {
                    primary.power = Power::On;
                    self.has_thawed = true;
                }
            }
            Action::SetWritable if number != self.primary => self.promote(number),
            _ => {}
        }
        self.databases.act(number, action)
    }

    /// When a server's slow reconnect ends, if one is under way.
    fn reconnect_end(&self, number: usize) -> Option<Instant> {
        self.reconnects.get(&number).copied().filter(|end| Instant::now() < *end)
    }

    fn promote(&mut self, number: usize) {
        self.keep_promises(number);
        let all = &self.databases.all;
        let old = self.primary;
        let is_missing = |it: &&Transaction| !all[number].committed.contains(it) && !self.written_off.contains(it);
        let answering = (0..all.len()).filter(|it| !self.troubled.contains(it));
        let lost = answering.filter_map(|it| Some((it, all[it].received.iter().find(is_missing)?))).next();
        let violation = match lost.filter(|_| !self.is_forced) {
            Some((owner, lost)) => {
                Some(("received", format!("server {owner} has received {lost:?}, and {number} is promoted")))
            }
            None if self.has_leases && all[old].takes_writes() => {
                Some(("lease", format!("server {old} takes writes, and {number} is promoted")))
            }
            None if self.troubled.contains(&old) => None,
            None if !self.is_taking_over => Some(("needless", format!("server {old} works, and {number} is promoted"))),
            None if all[old].is_writable || all[old].log.iter().any(|it| is_missing(&it)) => {
                Some(("takeover", format!("server {number} takes over before {old} has handed over everything")))
            }
            None => None,
        };
        let missing: Vec<_> =
            all.iter().flat_map(|it| it.log.iter().chain(&it.received)).filter(is_missing).copied().collect();
        self.written_off.extend(missing);
        if let Some((property, what)) = violation {
            self.violate(property, what);
        }
        (self.primary, self.promotions) = (number, self.promotions + 1);
    }

    fn describe(&self, number: usize, heartbeat: Heartbeat) -> Instance {
        let mut instance = self.databases.describe(number);
        if heartbeat == Heartbeat::Write && !instance.is_read_only {
            instance.writes = if self.databases.all[number].is_stalled { Writes::Stalled } else { Writes::Committed };
        }
        if self.variant == Variant::BlindToPurges {
            instance.purged = Gtids::default();
        }
        let is_refused = self.databases.all[self.primary].refuses_account;
        for channel in &mut instance.channels {
            if self.reconnect_end(number).is_some() {
                (channel.receiver, channel.receiver_error) = (Thread::Stopped, None);
            } else if self.variant == Variant::BlindToRelayLogs {
                (channel.received, channel.is_applier_idle) = (Gtids::default(), true);
                channel.received_position = channel.applied_position.clone();
            } else if self.variant == Variant::Credulous && is_refused && channel.receiver != Thread::Stopped {
                let error = ThreadError { code: 2003, text: String::new() };
                (channel.receiver, channel.receiver_error) = (Thread::Connecting, Some(error));
            }
        }
        instance
    }
}

/// The models as an observer reaches them, or the agent beside one.
pub(super) struct Access {
    world: Shared,
    from: End,
    /// The servers whose addresses it knows without their names.
    remembered: Mutex<BTreeSet<usize>>,
}

impl Access {
    pub(super) fn new(world: Shared, from: End) -> Self {
        Self { world, from, remembered: Mutex::default() }
    }

    fn remembered(&self) -> MutexGuard<'_, BTreeSet<usize>> {
        self.remembered.lock().or_abort()
    }

    /// Waits until a server answers, for ever if need be.
    async fn reach(&self, key: &InstanceKey) -> Result<usize, Symptom> {
        let number = number_of(key).ok_or(Symptom::Untried)?;
        loop {
            let delay_ms = self.world.lock().databases.random.u64(1..TICK_MS);
            sleep(Duration::from_millis(delay_ms)).await;
            let world = self.world.lock();
            let server = &world.databases.all[number];
            match server.power {
                _ if server.is_nameless && !self.remembered().contains(&number) => return Err(Symptom::Untried),
                _ if !world.databases.reaches(self.from, End::Database(number)) => {}
                Power::Frozen => {}
                Power::Off => return Err(Symptom::Gone),
                Power::On if server.awaits_replica && world.variant == Variant::Impatient => return Err(Symptom::Hung),
                Power::On if !server.refuses_account => return Ok(number),
                Power::On if world.variant == Variant::Credulous => return Err(Symptom::Gone),
                Power::On => return Err(Symptom::Refusing),
            }
        }
    }
}

impl quorate_topology::Databases for Access {
    fn probe<'a>(&'a self, key: &'a InstanceKey, heartbeat: Heartbeat) -> Call<'a, Result<Instance, ProbeError>> {
        Box::pin(async move {
            let reached = timeout(PROBE_TIMEOUT, self.reach(key)).await.unwrap_or(Err(Symptom::Silent));
            let number = reached.map_err(|symptom| ProbeError { symptom, message: format!("{symptom:?}") })?;
            Ok(self.world.lock().describe(number, heartbeat))
        })
    }

    fn act<'a>(&'a self, key: &'a InstanceKey, action: &'a Action) -> Call<'a, Result<Vec<String>, ActionError>> {
        Box::pin(async move {
            let reach = async || {
                let reconnect_end = number_of(key).and_then(|number| self.world.lock().reconnect_end(number));
                if let Some(end) = reconnect_end {
                    sleep_until(end).await;
                }
                let reached = timeout(ACTION_TIMEOUT, self.reach(key)).await.unwrap_or(Err(Symptom::Silent));
                reached.map_err(|symptom| ActionError(format!("{symptom:?}")))
            };
            let number = reach().await?;
            if self.world.lock().variant == Variant::Toothless && self.from == End::Database(number) {
                return Ok(Vec::new());
            }
            self.world.lock().act(number, action).map_err(ActionError)?;
            // The answer may be lost.
            reach().await.map(|_| Vec::new())
        })
    }

    fn remember(&self, key: &InstanceKey, _: &LastAddress) {
        let is_kept = self.world.lock().variant != Variant::Forgetful;
        self.remembered().extend(number_of(key).filter(|_| is_kept));
    }

    fn forget(&self, _: &InstanceKey) {}
}
