//! The rules by which this agent authorizes connections.
//!
//! A server asks its own state each time, and caches only the parsed form. A client agent asks the servers once, and
//! then follows the rules with a blocking query. It keeps the last rules while no server answers, so an outage of the
//! servers doesn't cut services off from each other.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_base::{Backoff, Follower};
use quorate_mesh::{ConfigQuery, Rules};
use quorate_node::Handle;
use quorate_protocol::{Ask, Caller, Consistency, Query, ReadError, Refusal, Wait, calls};
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Bounds on the cache. Beyond them, the rules that went unused for the longest time are dropped.
const ENTRIES_MAX: usize = 1_024;
const BYTES_MAX: usize = 64 << 20;
/// How long unused rules are followed, as in Consul. A service may go for days without a new connection.
const IDLE_MAX: Duration = Duration::from_hours(72);
/// How long to wait for a change before asking again.
const WAIT: Duration = Duration::from_mins(10);
/// The least time between two queries.
const INTERVAL_MIN: Duration = Duration::from_millis(10);
const BACKOFF: Backoff = Backoff::from_millis(1_000, 1_000);
/// Longer rules are parsed on a different thread.
const SHORT_BYTES_MAX: usize = 16 << 10;

/// Who asks about which destination. Each token has its own entry, so that the servers decide about each.
type Key = (Caller, String);

#[derive(Clone, Default)]
pub(crate) struct IntentionCache(Arc<Mutex<HashMap<Key, Cached>>>);

struct Cached {
    json: Arc<str>,
    rules: Arc<Rules>,
    used: Instant,
    /// Since when no server has confirmed the rules.
    lost: Option<Instant>,
    /// Dropping it ends the task that follows them.
    _following: oneshot::Sender<()>,
}

/// The rules, and their age if they were in the cache.
pub(crate) type Found = (Arc<Rules>, Option<Duration>);

impl IntentionCache {
    /// The rules for connections to a service.
    pub(crate) async fn get(&self, node: &Handle, caller: Caller, destination: String) -> Result<Found, Refusal> {
        let key = (caller, destination);
        if node.is_server() {
            let (json, _) = ask(node, &key, Consistency::STALE, None).await?;
            return match self.lookup(&key, |cached| Arc::ptr_eq(cached, &json) || *cached == json) {
                Some((rules, _)) => Ok((rules, Some(node.last_contact().unwrap_or_default()))),
                None => self.add(node, key, json).await,
            };
        }
        if let Some(found) = self.lookup(&key, |_| true) {
            return Ok(found);
        }
        let (json, _) = match ask(node, &key, Consistency::Default, None).await {
            Err(Refusal::NotRead(ReadError::NoLeader)) => ask(node, &key, Consistency::STALE, None).await?,
            answer => answer?,
        };
        self.add(node, key, json).await
    }

    fn table(&self) -> MutexGuard<'_, HashMap<Key, Cached>> {
        self.0.lock().or_abort()
    }

    fn lookup(&self, key: &Key, is_current: impl Fn(&Arc<str>) -> bool) -> Option<Found> {
        let mut table = self.table();
        let cached = table.get_mut(key).filter(|cached| is_current(&cached.json))?;
        cached.used = Instant::now();
        Some((cached.rules.clone(), Some(cached.lost.map(|since| since.elapsed()).unwrap_or_default())))
    }

    async fn add(&self, node: &Handle, key: Key, json: Arc<str>) -> Result<Found, Refusal> {
        let rules = parse(node, json.clone()).await?;
        let (following, dropped) = oneshot::channel();
        let mut table = self.table();
        if !node.is_server() {
            // A concurrent request was faster, and its rules may be newer by now.
            if let Some(cached) = table.get(&key) {
                return Ok((cached.rules.clone(), None));
            }
            let follow = self.clone().follow(node.clone(), key.clone());
            node.host().spawn(async move {
                tokio::select! {
                    biased;
                    _ = dropped => {}
                    () = follow => {}
                }
            });
        }
        table.insert(
            key,
            Cached { json, rules: rules.clone(), used: Instant::now(), lost: None, _following: following },
        );
        evict(&mut table);
        Ok((rules, None))
    }

    async fn follow(self, node: Handle, key: Key) {
        let mut follower = Follower::new(INTERVAL_MIN, BACKOFF, node.host().random.clone());
        while self.table().get(&key).is_some_and(|cached| cached.used.elapsed() < IDLE_MAX) {
            let index = self.refresh(&node, &key, follower.seen().map(|seen| Wait { seen, at_most: WAIT })).await;
            match &index {
                Ok(_) => {}
                Err(refusal) if is_final(refusal) => break,
                Err(_) => {
                    if let Some(cached) = self.table().get_mut(&key) {
                        cached.lost.get_or_insert_with(Instant::now);
                    }
                }
            }
            follower.advance(index.ok()).await;
        }
        self.table().remove(&key);
    }

    async fn refresh(&self, node: &Handle, key: &Key, wait: Option<Wait>) -> Result<u64, Refusal> {
        let (json, index) = ask(node, key, Consistency::Default, wait).await?;
        let rules = parse(node, json.clone()).await?;
        let mut table = self.table();
        if let Some(cached) = table.get_mut(key) {
            (cached.json, cached.rules, cached.lost) = (json, rules, None);
        }
        evict(&mut table);
        Ok(index)
    }
}

/// Whether the servers have decided that this caller gets no rules.
fn is_final(refusal: &Refusal) -> bool {
    refusal.is_lasting_denial() || *refusal == Refusal::ConnectDisabled
}

fn evict(table: &mut HashMap<Key, Cached>) {
    let bytes =
        |((caller, name), cached): (&Key, &Cached)| caller.token().map_or(0, str::len) + name.len() + cached.json.len();
    while table.len() > ENTRIES_MAX || table.iter().map(bytes).sum::<usize>() > BYTES_MAX {
        let Some(oldest) = table.iter().min_by_key(|(_, cached)| cached.used).map(|(key, _)| key.clone()) else {
            return;
        };
        table.remove(&oldest);
    }
}

async fn ask(
    node: &Handle,
    key: &Key,
    consistency: Consistency,
    wait: Option<Wait>,
) -> Result<(Arc<str>, u64), Refusal> {
    let query = Query::from(ConfigQuery::Rules(key.1.clone()));
    let answered = node.call(calls::ask(Ask { query, consistency, wait, near: None }).by(key.0.clone())).await?;
    Ok((answered.content().json()?.clone(), answered.answer.index))
}

async fn parse(node: &Handle, json: Arc<str>) -> Result<Arc<Rules>, Refusal> {
    node.workers().run_if_long(json.len() > SHORT_BYTES_MAX, move || Arc::new(Rules::from_json(&json))).await
}
