//! Checks `service-defaults` and `proxy-defaults`.

use std::collections::BTreeSet;

use serde_json::Value;

use super::parts::{self, PATHS, each, is_host_name, one_of};
use crate::context::{Checked, ensure, none_of};
use crate::tree::{self, Tree, WILDCARD};

/// Their arguments are not checked.
const EXTENSIONS: [&str; 7] =
    ["aws/lambda", "ext-authz", "ext-proc", "lua", "otel-access-logging", "property-override", "wasm"];

pub(super) fn service(tree: &Value) -> Checked {
    ensure!(tree.text("Name") != WILDCARD, "service-defaults name must be the name of a service, and not a wildcard");
    let mut errors = Vec::from_iter(one_of(tree, "BalanceInboundConnections", &["exact_balance"]).err());
    if tree.has("UpstreamConfig") && tree.has("Destination") {
        errors.push("UpstreamConfig and Destination are mutually exclusive for service defaults".into());
    } else if tree.has("Destination") {
        errors.extend(errors_of_destination(&tree["Destination"]));
    }
    for settings in tree["UpstreamConfig"].items("Overrides") {
        let name = settings.text("Name");
        let checked = match name {
            "" => Err("Name is required".into()),
            WILDCARD => Err("Wildcard name is not supported".into()),
            _ => upstream(settings),
        };
        errors.extend(checked.err().map(|error| format!("error in upstream override for {name}: {error}")));
    }
    let general = &tree["UpstreamConfig"]["Defaults"];
    let checked = if general.has("Name") { Err("Name must be empty".into()) } else { upstream(general) };
    errors.extend(checked.err().map(|error| format!("error in upstream defaults: {error}")));
    none_of(&errors)?;
    each(tree["RateLimits"]["InstanceLevel"].items("Routes"), "RateLimits.InstanceLevel.Routes[#] ", &|route| {
        ensure!(route.count(&PATHS) == 1, "must have exactly one of PathExact, PathPrefix and PathRegex");
        Ok(())
    })?;
    of_both(tree)
}

pub(super) fn proxy(tree: &Value) -> Checked {
    parts::is_global(tree)?;
    access_logs(&tree["AccessLogs"])?;
    parts::failover_policy(&tree["FailoverPolicy"])?;
    parts::locality(tree)?;
    of_both(tree)
}

fn of_both(tree: &Value) -> Checked {
    one_of(tree, "MutualTLSMode", &["strict", "permissive"])?;
    each(tree.items("EnvoyExtensions"), "invalid EnvoyExtensions[#]: ", &|extension| {
        let name = extension.text("Name");
        ensure!(
            name.strip_prefix("builtin/").is_some_and(|it| EXTENSIONS.contains(&it)),
            "name {name:?} is not a built-in extension"
        );
        Ok(())
    })
}

fn errors_of_destination(destination: &Value) -> Vec<String> {
    let mut errors = Vec::new();
    let mut seen = BTreeSet::new();
    if !destination.has("Addresses") {
        errors.push("Destination must contain at least one valid address".into());
    }
    for address in destination.texts("Addresses") {
        if !seen.insert(address) {
            errors.push(format!("Duplicate address '{address}' is not allowed"));
        } else if !is_host_name(address) || address.contains('*') {
            errors.push(format!(
                "Destination address '{address}' is invalid Could not validate address {address} as an IP or Hostname"
            ));
        }
    }
    if !(1..=65_535).contains(&destination.int("Port")) {
        errors.push(format!("Invalid Port number {}", destination.int("Port")));
    }
    errors
}

fn upstream(settings: &Value) -> Checked {
    let checks = [
        passive_check(&settings["PassiveHealthCheck"]),
        limits(&settings["Limits"]),
        one_of(settings, "BalanceOutboundConnections", &["exact_balance"]),
    ];
    none_of(&checks.into_iter().filter_map(Result::err).collect::<Vec<_>>())
}

fn passive_check(check: &Value) -> Checked {
    for (name, words) in [("Interval", "interval"), ("BaseEjectionTime", "base_ejection_time")] {
        ensure!(check.int(name) >= 0, "passive health check {words} cannot be negative");
    }
    for name in ["EnforcingConsecutive5xx", "EnforcingConsecutiveGatewayFailure", "MaxEjectionPercent"] {
        ensure!(check.int(name) <= 100, "passive health check {name} must be a percentage between 0 and 100");
    }
    Ok(())
}

pub(super) fn limits(limits: &Value) -> Checked {
    for (name, words) in [
        ("MaxConnections", "connections"),
        ("MaxPendingRequests", "pending requests"),
        ("MaxConcurrentRequests", "concurrent requests"),
    ] {
        ensure!(limits.int(name) >= 0, "max {words} cannot be negative");
    }
    passive_check(&limits["PassiveHealthCheck"])
}

fn access_logs(logs: &Value) -> Checked {
    match logs.text("Type") {
        "file" => ensure!(logs.has("Path"), "path must be specified when using file type access logs"),
        "" | "stdout" | "stderr" => ensure!(!logs.has("Path"), "path is only valid for file type access logs"),
        other => return Err(format!("invalid access log type: {other}")),
    }
    ensure!(logs.count(&["JSONFormat", "TextFormat"]) <= 1, "cannot specify both access log JSONFormat and TextFormat");
    let format = tree::parse(logs.text_or("JSONFormat", "{}").as_bytes());
    format.map(drop).map_err(|error| format!("invalid access log json for JSON format: {error}"))
}
