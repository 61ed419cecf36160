//! What all listeners are made of: the filter that passes traffic on, and access logs.

use std::net::IpAddr;

use quorate_mesh::Tree as _;
use quorate_mesh::model::{AccessLogs, Balance, LogType, Protocol};
use serde_json::{Value, json};

use super::{Planner, Proxy, ads, extension, with};

pub(super) const HTTP_MANAGER: &str = "filters.network.http_connection_manager.v3.HttpConnectionManager";
pub(super) const CONNECTION_LIMIT: &str = "filters.network.connection_limit.v3.ConnectionLimit";
/// By default, Envoy would wait forever for a caller that never finishes the TLS handshake.
pub(super) const HANDSHAKE_TIMEOUT: &str = "10s";
const TRACING: &str = "envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager.Tracing";

/// The fields of an access log unless a format is set, as in Consul's documentation.
const LOG_FIELDS: [(&str, &str); 23] = [
    ("start_time", "%START_TIME%"),
    ("route_name", "%ROUTE_NAME%"),
    ("method", "%REQ(:METHOD)%"),
    ("path", "%REQ(X-ENVOY-ORIGINAL-PATH?:PATH)%"),
    ("protocol", "%PROTOCOL%"),
    ("response_code", "%RESPONSE_CODE%"),
    ("response_flags", "%RESPONSE_FLAGS%"),
    ("response_code_details", "%RESPONSE_CODE_DETAILS%"),
    ("connection_termination_details", "%CONNECTION_TERMINATION_DETAILS%"),
    ("bytes_received", "%BYTES_RECEIVED%"),
    ("bytes_sent", "%BYTES_SENT%"),
    ("duration", "%DURATION%"),
    ("upstream_service_time", "%RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)%"),
    ("x_forwarded_for", "%REQ(X-FORWARDED-FOR)%"),
    ("user_agent", "%REQ(USER-AGENT)%"),
    ("request_id", "%REQ(X-REQUEST-ID)%"),
    ("authority", "%REQ(:AUTHORITY)%"),
    ("upstream_host", "%UPSTREAM_HOST%"),
    ("upstream_cluster", "%UPSTREAM_CLUSTER%"),
    ("upstream_local_address", "%UPSTREAM_LOCAL_ADDRESS%"),
    ("downstream_local_address", "%DOWNSTREAM_LOCAL_ADDRESS%"),
    ("downstream_remote_address", "%DOWNSTREAM_REMOTE_ADDRESS%"),
    ("requested_server_name", "%REQUESTED_SERVER_NAME%"),
];

impl Proxy<'_> {
    pub(super) fn listener(
        &self,
        name: &str,
        address: Value,
        direction: &str,
        chains: Vec<Value>,
        balance: Option<Balance>,
    ) -> Value {
        let logs = &self.own.access_logs;
        // The filters log the rest.
        let unrouted = access_log(logs).filter(|_| !logs.disable_listener_logs).map(|mut log| {
            log[0].set("filter", json!({"response_flag_filter": {"flags": ["NR"]}}));
            log
        });
        let balance = balance.map(|Balance::Exact| json!({"exact_balance": {}}));
        let listener =
            json!({"name": name, "address": address, "traffic_direction": direction, "filter_chains": chains});
        with(listener, [("access_log", unrouted), ("connection_balance_config", balance)])
    }

    pub(super) fn tcp_proxy(&self, statistics: &str, cluster: &str) -> Value {
        let fields = json!({"stat_prefix": statistics, "cluster": cluster});
        let fields = with(fields, [("access_log", access_log(&self.own.access_logs))]);
        extension("envoy.filters.network.tcp_proxy", "filters.network.tcp_proxy.v3.TcpProxy", fields)
    }

    /// Adds to the fields of an HTTP filter that requests get a header with the caller's certificate.
    pub(super) fn naming_the_caller(&self, mut fields: Value) -> Value {
        if !self.mesh.http.as_ref().is_some_and(|http| http.sanitize_client_certificate) {
            fields["forward_client_cert_details"] = json!("APPEND_FORWARD");
            fields["set_current_client_cert_details"] =
                json!({"subject": true, "cert": true, "chain": true, "dns": true, "uri": true});
        }
        fields
    }

    /// `fields` says where the routes are.
    pub(super) fn http_manager(
        &self,
        planner: &mut Planner<'_>,
        statistics: &str,
        protocol: Protocol,
        fields: Value,
    ) -> Value {
        let mut filters = vec![router()];
        if protocol == Protocol::Grpc {
            let per_method = json!({"stats_for_all_methods": true});
            let of_grpc = [
                extension("envoy.filters.http.grpc_stats", "filters.http.grpc_stats.v3.FilterConfig", per_method),
                extension(
                    "envoy.filters.http.grpc_http1_bridge",
                    "filters.http.grpc_http1_bridge.v3.Config",
                    json!({}),
                ),
            ];
            filters.splice(..0, of_grpc);
        }
        // Traces that a caller has begun go on, but none begins here.
        let tracing = planner.custom_of(self, "envoy_listener_tracing_json", TRACING).ok().flatten();
        let more = [
            ("stat_prefix", Some(statistics.into())),
            ("http_filters", Some(filters.into())),
            ("tracing", tracing.or_else(|| Some(json!({"random_sampling": {}})))),
            ("access_log", access_log(&self.own.access_logs)),
            ("http2_protocol_options", protocol.is_http2().then(|| json!({}))),
            ("upgrade_configs", Some(json!([{"upgrade_type": "websocket"}]))),
            ("max_request_headers_kb", Some(self.config.max_request_headers_kb).filter(|kb| *kb > 0).map(Value::from)),
        ];
        extension("envoy.filters.network.http_connection_manager", HTTP_MANAGER, with(fields, more))
    }
}

/// The fields of an HTTP filter whose routes are a resource of their own, so that a new router changes no listener.
pub(super) fn routed_by(name: &str) -> Value {
    json!({"rds": {"route_config_name": name, "config_source": ads()}})
}

/// Reads the server name of a TLS handshake, so that filter chains can match it.
pub(super) fn tls_inspector() -> Value {
    extension("envoy.filters.listener.tls_inspector", "filters.listener.tls_inspector.v3.TlsInspector", json!({}))
}

/// The range that has only this address.
pub(super) fn address_range(address: IpAddr) -> Value {
    json!({"address_prefix": address.to_string(), "prefix_len": if address.is_ipv4() { 32 } else { 128 }})
}

pub(super) fn router() -> Value {
    extension("envoy.filters.http.router", "filters.http.router.v3.Router", json!({}))
}

/// A list of one, unless logs are off.
fn access_log(logs: &AccessLogs) -> Option<Value> {
    let format = match (&*logs.text_format, quorate_json::value(&logs.json_format)) {
        _ if !logs.enabled => return None,
        ("", Ok(fields)) if fields.is_object() => json!({"json_format": fields}),
        ("", _) => json!({"json_format": Value::from_iter(LOG_FIELDS)}),
        (text, _) => json!({"text_format_source": {"inline_string": format!("{}\n", text.trim_end_matches('\n'))}}),
    };
    let (message, path) = match logs.sink {
        Some(LogType::File) => ("access_loggers.file.v3.FileAccessLog", Some(logs.path.as_str().into())),
        Some(LogType::Stderr) => ("access_loggers.stream.v3.StderrAccessLog", None),
        Some(LogType::Stdout) | None => ("access_loggers.stream.v3.StdoutAccessLog", None),
    };
    Some(json!([extension(
        "Consul Listener Filter Log",
        message,
        with(json!({"log_format": format}), [("path", path)])
    )]))
}
