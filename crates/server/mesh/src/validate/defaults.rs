//! Checks `service-defaults` and `proxy-defaults`.

use std::collections::BTreeSet;

use super::parts::{is_global, is_host_name};
use crate::context::{Checked, ensure, none_of};
use crate::model::{AccessLogs, ExternalDestination, LogType, ProxyDefaults, ServiceDefaults, Upstreams};
use crate::tree::{self, WILDCARD, or};

pub(super) fn service(entry: &ServiceDefaults) -> Checked {
    ensure!(entry.name != WILDCARD, "service-defaults name must be the name of a service, and not a wildcard");
    none_of(&match (&entry.upstreams, &entry.destination) {
        (Some(_), Some(_)) => vec!["UpstreamConfig and Destination are mutually exclusive for service defaults".into()],
        (Some(upstreams), None) => errors_of_upstreams(upstreams),
        (None, Some(destination)) => errors_of_destination(destination),
        (None, None) => Vec::new(),
    })
}

pub(super) fn proxy(entry: &ProxyDefaults) -> Checked {
    is_global(&entry.name)?;
    access_logs(&entry.access_logs)
}

fn errors_of_upstreams(upstreams: &Upstreams) -> Vec<String> {
    let mut errors = Vec::new();
    let mut seen = BTreeSet::new();
    for settings in &upstreams.overrides {
        let error = match settings.name.as_str() {
            "" => "Name is required",
            WILDCARD => "Wildcard name is not supported",
            name if !seen.insert((name, &settings.peer)) => "it is overridden more than once",
            _ => continue,
        };
        errors.push(format!("error in upstream override for {}: {error}", settings.name));
    }
    if upstreams.defaults.as_ref().is_some_and(|settings| !settings.name.is_empty()) {
        errors.push("error in upstream defaults: Name must be empty".into());
    }
    errors
}

fn errors_of_destination(destination: &ExternalDestination) -> Vec<String> {
    let mut errors = Vec::new();
    let mut seen = BTreeSet::new();
    if destination.addresses.is_empty() {
        errors.push("Destination must contain at least one valid address".into());
    }
    for address in &destination.addresses {
        if !seen.insert(address) {
            errors.push(format!("Duplicate address '{address}' is not allowed"));
        } else if !is_host_name(address) || address.contains('*') {
            errors.push(format!(
                "Destination address '{address}' is invalid Could not validate address {address} as an IP or Hostname"
            ));
        }
    }
    if destination.port == 0 {
        errors.push("Invalid Port number 0".into());
    }
    errors
}

fn access_logs(logs: &AccessLogs) -> Checked {
    match logs.sink {
        Some(LogType::File) => {
            ensure!(!logs.path.is_empty(), "path must be specified when using file type access logs")
        }
        _ => ensure!(logs.path.is_empty(), "path is only valid for file type access logs"),
    }
    ensure!(
        logs.json_format.is_empty() || logs.text_format.is_empty(),
        "cannot specify both access log JSONFormat and TextFormat"
    );
    let format = tree::parse(or(&logs.json_format, "{}").as_bytes());
    let format = format.map_err(|error| format!("invalid access log json for JSON format: {error}"))?;
    ensure!(format.is_object(), "invalid access log json for JSON format: it must be an object");
    Ok(())
}
