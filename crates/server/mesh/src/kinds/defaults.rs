//! The fields of `service-defaults` and `proxy-defaults`.

use super::routing::{FAILOVER_POLICY, MODE};
use crate::shape::Shape::{Any, Count, Flag, Int, List, Lower, Map, Nanoseconds, Record, Text};
use crate::shape::{Field, KIND, META, NAME, TEXTS, always, block, flag, if_given, if_set, text};

pub(crate) const SERVICE_DEFAULTS: &[Field] = &[
    KIND,
    NAME,
    always("Protocol", Lower),
    text("Mode"),
    always("TransparentProxy", Record(TRANSPARENT_PROXY)),
    text("MutualTLSMode"),
    always("MeshGateway", Record(MODE)),
    always("Expose", Record(EXPOSE)),
    text("ExternalSNI"),
    block("UpstreamConfig", UPSTREAMS),
    block("Destination", DESTINATION),
    if_set("MaxInboundConnections", Int),
    if_set("LocalConnectTimeoutMs", Int),
    if_set("LocalRequestTimeoutMs", Int),
    text("BalanceInboundConnections"),
    block("RateLimits", RATE_LIMITS),
    if_set("EnvoyExtensions", List(&Record(EXTENSION))),
    if_given("MaxRequestHeadersKB", Count),
    META,
];

pub(crate) const PROXY_DEFAULTS: &[Field] = &[
    KIND,
    NAME,
    always("Config", Map(&Any)),
    text("Mode"),
    always("TransparentProxy", Record(TRANSPARENT_PROXY)),
    text("MutualTLSMode"),
    always("MeshGateway", Record(MODE)),
    always("Expose", Record(EXPOSE)),
    if_set("AccessLogs", Record(ACCESS_LOGS)),
    if_set("EnvoyExtensions", List(&Record(EXTENSION))),
    block("FailoverPolicy", FAILOVER_POLICY),
    block("PrioritizeByLocality", MODE),
    META,
];

pub(crate) const TRANSPARENT_PROXY: &[Field] = &[if_set("OutboundListenerPort", Int), flag("DialedDirectly")];

const EXPOSE: &[Field] = &[flag("Checks"), if_set("Paths", List(&Record(EXPOSED_PATH)))];

const EXPOSED_PATH: &[Field] = &[
    if_set("ListenerPort", Int),
    text("Path"),
    if_set("LocalPathPort", Int),
    text("Protocol"),
    flag("ParsedFromCheck"),
];

pub(crate) const EXTENSION: &[Field] = &[
    NAME,
    always("Required", Flag),
    always("Arguments", Map(&Any)),
    always("ConsulVersion", Text),
    always("EnvoyVersion", Text),
];

pub(crate) const ACCESS_LOGS: &[Field] =
    &[flag("Enabled"), flag("DisableListenerLogs"), text("Type"), text("Path"), text("JSONFormat"), text("TextFormat")];

const DESTINATION: &[Field] = &[if_set("Addresses", TEXTS), if_set("Port", Int)];

const UPSTREAMS: &[Field] = &[if_set("Overrides", List(&Record(UPSTREAM))), block("Defaults", UPSTREAM)];

const UPSTREAM: &[Field] = &[
    text("Name"),
    text("Peer"),
    text("EnvoyListenerJSON"),
    text("EnvoyClusterJSON"),
    if_set("Protocol", Lower),
    if_set("ConnectTimeoutMs", Int),
    block("Limits", LIMITS),
    block("PassiveHealthCheck", PASSIVE_CHECK),
    always("MeshGateway", Record(MODE)),
    text("BalanceOutboundConnections"),
];

pub(crate) const LIMITS: &[Field] = &[
    if_given("MaxConnections", Int),
    if_given("MaxPendingRequests", Int),
    if_given("MaxConcurrentRequests", Int),
    block("PassiveHealthCheck", PASSIVE_CHECK),
];

pub(crate) const PASSIVE_CHECK: &[Field] = &[
    if_set("Interval", Nanoseconds),
    if_set("MaxFailures", Count),
    if_given("EnforcingConsecutive5xx", Count),
    if_given("EnforcingConsecutiveGatewayFailure", Count),
    if_given("Consecutive5xx", Count),
    if_given("ConsecutiveGatewayFailure", Count),
    if_given("MaxEjectionPercent", Count),
    if_given("BaseEjectionTime", Nanoseconds),
];

const RATE_LIMITS: &[Field] = &[always("InstanceLevel", Record(INSTANCE_RATE))];

const INSTANCE_RATE: &[Field] =
    &[always("RequestsPerSecond", Int), always("RequestsMaxBurst", Int), always("Routes", List(&Record(ROUTE_RATE)))];

const ROUTE_RATE: &[Field] = &[
    always("PathExact", Text),
    always("PathPrefix", Text),
    always("PathRegex", Text),
    always("RequestsPerSecond", Int),
    always("RequestsMaxBurst", Int),
];
