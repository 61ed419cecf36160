//! The virtual actor that keeps one share of the reminders, and sends those that are due.
//!
//! A reminder changes in the journal only after its actor has answered. So whenever the shard dies, the next one sends
//! all that was not answered. The shard never waits for an answer, since the actor may be setting a reminder.
//! If its member lives on, the waits go on too, and [report](super::succession) to the next shard.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use futures_util::FutureExt as _;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::firing::fire;
use super::succession::{FIRST_REPORT_WITHIN, NEXT_REPORT_WITHIN, Report, keep_reporting};
use super::table::{Change, Entry, Event, Key, Table};
use super::{KIND, Reminders};
use crate::backoff::Backoff;
use crate::cluster::host::LeaveGuard;
use crate::cluster::{Activation, Cluster};
use crate::persistence::{PersistenceError, Persistent};
use crate::remote::{Payload, Protocol};
use crate::{Actor, Address, AskError, Context, Failure, Reply, SendError, Throttle, Timer};

/// How many reminders of one shard may await their answer. When many are due, this spreads them out.
const UNDER_WAY_MAX: usize = 64;

/// After this time a reminder no longer counts for that limit, so that slow actors don't hold up the others.
const COUNTED_FOR: Duration = Duration::from_secs(5);

/// The pauses after a reminder's failures.
const BACKOFF: Backoff = Backoff::from_millis(500, 60_000);

/// A shard with reminders reads the clock at least this often, because the clock may have been set.
const SLEEP_MAX: Duration = Duration::from_secs(1);

/// An activation replays no more than one page of events.
const SNAPSHOT_EVERY: u64 = 100;

#[derive(Protocol)]
#[protocol(name = "quorate.Reminders")]
pub(super) enum ShardMessage {
    Set {
        key: Key,
        message: Payload,
        first: First,
        period_ms: Option<u64>,
        reply: Reply<Result<(), Full>>,
    },
    Cancel {
        key: Key,
        reply: Reply<bool>,
    },
    List {
        kind: String,
        identity: String,
        reply: Reply<Vec<(Key, Entry)>>,
    },
    /// From a wait that an earlier shard has begun. The answer is whether to go on reporting.
    #[protocol(name = "$firing")]
    Report(Report, Reply<bool>),
    #[protocol(local)]
    Wake,
    #[protocol(local)]
    Answered(Report, Result<(), AskError>),
}

/// When a reminder is first due.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum First {
    AtMs(u64),
    AfterMs(u64),
}

/// The shard would have so many bytes.
#[derive(Serialize, Deserialize)]
pub(super) struct Full {
    pub(super) bytes: usize,
    pub(super) limit: usize,
}

pub(super) struct Shard {
    identity: String,
    cluster: Cluster,
    settings: Reminders,
    table: Persistent<Table>,
    /// The reminders that await their answer, by version, and since when. All of them are in the table.
    /// Dropping the sender ends the wait, and using it makes the wait report to the next shard.
    under_way: BTreeMap<u64, (Instant, oneshot::Sender<LeaveGuard>)>,
    /// The reminders that an earlier shard may have sent, by version.
    inherited: BTreeMap<u64, Inherited>,
    /// When reminders are due that were stored while the clock was ahead, by version. This is not stored, since it may
    /// be now that the clock is wrong.
    corrected_ms: BTreeMap<u64, u64>,
    /// The reminders that have failed: how often, and when they are sent again.
    retries: BTreeMap<Key, (u32, Instant)>,
    timer: Option<Timer>,
    failure_log: Throttle,
}

struct Inherited {
    held_until: Instant,
    /// Whether a report has come.
    was_sent: bool,
}

impl Drop for Shard {
    fn drop(&mut self) {
        for (_, wait) in std::mem::take(&mut self.under_way).into_values() {
            let _ = wait.send(self.cluster.0.host.delay_leave());
        }
    }
}

impl Actor for Shard {
    type Message = ShardMessage;

    async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        self.table.open(format!("{KIND}/{}", self.identity), cx.epoch()).await?;
        let now_ms = self.now_ms();
        let held_until = Instant::now() + FIRST_REPORT_WITHIN;
        let overdue = self.table.state()?.0.values().filter(|entry| entry.due_ms <= now_ms);
        self.inherited = overdue.map(|entry| (entry.version, Inherited { held_until, was_sent: false })).collect();
        self.send_what_is_due(cx)
    }

    async fn receive(&mut self, cx: &mut Context<Self>, message: ShardMessage) -> Result<(), Failure> {
        match message {
            ShardMessage::Set { key, message, first, period_ms, reply } => {
                let due_ms = match first {
                    First::AtMs(at_ms) => at_ms,
                    First::AfterMs(delay_ms) => self.now_ms().saturating_add(delay_ms),
                };
                let in_rhythm = matches!(first, First::AfterMs(delay_ms) if Some(delay_ms) <= period_ms);
                let version = self.table.head().last + 1;
                reply.send(self.set(key, Entry { message, due_ms, period_ms, version, in_rhythm }).await?);
            }
            ShardMessage::Cancel { key, reply } => reply.send(self.cancel(key).await?),
            ShardMessage::List { kind, identity, reply } => {
                let all = self.table.state()?.0.iter().filter(|(key, _)| key.kind == kind && key.identity == identity);
                reply.send(all.map(|(key, entry)| (key.clone(), self.corrected(entry))).collect());
            }
            ShardMessage::Report(report, reply) => reply.send(self.take_report(report).await?),
            ShardMessage::Wake => {}
            ShardMessage::Answered(report, outcome) => self.answered(report, outcome).await?,
        }
        self.send_what_is_due(cx)
    }
}

impl Shard {
    pub(super) fn new(activation: &Activation, settings: Reminders) -> Self {
        Self {
            identity: activation.identity().to_owned(),
            cluster: activation.cluster().clone(),
            // A failed write loses nothing: its asker repeats it or learns of it, or the reminder comes again.
            table: Persistent::new(settings.journal.clone())
                .snapshot_every(SNAPSHOT_EVERY)
                .keep_events(0)
                .retry_for(Duration::ZERO),
            settings,
            under_way: BTreeMap::new(),
            inherited: BTreeMap::new(),
            corrected_ms: BTreeMap::new(),
            retries: BTreeMap::new(),
            timer: None,
            failure_log: Throttle::default(),
        }
    }

    fn now_ms(&self) -> u64 {
        since_1970_ms((self.settings.clock)())
    }

    async fn set(&mut self, key: Key, entry: Entry) -> Result<Result<(), Full>, PersistenceError> {
        let bytes = self.table.state()?.bytes_with(&key, &entry);
        let limit = self.settings.shard_bytes_max;
        if bytes > limit {
            return Ok(Err(Full { bytes, limit }));
        }
        self.retries.remove(&key);
        let replaced = self.table.state()?.0.get(&key).map(|entry| entry.version);
        match self.table.persist(Event(Change::Set(key, entry))).await {
            Err(PersistenceError::TooLarge { size, limit, .. }) => return Ok(Err(Full { bytes: size, limit })),
            stored => stored?,
        };
        self.under_way.retain(|version, _| Some(*version) != replaced);
        self.inherited.retain(|version, _| Some(*version) != replaced);
        Ok(Ok(()))
    }

    async fn cancel(&mut self, key: Key) -> Result<bool, PersistenceError> {
        let Some(version) = self.table.state()?.0.get(&key).map(|entry| entry.version) else { return Ok(false) };
        self.retries.remove(&key);
        self.table.persist(Event(Change::Removed(key))).await?;
        self.under_way.remove(&version);
        self.inherited.remove(&version);
        Ok(true)
    }

    fn due_ms(&self, entry: &Entry) -> u64 {
        self.corrected_ms.get(&entry.version).copied().unwrap_or(entry.due_ms)
    }

    fn corrected(&self, entry: &Entry) -> Entry {
        Entry { due_ms: self.due_ms(entry), ..entry.clone() }
    }

    /// Brings periodic reminders back by whole periods if the clock has gone back.
    fn follow_clock(&mut self, now_ms: u64) -> Result<(), PersistenceError> {
        let before = std::mem::take(&mut self.corrected_ms);
        for (Key { kind, identity, name }, entry) in &self.table.state()?.0 {
            let earlier = before.get(&entry.version).copied();
            let Some(due_ms) = entry.corrected_due_ms(now_ms, earlier) else { continue };
            self.corrected_ms.insert(entry.version, due_ms);
            if earlier.is_none()
                && let Some(suppressed) = self.failure_log.admit()
            {
                let by = Duration::from_millis(entry.due_ms - due_ms);
                tracing::warn!(kind, identity, name, suppressed, "the clock went back; a reminder comes {by:?} sooner");
            }
        }
        Ok(())
    }

    /// Returns whether further reports are wanted.
    async fn take_report(&mut self, report: Report) -> Result<bool, PersistenceError> {
        let Report { key, version, due_ms, is_answered } = report;
        if !self.table.state()?.0.get(&key).is_some_and(|it| it.version == version && it.due_ms == due_ms) {
            return Ok(false);
        }
        if is_answered {
            return self.complete(key).await.map(|()| false);
        }
        if self.under_way.contains_key(&version) {
            self.warn_of_repetition(&key);
            return Ok(false);
        }
        let held_until = Instant::now() + NEXT_REPORT_WITHIN;
        self.inherited.insert(version, Inherited { held_until, was_sent: true });
        Ok(true)
    }

    fn warn_of_repetition(&self, Key { kind, identity, name }: &Key) {
        if let Some(suppressed) = self.failure_log.admit() {
            tracing::warn!(kind, identity, name, suppressed, "a reminder is sent again, because its shard has moved");
        }
    }

    /// Stores that a reminder was answered.
    async fn complete(&mut self, key: Key) -> Result<(), PersistenceError> {
        let Some(entry) = self.table.state()?.0.get(&key).map(|entry| self.corrected(entry)) else { return Ok(()) };
        self.retries.remove(&key);
        let change = entry.answered(key, self.now_ms());
        self.table.persist(Event(change)).await?;
        // Only now, so that the next shard gets the answer if the write fails.
        self.under_way.remove(&entry.version);
        self.inherited.remove(&entry.version);
        self.corrected_ms.remove(&entry.version);
        Ok(())
    }

    async fn answered(
        &mut self,
        Report { key, version, due_ms, .. }: Report,
        outcome: Result<(), AskError>,
    ) -> Result<(), Failure> {
        let is_current = self.table.state()?.0.get(&key).is_some_and(|it| it.version == version && it.due_ms == due_ms);
        if !is_current || !self.under_way.contains_key(&version) {
            return Ok(());
        }
        let Err(error) = outcome else { return Ok(self.complete(key).await?) };
        self.under_way.remove(&version);
        let failures = self.retries.get(&key).map_or(0, |(failures, _)| *failures);
        let pause = BACKOFF.after(failures);
        if let Some(suppressed) = self.failure_log.admit() {
            let Key { kind, identity, name } = &key;
            let hint = match error {
                AskError::Undelivered(SendError::NoRoute) => "; if its kind was renamed, give it the old name again",
                AskError::Undelivered(SendError::Undecodable) => "; if its message has changed, see `Registry`",
                _ => "",
            };
            tracing::warn!(kind, identity, name, suppressed, "a reminder is sent again in {pause:?}: {error}{hint}");
        }
        self.retries.insert(key, (failures.saturating_add(1), Instant::now() + pause));
        Ok(())
    }

    /// Also sets the timer for what is not due yet.
    fn send_what_is_due(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        let now_ms = self.now_ms();
        let now = Instant::now();
        self.follow_clock(now_ms)?;
        let table = self.table.state()?;
        let mut due = Vec::new();
        let mut sleep = SLEEP_MAX;
        for (key, entry) in table.0.iter().filter(|(_, entry)| !self.under_way.contains_key(&entry.version)) {
            let retry = self.retries.get(key).map_or(Duration::ZERO, |(_, at)| *at - now);
            let held = self.inherited.get(&entry.version).map_or(Duration::ZERO, |it| it.held_until - now);
            match Duration::from_millis(self.due_ms(entry).saturating_sub(now_ms)).max(retry).max(held) {
                Duration::ZERO => due.push((key, entry)),
                wait => sleep = sleep.min(wait),
            }
        }
        // Those that have failed least come first, so that reminders which always fail don't starve the others.
        due.sort_by_key(|(key, entry)| (self.retries.get(key).map_or(0, |(failures, _)| *failures), entry.due_ms));
        let counted = self.under_way.values().filter(|(since, _)| now - *since < COUNTED_FOR).count();
        for (key, entry) in due.into_iter().take(UNDER_WAY_MAX - counted) {
            if self.inherited.remove(&entry.version).is_some_and(|it| it.was_sent) {
                self.warn_of_repetition(key);
            }
            let wait = self.send(cx.address(), key, entry);
            self.under_way.insert(entry.version, (now, wait));
        }
        self.timer.take().inspect(Timer::cancel);
        self.timer = (!table.0.is_empty()).then(|| cx.schedule_once(sleep, ShardMessage::Wake));
        Ok(())
    }

    /// Sends a reminder, and awaits its answer in a task. With `pipe_to_self`, the shard could not move meanwhile.
    fn send(&self, shard: Address<ShardMessage>, key: &Key, entry: &Entry) -> oneshot::Sender<LeaveGuard> {
        let firing = fire(self.cluster.clone(), key.clone(), entry.message.clone()).boxed().shared();
        let report = Report { key: key.clone(), version: entry.version, due_ms: entry.due_ms, is_answered: false };
        let successor = self.cluster.address::<ShardMessage>(KIND, &self.identity);
        let (wait, shard_has_ended) = oneshot::channel();
        self.cluster.system().spawn_task(async move {
            let answer = async {
                let _ = shard.tell(ShardMessage::Answered(report.clone(), firing.clone().await)).await;
                std::future::pending().await
            };
            let guard = tokio::select! {
                biased;
                guard = shard_has_ended => guard,
                never = answer => never,
            };
            let Ok(_guard) = guard else { return };
            let send = |report| successor.ask(|reply| ShardMessage::Report(report, reply));
            if let Err(error) = keep_reporting(report.clone(), firing, send).await
                && let Some(suppressed) = shard.system().0.wait_log.admit()
            {
                let Key { kind, identity, name } = report.key;
                tracing::warn!(kind, identity, name, suppressed, "a reminder whose shard stopped comes again: {error}");
            }
        });
        wait
    }
}

pub(super) fn since_1970_ms(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH).map_or(0, whole_ms)
}

pub(super) fn whole_ms(duration: Duration) -> u64 {
    duration.as_millis().try_into().unwrap_or(u64::MAX)
}
