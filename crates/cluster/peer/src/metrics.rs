//! What an operator can see of the connections between nodes.

use std::sync::Arc;

use quorate_base::metrics::{Counter, MetricName, Registry, Sample};
use tokio::time::Instant;

use crate::error::{CallError, Refusal};
use crate::identity::Role;

/// Handles to the metrics of this crate.
pub(crate) struct Metrics {
    /// Calls to others.
    pub(crate) calls: Calls,
    /// Calls from others.
    pub(crate) requests: Calls,
    /// Open connections to others.
    pub(crate) outgoing: Open,
    /// Open connections from others.
    pub(crate) incoming: Open,
    /// Connections that others have opened, and those of them that were refused.
    pub(crate) accepted: Counter,
    pub(crate) refused: Counter,
    /// Bytes on all connections.
    pub(crate) sent: Counter,
    pub(crate) received: Counter,
}

impl Metrics {
    pub(crate) fn new(registry: &Registry, role: Role) -> Self {
        let direction = |name, value| MetricName::with_labels(name, &[("direction", value)]);
        let mut calls = Calls::new(registry, "quorate.peer.call", "quorate.peer.failed_calls", &CALL_FAILURES);
        if role == Role::Client {
            calls.consul = Some(["consul.client.rpc", "consul.client.rpc.failed"].map(|name| registry.counter(name)));
        }
        Self {
            calls,
            requests: Calls::new(registry, "quorate.peer.request", "quorate.peer.failed_requests", &REQUEST_FAILURES),
            outgoing: Open::new(registry, direction("quorate.peer.connections", "out")),
            incoming: Open::new(registry, direction("quorate.peer.connections", "in")),
            accepted: registry.counter("consul.rpc.accept_conn"),
            refused: registry.counter("quorate.peer.refused_connections"),
            sent: registry.counter(direction("quorate.peer.bytes", "out")),
            received: registry.counter(direction("quorate.peer.bytes", "in")),
        }
    }
}

/// Nobody waited for the answer any more.
const CANCELLED: &str = "cancelled";
const CALL_FAILURES: [&str; 6] = ["unreachable", "busy", "refused", "timed_out", "lost", CANCELLED];
const REQUEST_FAILURES: [&str; 4] = ["busy", "refused", "unanswered", CANCELLED];

/// Why a call failed, in a word.
pub(crate) trait Failure {
    fn reason(&self) -> &'static str;
}

impl Failure for CallError {
    fn reason(&self) -> &'static str {
        match self {
            Self::Unreachable(_) => "unreachable",
            Self::Busy(_) | Self::Refused(Refusal::Busy(_)) => "busy",
            Self::TooLong { .. } | Self::Refused(_) => "refused",
            Self::TimedOut { .. } => "timed_out",
            Self::Lost { .. } => "lost",
        }
    }
}

impl Failure for Refusal {
    fn reason(&self) -> &'static str {
        match self {
            Self::Busy(_) => "busy",
            Self::Refused(_) => "refused",
            Self::Unanswered(_) => "unanswered",
        }
    }
}

/// The calls of one direction.
pub(crate) struct Calls {
    /// How long it took until they were answered, by whether they were urgent. Blocking queries are not.
    answered: [Sample; 2],
    /// How many failed, by reason.
    failed: Vec<(&'static str, Counter)>,
    /// All calls and all that failed, under Consul's names. Only for the calls of client agents.
    consul: Option<[Counter; 2]>,
}

impl Calls {
    fn new(registry: &Registry, time: &'static str, failed: &'static str, reasons: &[&'static str]) -> Self {
        let sample = |value| registry.sample(MetricName::with_labels(time, &[("urgent", value)]));
        let counter =
            |reason: &&'static str| (*reason, registry.counter(MetricName::with_labels(failed, &[("reason", reason)])));
        Self { answered: ["false", "true"].map(sample), failed: reasons.iter().map(counter).collect(), consul: None }
    }

    pub(crate) fn begin(&self, is_urgent: bool) -> Timing<'_> {
        if let Some([all, _]) = &self.consul {
            all.increment();
        }
        Timing { calls: self, is_urgent, since: Instant::now(), is_over: false }
    }

    fn count_failed(&self, reason: &str) {
        if let Some([_, failed]) = &self.consul {
            failed.increment();
        }
        if let Some((_, counter)) = self.failed.iter().find(|(known, _)| *known == reason) {
            counter.increment();
        }
    }
}

/// Measures a call. If it is dropped before [`Timing::end`], the call was cancelled.
pub(crate) struct Timing<'a> {
    calls: &'a Calls,
    is_urgent: bool,
    since: Instant,
    is_over: bool,
}

impl Timing<'_> {
    pub(crate) fn end<T, E: Failure>(mut self, result: &Result<T, E>) {
        self.is_over = true;
        match result {
            Ok(_) => self.calls.answered[usize::from(self.is_urgent)].record_duration(self.since.elapsed()),
            Err(error) => self.calls.count_failed(error.reason()),
        }
    }
}

impl Drop for Timing<'_> {
    fn drop(&mut self) {
        if !self.is_over {
            self.calls.count_failed(CANCELLED);
        }
    }
}

/// Counts what is open, by the references besides its own.
pub(crate) struct Open(Arc<()>);

impl Open {
    fn new(registry: &Registry, name: MetricName) -> Self {
        let own = Arc::new(());
        let gauge = registry.gauge(name);
        let all = Arc::downgrade(&own);
        registry.before_reading(move || gauge.set(all.strong_count().saturating_sub(1) as f64));
        Self(own)
    }

    /// Counts one more, until the returned value is dropped.
    pub(crate) fn enter(&self) -> Arc<()> {
        self.0.clone()
    }
}
