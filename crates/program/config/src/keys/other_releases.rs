//! Keys from Consul releases other than 1.13, so that a configuration can be migrated from any of them.

use quorate_base::schema::Shape::{Bool, Duration, Float, Int, Text};
use quorate_base::schema::{OBJECT, TEXT_MAP, TEXTS};

use super::Treatment::{NoEffect, NoEffectIf, Refused, RefusedUnless, Renamed, Served, WarnedThat};
use super::mesh::LICENCE;
use super::{Key, key};

const GRPC: &str = "gRPC is used only for xDS, and its connections are checked every 30 s";
const LOCALITY: &str = "it is a label that only Consul Enterprise routes by";
const XDS_LOAD: &str = "it only spreads proxies over servers; here each stays with the agent that it calls";
const LOG: &str = "the log is in a format of its own";

pub(super) static KEYS: &[Key] = &[
    // Later ones.
    key("acl.tokens.config_file_service_registration", Text, Served),
    key("acl.tokens.dns", Text, Served),
    key("addresses.grpc_tls", Text, Served),
    key("audit.rpc_enabled", Bool, Refused("only HTTP requests are audited")),
    key("cloud", OBJECT, Refused("the agent gets neither settings nor secrets from HashiCorp's cloud service")),
    key("default_intention_policy", Text, Served),
    key("disable_kv_key_validation", Bool, RefusedUnless("true", "the names of keys are never validated")),
    key("enable_xds_load_balancing", Bool, NoEffectIf("false", XDS_LOAD)),
    key("experiments", TEXTS, Refused("Consul's experimental features are not served")),
    key("feature_gates", OBJECT, Refused("Consul's experimental features are not served")),
    key("http_config.idle_timeout", Duration, Served),
    key("http_config.read_header_timeout", Duration, Served),
    key("http_config.read_timeout", Duration, Served),
    key("http_config.write_timeout", Duration, Served),
    key("limits.request_limits.mode", Text, Served),
    key("limits.request_limits.read_rate", Float, Served),
    key("limits.request_limits.write_rate", Float, Served),
    key("locality.region", Text, WarnedThat(LOCALITY)),
    key("locality.zone", Text, WarnedThat(LOCALITY)),
    key("performance.enable_xds_load_balancing", Bool, NoEffectIf("false", XDS_LOAD)),
    key("performance.grpc_keepalive_interval", Duration, WarnedThat(GRPC)),
    key("performance.grpc_keepalive_timeout", Duration, WarnedThat(GRPC)),
    key("ports.grpc_tls", Int, Served),
    key("raft_logstore.backend", Text, WarnedThat(LOG)),
    key("raft_logstore.boltdb.no_freelist_sync", Bool, WarnedThat(LOG)),
    key("raft_logstore.disable_log_cache", Bool, WarnedThat(LOG)),
    key("raft_logstore.verification.enabled", Bool, NoEffectIf("true", "the log is always verified when it is read")),
    key("raft_logstore.verification.interval", Duration, WarnedThat("the log is verified when it is read")),
    key("raft_logstore.wal.segment_size_mb", Int, WarnedThat(LOG)),
    key("raft_prevote_disabled", Bool, NoEffectIf("false", "pre-vote is always on")),
    key("reporting.snapshot_retention_time", Duration, WarnedThat(LICENCE)),
    key("server_rejoin_age_max", Duration, Served),
    key("telemetry.disable_per_tenancy_usage_metrics", Bool, NoEffect("there are no such metrics")),
    key("telemetry.enable_host_metrics", Bool, NoEffectIf("false", "the machine itself is not measured")),
    key("xds.update_max_per_second", Float, WarnedThat("it only paces updates; proxies get each change at once")),
    // Earlier ones.
    key("atlas_infrastructure", Text, WarnedThat("the service is gone, and Consul ignores it too")),
    key("dogstatsd_addr", Text, Renamed("telemetry.dogstatsd_addr")),
    key("dogstatsd_tags", TEXTS, Renamed("telemetry.dogstatsd_tags")),
    key("http_api_response_headers", TEXT_MAP, Renamed("http_config.response_headers")),
    key("ports.rpc", Int, WarnedThat("agents no longer have this port")),
    key("reap", Bool, WarnedThat("use an init process, such as that of docker run --init")),
    key("statsd_addr", Text, Renamed("telemetry.statsd_address")),
    key("statsite_addr", Text, Renamed("telemetry.statsite_address")),
    key("statsite_prefix", Text, Renamed("telemetry.metrics_prefix")),
    key("telemetry.statsd_addr", Text, Renamed("telemetry.statsd_address")),
    key(WITH_DOT_PATH, Bool, WarnedThat("the old names of metrics are gone")),
];

/// The key [`WITH_DOT`](super::WITH_DOT) with its group.
const WITH_DOT_PATH: &str = "telemetry.disable_compat_1.9";

/// Whether Consul 1.13 does not know a key that other releases know.
pub fn has(path: &str) -> bool {
    KEYS.iter().any(|key| key.path == path)
}

#[cfg(test)]
mod tests {
    use super::super::{WITH_DOT, find};
    use super::*;

    #[test]
    fn the_key_with_a_dot_is_found() {
        assert_eq!(WITH_DOT_PATH.strip_prefix("telemetry."), Some(WITH_DOT));
        assert!(find(WITH_DOT_PATH).is_some());
    }
}
