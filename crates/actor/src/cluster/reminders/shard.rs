//! The virtual actor that keeps one share of the reminders, and sends those that are due.
//!
//! A reminder changes in the journal only after its actor has answered. So whenever the shard dies, the next one sends
//! all that was not answered. The shard never waits for an answer, since the actor may be setting a reminder.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::firing::fire;
use super::table::{Change, Entry, Event, Key, Table};
use super::{KIND, Reminders};
use crate::cluster::{Activation, Cluster};
use crate::persistence::{PersistenceError, Persistent};
use crate::remote::{Payload, Protocol};
use crate::{Actor, AskError, Context, Failure, Reply, SendError, Task, Throttle, Timer};

/// How many reminders of one shard may await their answer. When many are due, this spreads them out.
const UNDER_WAY_MAX: usize = 64;

/// After this time a reminder no longer counts for that limit, so that slow actors don't hold up the others.
const COUNTED_FOR: Duration = Duration::from_secs(5);

/// The pause after a reminder's first failure. It doubles with each further one, up to [`RETRY_PAUSE_MAX`].
const RETRY_PAUSE: Duration = Duration::from_millis(500);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(60);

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
    #[protocol(local)]
    Wake,
    #[protocol(local)]
    Answered {
        key: Key,
        version: u64,
        outcome: Result<(), AskError>,
    },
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
    stream: String,
    cluster: Cluster,
    settings: Reminders,
    table: Persistent<Table>,
    /// The reminders that await their answer, by version, and since when. All of them are in the table.
    under_way: BTreeMap<u64, (Instant, Task)>,
    /// The reminders that have failed: how often, and when they are sent again.
    retries: BTreeMap<Key, (u32, Instant)>,
    timer: Option<Timer>,
    failure_log: Throttle,
}

impl Actor for Shard {
    type Message = ShardMessage;

    async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        self.table.open(&self.stream, cx.epoch()).await?;
        self.send_what_is_due(cx)
    }

    async fn receive(&mut self, cx: &mut Context<Self>, message: ShardMessage) -> Result<(), Failure> {
        match message {
            ShardMessage::Set { key, message, first, period_ms, reply } => {
                let due_ms = match first {
                    First::AtMs(at_ms) => at_ms,
                    First::AfterMs(delay_ms) => self.now_ms().saturating_add(delay_ms),
                };
                let version = self.table.head().last + 1;
                reply.send(self.set(key, Entry { message, due_ms, period_ms, version }).await?);
            }
            ShardMessage::Cancel { key, reply } => reply.send(self.cancel(key).await?),
            ShardMessage::List { kind, identity, reply } => {
                let all = self.table.state()?.0.iter().filter(|(key, _)| key.kind == kind && key.identity == identity);
                reply.send(all.map(|(key, entry)| (key.clone(), entry.clone())).collect());
            }
            ShardMessage::Wake => {}
            ShardMessage::Answered { key, version, outcome } => self.answered(key, version, outcome).await?,
        }
        self.send_what_is_due(cx)
    }
}

impl Shard {
    pub(super) fn new(activation: &Activation, settings: Reminders) -> Self {
        Self {
            stream: format!("{KIND}/{}", activation.identity()),
            cluster: activation.cluster().clone(),
            // A failed write loses nothing: its asker learns of it, or the reminder comes again.
            table: Persistent::new(settings.journal.clone())
                .snapshot_every(SNAPSHOT_EVERY)
                .keep_events(0)
                .retry_for(Duration::ZERO),
            settings,
            under_way: BTreeMap::new(),
            retries: BTreeMap::new(),
            timer: None,
            failure_log: Throttle::default(),
        }
    }

    fn now_ms(&self) -> u64 {
        since_1970_ms((self.settings.clock)())
    }

    async fn set(&mut self, key: Key, entry: Entry) -> Result<Result<(), Full>, PersistenceError> {
        let (bytes, limit) = (self.table.state()?.bytes_with(&key, &entry), self.settings.shard_bytes_max);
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
        Ok(Ok(()))
    }

    async fn cancel(&mut self, key: Key) -> Result<bool, PersistenceError> {
        let Some(version) = self.table.state()?.0.get(&key).map(|entry| entry.version) else { return Ok(false) };
        self.retries.remove(&key);
        self.table.persist(Event(Change::Removed(key))).await?;
        self.under_way.remove(&version);
        Ok(true)
    }

    async fn answered(&mut self, key: Key, version: u64, outcome: Result<(), AskError>) -> Result<(), Failure> {
        let was_awaited = self.under_way.remove(&version).is_some();
        let Some(entry) = self.table.state()?.0.get(&key).filter(|it| was_awaited && it.version == version) else {
            return Ok(());
        };
        let failures = self.retries.remove(&key).map_or(0, |(failures, _)| failures);
        let Err(error) = outcome else {
            let change = entry.answered(key, self.now_ms());
            self.table.persist(Event(change)).await?;
            return Ok(());
        };
        let pause = RETRY_PAUSE.saturating_mul(2u32.saturating_pow(failures)).min(RETRY_PAUSE_MAX);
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
        let (now_ms, now, table) = (self.now_ms(), Instant::now(), self.table.state()?);
        let (mut due, mut sleep) = (Vec::new(), SLEEP_MAX);
        for (key, entry) in table.0.iter().filter(|(_, entry)| !self.under_way.contains_key(&entry.version)) {
            let retry = self.retries.get(key).map_or(Duration::ZERO, |(_, at)| *at - now);
            match Duration::from_millis(entry.due_ms.saturating_sub(now_ms)).max(retry) {
                Duration::ZERO => due.push((key, entry)),
                wait => sleep = sleep.min(wait),
            }
        }
        // Those that have failed least come first, so that reminders which always fail don't starve the others.
        due.sort_by_key(|(key, entry)| (self.retries.get(key).map_or(0, |(failures, _)| *failures), entry.due_ms));
        let counted = self.under_way.values().filter(|(since, _)| now - *since < COUNTED_FOR).count();
        for (key, entry) in due.into_iter().take(UNDER_WAY_MAX - counted) {
            let (key, version) = (key.clone(), entry.version);
            let firing = fire(self.cluster.clone(), key.clone(), entry.message.clone());
            // Not `pipe_to_self`: that would keep a shard that is asked to move busy for as long as reminders are due.
            let shard = cx.address();
            let task = cx.system().spawn_task(async move {
                let _ = shard.tell(ShardMessage::Answered { key, version, outcome: firing.await }).await;
            });
            self.under_way.insert(version, (now, task.into()));
        }
        self.timer.take().inspect(Timer::cancel);
        self.timer = (!table.0.is_empty()).then(|| cx.schedule_once(sleep, ShardMessage::Wake));
        Ok(())
    }
}

pub(super) fn since_1970_ms(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH).map_or(0, whole_ms)
}

pub(super) fn whole_ms(duration: Duration) -> u64 {
    duration.as_millis().try_into().unwrap_or(u64::MAX)
}
