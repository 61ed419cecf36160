//! Limits the rates of reads and writes that a server accepts from all clients together. Its sources
//! [share](crate::throttle) each rate.
//!
//! What keeps a cluster alive, or lets an operator repair it, is never limited.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::metrics::{Counter, MetricName, Registry};
use quorate_base::panics::OrAbort as _;
use quorate_base::throttle::LogThrottle;
use quorate_protocol::{Body, Caller, ConfigQuery, Query, Refusal, Request};
use quorate_state::Operation;
use tokio::time::Instant;

use crate::acl::Acl;
use crate::throttle::{RequestRate, Source, Throttle, TokenStanding};

/// The prefix of the keys of database leases. Reading one is not limited: without its lease, a database stops writing.
pub const LEASE_PREFIX: &str = "quorate/leases/";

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

/// Refusals are sent as text, which nodes of every release can read. Clients look for these words, which are Consul's.
impl RequestLimits {
    /// The refusal of a request that a different server may accept.
    pub const RETRY_ELSEWHERE: &str = "rate limit exceeded, try again later or against a different server";
    /// The leader's refusal of a write.
    pub const RETRY_LATER: &str =
        "rate limit exceeded for operation that can only be performed by the leader, try again later";
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Read,
    Write,
}

impl Kind {
    /// The limit that a request counts against, if any.
    fn of(body: &Body) -> Option<Self> {
        match body {
            Body::Ask(ask) => match &ask.query {
                Query::Autopilot => None,
                // A proxy asks this for each connection, and the cache answers.
                Query::Config(query) if matches!(**query, ConfigQuery::Rules(_)) => None,
                Query::Key(key) if key.as_bytes().starts_with(LEASE_PREFIX.as_bytes()) => None,
                _ => Some(Self::Read),
            },
            Body::Propose(proposal) => match proposal.operation {
                Operation::Restore(_) | Operation::SetAutopilot(..) => None,
                _ => Some(Self::Write),
            },
            Body::Txn(txn) if txn.writes => Some(Self::Write),
            Body::Txn(_) | Body::Explain(..) | Body::Execute(..) | Body::Inspect(..) => Some(Self::Read),
            Body::Fire(_) | Body::Acl(_) | Body::Config(_) | Body::Login(_) | Body::Logout => Some(Self::Write),
            Body::RenewSession(_)
            | Body::Events(_)
            | Body::Save(_)
            | Body::Status(_)
            | Body::Counts
            | Body::Datacenters
            | Body::ReadIndex(_)
            | Body::Govern(_)
            | Body::Servers
            | Body::ReportCoordinate(_)
            | Body::Pool(_)
            | Body::Ca(_)
            | Body::ServiceCa(_)
            | Body::Resolve
            | Body::Control(_)
            | Body::Federation(_)
            | Body::Failover(..) => None,
        }
    }

    fn label(self) -> &'static str {
        match self {
            Self::Read => "global/read",
            Self::Write => "global/write",
        }
    }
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
    log: LogThrottle<Kind>,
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
        let bucket = |kind: Kind, per_second: f64| {
            let labels = [("limit_type", kind.label()), ("mode", mode)];
            Bucket {
                throttle: Throttle::new(RequestRate { per_second, burst: (per_second * BURST_SECONDS).ceil() as u32 }),
                exceeded: self.metrics.counter(MetricName::with_labels("consul.rpc.rate_limit.exceeded", &labels)),
            }
        };
        let reads = limits.read_rate.map(|rate| bucket(Kind::Read, rate));
        let writes = limits.write_rate.map(|rate| bucket(Kind::Write, rate));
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
        let kind = Kind::of(&request.body).filter(|_| !request.caller.is_itself())?;
        let source = Source::of(request, token_standing(&request.caller, acl));
        let buckets = self.buckets.lock().or_abort();
        let bucket = if kind == Kind::Read { &buckets.reads } else { &buckets.writes };
        bucket.as_ref().filter(|bucket| !bucket.throttle.admit(source))?.exceeded.increment();
        let limit_enforced = buckets.limits.is_enforced;
        drop(buckets);
        self.log.write(self.started.elapsed(), kind, |more| {
            let (limit_type, source_addr) = (kind.label(), request.client.map(tracing::field::display));
            tracing::warn!(limit_type, limit_enforced, source_addr, "RPC exceeded allowed rate limit{more}");
        });
        let is_for_leader = kind == Kind::Write && leads();
        let text = if is_for_leader { RequestLimits::RETRY_LATER } else { RequestLimits::RETRY_ELSEWHERE };
        limit_enforced.then(|| Refusal::Other(text.to_owned()))
    }
}
