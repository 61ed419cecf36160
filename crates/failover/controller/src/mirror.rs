//! Copies the keys that name primaries to a second store, such as a separate Consul.
//!
//! The leader does that beside its other work, so no recovery waits for it. It writes a cluster's keys when they have
//! changed, when its term begins, and once a minute. The last repairs whatever else has happened to them, such as a
//! late write of the previous leader.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use quorate_base::Backoff;
use quorate_topology::ClusterId;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{info, warn};

use crate::controller::Controller;
use crate::publish::Keys;

/// How often keys are written although they have not changed, as in orchestrator.
const REFRESH: Duration = Duration::from_secs(60);
/// A store that is back may still name an old primary for the longest pause.
const BACKOFF: Backoff = Backoff::from_millis(250, 10_000);
/// How long a write may take. The keys of other clusters wait meanwhile.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// The most keys of a cluster's former aliases that wait to be deleted. Consul takes 64 operations at once.
const STALE_KEYS_MAX: usize = 50;

/// Why the keys were not copied.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct MirrorError(pub String);

/// A second store for the keys.
pub trait Mirror: Send + Sync {
    /// Sets the keys that have a value, and deletes the others; all or none. The error is for the log.
    fn write(&self, keys: Vec<(String, Option<Bytes>)>) -> BoxFuture<'_, Result<(), MirrorError>>;
}

/// What is to be written for each cluster, and when. Pure.
#[derive(Default)]
struct Schedule(BTreeMap<ClusterId, Entry>);

struct Entry {
    keys: Keys,
    /// The keys of former aliases.
    stale: Vec<String>,
    /// `None` after a change, which goes before everything else.
    due: Option<Instant>,
    backoff: Backoff,
}

impl Schedule {
    /// Takes note of what is published now. A cluster that was forgotten keeps its keys, here as there.
    fn update(&mut self, published: BTreeMap<ClusterId, Keys>, now: Instant) {
        self.0.retain(|id, _| published.contains_key(id));
        let is_in_use = |name: &String| published.values().flatten().any(|(used, _)| used == name);
        for (id, keys) in &published {
            let new = || Entry { keys: keys.clone(), stale: Vec::new(), due: Some(now), backoff: BACKOFF };
            let entry = self.0.entry(*id).or_insert_with(new);
            if entry.keys != *keys {
                let old = std::mem::replace(&mut entry.keys, keys.clone());
                entry.stale.extend(old.into_iter().map(|(name, _)| name));
                entry.due = None;
                entry.backoff.reset();
            }
            // An alias may have passed to a different cluster.
            entry.stale.retain(|name| !is_in_use(name));
            entry.stale.truncate(STALE_KEYS_MAX);
        }
    }

    fn next(&mut self) -> Option<&mut Entry> {
        self.0.values_mut().min_by_key(|entry| entry.due)
    }
}

impl Entry {
    fn writes(&self) -> Vec<(String, Option<Bytes>)> {
        let sets = self.keys.iter().map(|(name, value)| (name.clone(), Some(value.clone())));
        self.stale.iter().map(|name| (name.clone(), None)).chain(sets).collect()
    }

    fn succeeded(&mut self, now: Instant) {
        self.stale.clear();
        self.due = Some(now + REFRESH);
        self.backoff.reset();
    }

    fn failed(&mut self, now: Instant) {
        self.due = Some(now + self.backoff.fail());
    }
}

/// Keeps the mirror current until dropped.
pub(crate) async fn keep(controller: &Controller, mirror: &dyn Mirror) {
    let mut schedule = Schedule::default();
    let mut is_failing = false;
    let mut changes = controller.key_changes();
    changes.mark_changed();
    loop {
        let due = schedule.next().map_or(Instant::now() + REFRESH, |entry| entry.due.unwrap_or_else(Instant::now));
        if timeout_at(due, changes.changed()).await.is_ok() || !controller.node().leads() {
            schedule.update(published(controller).await, Instant::now());
            continue;
        }
        let Some(entry) = schedule.next() else { continue };
        let written = timeout(WRITE_TIMEOUT, mirror.write(entry.writes())).await;
        let written = written.unwrap_or_else(|_| Err(MirrorError(format!("no answer within {WRITE_TIMEOUT:?}"))));
        let was_failing = std::mem::replace(&mut is_failing, written.is_err());
        match written {
            Ok(()) => {
                entry.succeeded(Instant::now());
                if was_failing {
                    info!("primaries are published in the separate Consul again");
                }
            }
            Err(error) => {
                entry.failed(Instant::now());
                controller.metrics().failed_mirror_writes.increment();
                if !was_failing {
                    warn!(%error, "the separate Consul was not updated, and may name an old primary");
                }
            }
        }
    }
}

/// The keys of each cluster. Waits until this server holds the leader's lease.
async fn published(controller: &Controller) -> BTreeMap<ClusterId, Keys> {
    loop {
        match controller.published().await {
            Ok(keys) if controller.node().leads() => return keys,
            _ => sleep(BACKOFF.after(0)).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clusters(keys: &[(&str, &'static str)]) -> BTreeMap<ClusterId, Keys> {
        let keys = keys.iter().map(|(name, value)| vec![((*name).to_owned(), Bytes::from(*value))]);
        (1..).zip(keys).collect()
    }

    /// Makes the next write, and describes it.
    fn write(schedule: &mut Schedule, now: Instant) -> String {
        let entry = schedule.next().unwrap();
        let words = entry.writes().into_iter().map(|(name, value)| match value {
            Some(value) => format!("{name}={}", value.escape_ascii()),
            None => format!("-{name}"),
        });
        entry.succeeded(now);
        words.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_change_goes_first_and_everything_is_written_again_after_a_minute() {
        let mut schedule = Schedule::default();
        let now = Instant::now();
        schedule.update(clusters(&[("a", "1"), ("b", "1")]), now);
        schedule.update(clusters(&[("a", "1"), ("b", "2")]), now);
        assert_eq!([write(&mut schedule, now), write(&mut schedule, now)], ["b=2", "a=1"]);
        assert_eq!(schedule.next().unwrap().due, Some(now + REFRESH));
    }

    #[test]
    fn a_former_alias_is_deleted_unless_a_different_cluster_has_taken_it() {
        let mut schedule = Schedule::default();
        let now = Instant::now();
        schedule.update(clusters(&[("a", "1"), ("b", "2")]), now);
        schedule.update(clusters(&[("c", "1"), ("b", "2")]), now);
        schedule.update(clusters(&[("c", "1"), ("a", "2")]), now);
        assert_eq!([write(&mut schedule, now), write(&mut schedule, now)], ["c=1", "-b a=2"]);
    }

    #[test]
    fn retries_back_off_up_to_a_bound() {
        let mut schedule = Schedule::default();
        let now = Instant::now();
        schedule.update(clusters(&[("a", "1")]), now);
        let entry = schedule.next().unwrap();
        let pauses_ms = [(); 8].map(|()| {
            entry.failed(now);
            (entry.due.unwrap() - now).as_millis()
        });
        assert_eq!(pauses_ms, [250, 500, 1_000, 2_000, 4_000, 8_000, 10_000, 10_000]);
    }
}
