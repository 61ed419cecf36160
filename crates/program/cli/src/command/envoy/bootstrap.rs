//! Envoy's bootstrap configuration: where the rest comes from, and what Envoy says about itself.

use std::path::Path;

use quorate_mesh::Tree as _;
use serde_json::{Value, json};

use super::gateway::Gateway;
use super::xds::{Agent, key_pair, socket_address, trusted};
use super::{fragments, statistics, template};
use crate::flags::EnvoyFlags;

const AGENT: &str = "local_agent";
const ADMIN: &str = "self_admin";
const BACKEND: &str = "prometheus_backend";

/// `proxy` is the agent's answer about the proxy's registration.
pub(super) fn of(flags: &EnvoyFlags, gateway: Option<&Gateway>, proxy: &Value, agent: &Agent) -> Result<Value, String> {
    let usual = usual(flags, gateway, proxy, agent)?;
    let key = "envoy_bootstrap_json_tpl";
    let text = match proxy["Proxy"]["Config"].text(key) {
        "" => return Ok(usual),
        text => template::render(text, &template::fields(flags, proxy, agent, &usual)),
    };
    let text = text.map_err(|error| format!("{key}: {error}"))?;
    quorate_json::from_str(&text).map_err(|error| format!("{key} does not give JSON: {error}"))
}

/// The configuration of a proxy that has no template.
fn usual(flags: &EnvoyFlags, gateway: Option<&Gateway>, proxy: &Value, agent: &Agent) -> Result<Value, String> {
    let settings = &proxy["Proxy"]["Config"];
    let admin = socket_address(&flags.admin_bind).map_err(|error| format!("-admin-bind: {error}"))?;
    let own_name = gateway.map_or(proxy.text("ID"), |gateway| &gateway.service);
    let mut listeners = own_listeners(flags, gateway, settings)?;
    let mut clusters = vec![agent_cluster(agent)];
    clusters.extend((!listeners.is_empty()).then(|| cluster(ADMIN, &admin)));
    if let Some(port) = flags.prometheus.prometheus_backend_port {
        clusters.push(cluster(BACKEND, &socket_address(&format!("127.0.0.1:{port}"))?));
    }
    listeners.extend(fragments(settings, "envoy_extra_static_listeners_json")?);
    clusters.extend(fragments(settings, "envoy_extra_static_clusters_json")?);
    let ads = json!({"ads": {}, "resource_api_version": "V3"});
    let service = json!({
        "envoy_grpc": {"cluster_name": AGENT},
        "initial_metadata": [{"key": "x-consul-token", "value": agent.token}],
    });
    let mut config = json!({
        "admin": {"address": admin},
        "node": {
            "id": proxy["ID"], "cluster": proxy["Proxy"].text_or("DestinationServiceName", own_name),
            "metadata": {"namespace": "default", "partition": "default"},
        },
        // Intentions are regular expressions, which exceed the default.
        "layered_runtime": {"layers": [{"name": "base", "static_layer": {"re2.max_program_size.error_level": 1 << 20}}]},
        "static_resources": {"clusters": clusters, "listeners": listeners},
        "dynamic_resources": {
            "cds_config": ads, "lds_config": ads,
            "ads_config": {
                "api_type": "DELTA_GRPC", "transport_api_version": "V3", "grpc_services": [service],
                "set_node_on_first_message_only": true,
            },
        },
    });
    if let Some(path) = flags.admin_access_log_path.as_deref().filter(|path| *path != "/dev/null") {
        config["admin"]["access_log"] = json!([extension(
            "envoy.access_loggers.file",
            "access_loggers.file.v3.FileAccessLog",
            json!({"path": path})
        )]);
    }
    config.fill("tracing", fragments(settings, "envoy_tracing_json")?.pop().into());
    statistics::add(&mut config, flags, proxy)?;
    Ok(config)
}

fn extension(name: &str, message: &str, mut fields: Value) -> Value {
    fields.set("@type", format!("type.googleapis.com/envoy.extensions.{message}").into());
    json!({"name": name, "typed_config": fields})
}

fn cluster(name: &str, address: &Value) -> Value {
    json!({
        "name": name, "type": "STATIC", "connect_timeout": "5s",
        "load_assignment": {"cluster_name": name, "endpoints": [{"lb_endpoints": [{"endpoint": {"address": address}}]}]},
    })
}

fn agent_cluster(agent: &Agent) -> Value {
    const OPTIONS: &str = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
    let mut cluster = cluster(AGENT, &agent.address);
    // Without pings, a proxy whose connection is silently gone would never get another update.
    let http2 = json!({"connection_keepalive": {"interval": "30s", "timeout": "30s"}});
    cluster["typed_extension_protocol_options"] = json!({OPTIONS: {
        "@type": format!("type.googleapis.com/{OPTIONS}"), "explicit_http_config": {"http2_protocol_options": http2},
    }});
    let socket = |context: &Value| extension("tls", "transport_sockets.tls.v3.UpstreamTlsContext", context.clone());
    cluster.fill("transport_socket", agent.tls.as_ref().map(socket).into());
    cluster
}

/// The listeners that open a part of the admin API.
fn own_listeners(flags: &EnvoyFlags, gateway: Option<&Gateway>, settings: &Value) -> Result<Vec<Value>, String> {
    let prometheus = &flags.prometheus;
    let backend = if prometheus.prometheus_backend_port.is_some() { BACKEND } else { ADMIN };
    let ready = match flags.envoy_ready_bind_address.as_deref().zip(flags.envoy_ready_bind_port) {
        Some((host, port)) if host.contains(':') => format!("[{host}]:{port}"),
        Some((host, port)) => format!("{host}:{port}"),
        None => {
            gateway.and_then(Gateway::ready_address).unwrap_or_else(|| settings.text("envoy_ready_bind_addr").into())
        }
    };
    let route =
        |condition, cluster, path| json!({"match": condition, "route": {"cluster": cluster, "prefix_rewrite": path}});
    let scrape = json!({"path": prometheus.prometheus_scrape_path});
    let wanted = [
        (
            "envoy_prometheus_metrics",
            settings.text("envoy_prometheus_bind_addr"),
            route(scrape, backend, "/stats/prometheus"),
            prometheus_tls(flags)?,
        ),
        (
            "envoy_metrics",
            settings.text("envoy_stats_bind_addr"),
            route(json!({"prefix": "/stats"}), ADMIN, "/stats"),
            None,
        ),
        ("envoy_ready", &ready, route(json!({"path": "/ready"}), ADMIN, "/ready"), None),
    ];
    let wanted = wanted.into_iter().filter(|(_, address, ..)| !address.is_empty());
    wanted.map(|(name, address, route, tls)| listener(name, address, route, tls)).collect()
}

fn listener(name: &str, address: &str, route: Value, tls: Option<Value>) -> Result<Value, String> {
    let routes = json!([route, {"match": {"prefix": "/"}, "direct_response": {"status": 404}}]);
    let manager = json!({
        "stat_prefix": name, "codec_type": "HTTP1", "normalize_path": true,
        "route_config": {"name": "self_admin_route", "virtual_hosts": [{"name": ADMIN, "domains": ["*"], "routes": routes}]},
        "http_filters": [extension("envoy.filters.http.router", "filters.http.router.v3.Router", json!({}))],
    });
    let message = "filters.network.http_connection_manager.v3.HttpConnectionManager";
    let mut chain = json!({"filters": [extension("envoy.filters.network.http_connection_manager", message, manager)]});
    chain.fill("transport_socket", tls.into());
    let address = socket_address(address).map_err(|error| format!("the address of {name}: {error}"))?;
    Ok(json!({"name": format!("{name}_listener"), "address": address, "filter_chains": [chain]}))
}

fn prometheus_tls(flags: &EnvoyFlags) -> Result<Option<Value>, String> {
    let flags = &flags.prometheus;
    let [certificate, key, file, directory] =
        [&flags.prometheus_cert_file, &flags.prometheus_key_file, &flags.prometheus_ca_file, &flags.prometheus_ca_path]
            .map(|flag| flag.as_deref().map(Path::new));
    let common = match (certificate, key, trusted(file, directory)?) {
        (None, None, None) => return Ok(None),
        (Some(certificate), Some(key), Some(ca)) => {
            json!({"tls_certificates": [key_pair(certificate, key)?], "validation_context": ca})
        }
        _ => return Err("TLS for Prometheus needs -prometheus-cert-file, -prometheus-key-file and a CA".into()),
    };
    Ok(Some(extension("tls", "transport_sockets.tls.v3.DownstreamTlsContext", json!({"common_tls_context": common}))))
}
