//! The definition of a check, alone or inside that of a service.

use std::collections::BTreeMap;

use quorate_base::duration::GoDuration;
use serde::{Deserialize, Serialize};

use crate::wire::{duration_text, is_false, is_zero, readable_duration};

/// Declares a type of check with its own fields and those that all checks have.
macro_rules! check_definition {
    ($(#[$attributes:meta])* pub struct $name:ident { $($own:tt)* }) => {
        $(#[$attributes])*
        pub struct $name {
            $($own)*
            /// A name for people. A separate check needs one.
            #[serde(skip_serializing_if = "String::is_empty")]
            pub name: String,
            /// A human-readable description.
            #[serde(skip_serializing_if = "String::is_empty")]
            pub notes: String,
            /// Its status until the first result; `critical` by default.
            #[serde(skip_serializing_if = "String::is_empty")]
            pub status: String,
            /// A command with its arguments; also accepted as `Args`. Exit code 0 passes, and 1 warns. The agent needs
            /// `enable_script_checks`.
            #[serde(alias = "Args", alias = "script_args", skip_serializing_if = "Vec::is_empty")]
            pub script_args: Vec<String>,
            /// A URL to request. 2xx passes, 429 warns, and anything else is critical.
            #[serde(rename = "HTTP", skip_serializing_if = "String::is_empty")]
            pub http: String,
            /// For `HTTP`: headers to send, each with a list of values.
            #[serde(skip_serializing_if = "BTreeMap::is_empty")]
            pub header: BTreeMap<String, Vec<String>>,
            /// For `HTTP`: the method; `GET` by default.
            #[serde(skip_serializing_if = "String::is_empty")]
            pub method: String,
            /// For `HTTP`: the body to send.
            #[serde(skip_serializing_if = "String::is_empty")]
            pub body: String,
            /// `HOST:PORT`. It passes if a connection is accepted.
            #[serde(rename = "TCP", skip_serializing_if = "String::is_empty")]
            pub tcp: String,
            /// Whether `TCP` also needs a TLS handshake.
            #[serde(rename = "TCPUseTLS", alias = "tcp_use_tls", skip_serializing_if = "is_false")]
            pub tcp_use_tls: bool,
            /// `HOST:PORT`. It passes unless the port is closed.
            #[serde(rename = "UDP", skip_serializing_if = "String::is_empty")]
            pub udp: String,
            /// `HOST:PORT`, optionally followed by `/SERVICE`. It passes if gRPC's health service answers `SERVING`.
            #[serde(rename = "GRPC", skip_serializing_if = "String::is_empty")]
            pub grpc: String,
            /// Whether `GRPC` uses TLS.
            #[serde(rename = "GRPCUseTLS", alias = "grpc_use_tls", skip_serializing_if = "is_false")]
            pub grpc_use_tls: bool,
            /// `HOST:PORT`. It passes if an HTTP/2 ping is answered.
            #[serde(rename = "H2PING", skip_serializing_if = "String::is_empty")]
            pub h2ping: String,
            /// Whether `H2PING` uses TLS; true by default.
            #[serde(rename = "H2PingUseTLS", alias = "h2ping_use_tls", skip_serializing_if = "Option::is_none")]
            pub h2ping_use_tls: Option<bool>,
            /// The name to expect in a certificate.
            #[serde(rename = "TLSServerName", alias = "tls_server_name", skip_serializing_if = "String::is_empty")]
            pub tls_server_name: String,
            /// Whether to accept any certificate.
            #[serde(rename = "TLSSkipVerify", alias = "tls_skip_verify", skip_serializing_if = "is_false")]
            pub tls_skip_verify: bool,
            /// The Docker container in which `ScriptArgs` runs.
            #[serde(
                rename = "DockerContainerID",
                alias = "docker_container_id",
                skip_serializing_if = "String::is_empty"
            )]
            pub docker_container_id: String,
            /// The shell in the Docker container.
            #[serde(skip_serializing_if = "String::is_empty")]
            pub shell: String,
            /// A systemd unit. It passes while the unit is active.
            #[serde(rename = "OSService", alias = "os_service", skip_serializing_if = "String::is_empty")]
            pub os_service: String,
            /// Mirrors the health of this node, or names the node of `AliasService`.
            #[serde(skip_serializing_if = "String::is_empty")]
            pub alias_node: String,
            /// Mirrors the health of the instance with this id.
            #[serde(skip_serializing_if = "String::is_empty")]
            pub alias_service: String,
            /// Your program reports the status. Without a report for this long, the check turns critical.
            #[serde(
                rename = "TTL",
                deserialize_with = "readable_duration",
                serialize_with = "duration_text",
                skip_serializing_if = "is_zero"
            )]
            #[cfg_attr(feature = "schema", schemars(with = "crate::schema::Duration"))]
            pub ttl: GoDuration,
            /// The pause between two runs. Required, except with `TTL` or an alias.
            #[serde(
                deserialize_with = "readable_duration",
                serialize_with = "duration_text",
                skip_serializing_if = "is_zero"
            )]
            #[cfg_attr(feature = "schema", schemars(with = "crate::schema::Duration"))]
            pub interval: GoDuration,
            /// How long a run may take: by default 30 s for a command, and 10 s for others.
            #[serde(
                deserialize_with = "readable_duration",
                serialize_with = "duration_text",
                skip_serializing_if = "is_zero"
            )]
            #[cfg_attr(feature = "schema", schemars(with = "crate::schema::Duration"))]
            pub timeout: GoDuration,
            /// Removes the instance once the check has been critical for this long; at least 1 minute.
            #[serde(
                alias = "deregister_critical_service_after",
                deserialize_with = "readable_duration",
                serialize_with = "duration_text",
                skip_serializing_if = "is_zero"
            )]
            #[cfg_attr(feature = "schema", schemars(with = "crate::schema::Duration"))]
            pub deregister_critical_service_after: GoDuration,
            /// How many runs in a row must succeed before it is passing.
            #[serde(skip_serializing_if = "is_zero")]
            pub success_before_passing: i64,
            /// How many runs in a row must fail before it is warning.
            #[serde(skip_serializing_if = "is_zero")]
            pub failures_before_warning: i64,
            /// How many runs in a row must fail before it is critical.
            #[serde(skip_serializing_if = "is_zero")]
            pub failures_before_critical: i64,
            /// How many bytes of output are kept; 0 for the agent's setting.
            #[serde(skip_serializing_if = "is_zero")]
            pub output_max_size: i64,
        }
    };
}

check_definition! {
/// A check within the definition of a service. Set one of `TTL`, `HTTP`, `TCP`, `UDP`, `GRPC`, `H2PING`, `ScriptArgs`,
/// `OSService` and `AliasService`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    rename = "struct { Interval interface {}; Timeout interface {}; TTL interface {}; \
        DeregisterCriticalServiceAfter interface {}; Args []string \"json:\\\"args\\\"\"; ScriptArgsSnake []string \
        \"json:\\\"script_args\\\"\"; DeregisterCriticalServiceAfterSnake interface {} \
        \"json:\\\"deregister_critical_service_after\\\"\"; DockerContainerIDSnake string \
        \"json:\\\"docker_container_id\\\"\"; TLSServerNameSnake string \"json:\\\"tls_server_name\\\"\"; \
        TLSSkipVerifySnake bool \"json:\\\"tls_skip_verify\\\"\"; GRPCUseTLSSnake bool \"json:\\\"grpc_use_tls\\\"\"; \
        H2PingUseTLSSnake bool \"json:\\\"h2ping_use_tls\\\"\"; ServiceID string \"json:\\\"ServiceID\\\"\"; \
        ServiceIDSnake string \"json:\\\"service_id\\\"\"; *structs.Alias }",
    rename_all = "PascalCase",
    default
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "ServiceCheckDefinition"))]
pub struct ServiceCheckDefinition {
    /// Unique on the agent. By default `service:ID`, or `service:ID:1` and so on if the instance has several.
    #[serde(rename = "CheckID", skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// Must be empty, or the id of the instance itself.
    #[serde(rename = "ServiceID", alias = "service_id", skip_serializing)]
    pub service_id: String,
    /// Whether `HTTP` does not follow redirects.
    #[serde(skip_serializing_if = "is_false")]
    pub disable_redirects: bool,
    /// Must be empty.
    #[serde(rename = "ProxyHTTP", skip_serializing_if = "String::is_empty")]
    pub proxy_http: String,
    /// Must be empty.
    #[serde(rename = "ProxyGRPC", skip_serializing_if = "String::is_empty")]
    pub proxy_grpc: String,
}
}

check_definition! {
/// A separate check, of the node or of a registered instance. Set one of `TTL`, `HTTP`, `TCP`, `UDP`, `GRPC`, `H2PING`,
/// `ScriptArgs`, `OSService`, `AliasService` and `AliasNode`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    rename = "struct { Interval interface {}; Timeout interface {}; TTL interface {}; \
        DeregisterCriticalServiceAfter interface {}; Args []string \"json:\\\"args\\\"\"; ScriptArgsSnake []string \
        \"json:\\\"script_args\\\"\"; DeregisterCriticalServiceAfterSnake interface {} \
        \"json:\\\"deregister_critical_service_after\\\"\"; DockerContainerIDSnake string \
        \"json:\\\"docker_container_id\\\"\"; TLSServerNameSnake string \"json:\\\"tls_server_name\\\"\"; \
        TLSSkipVerifySnake bool \"json:\\\"tls_skip_verify\\\"\"; GRPCUseTLSSnake bool \"json:\\\"grpc_use_tls\\\"\"; \
        ServiceIDSnake string \"json:\\\"service_id\\\"\"; H2PingUseTLSSnake bool \"json:\\\"h2ping_use_tls\\\"\"; \
        DisableRedirectsSnake bool \"json:\\\"disable_redirects\\\"\"; *structs.Alias }",
    rename_all = "PascalCase",
    default
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "AgentCheckDefinition"))]
pub struct AgentCheckDefinition {
    /// Unique on the agent; defaults to the name.
    #[serde(rename = "ID", skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// The id of the instance that it checks. Without one it checks the node, and so counts for all its instances.
    #[serde(rename = "ServiceID", alias = "service_id", skip_serializing_if = "String::is_empty")]
    pub service_id: String,
    /// The token with which it is written to the catalog. In a request, the request's own token replaces it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub token: String,
    /// Whether `HTTP` does not follow redirects.
    #[serde(alias = "disable_redirects", skip_serializing_if = "is_false")]
    pub disable_redirects: bool,
}
}

impl From<ServiceCheckDefinition> for AgentCheckDefinition {
    fn from(check: ServiceCheckDefinition) -> Self {
        Self {
            id: check.id,
            service_id: String::new(),
            token: String::new(),
            name: check.name,
            notes: check.notes,
            status: check.status,
            script_args: check.script_args,
            http: check.http,
            header: check.header,
            method: check.method,
            body: check.body,
            disable_redirects: check.disable_redirects,
            tcp: check.tcp,
            tcp_use_tls: check.tcp_use_tls,
            udp: check.udp,
            grpc: check.grpc,
            grpc_use_tls: check.grpc_use_tls,
            h2ping: check.h2ping,
            h2ping_use_tls: check.h2ping_use_tls,
            tls_server_name: check.tls_server_name,
            tls_skip_verify: check.tls_skip_verify,
            docker_container_id: check.docker_container_id,
            shell: check.shell,
            os_service: check.os_service,
            alias_node: check.alias_node,
            alias_service: check.alias_service,
            ttl: check.ttl,
            interval: check.interval,
            timeout: check.timeout,
            deregister_critical_service_after: check.deregister_critical_service_after,
            success_before_passing: check.success_before_passing,
            failures_before_warning: check.failures_before_warning,
            failures_before_critical: check.failures_before_critical,
            output_max_size: check.output_max_size,
        }
    }
}
