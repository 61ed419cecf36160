//! Checks, as `/v1/health` lists them and as they are registered.

use std::borrow::Cow;
use std::collections::BTreeMap;

use quorate_base::duration::GoDuration;
use serde::{Deserialize, Serialize};

use crate::kept::Kept;
use crate::wire::{duration, duration_ns, duration_text, is_empty, is_false, is_zero};

/// A health check in the catalog.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.HealthCheck", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "HealthCheck"))]
pub struct HealthCheck<'a> {
    /// The node's name.
    pub node: Cow<'a, str>,
    /// Unique on its node; by default its `Name`.
    #[serde(rename = "CheckID")]
    pub check_id: Cow<'a, str>,
    /// A human-readable name.
    pub name: Cow<'a, str>,
    /// Its status; `critical` by default.
    pub status: Cow<'a, str>,
    /// A human-readable description.
    pub notes: Cow<'a, str>,
    /// The output of the last run.
    pub output: Cow<'a, str>,
    /// The instance that it belongs to; empty for the node.
    #[serde(rename = "ServiceID")]
    pub service_id: Cow<'a, str>,
    /// That instance's service. Ignored in requests.
    pub service_name: Cow<'a, str>,
    /// That instance's tags. Ignored in requests.
    pub service_tags: Option<Cow<'a, [String]>>,
    /// Its type, such as `http`, `ttl` or `maintenance`. A check of the type `session` follows a session.
    #[serde(rename = "Type")]
    pub kind: Cow<'a, str>,
    /// How often it runs, as the definition says.
    pub interval: Cow<'a, str>,
    /// How long it may take, as the definition says.
    pub timeout: Cow<'a, str>,
    /// The port that exposes it through a proxy.
    pub exposed_port: i64,
    /// Always empty.
    #[serde(skip_serializing_if = "is_empty")]
    pub peer_name: Cow<'a, str>,
    /// How an outside monitor should run it.
    pub definition: Kept<'a, CheckDefinition>,
    /// The index of its creation.
    pub create_index: u64,
    /// The index of its last change.
    pub modify_index: u64,
}

/// How a check is run. The catalog only stores this, for outside monitors.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    rename(deserialize = "struct { Interval interface {}; Timeout interface {}; \
        DeregisterCriticalServiceAfter interface {}; TTL interface {}; *structs.Alias } loose"),
    rename_all = "PascalCase",
    default
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "CatalogCheckDefinition"))]
pub struct CheckDefinition {
    /// How often it runs.
    #[serde(deserialize_with = "duration", serialize_with = "duration_text", skip_serializing_if = "is_zero")]
    #[cfg_attr(feature = "schema", schemars(with = "crate::schema::Duration"))]
    #[serde(alias = "IntervalDuration")]
    pub interval: GoDuration,
    /// How many bytes of output are kept.
    #[serde(skip_serializing_if = "is_zero")]
    pub output_max_size: u64,
    /// How long it may take.
    #[serde(deserialize_with = "duration", serialize_with = "duration_text", skip_serializing_if = "is_zero")]
    #[cfg_attr(feature = "schema", schemars(with = "crate::schema::Duration"))]
    #[serde(alias = "TimeoutDuration")]
    pub timeout: GoDuration,
    /// How long the instance may be critical before it is deregistered.
    #[serde(deserialize_with = "duration", serialize_with = "duration_text", skip_serializing_if = "is_zero")]
    #[cfg_attr(feature = "schema", schemars(with = "crate::schema::Duration"))]
    #[serde(alias = "DeregisterCriticalServiceAfterDuration")]
    pub deregister_critical_service_after: GoDuration,
    /// The URL to ask.
    #[serde(rename = "HTTP", skip_serializing_if = "String::is_empty")]
    pub http: String,
    /// The name to expect in the certificate.
    #[serde(rename = "TLSServerName", skip_serializing_if = "String::is_empty")]
    pub tls_server_name: String,
    /// Whether the certificate is not verified.
    #[serde(rename = "TLSSkipVerify", skip_serializing_if = "is_false")]
    pub tls_skip_verify: bool,
    /// Headers to send.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub header: BTreeMap<String, Vec<String>>,
    /// The HTTP method.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub method: String,
    /// The body to send.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub body: String,
    /// Whether redirects are not followed.
    #[serde(skip_serializing_if = "is_false")]
    pub disable_redirects: bool,
    /// The address to connect to.
    #[serde(rename = "TCP", skip_serializing_if = "String::is_empty")]
    pub tcp: String,
    /// Whether `TCP` uses TLS.
    #[serde(rename = "TCPUseTLS", skip_serializing_if = "is_false")]
    pub tcp_use_tls: bool,
    /// The address to send a datagram to.
    #[serde(rename = "UDP", skip_serializing_if = "String::is_empty")]
    pub udp: String,
    /// The address to ping by HTTP/2.
    #[serde(rename = "H2PING", skip_serializing_if = "String::is_empty")]
    pub h2ping: String,
    /// Whether `H2PING` uses TLS.
    #[serde(rename = "H2PingUseTLS", skip_serializing_if = "is_false")]
    pub h2ping_use_tls: bool,
    /// The command to run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub script_args: Vec<String>,
    /// The container to run the command in.
    #[serde(rename = "DockerContainerID", skip_serializing_if = "String::is_empty")]
    pub docker_container_id: String,
    /// The shell to run the command with.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub shell: String,
    /// The gRPC endpoint to ask.
    #[serde(rename = "GRPC", skip_serializing_if = "String::is_empty")]
    pub grpc: String,
    /// Whether `GRPC` uses TLS.
    #[serde(rename = "GRPCUseTLS", skip_serializing_if = "is_false")]
    pub grpc_use_tls: bool,
    /// The systemd unit to look at.
    #[serde(rename = "OSService", skip_serializing_if = "String::is_empty")]
    pub os_service: String,
    /// For a check of the type `session`: it passes while its node has a session with this name.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub session_name: String,
    /// The node whose health it mirrors.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub alias_node: String,
    /// The instance whose health it mirrors.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub alias_service: String,
    /// How long it stays passing without an update. Answers have it in nanoseconds.
    #[serde(
        rename = "TTL",
        deserialize_with = "duration",
        serialize_with = "duration_ns",
        skip_serializing_if = "is_zero"
    )]
    #[cfg_attr(feature = "schema", schemars(with = "crate::schema::Nanoseconds"))]
    pub ttl: GoDuration,
}

impl CheckDefinition {
    /// The type of the check, as in [`HealthCheck::kind`]; empty if no agent would run it.
    pub fn kind(&self) -> &'static str {
        let repeats = self.interval > GoDuration(0);
        let script = !self.script_args.is_empty();
        match self {
            _ if repeats && !self.grpc.is_empty() => "grpc",
            _ if repeats && !self.http.is_empty() => "http",
            _ if self.ttl > GoDuration(0) => "ttl",
            _ if repeats && !self.tcp.is_empty() => "tcp",
            _ if repeats && !self.udp.is_empty() => "udp",
            _ if !self.alias_node.is_empty() || !self.alias_service.is_empty() => "alias",
            _ if repeats && script && !self.docker_container_id.is_empty() => "docker",
            _ if script => "script",
            _ if repeats && !self.h2ping.is_empty() => "h2ping",
            _ if repeats && !self.os_service.is_empty() => "os_service",
            _ => "",
        }
    }
}
