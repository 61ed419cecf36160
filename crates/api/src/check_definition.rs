//! The definition of a check, alone or inside that of a service.

use std::collections::BTreeMap;

use quorate_base::duration::GoDuration;
use serde::{Deserialize, Serialize};

use crate::wire::{duration, duration_text, is_false, is_zero};

/// Declares a type of check with its own fields and those that all checks have.
macro_rules! check_definition {
    ($(#[$attributes:meta])* pub struct $name:ident { $($own:tt)* }) => {
        $(#[$attributes])*
        pub struct $name {
            $($own)*
            /// A human-readable name.
            #[serde(skip_serializing_if = "String::is_empty")]
            pub name: String,
            /// A human-readable description.
            #[serde(skip_serializing_if = "String::is_empty")]
            pub notes: String,
            /// Its initial status; critical if empty.
            #[serde(skip_serializing_if = "String::is_empty")]
            pub status: String,
            /// The command to run, with its arguments.
            #[serde(alias = "Args", alias = "script_args", skip_serializing_if = "Vec::is_empty")]
            pub script_args: Vec<String>,
            /// The URL to ask.
            #[serde(rename = "HTTP", skip_serializing_if = "String::is_empty")]
            pub http: String,
            /// Headers to send.
            #[serde(skip_serializing_if = "BTreeMap::is_empty")]
            pub header: BTreeMap<String, Vec<String>>,
            /// The HTTP method; GET if empty.
            #[serde(skip_serializing_if = "String::is_empty")]
            pub method: String,
            /// The body to send.
            #[serde(skip_serializing_if = "String::is_empty")]
            pub body: String,
            /// The address to connect to.
            #[serde(rename = "TCP", skip_serializing_if = "String::is_empty")]
            pub tcp: String,
            /// Whether that uses TLS.
            #[serde(rename = "TCPUseTLS", alias = "tcp_use_tls", skip_serializing_if = "is_false")]
            pub tcp_use_tls: bool,
            /// The address to send a datagram to.
            #[serde(rename = "UDP", skip_serializing_if = "String::is_empty")]
            pub udp: String,
            /// The gRPC endpoint, optionally followed by a slash and the service.
            #[serde(rename = "GRPC", skip_serializing_if = "String::is_empty")]
            pub grpc: String,
            /// Whether that uses TLS.
            #[serde(rename = "GRPCUseTLS", alias = "grpc_use_tls", skip_serializing_if = "is_false")]
            pub grpc_use_tls: bool,
            /// The address to ping by HTTP/2.
            #[serde(rename = "H2PING", skip_serializing_if = "String::is_empty")]
            pub h2ping: String,
            /// Whether that uses TLS; true by default.
            #[serde(rename = "H2PingUseTLS", alias = "h2ping_use_tls", skip_serializing_if = "Option::is_none")]
            pub h2ping_use_tls: Option<bool>,
            /// The name to expect in a certificate.
            #[serde(rename = "TLSServerName", alias = "tls_server_name", skip_serializing_if = "String::is_empty")]
            pub tls_server_name: String,
            /// Whether certificates are not verified.
            #[serde(rename = "TLSSkipVerify", alias = "tls_skip_verify", skip_serializing_if = "is_false")]
            pub tls_skip_verify: bool,
            /// The container to run the command in.
            #[serde(
                rename = "DockerContainerID",
                alias = "docker_container_id",
                skip_serializing_if = "String::is_empty"
            )]
            pub docker_container_id: String,
            /// The shell to run it with.
            #[serde(skip_serializing_if = "String::is_empty")]
            pub shell: String,
            /// The service of the operating system to query.
            #[serde(rename = "OSService", alias = "os_service", skip_serializing_if = "String::is_empty")]
            pub os_service: String,
            /// The node whose health it mirrors.
            #[serde(skip_serializing_if = "String::is_empty")]
            pub alias_node: String,
            /// The instance whose health it mirrors.
            #[serde(skip_serializing_if = "String::is_empty")]
            pub alias_service: String,
            /// How long it keeps its status without an update.
            #[serde(
                rename = "TTL",
                deserialize_with = "duration",
                serialize_with = "duration_text",
                skip_serializing_if = "is_zero"
            )]
            pub ttl: GoDuration,
            /// How often it runs.
            #[serde(deserialize_with = "duration", serialize_with = "duration_text", skip_serializing_if = "is_zero")]
            pub interval: GoDuration,
            /// How long a run may take.
            #[serde(deserialize_with = "duration", serialize_with = "duration_text", skip_serializing_if = "is_zero")]
            pub timeout: GoDuration,
            /// How long its service may be critical before it is deregistered.
            #[serde(
                alias = "deregister_critical_service_after",
                deserialize_with = "duration",
                serialize_with = "duration_text",
                skip_serializing_if = "is_zero"
            )]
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
/// A check within the definition of a service.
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
pub struct ServiceCheckDefinition {
    /// Unique on the agent; by default derived from the service's id.
    #[serde(rename = "CheckID", skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// Accepted and ignored, as in Consul.
    #[serde(rename = "ServiceID", alias = "service_id", skip_serializing)]
    pub service_id: String,
    /// Whether redirects are not followed.
    #[serde(skip_serializing_if = "is_false")]
    pub disable_redirects: bool,
    /// A port that exposes it through a proxy; accepted as in Consul.
    #[serde(rename = "ProxyHTTP", skip_serializing_if = "String::is_empty")]
    pub proxy_http: String,
    /// A port that exposes a gRPC check through a proxy; accepted as in Consul.
    #[serde(rename = "ProxyGRPC", skip_serializing_if = "String::is_empty")]
    pub proxy_grpc: String,
}
}

check_definition! {
/// A separate check, of the node or of an existing service.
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
pub struct AgentCheckDefinition {
    /// Unique on the agent; defaults to the name.
    #[serde(rename = "ID", skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// The service that it checks; empty for the node.
    #[serde(rename = "ServiceID", alias = "service_id", skip_serializing_if = "String::is_empty")]
    pub service_id: String,
    /// The token with which it is written to the catalog. In a request, the request's own token replaces it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub token: String,
    /// Whether redirects are not followed.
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
