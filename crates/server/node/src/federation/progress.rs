//! How the copies are doing, and an operator's consent to overwrite. Both are in the leader's memory only.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::metrics::{Gauge, MetricName, Registry};
use quorate_protocol::{Refusal, ReplicationStatus};
use quorate_state::Feed;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use uuid::Uuid;

const LAG: &str = "quorate.federation.replication.lag_seconds";

/// How long an operator waits for the copy after agreeing to it.
const ACCEPT_WAIT: Duration = Duration::from_secs(30);

/// The copies that this leader keeps.
pub(super) struct Copies {
    all: watch::Sender<BTreeMap<Feed, Progress>>,
    metrics: Registry,
}

/// How one copy is doing.
pub(super) struct Progress {
    /// Its `lag` is the one at `confirmed`.
    pub(super) status: ReplicationStatus,
    pub(super) confirmed: Instant,
    /// Whether it is known to be behind, or has not been confirmed in this term.
    pub(super) is_behind: bool,
    /// The lineage that is waiting for consent.
    pub(super) held: Option<Uuid>,
    /// The lineage that has it.
    pub(super) accepted: Option<Uuid>,
    lag: Gauge,
}

/// Lists a copy for as long as it lives.
pub(super) struct Listed<'a> {
    copies: &'a Copies,
    feed: Feed,
    metric: MetricName,
}

impl Copies {
    pub(super) fn new(metrics: Registry) -> Self {
        Self { all: watch::Sender::default(), metrics }
    }

    pub(super) fn list(&self, status: ReplicationStatus) -> Listed<'_> {
        let feed = status.feed.clone();
        let (kind, prefix) = match &feed {
            Feed::Config => ("config-entries", "".into()),
            Feed::Acls => ("acls", "".into()),
            Feed::Keys(prefix) => ("keys", String::from_utf8_lossy(prefix.as_bytes())),
        };
        let metric = MetricName::with_labels(LAG, &[("kind", kind), ("prefix", &prefix)]);
        let lag = self.metrics.gauge(metric.clone());
        let progress = Progress { status, confirmed: Instant::now(), is_behind: true, held: None, accepted: None, lag };
        self.all.send_modify(|all| drop(all.insert(feed.clone(), progress)));
        Listed { copies: self, feed, metric }
    }

    /// The state of all copies. This also updates their metrics.
    pub(super) fn statuses(&self, is_up: impl Fn(&str) -> bool) -> Vec<ReplicationStatus> {
        let status = |progress: &Progress| {
            let mut status = progress.status.clone();
            if progress.is_behind || !is_up(&status.source) {
                status.lag += progress.confirmed.elapsed();
            }
            progress.lag.set(status.lag.as_secs_f64());
            status
        };
        self.all.borrow().values().map(status).collect()
    }

    /// The error of a copy, unless it recovers within this time.
    pub(super) async fn lasting_error(&self, feed: &Feed, limit: Duration) -> Option<String> {
        let mut all = self.all.subscribe();
        let is_current = |all: &BTreeMap<Feed, Progress>| all.get(feed).is_none_or(|it| !it.is_behind);
        timeout(limit, all.wait_for(is_current)).await.err()?;
        let all = self.all.borrow();
        let status = &all.get(feed)?.status;
        status.last_error.clone().filter(|_| status.is_failing).map(|(_, error)| error)
    }

    /// Lets a copy overwrite what it has reported, and waits for that.
    pub(super) async fn accept(&self, feed: &Feed) -> Result<(), Refusal> {
        let is_held = self.all.send_if_modified(|all| {
            all.get_mut(feed).is_some_and(|progress| {
                progress.accepted = progress.held;
                progress.held.is_some()
            })
        });
        if !is_held {
            return Err(Refusal::Conflict(
                "that copy is not waiting for consent in this datacenter; name its own with -datacenter".to_owned(),
            ));
        }
        self.lasting_error(feed, ACCEPT_WAIT).await.map_or(Ok(()), |error| Err(Refusal::Failed(error)))
    }
}

impl Listed<'_> {
    pub(super) fn update<T: Default>(&self, change: impl FnOnce(&mut Progress) -> T) -> T {
        let mut result = T::default();
        self.copies.all.send_modify(|all| result = all.get_mut(&self.feed).map(change).unwrap_or_default());
        result
    }

    /// Resolves when an operator gives a consent that was not there before.
    pub(super) async fn accepted(&self) {
        let accepted = |all: &BTreeMap<Feed, Progress>| all.get(&self.feed).and_then(|progress| progress.accepted);
        let before = accepted(&self.copies.all.borrow());
        // The sender is in `self`.
        let _ = self.copies.all.subscribe().wait_for(|all| accepted(all) != before).await;
    }
}

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        self.copies.all.send_modify(|all| drop(all.remove(&self.feed)));
        self.copies.metrics.remove(&self.metric);
    }
}
