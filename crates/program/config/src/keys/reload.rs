//! Which keys a reload applies.

/// Keys whose new values take effect immediately. A group stands for all its keys.
pub const RELOADED: &[&str] = &[
    "acl.tokens.agent",
    "acl.tokens.agent_recovery",
    "acl.tokens.config_file_service_registration",
    "acl.tokens.default",
    "acl.tokens.dns",
    "alt_domain",
    "check",
    "check_output_max_size",
    "check_update_interval",
    "checks",
    "default_query_time",
    "discard_check_output",
    "discovery_max_stale",
    "dns_config.",
    "domain",
    "failover.api.allow_anonymous_mutations",
    "failover.api.allow_get_mutations",
    "failover.api.proxy_addresses",
    "failover.api.proxy_header",
    "failover.api.read_only",
    "failover.api.status_path",
    "failover.api.url_prefix",
    "failover.api.users",
    "failover.database.accounts",
    "failover.database.credentials_file",
    "failover.database.password",
    "failover.database.replication_password",
    "failover.database.replication_user",
    "failover.database.user",
    "failover.routes",
    "http_config.allow_write_http_from",
    "http_config.allowed_origins",
    "http_config.block_endpoints",
    "http_config.max_header_bytes",
    "http_config.response_headers",
    "leave_on_terminate",
    "limits.http_max_conns_per_client",
    "limits.https_handshake_timeout",
    "limits.kv_max_value_size",
    "limits.request_limits.",
    "limits.txn_max_ops",
    "limits.txn_max_req_len",
    "log_level",
    "max_query_time",
    "node_meta",
    "performance.leave_drain_time",
    "recursors",
    "service",
    "services",
    "session_ttl_min",
    "skip_leave_on_interrupt",
    "telemetry.",
    "tls.defaults.",
    "tls.grpc.",
    "tls.https.",
    "tls.internal_rpc.",
    "ui_config.dashboard_url_templates",
    "watches",
];

/// Keys that apply only when a cluster is formed: not even a restart applies a new value.
const BOOTSTRAP: &[&str] = &["autopilot.", "bootstrap", "bootstrap_expect", "init.", "join_token"];

/// Whether a reload applies a key.
pub fn is_reloaded(key: &str) -> bool {
    is_among(RELOADED, key)
}

/// Whether a key applies only when a cluster is formed.
pub fn is_for_bootstrap(key: &str) -> bool {
    is_among(BOOTSTRAP, key)
}

/// Whether a key names a certificate of the agent, or its private key, that a reload reads again.
pub fn is_own_certificate(key: &str) -> bool {
    is_among(&["tls.", "failover.api."], key) && (key.ends_with(".cert_file") || key.ends_with(".key_file"))
}

/// Whether a key decides whom TLS trusts, so that `auto_reload_config` must not apply a change to it.
pub fn needs_manual_reload(key: &str) -> bool {
    const TRUST: &[&str] =
        &["auto_config.enabled", "auto_encrypt.tls", "failover.api.ca_file", "failover.api.verify_incoming", "tls."];
    is_among(TRUST, key) && !is_own_certificate(key)
}

fn is_among(keys: &[&str], key: &str) -> bool {
    keys.iter().any(|known| *known == key || (known.ends_with('.') && key.starts_with(known)))
}
