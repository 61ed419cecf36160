//! The ways into a service: the public listener, and the paths that it exposes without TLS.

use std::time::Duration;

use quorate_mesh::{Tree as _, is_http};
use serde_json::{Value, json};

use super::intentions::{self, Layer};
use super::listeners::HTTP_MANAGER;
use super::{Planner, Sidecar, clusters, duration, extension, routes, tcp_address, with};
use crate::resources::{Kind, Version};

const PUBLIC: &str = "public_listener";
const LOCAL_APP: &str = "local_app";
const LOCAL_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn plan(planner: &mut Planner<'_>, sidecar: &Sidecar<'_>) {
    let callers = intentions::plan(planner, sidecar);
    if let Ok(custom) = planner.custom(sidecar.settings, "envoy_public_listener_json", Kind::Listener.message()) {
        let mut listener = custom.unwrap_or_else(|| public_listener(planner, sidecar));
        listener.items_mut("filter_chains").iter_mut().for_each(|chain| guard(chain, sidecar, callers));
        listener.get_mut("default_filter_chain").into_iter().for_each(|chain| guard(chain, sidecar, callers));
        planner.add(Kind::Listener, listener);
    }
    if let Ok(custom) = planner.custom(sidecar.settings, "envoy_local_cluster_json", Kind::Cluster.message()) {
        planner.add(Kind::Cluster, custom.unwrap_or_else(|| local_app(sidecar)));
    }
    for path in sidecar.proxy["Expose"].items("Paths") {
        expose(planner, sidecar, path);
    }
}

/// Puts mutual TLS and the intentions in front of a filter chain, whoever has written it.
fn guard(chain: &mut Value, sidecar: &Sidecar<'_>, callers: Version) {
    chain.set("transport_socket", sidecar.tls.server());
    // By default, Envoy would wait forever for a caller that never finishes the handshake.
    chain.fill("transport_socket_connect_timeout", "10s".into());
    // Any other filter might pass a connection on before its requests are looked at.
    let mut filters = chain.items_mut("filters").iter_mut().filter(|it| !is_a(it, CONNECTION_LIMIT));
    if let Some(first) = filters.next().filter(|it| is_a(it, HTTP_MANAGER)) {
        let manager = &mut first["typed_config"];
        normalize(manager, &sidecar.mesh["HTTP"]["Incoming"]["RequestNormalization"]);
        prepend(manager, "http_filters", Layer::Requests.reference());
        // An upgrade with filters of its own would skip the others.
        for upgrade in manager.items_mut("upgrade_configs").iter_mut().filter(|it| it.has("filters")) {
            prepend(upgrade, "filters", Layer::Requests.reference());
        }
    } else {
        prepend(chain, "filters", Layer::Connections.reference());
        // Connections are checked only when they open. When this changes, Envoy drains the open ones.
        chain["metadata"]["filter_metadata"]["quorate"] = json!({"callers": callers.to_string()});
    }
}

const CONNECTION_LIMIT: &str = "filters.network.connection_limit.v3.ConnectionLimit";

fn is_a(filter: &Value, message: &str) -> bool {
    let name = filter["typed_config"].text("@type").rsplit('/').next().unwrap_or_default();
    name.strip_prefix("envoy.extensions.") == Some(message)
}

fn prepend(message: &mut Value, list: &str, first: Value) {
    let items = Value::from_iter([first].iter().chain(message.items(list)).cloned());
    message.set(list, items);
}

fn normalize(manager: &mut Value, rules: &Value) {
    manager.set("normalize_path", (!rules.has("InsecureDisablePathNormalization")).into());
    manager.fill("merge_slashes", rules["MergeSlashes"].clone());
    manager.fill("path_with_escaped_slashes_action", rules["PathWithEscapedSlashesAction"].clone());
    if rules.has("HeadersWithUnderscoresAction") {
        manager["common_http_protocol_options"]["headers_with_underscores_action"] =
            rules["HeadersWithUnderscoresAction"].clone();
    }
}

fn bind_address<'a>(sidecar: &Sidecar<'a>) -> &'a str {
    let given = [sidecar.settings.text("bind_address"), &sidecar.registration.address];
    given.into_iter().find(|address| !address.is_empty()).unwrap_or("0.0.0.0")
}

fn public_listener(planner: &mut Planner<'_>, sidecar: &Sidecar<'_>) -> Value {
    let settings = sidecar.settings;
    let protocol = settings.protocol();
    let limit = settings.positive("max_inbound_connections").map(|limit| {
        let fields = json!({"stat_prefix": "inbound_connection_limit", "max_connections": limit});
        extension("envoy.filters.network.connection_limit", CONNECTION_LIMIT, fields)
    });
    let last = if is_http(&protocol) {
        let timeouts = [("timeout", "local_request_timeout_ms"), ("idle_timeout", "local_idle_timeout_ms")];
        let action = with(
            json!({"cluster": LOCAL_APP}),
            timeouts.map(|(it, key)| (it, settings.milliseconds(key).map(duration))),
        );
        let mut fields =
            json!({"route_config": routes::table(PUBLIC, json!([{"match": {"prefix": "/"}, "route": action}]))});
        if !sidecar.mesh["HTTP"].has("SanitizeXForwardedClientCert") {
            fields["forward_client_cert_details"] = json!("APPEND_FORWARD");
            fields["set_current_client_cert_details"] =
                json!({"subject": true, "cert": true, "chain": true, "dns": true, "uri": true});
        }
        sidecar.http_manager(planner, PUBLIC, &protocol, fields)
    } else {
        sidecar.tcp_proxy(PUBLIC, LOCAL_APP)
    };
    let host = bind_address(sidecar);
    let port = settings.positive("bind_port").map_or(sidecar.registration.port, i64::from);
    let chain = json!({"filters": Value::from_iter(limit.into_iter().chain([last]))});
    let balance = settings.text("balance_inbound_connections");
    sidecar.listener(&format!("{PUBLIC}:{host}:{port}"), tcp_address(host, port), "INBOUND", chain, balance)
}

fn local_app(sidecar: &Sidecar<'_>) -> Value {
    let mut cluster =
        local_cluster(sidecar, LOCAL_APP, sidecar.proxy.int("LocalServicePort"), &sidecar.settings.protocol());
    if let Some(limit) = sidecar.settings.positive("max_inbound_connections") {
        cluster["circuit_breakers"] = json!({"thresholds": [{"max_connections": limit}]});
    }
    cluster
}

fn local_cluster(sidecar: &Sidecar<'_>, name: &str, port: i64, protocol: &str) -> Value {
    let host = sidecar.proxy.text_or("LocalServiceAddress", "127.0.0.1");
    let (address, is_literal) = match sidecar.proxy.text("LocalServiceSocketPath") {
        path if !path.is_empty() && name == LOCAL_APP => (json!({"pipe": {"path": path}}), true),
        _ => (tcp_address(host, port), host.parse::<std::net::IpAddr>().is_ok()),
    };
    let timeout = sidecar.settings.milliseconds("local_connect_timeout_ms").filter(|timeout| !timeout.is_zero());
    let cluster = json!({
        "name": name,
        "type": if is_literal { "STATIC" } else { "STRICT_DNS" },
        "connect_timeout": duration(timeout.unwrap_or(LOCAL_CONNECT_TIMEOUT)),
        "load_assignment": {"cluster_name": name, "endpoints": [{"lb_endpoints": [{"endpoint": {"address": address}}]}]},
    });
    clusters::speaking(cluster, protocol)
}

/// Opens exactly one path to everybody.
fn expose(planner: &mut Planner<'_>, sidecar: &Sidecar<'_>, exposed: &Value) {
    let path = exposed.text("Path");
    let port = exposed.int("ListenerPort");
    let protocol = exposed.text_or("Protocol", "http");
    let cluster = match exposed.int("LocalPathPort") {
        local if local == sidecar.proxy.int("LocalServicePort") => LOCAL_APP.to_owned(),
        local => {
            let name = format!("exposed_cluster_{local}");
            planner.add(Kind::Cluster, local_cluster(sidecar, &name, local, protocol));
            name
        }
    };
    let word = path.replace(|it: char| !it.is_ascii_alphanumeric(), "");
    let statistics = format!("exposed_path_filter_{word}_{port}");
    let routes = routes::table(&statistics, json!([{"match": {"path": path}, "route": {"cluster": cluster}}]));
    // Without an upgrade, no caller gets a tunnel to the application.
    let mut manager = sidecar.http_manager(planner, &statistics, protocol, json!({"route_config": routes}));
    manager["typed_config"].unset("upgrade_configs");
    let host = bind_address(sidecar);
    let name = format!("exposed_path_{word}:{host}:{port}");
    planner.add(
        Kind::Listener,
        sidecar.listener(&name, tcp_address(host, port), "INBOUND", json!({"filters": [manager]}), ""),
    );
}
