//! Where pipelines leave the lags of their sources, for a host or a monitor to read.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use tokio::time::Instant;

use crate::lock;
use crate::picture::Lag;

/// A failover of a journal or a broker takes less.
const STALL_SECONDS_MIN: u64 = 60;

#[derive(Default)]
struct Entry {
    lag: Option<Lag>,
    /// Before the first read, when the pipeline has started.
    last_read: Option<Instant>,
    /// When the commit has begun that is under way.
    commit: Option<Instant>,
    /// A pipeline may start before the one that it replaces is dropped.
    holders: usize,
}

impl Entry {
    fn reading(&self) -> Option<Lag> {
        let waited = self.last_read.into_iter().chain(self.commit).map(|since| since.elapsed().as_secs()).max();
        let Some(seconds) = waited.filter(|seconds| *seconds >= STALL_SECONDS_MIN) else { return self.lag };
        let mut lag = self.lag.unwrap_or_default();
        lag.stalled_seconds = Some(seconds);
        Some(lag)
    }
}

/// By the name of the source. There is one for each pipeline that is running, at most.
#[derive(Clone, Default)]
pub(crate) struct Lags(Arc<Mutex<BTreeMap<String, Entry>>>);

/// The entry of one source. It is removed when the last of these is dropped.
pub(crate) struct LagEntry {
    lags: Lags,
    name: String,
}

impl Lags {
    pub(crate) fn entry(&self, name: &str) -> LagEntry {
        let mut entries = lock(&self.0);
        let holders = entries.get(name).map_or(0, |it| it.holders) + 1;
        // Opening the source and the sinks can hang too.
        entries.insert(name.to_owned(), Entry { holders, last_read: Some(Instant::now()), ..Entry::default() });
        LagEntry { lags: self.clone(), name: name.to_owned() }
    }

    /// Those of all pipelines that are running, even if they know no lag.
    #[cfg(feature = "hosts")]
    pub(crate) fn names(&self) -> std::collections::BTreeSet<String> {
        lock(&self.0).keys().cloned().collect()
    }

    pub(crate) fn all(&self) -> BTreeMap<String, Lag> {
        lock(&self.0).iter().filter_map(|(name, entry)| Some((name.clone(), entry.reading()?))).collect()
    }
}

impl LagEntry {
    /// Takes note of a read.
    pub(crate) fn set(&self, lag: Option<Lag>) {
        self.change(|entry| {
            entry.lag = lag;
            entry.last_read = Some(Instant::now());
        });
    }

    pub(crate) fn stop_reading(&self) {
        self.change(|entry| entry.last_read = None);
    }

    pub(crate) async fn time_commit<T>(&self, commit: impl Future<Output = T>) -> T {
        self.change(|entry| entry.commit = Some(Instant::now()));
        let outcome = commit.await;
        self.change(|entry| entry.commit = None);
        outcome
    }

    fn change(&self, change: impl FnOnce(&mut Entry)) {
        change(lock(&self.lags.0).entry(self.name.clone()).or_default());
    }
}

impl Drop for LagEntry {
    fn drop(&mut self) {
        self.change(|entry| entry.holders -= 1);
        lock(&self.lags.0).retain(|_, entry| entry.holders > 0);
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_lag_outlasts_the_earlier_pipeline_of_its_name() {
        let lags = super::Lags::default();
        let old = lags.entry("a");
        let new = lags.entry("a");
        new.set(Some(super::Lag::default()));
        drop(old);
        assert_eq!(lags.all().len(), 1);
        drop(new);
        assert!(lags.all().is_empty());
    }
}
