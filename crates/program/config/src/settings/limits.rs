//! What requests may ask for, and how long they may wait.

use quorate_http::Limits;
use quorate_node::RequestLimits;

use super::{Resolver, SIZE_LIMIT_MAX};

/// The upper bound for operations per transaction: applying a transaction blocks all other writes.
const TXN_OPERATIONS_LIMIT_MAX: i64 = 65_536;

impl Resolver<'_> {
    pub(super) fn limits(&self) -> Limits {
        let defaults = Limits::default();
        let number = |path, default: usize, max: i64| self.number(path, default as i64, 1..=max) as usize;
        let kv_value_bytes_max = number("limits.kv_max_value_size", defaults.kv_value_bytes_max, SIZE_LIMIT_MAX);
        let session_ttl_min = self.nonzero_duration("session_ttl_min", defaults.session_ttl_min);
        let wait_max = self.duration("max_query_time", defaults.wait_max);
        let wait_default = self.duration("default_query_time", defaults.wait_default).min(wait_max);
        let per_client_default = defaults.connections_per_client_max as i64;
        let per_client = self.number("limits.http_max_conns_per_client", per_client_default, i64::MIN..=i64::MAX);
        Limits {
            // As in Consul, zero or a negative value means no limit.
            connections_per_client_max: usize::try_from(per_client).ok().filter(|max| *max > 0).unwrap_or(usize::MAX),
            handshake_timeout: self.nonzero_duration("limits.https_handshake_timeout", defaults.handshake_timeout),
            kv_value_bytes_max,
            txn_body_bytes_max: number("limits.txn_max_req_len", defaults.txn_body_bytes_max, SIZE_LIMIT_MAX)
                .max(kv_value_bytes_max),
            txn_operations_max: number("limits.txn_max_ops", defaults.txn_operations_max, TXN_OPERATIONS_LIMIT_MAX),
            session_ttl_min,
            wait_default,
            wait_max,
            discovery_max_stale: self.max_stale("discovery_max_stale", defaults.discovery_max_stale),
        }
    }

    pub(super) fn request_limits(&self) -> RequestLimits {
        const MODE: &str = "limits.request_limits.mode";
        const READ_RATE: &str = "limits.request_limits.read_rate";
        const WRITE_RATE: &str = "limits.request_limits.write_rate";
        let given = |path: &str| self.entry(path)?.value.as_f64().filter(|rate| *rate >= 0.0);
        let is_enforced = match self.text(MODE).unwrap_or_default() {
            "" | "disabled" => return RequestLimits::default(),
            // Consul's Helm chart writes the second.
            "enforcing" | "enforce" => true,
            "permissive" => false,
            _ => {
                self.report(MODE, "it must be disabled, permissive or enforcing");
                false
            }
        };
        if !self.is_server() && self.is_read("server") {
            if given(READ_RATE).or(given(WRITE_RATE)).is_some() {
                self.report(MODE, "only servers have these limits; on a client agent, use limits.rpc_rate");
            }
            return RequestLimits::default();
        }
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
