//! The keys of the blocks within keys. Those of services and checks are in `quorate_base::schema::catalog`.

use quorate_base::schema::Shape::{Any, Bool, Duration, Int, Map, Record, Text};
use quorate_base::schema::{Field, TEXT_MAP, TEXTS, key};

pub(crate) const WATCH: &[Field] = &[
    key("args", Any),
    key("datacenter", Text),
    key("filter", Text),
    key("handler", Text),
    key("handler_type", Text),
    key("http_handler_config", Record(HTTP_HANDLER)),
    key("key", Text),
    key("name", Text),
    key("node", Text),
    key("node_meta", TEXT_MAP),
    key("passingonly", Bool),
    key("prefix", Text),
    key("service", Text),
    key("service_id", Text),
    key("stale", Bool),
    key("state", Text),
    key("tag", Any),
    key("token", Text),
    key("type", Text),
];

const HTTP_HANDLER: &[Field] = &[
    key("header", Map(&TEXTS)),
    key("method", Text),
    key("path", Text),
    key("timeout", Text),
    key("tls_skip_verify", Bool),
];

pub(crate) const SEGMENT: &[Field] =
    &[key("advertise", Text), key("bind", Text), key("name", Text), key("port", Int), key("rpc_listener", Bool)];

pub(crate) const AUDIT_SINK: &[Field] = &[
    key("delivery_guarantee", Text),
    key("format", Text),
    key("mode", Text),
    key("name", Text),
    key("path", Text),
    key("rotate_bytes", Int),
    key("rotate_duration", Text),
    key("rotate_max_files", Int),
    key("type", Text),
];

pub(crate) const MANAGED_SERVICE_PROVIDER: &[Field] = &[key("accessor_id", Text), key("secret_id", Text)];
pub(crate) const ADDED_HEADER: &[Field] = &[key("name", Text), key("value", Text)];

/// `failover.aliases = [{ }]`.
pub(crate) const ALIAS: &[Field] = &[key("alias", Text), key("pattern", Text)];

/// `failover.database.accounts = [{ }]`.
pub(crate) const DATABASE_ACCOUNTS: &[Field] = &[
    key("password", Text),
    key("pattern", Text),
    key("replication_password", Text),
    key("replication_user", Text),
    key("user", Text),
];

/// `failover.routes = [{ }]`.
pub(crate) const ROUTE: &[Field] =
    &[key("address", Text), key("cluster", Text), key("primary_port", Int), key("replica_port", Int)];

/// `failover.hooks.KIND = [{ }]`.
pub(crate) const HOOK: &[Field] =
    &[key("args", TEXTS), key("background", Bool), key("retries", Int), key("shell", Bool), key("timeout", Duration)];

/// `failover.api.users = [{ }]`.
pub(crate) const API_USER: &[Field] = &[
    key("access", Text),
    key("clusters", TEXTS),
    key("name", Text),
    key("password", Text),
    key("proxy", Bool),
    key("token", Text),
];
