//! What all listeners are made of: the filter that passes traffic on, and access logs.

use quorate_mesh::Tree as _;
use serde_json::{Value, json};

use super::{Planner, Sidecar, extension, with};

pub(super) const HTTP_MANAGER: &str = "filters.network.http_connection_manager.v3.HttpConnectionManager";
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

impl Sidecar<'_> {
    /// A listener with one filter chain. `balance` is a setting such as `balance_inbound_connections`.
    pub(super) fn listener(&self, name: &str, address: Value, direction: &str, chain: Value, balance: &str) -> Value {
        let logs = &self.proxy["AccessLogs"];
        // The filters log the rest.
        let unrouted = access_log(logs).filter(|_| !logs.has("DisableListenerLogs")).map(|mut log| {
            log[0].set("filter", json!({"response_flag_filter": {"flags": ["NR"]}}));
            log
        });
        let balance = (balance == "exact_balance").then(|| json!({"exact_balance": {}}));
        let listener =
            json!({"name": name, "address": address, "traffic_direction": direction, "filter_chains": [chain]});
        with(listener, [("access_log", unrouted), ("connection_balance_config", balance)])
    }

    pub(super) fn tcp_proxy(&self, statistics: &str, cluster: &str) -> Value {
        let fields = json!({"stat_prefix": statistics, "cluster": cluster});
        let fields = with(fields, [("access_log", access_log(&self.proxy["AccessLogs"]))]);
        extension("envoy.filters.network.tcp_proxy", "filters.network.tcp_proxy.v3.TcpProxy", fields)
    }

    /// `fields` says where the routes are.
    pub(super) fn http_manager(
        &self,
        planner: &mut Planner<'_>,
        statistics: &str,
        protocol: &str,
        fields: Value,
    ) -> Value {
        let mut filters = vec![router()];
        if protocol == "grpc" {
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
        let tracing = planner.custom(self.settings, "envoy_listener_tracing_json", TRACING).ok().flatten();
        let more = [
            ("stat_prefix", Some(statistics.into())),
            ("http_filters", Some(filters.into())),
            ("tracing", tracing.or_else(|| Some(json!({"random_sampling": {}})))),
            ("access_log", access_log(&self.proxy["AccessLogs"])),
            ("http2_protocol_options", (protocol != "http").then(|| json!({}))),
            ("upgrade_configs", Some(json!([{"upgrade_type": "websocket"}]))),
            ("max_request_headers_kb", self.settings.positive("max_request_headers_kb").map(Value::from)),
        ];
        extension("envoy.filters.network.http_connection_manager", HTTP_MANAGER, with(fields, more))
    }
}

pub(super) fn router() -> Value {
    extension("envoy.filters.http.router", "filters.http.router.v3.Router", json!({}))
}

/// A list of one, unless logs are off.
fn access_log(logs: &Value) -> Option<Value> {
    let format = match (logs.text("TextFormat"), quorate_json::value(logs.text("JSONFormat"))) {
        _ if !logs.has("Enabled") => return None,
        ("", Ok(fields)) if fields.is_object() => json!({"json_format": fields}),
        ("", _) => json!({"json_format": Value::from_iter(LOG_FIELDS)}),
        (text, _) => json!({"text_format_source": {"inline_string": format!("{}\n", text.trim_end_matches('\n'))}}),
    };
    let (message, path) = match logs.text("Type") {
        "file" => ("access_loggers.file.v3.FileAccessLog", Some(logs["Path"].clone())),
        "stderr" => ("access_loggers.stream.v3.StderrAccessLog", None),
        _ => ("access_loggers.stream.v3.StdoutAccessLog", None),
    };
    Some(json!([extension(
        "Consul Listener Filter Log",
        message,
        with(json!({"log_format": format}), [("path", path)])
    )]))
}
