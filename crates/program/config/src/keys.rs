//! The keys of the configuration: all that Consul 1.13 knows, those that the documentation of other releases names, and
//! a few of our own.
//!
//! A key that is served ends up in [`Settings`](super::Settings). Any other keeps the agent from starting, unless its
//! value is what the agent does anyway, or the table says why it changes neither safety nor results.

mod access;
mod cluster;
mod failover;
mod mesh;
pub mod other_releases;
mod process;
mod reload;
mod telemetry;
mod tls;

use quorate_base::schema::Shape::{self, Bool, Duration, Float, Int, List, Record, Text};
use quorate_base::schema::catalog::{CHECK_DEFINITION, SERVICE};
use quorate_base::schema::{OBJECT, TEXT_MAP, TEXTS};

use self::Treatment::{NoEffect, NoEffectIf, Refused, RefusedUnless, Served, WarnedThat};
pub(crate) use self::failover::OF_ORCHESTRATOR;
pub use self::reload::{RELOADED, is_for_bootstrap, is_own_certificate, is_reloaded, needs_manual_reload};
use super::blocks;

/// A key by its path.
#[derive(Debug)]
pub struct Key {
    /// Groups and key joined by dots: `ports.http`.
    pub path: &'static str,
    /// What its values must be.
    pub kind: Shape,
    /// Whether it takes effect.
    pub treatment: Treatment,
}

/// What becomes of a key that is given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Treatment {
    /// It does what it says.
    Served,
    /// It changes neither safety nor results, for this reason. A warning says so.
    WarnedThat(&'static str),
    /// The same without a warning, because so many files have it.
    NoEffect(&'static str),
    /// This JSON value is what the agent does anyway. Any other is like [`WarnedThat`](Self::WarnedThat).
    NoEffectIf(&'static str, &'static str),
    /// An old name of this key.
    Renamed(&'static str),
    /// The agent does not start unless the value is false, empty or none; the sentence says why.
    Refused(&'static str),
    /// The agent does not start unless the value is this JSON or an empty string; the sentence says why.
    RefusedUnless(&'static str, &'static str),
}

/// Reasons that several keys have in common.
const CACHE_RATE: &str = "cached answers follow each change, without a rate limit";
const INTERNAL: &str = "it is internal to Consul, which ignores it in files too";
const CURRENT: &str = "cached answers follow each change, so they are as current as any";
const STREAMING: &str = "it only chooses how changes travel; the answers are the same";
const UPDATE_CHECK: &str = "the agent never asks for updates";

/// The one key with a dot in its name. Elsewhere a dot separates group and key.
pub(super) const WITH_DOT: &str = "disable_compat_1.9";

/// All keys.
pub fn all() -> impl Iterator<Item = &'static Key> + Clone {
    let tables = [
        KEYS,
        access::KEYS,
        cluster::KEYS,
        failover::KEYS,
        mesh::KEYS,
        other_releases::KEYS,
        process::KEYS,
        telemetry::KEYS,
        tls::KEYS,
    ];
    tables.into_iter().flatten()
}

/// The key with this path, in any case, as in Consul.
pub fn find(path: &str) -> Option<&'static Key> {
    all().find(|key| key.path.eq_ignore_ascii_case(path))
}

/// Whether keys stand below this path.
pub(crate) fn is_group(path: &str) -> bool {
    all().any(|key| {
        let (head, tail) = key.path.split_at_checked(path.len()).unwrap_or((key.path, ""));
        tail.starts_with('.') && head.eq_ignore_ascii_case(path)
    })
}

const fn key(path: &'static str, kind: Shape, treatment: Treatment) -> Key {
    Key { path, kind, treatment }
}

/// The keys that are in none of the other tables.
static KEYS: &[Key] = &[
    // Our own.
    key("allow_consul_agents", Bool, Served),
    key("allow_consul_datacenters", Bool, Served),
    key("certificate_ttl", Duration, Served),
    key("init.enabled", Bool, Served),
    key("init.node", Text, Served),
    key("init.secret", Text, Served),
    key("init.servers", Int, Served),
    key("init.token_ttl", Duration, Served),
    key("backups.enabled", Bool, Served),
    key("backups.interval", Duration, Served),
    key("backups.path", Text, Served),
    key("backups.retain", Int, Served),
    key("insecure", Bool, Served),
    key("join_token", Text, Served),
    key("limits.txn_max_ops", Int, Served),
    key("migrate_from_consul", Bool, Served),
    key("performance.http_thread", Bool, Served),
    key("tombstone_ttl", Duration, Served),
    // Consul's, by name.
    key("addresses.dns", Text, Served),
    key("addresses.grpc", Text, Served),
    key("advertise_addr", Text, Served),
    key("advertise_addr_ipv4", Text, Served),
    key("advertise_addr_ipv6", Text, Served),
    key("advertise_addr_wan", Text, Served),
    key("advertise_addr_wan_ipv4", Text, Served),
    key("advertise_addr_wan_ipv6", Text, Served),
    key("ae_interval", Duration, WarnedThat(INTERNAL)),
    key("alt_domain", Text, Served),
    key("auto_reload_config", Bool, Served),
    key("bind_addr", Text, Served),
    key("build_date", Text, NoEffect(INTERNAL)),
    key("cache.entry_fetch_max_burst", Int, WarnedThat(CACHE_RATE)),
    key("cache.entry_fetch_rate", Float, WarnedThat(CACHE_RATE)),
    key("check", Record(CHECK_DEFINITION), Served),
    key("check_deregister_interval_min", Duration, WarnedThat(INTERNAL)),
    key("check_output_max_size", Int, Served),
    key("check_reap_interval", Duration, WarnedThat(INTERNAL)),
    key("check_update_interval", Duration, Served),
    key("checks", List(&Record(CHECK_DEFINITION)), Served),
    key("client_addr", Text, Served),
    key("data_dir", Text, Served),
    key("datacenter", Text, Served),
    key("default_query_time", Duration, Served),
    key("disable_anonymous_signature", Bool, NoEffect(UPDATE_CHECK)),
    key(
        "disable_host_node_id",
        Bool,
        RefusedUnless(
            "true",
            "a node's id is random, so that a server that lost its data can't pass for its old self; remove this key, and set node_id if you need a fixed id",
        ),
    ),
    key("disable_http_unprintable_char_filter", Bool, Refused("paths with control characters are always refused")),
    key("disable_update_check", Bool, NoEffect(UPDATE_CHECK)),
    key("discard_check_output", Bool, Served),
    key("discovery_max_stale", Duration, Served),
    key("dns_config.a_record_limit", Int, Served),
    key("dns_config.allow_stale", Bool, Served),
    key("dns_config.cache_max_age", Duration, WarnedThat(CURRENT)),
    key("dns_config.disable_compression", Bool, Served),
    key("dns_config.enable_additional_node_meta_txt", Bool, Served),
    key("dns_config.enable_truncate", Bool, Served),
    key("dns_config.max_stale", Duration, Served),
    key("dns_config.node_ttl", Duration, Served),
    key("dns_config.only_passing", Bool, Served),
    key("dns_config.prefer_namespace", Bool, Refused("there are no namespaces")),
    key("dns_config.recursor_strategy", Text, Served),
    key("dns_config.recursor_timeout", Duration, Served),
    key("dns_config.service_ttl", TEXT_MAP, Served),
    key("dns_config.soa.expire", Int, Served),
    key("dns_config.soa.min_ttl", Int, Served),
    key("dns_config.soa.refresh", Int, Served),
    key("dns_config.soa.retry", Int, Served),
    key("dns_config.udp_answer_limit", Int, Served),
    key("dns_config.use_cache", Bool, NoEffect(CURRENT)),
    key("domain", Text, Served),
    key("enable_agent_tls_for_checks", Bool, Served),
    key("enable_central_service_config", Bool, Served),
    key("enable_debug", Bool, NoEffectIf("false", "it only opens Go's profiler, which Quorate does not have")),
    key("enable_local_script_checks", Bool, Served),
    key("enable_script_checks", Bool, Served),
    key("limits.http_max_conns_per_client", Int, Served),
    key("limits.https_handshake_timeout", Duration, Served),
    key("limits.kv_max_value_size", Int, Served),
    key("limits.txn_max_req_len", Int, Served),
    key("max_query_time", Duration, Served),
    key("node_id", Text, Served),
    key("node_meta", TEXT_MAP, Served),
    key("node_name", Text, Served),
    key("performance.leave_drain_time", Duration, Served),
    key("ports.dns", Int, Served),
    key("ports.expose_max_port", Int, Served),
    key("ports.expose_min_port", Int, Served),
    key("ports.grpc", Int, Served),
    key("ports.http", Int, Served),
    key("ports.https", Int, Served),
    key("ports.proxy_max_port", Int, WarnedThat("it is for managed proxies, which Consul dropped too")),
    key("ports.proxy_min_port", Int, WarnedThat("it is for managed proxies, which Consul dropped too")),
    key("ports.sidecar_max_port", Int, Served),
    key("ports.sidecar_min_port", Int, Served),
    key("primary_datacenter", Text, Served),
    key("recursors", TEXTS, Served),
    key("revision", Text, NoEffect(INTERNAL)),
    key("rpc.enable_streaming", Bool, NoEffect(STREAMING)),
    key("service", Record(SERVICE), Served),
    key("services", List(&Record(SERVICE)), Served),
    key("session_ttl_min", Duration, Served),
    key("snapshot_agent", OBJECT, NoEffect("it is for the command snapshot agent")),
    key("tagged_addresses", TEXT_MAP, Served),
    key("translate_wan_addrs", Bool, Served),
    key("use_streaming_backend", Bool, NoEffect(STREAMING)),
    key("version", Text, NoEffect(INTERNAL)),
    key("version_metadata", Text, NoEffect(INTERNAL)),
    key("version_prerelease", Text, NoEffect(INTERNAL)),
    key("watches", List(&Record(blocks::WATCH)), Served),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_is_there_once_and_no_group_is_a_key() {
        for (position, key) in all().enumerate() {
            assert!(!all().take(position).any(|other| other.path == key.path), "{} is there twice", key.path);
            if let Treatment::Renamed(now) = key.treatment {
                let now = find(now).unwrap_or_else(|| panic!("{now} is not a key"));
                assert_eq!(now.kind, key.kind, "{}", key.path);
            }
            assert!(!is_group(key.path), "{} is a key and a group", key.path);
            if let NoEffectIf(value, _) | RefusedUnless(value, _) = key.treatment {
                assert!(quorate_json::from_str::<serde_json::Value>(value).is_ok(), "{}", key.path);
            }
        }
    }
}
