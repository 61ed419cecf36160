//! Merges `proxy-defaults` and `service-defaults` into the registration of a proxy. The more specific setting wins.
//!
//! The types say which fields are inherited. The values are copied as trees: the result is stored, so even one that can't
//! work must pass unchanged.

use std::collections::{BTreeMap, BTreeSet};

use quorate_acl::{Access, Resource};
use quorate_state::State;
use serde_json::{Value, json};

use crate::check::snake_case;
use crate::context::Context;
use crate::kinds::{GLOBAL, Kind};
use crate::lookup::read;
use crate::model::{
    Proxy, ProxyConfig, ProxyDefaults, ProxyMode, ServiceDefaults, Upstream, UpstreamConfig, Upstreams,
};
use crate::shape::Field;
use crate::tree::{self, DEFAULT, Tree, WILDCARD, is_zero, or};

/// The fields of an upstream's configuration that don't become keys of its `Config`.
const NO_SETTINGS: [&str; 3] = ["Name", "Peer", "MeshGateway"];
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
    inherit_settings(&mut merged, service, ProxyConfig::FIELDS);
    for field in Proxy::FIELDS.iter().filter(|it| ProxyDefaults::FIELDS.iter().any(|default| default.name == it.name)) {
        match field.name {
            name @ "EnvoyExtensions" => merged.fill(name, [global.items(name), service.items(name)].concat().into()),
            name => [service, global].iter().for_each(|entry| inherit(&mut merged, name, &entry[name])),
        }
    }
    add_central_upstreams(&mut merged, &ServiceDefaults::from_api(service).upstreams.unwrap_or_default());
    merge_upstreams(merged.items_mut("Upstreams"), &own, &defaults);
    if merged == own || !own.is_object() { proxy.to_owned() } else { merged.to_string() }
}

/// The defaults for Consul's agent, which merges them itself. `proxy` has only a mode, a gateway's mode and the names of
/// upstreams, so all else in the merged proxy is a default.
pub fn resolve_defaults(defaults: &str, proxy: &Value) -> Value {
    let merged = tree::stored(&merge_defaults(defaults, &proxy.to_string()));
    let service = &tree::stored(defaults)["Service"];
    let Upstreams { overrides, defaults: general } = ServiceDefaults::from_api(service).upstreams.unwrap_or_default();
    let has_gateway = |level: &UpstreamConfig| level.mesh_gateway.mode.is_some();
    let all_have_gateway =
        Proxy::from_api(proxy).mesh_gateway.mode.is_some() || general.as_ref().is_some_and(has_gateway);
    let overridden = BTreeSet::from_iter(overrides.iter().filter(|it| has_gateway(it)).map(|it| &it.name));
    let upstream = |it: &Value| {
        let Upstream { destination_name: name, destination_peer: peer, mut config, .. } = Upstream::from_api(it);
        // The mode in the entries themselves reaches the agent through the discovery chain.
        if all_have_gateway || overridden.contains(&name) {
            config.fill("mesh_gateway", it["MeshGateway"].clone());
        }
        (!is_zero(&config) && peer.is_empty()).then(|| json!({"Upstream": {"ID": name}, "Config": config}))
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
    for upstream in upstreams {
        let own = Upstream::from_api(upstream);
        if !own.is_service() {
            continue;
        }
        let specific =
            overrides.get(&(&*own.destination_name, &*own.destination_peer)).copied().unwrap_or(&Value::Null);
        let is_full = bytes > INHERITED_BYTES_MAX;
        for from in [specific, general] {
            let fields = UpstreamConfig::FIELDS.iter().filter(|it| !NO_SETTINGS.contains(&it.name));
            inherit_settings(upstream, from, fields.filter(|it| !is_full || it.name == "ConnectTimeoutMs"));
        }
        if is_full {
            continue;
        }
        if own.destination_peer.is_empty() {
            let protocols =
                [&defaults["Protocols"][own.destination_name.to_lowercase()], &global["Config"]["protocol"]];
            for protocol in protocols.into_iter().filter(|it| !is_zero(it)) {
                inherit(upstream, "Config", &json!({"protocol": protocol}));
            }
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
fn add_central_upstreams(proxy: &mut Value, central: &Upstreams) {
    let own = Proxy::from_api(proxy);
    let mut known = BTreeSet::from_iter(own.upstreams.iter().map(|it| (&*it.destination_name, &it.destination_peer)));
    let all = central.overrides.iter().chain(&central.defaults).map(|it| (or(&it.name, WILDCARD), &it.peer));
    let added = all.filter(|place| known.insert(*place)).map(|(name, peer)| Upstream {
        destination_namespace: DEFAULT.into(),
        destination_partition: DEFAULT.into(),
        destination_name: name.into(),
        destination_peer: peer.clone(),
        centrally_configured: true,
        ..Upstream::default()
    });
    let upstreams = Vec::from_iter(proxy.items("Upstreams").iter().cloned().chain(added.map(|it| it.to_api())));
    if own.mode == Some(ProxyMode::Transparent) && !upstreams.is_empty() {
        proxy.set("Upstreams", Value::Array(upstreams));
    }
}

/// Makes keys of a free-form `Config` out of those of these fields that are set.
fn inherit_settings<'a>(to: &mut Value, from: &Value, fields: impl IntoIterator<Item = &'a Field>) {
    let mut settings = Value::Null;
    for field in fields {
        settings.fill(&snake_case(field.name), from[field.name].clone());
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
