//! What requests may ask for, and how long they may wait.

use std::time::Duration;

use quorate_node::RequestLimits;

use super::{Resolver, SIZE_LIMIT_MAX};

/// What requests may ask for.
#[derive(Clone, Debug, PartialEq)]
pub struct Limits {
    /// The limit on concurrent connections per client address; 200 by default. The processes on one machine share them.
    pub connections_per_client_max: usize,
    /// How long a client may take to begin TLS; 5 s by default.
    pub handshake_timeout: Duration,
    /// The largest value of a key in bytes; 512 KiB by default. Each is one entry of the log: megabytes delay
    /// heartbeats.
    pub kv_value_bytes_max: usize,
    /// The largest body of a transaction in bytes; 512 KiB by default, never below the above.
    pub txn_body_bytes_max: usize,
    /// The most operations of a transaction; 128 by default.
    pub txn_operations_max: usize,
    /// The shortest time-to-live of a session; 10 s by default. Shorter ones need more renewals.
    pub session_ttl_min: Duration,
    /// The default wait of a blocking query; 5 min by default, never above `wait_max`.
    pub wait_default: Duration,
    /// The longest that a blocking query may wait; 10 min by default.
    pub wait_max: Duration,
    /// How stale answers about services and nodes may be if a request doesn't say. With 0, the default, stale answers
    /// are not allowed.
    pub discovery_max_stale: Duration,
    /// How long a deleted key's tombstone is kept; 15 min by default. A watcher that is away for longer gets one
    /// spurious answer; a long TTL holds memory after mass deletes.
    pub tombstone_ttl: Duration,
    /// The rates of reads and writes that a server accepts; unlimited by default.
    pub requests: RequestLimits,
}

/// The upper bound for operations per transaction: applying a transaction blocks all other writes.
const TXN_OPERATIONS_LIMIT_MAX: i64 = 65_536;

/// How many connections a client may have unless the configuration says; Consul's default.
const CONNECTIONS_PER_CLIENT: i64 = 200;

impl Resolver<'_> {
    pub(super) fn limits(&self) -> Limits {
        let size = |path| self.number(path, 512 * 1024, 1..=SIZE_LIMIT_MAX) as usize;
        let kv_value_bytes_max = size("limits.kv_max_value_size");
        let session_ttl_min = self.nonzero_duration("session_ttl_min", Duration::from_secs(10));
        let wait_max = self.duration("max_query_time", Duration::from_secs(600));
        let wait_default = self.duration("default_query_time", Duration::from_secs(300)).min(wait_max);
        let per_client = self.number("limits.http_max_conns_per_client", CONNECTIONS_PER_CLIENT, i64::MIN..=i64::MAX);
        Limits {
            // As in Consul, zero or a negative value means no limit.
            connections_per_client_max: usize::try_from(per_client).ok().filter(|max| *max > 0).unwrap_or(usize::MAX),
            handshake_timeout: self.duration("limits.https_handshake_timeout", Duration::from_secs(5)),
            kv_value_bytes_max,
            txn_body_bytes_max: size("limits.txn_max_req_len").max(kv_value_bytes_max),
            txn_operations_max: self.number("limits.txn_max_ops", 128, 1..=TXN_OPERATIONS_LIMIT_MAX) as usize,
            session_ttl_min,
            wait_default,
            wait_max,
            discovery_max_stale: self.max_stale("discovery_max_stale", Duration::ZERO),
            tombstone_ttl: self.duration("tombstone_ttl", Duration::from_secs(15 * 60)),
            requests: self.request_limits(),
        }
    }

    fn request_limits(&self) -> RequestLimits {
        const MODE: &str = "limits.request_limits.mode";
        const READ_RATE: &str = "limits.request_limits.read_rate";
        const WRITE_RATE: &str = "limits.request_limits.write_rate";
        let given = |path: &str| self.entry(path)?.value.as_f64().filter(|rate| *rate >= 0.0);
        let is_enforced = match self.text(MODE).unwrap_or_default() {
            "disabled" => return RequestLimits::default(),
            "" => {
                for path in [READ_RATE, WRITE_RATE].into_iter().filter(|path| given(path).is_some()) {
                    self.warn(path, format_args!("it has no effect without {MODE}"));
                }
                return RequestLimits::default();
            }
            _ if !self.is_server() => {
                self.warn(MODE, "it has no effect on a client agent; see limits.rpc_rate");
                return RequestLimits::default();
            }
            "enforcing" => true,
            "permissive" => false,
            // Not an error, since earlier releases started with any value.
            _ => {
                self.warn(MODE, "it must be disabled, permissive or enforcing, so permissive is used");
                false
            }
        };
        let rate = |path: &str| {
            let rate = given(path)?;
            if rate == 0.0 && is_enforced {
                self.warn(path, "0 refuses all such requests; -1 means no limit");
            }
            Some(rate)
        };
        RequestLimits { is_enforced, read_rate: rate(READ_RATE), write_rate: rate(WRITE_RATE) }
    }
}
