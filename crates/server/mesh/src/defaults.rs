//! Merges `proxy-defaults` and `service-defaults` into the registration of a proxy. The more specific setting wins.
//!
//! This works on trees: a proxy's settings are free-form, and the result is stored, so values must pass unchanged.

use std::collections::{BTreeMap, BTreeSet};

use quorate_acl::{Access, Resource};
use quorate_state::State;
use serde_json::{Value, json};

use crate::context::Context;
use crate::kinds::{GLOBAL, Kind};
use crate::lookup::read;
use crate::model::{ServiceDefaults, UpstreamConfig, Upstreams};
use crate::tree::{self, DEFAULT, Tree, WILDCARD, is_zero};

/// The fields of `service-defaults` that become a proxy's settings.
const SERVICE_SETTINGS: [(&str, &str); 6] = [
    ("Protocol", "protocol"),
    ("BalanceInboundConnections", "balance_inbound_connections"),
    ("MaxInboundConnections", "max_inbound_connections"),
    ("LocalConnectTimeoutMs", "local_connect_timeout_ms"),
    ("LocalRequestTimeoutMs", "local_request_timeout_ms"),
    ("MaxRequestHeadersKB", "max_request_headers_kb"),
];
/// The fields of an upstream's configuration that become a proxy's settings for that upstream.
const UPSTREAM_SETTINGS: [(&str, &str); 7] = [
    ("EnvoyListenerJSON", "envoy_listener_json"),
    ("EnvoyClusterJSON", "envoy_cluster_json"),
    ("Protocol", "protocol"),
    ("ConnectTimeoutMs", "connect_timeout_ms"),
    ("Limits", "limits"),
    ("PassiveHealthCheck", "passive_health_check"),
    ("BalanceOutboundConnections", "balance_outbound_connections"),
];
/// How much the upstreams of one proxy may inherit together. Beyond that, they inherit only their timeout.
const INHERITED_BYTES_MAX: usize = 4 << 20;

/// The entries that apply to the proxies of a service, and the protocols of their upstreams, or else of all services.
pub(crate) fn collect(state: &State, context: &Context<'_>, service: &str, upstreams: Option<&[String]>) -> Value {
    let kind = Kind::ServiceDefaults.word();
    let own = read(state, Kind::ServiceDefaults, service);
    let overrides = ServiceDefaults::from_api(&own).upstreams.unwrap_or_default().overrides;
    let central = overrides.iter().map(|settings| settings.name.as_str());
    let entries: Vec<_> = match upstreams {
        Some(names) => {
            names.iter().map(String::as_str).chain(central).filter_map(|it| state.config_entry(kind, it)).collect()
        }
        None => state.config_entries_of(kind).collect(),
    };
    let mut protocols = Value::Null;
    for entry in entries {
        if (context.allows)(Resource::Service, Access::Read, &entry.name) {
            protocols.fill(&entry.name.to_lowercase(), protocol_in(&entry.body));
        }
    }
    let mut defaults = json!({});
    defaults.fill("Global", read(state, Kind::ProxyDefaults, GLOBAL));
    defaults.fill("Service", own);
    defaults.fill("Protocols", protocols);
    defaults
}

/// Only the kind and the name come before the protocol, so the rest needn't be parsed.
fn protocol_in(body: &str) -> Value {
    let rest = body.split_once(r#","Protocol":"#).unwrap_or_default().1;
    quorate_json::from_prefix(rest).unwrap_or_default()
}

/// A service's `Proxy` in the API's JSON, merged with the answer to
/// [`ConfigQuery::ServiceDefaults`](crate::ConfigQuery::ServiceDefaults).
pub fn merge_defaults(defaults: &str, proxy: &str) -> String {
    let defaults = tree::stored(defaults);
    let own = tree::stored(proxy);
    let service = &defaults["Service"];
    let global = &defaults["Global"];
    let mut merged = own.clone();
    inherit_settings(&mut merged, service, &SERVICE_SETTINGS);
    for entry in [service, global] {
        for name in ["Config", "Mode", "MutualTLSMode", "TransparentProxy", "MeshGateway", "Expose", "AccessLogs"] {
            inherit(&mut merged, name, &entry[name]);
        }
    }
    merged.fill("EnvoyExtensions", [global.items("EnvoyExtensions"), service.items("EnvoyExtensions")].concat().into());
    if merged.text("Mode") == "transparent" {
        add_central_upstreams(&mut merged, &service["UpstreamConfig"]);
    }
    merge_upstreams(merged.items_mut("Upstreams"), &own, &defaults);
    if merged == own || !own.is_object() { proxy.to_owned() } else { merged.to_string() }
}

/// The defaults for Consul's agent, which merges them itself. `proxy` has only a mode, a gateway's mode and the names of
/// upstreams, so all else in the merged proxy is a default.
pub fn resolve_defaults(defaults: &str, proxy: &Value) -> Value {
    let merged = tree::stored(&merge_defaults(defaults, &proxy.to_string()));
    let service = &tree::stored(defaults)["Service"];
    let central = &service["UpstreamConfig"];
    let has_gateway = |of: &Value| of["MeshGateway"].has("Mode");
    let overridden = central.items("Overrides").iter().filter(|it| has_gateway(it)).map(|it| it.text("Name"));
    let overridden: BTreeSet<_> = overridden.collect();
    let upstream = |it: &Value| {
        let name = it.text("DestinationName");
        let mut settings = it["Config"].clone();
        // The mode in the entries themselves reaches the agent through the discovery chain.
        if has_gateway(proxy) || has_gateway(&central["Defaults"]) || overridden.contains(name) {
            settings.fill("mesh_gateway", it["MeshGateway"].clone());
        }
        (!is_zero(&settings) && !it.has("DestinationPeer"))
            .then(|| json!({"Upstream": {"ID": name}, "Config": settings}))
    };
    let mut resolved = json!({"ProxyConfig": merged["Config"]});
    resolved.fill("UpstreamIDConfigs", merged.items("Upstreams").iter().filter_map(upstream).collect());
    for name in ["Mode", "TransparentProxy", "MeshGateway", "Expose"] {
        resolved.fill(name, merged[name].clone());
    }
    resolved.fill("Destination", service["Destination"].clone());
    resolved
}

fn merge_upstreams(upstreams: &mut [Value], proxy: &Value, defaults: &Value) {
    let service = &defaults["Service"];
    let global = &defaults["Global"];
    let general = &service["UpstreamConfig"]["Defaults"];
    let overrides = service["UpstreamConfig"].items("Overrides").iter();
    let overrides: BTreeMap<_, _> = overrides.map(|it| ((it.text("Name"), it.text("Peer")), it)).collect();
    let mut bytes = 0;
    for upstream in upstreams.iter_mut().filter(|it| it.text_or("DestinationType", "service") == "service") {
        let name = upstream.text("DestinationName").to_owned();
        let peer = upstream.text("DestinationPeer").to_owned();
        let specific = overrides.get(&(&*name, &*peer)).copied().unwrap_or(&Value::Null);
        if bytes > INHERITED_BYTES_MAX {
            for from in [specific, general] {
                inherit_settings(upstream, from, &[("ConnectTimeoutMs", "connect_timeout_ms")]);
            }
            continue;
        }
        inherit_settings(upstream, specific, &UPSTREAM_SETTINGS);
        inherit_settings(upstream, general, &UPSTREAM_SETTINGS);
        if peer.is_empty() {
            inherit_settings(upstream, &defaults["Protocols"], &[(&name.to_lowercase(), "protocol")]);
            inherit_settings(upstream, &global["Config"], &[("protocol", "protocol")]);
        }
        for from in [specific, proxy, general, service, global] {
            inherit(upstream, "MeshGateway", &from["MeshGateway"]);
        }
        bytes += upstream.to_string().len();
    }
}

/// What a service's `UpstreamConfig` says about one of its upstreams.
pub(crate) fn central_upstream(caller: &ServiceDefaults, name: &str) -> UpstreamConfig {
    let Some(Upstreams { overrides, defaults }) = &caller.upstreams else { return UpstreamConfig::default() };
    let specific = overrides.iter().rfind(|it| it.name == name && it.peer.is_empty());
    let mut merged = Value::Null;
    for level in specific.into_iter().chain(defaults) {
        inherit(&mut merged, "Config", &level.to_api());
    }
    UpstreamConfig::from_api(&merged["Config"])
}

/// A transparent proxy reaches services that it doesn't list, so it gets an upstream for each central setting.
fn add_central_upstreams(proxy: &mut Value, central: &Value) {
    let own = proxy.items("Upstreams");
    let mut known: BTreeSet<_> =
        own.iter().map(|it| (it.text("DestinationName"), it.text("DestinationPeer"))).collect();
    let mut upstreams = own.to_vec();
    for settings in central.items("Overrides").iter().chain(central.get("Defaults")) {
        let name = settings.text_or("Name", WILDCARD);
        if known.insert((name, settings.text("Peer"))) {
            let mut upstream = json!({
                "DestinationNamespace": DEFAULT, "DestinationPartition": DEFAULT, "DestinationName": name,
                "CentrallyConfigured": true,
            });
            upstream.fill("DestinationPeer", settings["Peer"].clone());
            upstreams.push(upstream);
        }
    }
    if !upstreams.is_empty() {
        proxy.set("Upstreams", Value::Array(upstreams));
    }
}

fn inherit_settings(to: &mut Value, from: &Value, names: &[(&str, &str)]) {
    let mut settings = Value::Null;
    for (field, setting) in names {
        settings.fill(setting, from[*field].clone());
    }
    inherit(to, "Config", &settings);
}

/// Fills what is not set, at any depth.
fn inherit(to: &mut Value, name: &str, default: &Value) {
    match to.get_mut(name) {
        Some(Value::Object(own)) => {
            for (key, value) in default.pairs() {
                own.entry(key.as_str()).or_insert_with(|| value.clone());
            }
            for (key, value) in default.pairs().filter(|(_, value)| value.is_object()) {
                inherit(&mut to[name], key, value);
            }
        }
        Some(own) if !is_zero(own) => {}
        _ => to.fill(name, default.clone()),
    }
}
