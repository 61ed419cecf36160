//! A service, check or watch as a file defines it: its values with their lines, and errors that point to them.
//!
//! Its shape was checked ([`blocks`](super::blocks)). It is interpreted by [`definitions`](super::definitions) and
//! [`watches`](super::watches).

mod culprit;

use std::path::PathBuf;
use std::slice;
use std::sync::Arc;

use quorate_agent::ServiceDefinition;
use quorate_api::definition;
use quorate_hcl::{Kind as Tree, Object};

use super::findings::Finding;

/// Where a service has its sidecar.
const SIDECAR: &str = "/connect/sidecar_service";

/// What is defined.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum DefinitionKind {
    Service,
    /// A standalone check: for the node, or for a service named by its id.
    Check,
    Watch,
}

impl DefinitionKind {
    /// What the values of a key define, if they are definitions.
    pub(super) fn of_key(key: &str) -> Option<Self> {
        match key {
            "service" | "services" => Some(Self::Service),
            "check" | "checks" => Some(Self::Check),
            "watches" => Some(Self::Watch),
            _ => None,
        }
    }

    /// What a message calls it.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// A service, check or watch as a file defines it.
#[derive(Clone, PartialEq, derive_more::Debug)]
#[debug("{} of {}:{line}: {}", kind.name(), file.display(), self.json())]
pub struct Definition {
    /// What it defines.
    pub kind: DefinitionKind,
    pub file: Arc<PathBuf>,
    /// Where it stands there: `service`, or `services[2]`.
    pub path: String,
    /// Its line there, counted from 1.
    pub line: usize,
    /// Its values by the keys of [`blocks`](super::blocks), each with the shape specified there, or `null`.
    pub values: Object,
}

impl Definition {
    /// Its values as the agent takes them.
    pub fn json(&self) -> serde_json::Value {
        let mut json = quorate_mesh::from_hcl(&Tree::Object(self.values.clone()));
        if self.kind == DefinitionKind::Service {
            complete_service(&mut json);
            json.pointer_mut(SIDECAR).into_iter().for_each(complete_service);
        }
        json
    }

    /// The text of a key, if it has one.
    pub fn text(&self, key: &str) -> Option<&str> {
        culprit::text(&self.values, key)
    }

    /// A finding at the line of one of its keys, or at its own line if it lacks that key.
    pub(super) fn finding(&self, key: &str, problem: impl std::fmt::Display) -> Finding {
        self.block().finding(key, problem)
    }

    /// Whether the definition has a key, which may be a dotted path into a nested block.
    pub(super) fn has(&self, key: &str) -> bool {
        culprit::line(&self.values, key).is_some()
    }

    /// Whether a key has a value that is not empty.
    pub(super) fn asks(&self, key: &str) -> bool {
        culprit::asks(&self.values, key)
    }
}

/// Applies the rules in which files differ from requests.
fn complete_service(service: &mut serde_json::Value) {
    let Some(service) = service.as_object_mut() else { return };
    // The one `check` comes after the `checks`, as in Consul. Checks without an id are numbered in this order.
    let check = service.get("check").filter(|check| check.as_object().is_some_and(|it| !it.is_empty())).cloned();
    if let (Some(check), Some(serde_json::Value::Array(checks))) = (check, service.get_mut("checks")) {
        checks.push(check);
        service.remove("check");
    }
    // Either weight may be left out.
    if let Some(serde_json::Value::Object(weights)) = service.get_mut("weights") {
        for key in ["passing", "warning"] {
            if weights.get(key).is_none_or(serde_json::Value::is_null) {
                weights.insert(key.to_owned(), 1.into());
            }
        }
    }
    // Only files can give the check of a service a token. As in Consul, the service's counts.
    for key in ["check", "checks"] {
        let checks = match service.get_mut(key) {
            Some(serde_json::Value::Array(checks)) => checks.as_mut_slice(),
            Some(check) => slice::from_mut(check),
            None => continue,
        };
        for check in checks.iter_mut().filter_map(serde_json::Value::as_object_mut) {
            check.remove("token");
        }
    }
}

/// A service in the agent's types, or the agent's error message.
pub(super) fn service_of(json: &serde_json::Value) -> Result<ServiceDefinition, String> {
    let request = request_of(json.clone())?;
    let service = request.clone().try_into().map_err(|error: quorate_agent::DefinitionError| error.to_string())?;
    quorate_mesh::parts::check_registration(&request).map(|()| service).map_err(|error| error.to_string())
}

/// A service as a request would have it.
fn request_of(mut json: serde_json::Value) -> Result<quorate_api::ServiceDefinition, String> {
    if let Some(sidecar) = json.pointer_mut(SIDECAR).filter(|sidecar| sidecar.is_object()) {
        *sidecar = serde_json::to_value(request_of(sidecar.take())?).map_err(|error| error.to_string())?;
    }
    // Requests may have underscores in all other keys of a proxy.
    if let Some(serde_json::Value::Object(keys)) = json.pointer_mut("/proxy/transparent_proxy") {
        *keys = std::mem::take(keys).into_iter().map(|(key, value)| (key.replace('_', ""), value)).collect();
    }
    definition::service_from_file(&json).map_err(|error| error.to_string())
}
