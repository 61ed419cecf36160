//! Where Envoy sends its statistics, and the tags that Consul's dashboards expect on them.

use quorate_config::input;
use quorate_mesh::Tree as _;
use serde_json::{Value, json};

use super::xds::socket_address;
use super::{fragments, source_service};
use crate::flags::EnvoyFlags;

/// The parts of a cluster's name, each with what ends it. Those with a question mark may be missing.
const CLUSTER: [(&str, &str); 8] = [
    ("custom_hash", "~?"),
    ("service_subset", ".?"),
    ("service", "."),
    ("namespace", "."),
    ("partition", ".?"),
    ("datacenter", "."),
    ("routing_type", "."),
    ("trust_domain", "."),
];
/// The parts of the prefix of an upstream listener's statistics, each with what ends it.
const UPSTREAM: [(&str, &str); 4] = [("service", "."), ("namespace", ".?"), ("partition", ".?"), ("datacenter", ".")];

/// `proxy` is the agent's answer about the proxy's registration.
pub(super) fn add(config: &mut Value, flags: &EnvoyFlags, proxy: &Value) -> Result<(), String> {
    let settings = &proxy["Proxy"]["Config"];
    let mut sinks = fragments(settings, "envoy_extra_stats_sinks_json")?;
    sinks.extend(sink(settings, "envoy_statsd_url", "statsd", "StatsdSink")?);
    sinks.extend(sink(settings, "envoy_dogstatsd_url", "dog_statsd", "DogStatsdSink")?);
    config.fill("stats_sinks", sinks.into());
    config.fill("stats_flush_interval", settings["envoy_stats_flush_interval"].clone());
    let cluster = config["node"].text("cluster").to_owned();
    let usual = || json!({"stats_tags": tags(flags, &cluster, proxy), "use_all_default_tags": true});
    config.set("stats_config", fragments(settings, "envoy_stats_config_json")?.pop().unwrap_or_else(usual));
    Ok(())
}

fn sink(settings: &Value, key: &str, name: &str, message: &str) -> Result<Option<Value>, String> {
    // The setting may come from a config entry, so it can't read just any variable.
    let host_ip = input::variable("HOST_IP").unwrap_or_default();
    let url = match settings.text(key) {
        "" => return Ok(None),
        text if let Some(variable) = text.strip_prefix('$').filter(|it| !it.contains(':')) => {
            input::variable(variable.trim_matches(['{', '}'])).unwrap_or_default()
        }
        text => text.replace("${HOST_IP}", &host_ip).replace("$HOST_IP", &host_ip),
    };
    let address = match url.split_once("://") {
        Some(("udp", place)) => socket_address(place).map_err(|error| format!("{key}: {error}"))?,
        Some(("unix", path)) => json!({"pipe": {"path": path}}),
        _ => return Err(format!("{key} must begin with udp:// or unix://")),
    };
    let config = json!({"@type": format!("type.googleapis.com/envoy.config.metrics.v3.{message}"), "address": address});
    Ok(Some(json!({"name": format!("envoy.stat_sinks.{name}"), "typed_config": config})))
}

/// Of several with one name, the user's counts.
fn tags(flags: &EnvoyFlags, cluster: &str, proxy: &Value) -> Vec<Value> {
    let own = proxy["Proxy"]["Config"]
        .texts("envoy_stats_tags")
        .into_iter()
        .map(|tag| tag.split_once('=').unwrap_or((tag, "1")));
    let fixed = own.chain([
        ("local_cluster", cluster),
        ("consul.source.service", source_service(proxy)),
        ("consul.source.namespace", "default"),
        ("consul.source.partition", "default"),
        ("consul.source.datacenter", proxy.text("Datacenter")),
    ]);
    let mut tags =
        Vec::from_iter(fixed.map(|(name, value)| json!({"tag_name": name.to_lowercase(), "fixed_value": value})));
    let mut extract = |name: String, regex: String| tags.push(json!({"tag_name": name, "regex": regex}));
    for prefix in
        ["consul.destination", "consul"].iter().take(if flags.omit_deprecated_tags == Some(true) { 1 } else { 2 })
    {
        let spans = CLUSTER.iter().enumerate().map(|(at, (name, _))| (*name, at, at));
        for (name, first, last) in spans.chain([("target", 0, 5), ("full_target", 0, 7)]) {
            let parts = capturing(&CLUSTER, first, last, matches!(name, "partition" | "datacenter"));
            if (*prefix, name) != ("consul", "partition") {
                extract(format!("{prefix}.{name}"), format!(r"^cluster\.({parts}consul\.)"));
            }
        }
    }
    for (at, (name, _)) in UPSTREAM.iter().enumerate() {
        extract(
            format!("consul.upstream.{name}"),
            format!(r"^(?:tcp|http)\.upstream\.({})", capturing(&UPSTREAM, at, at, false)),
        );
    }
    let mut seen = std::collections::BTreeSet::new();
    tags.retain(|tag| seen.insert(tag.text("tag_name").to_owned()));
    tags
}

/// A regular expression for all parts, with a group from one to another. Some tags exist only for services' clusters.
fn capturing(parts: &[(&str, &str)], first: usize, last: usize, is_internal: bool) -> String {
    let mut regex = String::new();
    for (at, (name, end)) in parts.iter().enumerate() {
        let text = if is_internal && *name == "routing_type" { "internal[^.]*" } else { "[^.]+" };
        let text = if first == last && at == first { format!("({text})") } else { text.to_owned() };
        let open = if first != last && at == first { "(" } else { "" };
        let close = if first != last && at == last { ")" } else { "" };
        let separator = if end.starts_with('~') { "~" } else { r"\." };
        regex += &match end.ends_with('?') {
            true => format!("{open}(?:{text}{separator})?"),
            false => format!("{open}{text}{close}{separator}"),
        };
    }
    regex
}
