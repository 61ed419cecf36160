//! Limits the rates of reads and writes that a server accepts from all clients together. Its sources
//! [share](crate::routing::throttle) each rate.
//!
//! What keeps a cluster alive, or lets an operator repair it, is never limited.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::metrics::{Counter, MetricName, Registry};
use quorate_base::panics::OrAbort as _;
use quorate_base::throttle::LogThrottle;
use quorate_protocol::{Caller, Limit, RateLimited, Refusal, Request};
use tokio::time::Instant;

use crate::acl::Acl;
use crate::routing::throttle::{RequestRate, Source, Throttle, TokenStanding};

/// How many seconds' worth of requests may come from one source at once, as in Consul.
const BURST_SECONDS: f64 = 10.0;
/// How often an exceeded limit is logged.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// A server's limits. By default there are none.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct RequestLimits {
    /// Whether requests over a limit are refused. Otherwise they are only counted and logged.
    pub is_enforced: bool,
    /// Reads per second.
    pub read_rate: Option<f64>,
    /// Writes per second.
    pub write_rate: Option<f64>,
}

/// The name of a limit in metrics and in the log.
fn label(limit: Limit) -> &'static str {
    if limit == Limit::ReadRate { "global/read" } else { "global/write" }
}

/// What this node knows about a caller's token without asking anybody.
fn token_standing(caller: &Caller, acl: &Arc<Acl>) -> TokenStanding {
    match caller.token() {
        None => TokenStanding::Missing,
        Some(_) if acl.knows_token_of(caller) => TokenStanding::Accepted,
        Some(_) => TokenStanding::Unknown,
    }
}

/// Applies the limits.
pub(crate) struct Limiter {
    /// Whether there is any limit. Without one, a request takes no lock.
    is_on: AtomicBool,
    buckets: Mutex<Buckets>,
    metrics: Registry,
    log: LogThrottle<Limit>,
    started: Instant,
}

#[derive(Default)]
struct Buckets {
    limits: RequestLimits,
    reads: Option<Bucket>,
    writes: Option<Bucket>,
}

struct Bucket {
    throttle: Throttle,
    exceeded: Counter,
}

impl Limiter {
    pub(crate) fn new(metrics: Registry) -> Self {
        let log = LogThrottle::new(LOG_INTERVAL);
        Self { is_on: AtomicBool::new(false), buckets: Mutex::default(), metrics, log, started: Instant::now() }
    }

    /// Replaces the limits. Setting the same ones again grants no new burst.
    pub(crate) fn set(&self, limits: RequestLimits) {
        let mode = if limits.is_enforced { "enforcing" } else { "permissive" };
        let bucket = |limit: Limit, per_second: f64| {
            let labels = [("limit_type", label(limit)), ("mode", mode)];
            Bucket {
                throttle: Throttle::new(RequestRate { per_second, burst: (per_second * BURST_SECONDS).ceil() as u32 }),
                exceeded: self.metrics.counter(MetricName::with_labels("consul.rpc.rate_limit.exceeded", &labels)),
            }
        };
        let reads = limits.read_rate.map(|rate| bucket(Limit::ReadRate, rate));
        let writes = limits.write_rate.map(|rate| bucket(Limit::WriteRate, rate));
        let mut buckets = self.buckets.lock().or_abort();
        if buckets.limits != limits {
            self.is_on.store(reads.is_some() || writes.is_some(), Ordering::Relaxed);
            *buckets = Buckets { limits, reads, writes };
        }
    }

    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    /// Counts a request, and returns its refusal if it must not be served.
    pub(crate) fn refusal(&self, request: &Request, acl: &Arc<Acl>, leads: impl FnOnce() -> bool) -> Option<Refusal> {
        let limit = request.body.rules().limit;
        if limit == Limit::Unlimited || request.caller.is_itself() {
            return None;
        }
        let source = Source::of(request, token_standing(&request.caller, acl));
        let buckets = self.buckets.lock().or_abort();
        let bucket = if limit == Limit::ReadRate { &buckets.reads } else { &buckets.writes };
        bucket.as_ref().filter(|bucket| !bucket.throttle.admit(source))?.exceeded.increment();
        let limit_enforced = buckets.limits.is_enforced;
        drop(buckets);
        self.log.write(self.started.elapsed(), limit, |more| {
            let limit_type = label(limit);
            let source_addr = request.client.map(tracing::field::display);
            tracing::warn!(limit_type, limit_enforced, source_addr, "RPC exceeded allowed rate limit{more}");
        });
        let is_for_leader = limit == Limit::WriteRate && leads();
        let advice = if is_for_leader { RateLimited::RetryLater } else { RateLimited::RetryElsewhere };
        limit_enforced.then_some(Refusal::RateLimited(advice))
    }
}
