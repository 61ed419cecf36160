//! The ways into a service: the public listener, and the paths that it exposes without TLS.

use std::net::Ipv6Addr;
use std::time::Duration;

use quorate_agent::ExposedCheck;
use quorate_mesh::model::{ExposedPath, PathProtocol, Protocol};
use quorate_mesh::{Tree as _, or};
use serde_json::{Value, json};

use super::guard::Guard;
use super::intentions::Unreadable;
use super::listeners::{CONNECTION_LIMIT, address_range};
use super::{Planner, Proxy, clusters, duration, extension, milliseconds, routes, tcp_address};
use crate::resources::Kind;

const PUBLIC: &str = "public_listener";
const LOCAL_APP: &str = "local_app";
const LOCAL_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn plan(planner: &mut Planner<'_>, proxy: &Proxy<'_>, checks: &[ExposedCheck]) {
    let guard = Guard::plan(planner, proxy, proxy.service, &proxy.own.envoy_extensions);
    match &guard.callers {
        Err(Unreadable::Refused(reason)) => planner.plan.refusal = Some(reason.clone()),
        Err(Unreadable::NotYet) => planner.is_guessing = true,
        Ok(_) => {}
    }
    if let Ok(custom) = planner.custom_of(proxy, "envoy_public_listener_json", Kind::Listener.message()) {
        let mut listener = custom.unwrap_or_else(|| public_listener(planner, proxy));
        listener.items_mut("filter_chains").iter_mut().for_each(|chain| guard.protect(chain));
        listener.get_mut("default_filter_chain").into_iter().for_each(|chain| guard.protect(chain));
        planner.add(Kind::Listener, listener);
    }
    if let Ok(custom) = planner.custom_of(proxy, "envoy_local_cluster_json", Kind::Cluster.message()) {
        planner.add(Kind::Cluster, custom.unwrap_or_else(|| local_app(proxy)));
    }
    for path in &proxy.own.expose.paths {
        expose(planner, proxy, path, Value::Null);
    }
    for check in checks {
        let path = ExposedPath {
            path: check.path.clone(),
            protocol: PathProtocol::parse(check.protocol),
            listener_port: check.listener_port,
            local_path_port: check.local_port,
            parsed_from_check: true,
        };
        let loopback =
            [json!({"address_prefix": "127.0.0.0", "prefix_len": 8}), address_range(Ipv6Addr::LOCALHOST.into())];
        let agent = Some(proxy.site.address).filter(|it| !it.is_loopback()).map(address_range);
        expose(
            planner,
            proxy,
            &path,
            json!({"source_prefix_ranges": Value::from_iter(loopback.into_iter().chain(agent))}),
        );
    }
}

fn bind_address<'a>(proxy: &'a Proxy<'_>) -> &'a str {
    let given = [&*proxy.config.bind_address, &proxy.registration.address];
    given.into_iter().find(|address| !address.is_empty()).unwrap_or("0.0.0.0")
}

fn public_listener(planner: &mut Planner<'_>, proxy: &Proxy<'_>) -> Value {
    let config = &proxy.config;
    let protocol = config.protocol.unwrap_or_default();
    let limit = connections_max(proxy).map(|limit| {
        let fields = json!({"stat_prefix": "inbound_connection_limit", "max_connections": limit});
        extension("envoy.filters.network.connection_limit", CONNECTION_LIMIT, fields)
    });
    let last = if protocol.is_http() {
        let action = routes::to_application(LOCAL_APP, config);
        let fields = json!({"route_config": routes::table(PUBLIC, routes::for_all(action))});
        proxy.http_manager(planner, PUBLIC, protocol, proxy.naming_the_caller(fields))
    } else {
        proxy.tcp_proxy(PUBLIC, LOCAL_APP)
    };
    let host = bind_address(proxy);
    let port = if config.bind_port == 0 { proxy.registration.port } else { config.bind_port.into() };
    let chain = json!({"filters": Value::from_iter(limit.into_iter().chain([last]))});
    let balance = config.balance_inbound_connections;
    proxy.listener(&format!("{PUBLIC}:{host}:{port}"), tcp_address(host, port), "INBOUND", vec![chain], balance)
}

fn connections_max(proxy: &Proxy<'_>) -> Option<u32> {
    Some(proxy.config.max_inbound_connections).filter(|limit| *limit > 0)
}

fn local_app(proxy: &Proxy<'_>) -> Value {
    let protocol = proxy.config.protocol.unwrap_or_default();
    let mut cluster = local_cluster(proxy, LOCAL_APP, proxy.own.local_service_port, protocol);
    if let Some(limit) = connections_max(proxy) {
        cluster["circuit_breakers"] = json!({"thresholds": [{"max_connections": limit}]});
    }
    cluster
}

fn local_cluster(proxy: &Proxy<'_>, name: &str, port: i64, protocol: Protocol) -> Value {
    let host = or(&proxy.own.local_service_address, "127.0.0.1");
    let (address, is_literal) = match &proxy.own.local_service_socket_path {
        path if !path.is_empty() && name == LOCAL_APP => (json!({"pipe": {"path": path}}), true),
        _ => (tcp_address(host, port), host.parse::<std::net::IpAddr>().is_ok()),
    };
    let timeout = proxy.config.local_connect_timeout_ms.map(milliseconds).filter(|timeout| !timeout.is_zero());
    let cluster = json!({
        "name": name,
        "type": if is_literal { "STATIC" } else { "STRICT_DNS" },
        "connect_timeout": duration(timeout.unwrap_or(LOCAL_CONNECT_TIMEOUT)),
        "load_assignment": {"cluster_name": name, "endpoints": [{"lb_endpoints": [{"endpoint": {"address": address}}]}]},
    });
    clusters::speaking(cluster, protocol)
}

/// The name of a cluster that speaks a protocol to a port of the application. It is added if there is none.
fn exposed_cluster(planner: &mut Planner<'_>, proxy: &Proxy<'_>, port: i64, protocol: Protocol) -> String {
    let speaks_it = !protocol.is_http2() || proxy.config.protocol.is_some_and(Protocol::is_http2);
    if port == proxy.own.local_service_port && speaks_it {
        return LOCAL_APP.to_owned();
    }
    let mut name = format!("exposed_cluster_{port}");
    let taken = planner.plan.drafts.get(&(Kind::Cluster, name.clone()));
    if taken.is_some_and(|draft| draft.json != local_cluster(proxy, &name, port, protocol)) {
        name = format!("{name}_{protocol}");
    }
    planner.add(Kind::Cluster, local_cluster(proxy, &name, port, protocol));
    name
}

/// Opens exactly one path, to all connections that match.
fn expose(planner: &mut Planner<'_>, proxy: &Proxy<'_>, exposed: &ExposedPath, matching: Value) {
    let path = &exposed.path;
    let port = i64::from(exposed.listener_port);
    let protocol = match exposed.protocol {
        Some(PathProtocol::Http2) => Protocol::Http2,
        Some(PathProtocol::Http) | None => Protocol::Http,
    };
    let cluster = exposed_cluster(planner, proxy, exposed.local_path_port.into(), protocol);
    let word = path.replace(|it: char| !it.is_ascii_alphanumeric(), "");
    let statistics = format!("exposed_path_filter_{word}_{port}");
    let routes = routes::table(&statistics, json!([{"match": {"path": path}, "route": {"cluster": cluster}}]));
    // Without an upgrade, no caller gets a tunnel to the application.
    let mut manager = proxy.http_manager(planner, &statistics, protocol, json!({"route_config": routes}));
    manager["typed_config"].unset("upgrade_configs");
    let host = bind_address(proxy);
    let name = format!("exposed_path_{word}:{host}:{port}");
    let mut chain = json!({"filters": [manager]});
    chain.fill("filter_chain_match", matching);
    planner.add(Kind::Listener, proxy.listener(&name, tcp_address(host, port), "INBOUND", vec![chain], None));
}
