//! Writes one file of a Consul agent, with as few fields as possible, so that old releases can read it.

use std::collections::BTreeMap;

use quorate_api as api;
use quorate_state::CheckStatus;
use serde_json::{Value, json};

use super::json::{prune, take};
use super::ttl_of;
use crate::convert::show_as_of_service;
use crate::definition::{CheckDefinition, ServiceDefinition};
use crate::machine::{StoreKey, maintenance_check};
use crate::store::Record;

/// The name and tags of each service in configuration files, by id. Consul has them in the file of a check, and its ACLs
/// go by that name.
pub type Defined = BTreeMap<String, (String, Vec<String>)>;

type Records = BTreeMap<StoreKey, Record>;

/// Consul's word for what was registered through the API. Scripts from there need `enable_script_checks`.
const SOURCE: &str = "remote";

/// Fields that Consul 1.8 lacks. A release that doesn't know one skips the whole check.
const NEWER_FIELDS: [&str; 8] = [
    "DisableRedirects",
    "FailuresBeforeWarning",
    "H2PING",
    "H2PingUseTLS",
    "OSService",
    "TCPUseTLS",
    "TLSServerName",
    "UDP",
];

/// The file for one of `all` records of a node. There is none for the state of a proxy, nor for an invalid definition,
/// which our agent doesn't restore either.
pub fn encode(record: &Record, defined: &Defined, all: &BTreeMap<StoreKey, Record>) -> Option<Vec<u8>> {
    let mut file = match record {
        Record::Service(body) => service(body, all)?,
        Record::Check { definition: body, is_of_service } => {
            let mut definition = CheckDefinition::of_stored((**body).clone()).ok()?;
            if *is_of_service {
                show_as_of_service(&mut definition);
            }
            let shown = shown(&definition, defined, all);
            json!({"Check": shown, "ChkType": check_type(body, &definition.id), "Token": body.token, "Source": SOURCE})
        }
        Record::Maintenance { service_id, notes, token } => {
            let definition = maintenance_check(service_id, notes);
            json!({"Check": shown(&definition, defined, all), "Token": token.exposed, "Source": SOURCE})
        }
        Record::State { id, status, output, expires_ms } => report(id, *status, output, *expires_ms),
        // The status that it was registered with. Consul forgets that, but not a report.
        Record::Status { id, status, output, until_ms } if *status != CheckStatus::Critical && has_ttl(id, all) => {
            report(id, *status, output, *until_ms)
        }
        Record::Status { .. } | Record::Proxy { .. } => return None,
    };
    prune(&mut file);
    Some(file.to_string().into_bytes())
}

fn report(id: &str, status: CheckStatus, output: &str, expires_ms: u64) -> Value {
    json!({"CheckID": id, "Output": output, "Status": status.as_str(), "Expires": expires_ms / 1_000})
}

fn has_ttl(id: &str, all: &Records) -> bool {
    all.get(&StoreKey::Check(id.into())).and_then(ttl_of).is_some()
}

fn service(body: &api::ServiceDefinition, all: &Records) -> Option<Value> {
    // Consul applies these defaults before it writes the file, not when it reads it.
    let complete = ServiceDefinition::of_stored(body.clone()).ok()?.service;
    let mut stored = json!(body);
    stored["ID"] = json!(complete.id);
    stored["Service"] = take(&mut stored, "Name");
    stored["Weights"] = json!(body.weights.unwrap_or_default());
    stored["Proxy"] = quorate_json::value(complete.proxy.json()).unwrap_or_default();
    let token = take(&mut stored, "Token");
    let proxy = all.get(&StoreKey::Proxy(complete.id.into()));
    let is_sidecar = matches!(proxy, Some(Record::Proxy { state, .. }) if state.sidecar_port.is_some());
    Some(json!({"Service": stored, "Token": token, "Source": SOURCE, "LocallyRegisteredAsSidecar": is_sidecar}))
}

/// A check as the catalog shows it.
fn shown(check: &CheckDefinition, defined: &Defined, all: &Records) -> Value {
    let service = match all.get(&StoreKey::Service(check.service_id.as_str().into())) {
        Some(Record::Service(service)) => Some((&service.name, &service.tags)),
        _ => defined.get(&check.service_id).map(|(name, tags)| (name, tags)),
    };
    json!({
        "CheckID": check.id,
        "Name": check.name,
        "Status": "critical",
        "Notes": check.notes,
        "ServiceID": check.service_id,
        "ServiceName": service.map_or(&check.service_id, |(name, _)| name),
        "ServiceTags": service.map(|(_, tags)| tags),
        "Type": check.check.kind(),
        "Interval": check.interval_text,
        "Timeout": check.timeout_text,
    })
}

/// How a check runs.
fn check_type(body: &api::AgentCheckDefinition, id: &str) -> Value {
    let mut how = json!(body);
    for field in ["ID", "ServiceID", "Token"] {
        take(&mut how, field);
    }
    if body.h2ping.is_empty() {
        take(&mut how, "H2PingUseTLS");
    }
    how["CheckID"] = json!(id);
    how
}

/// What an old Consul can't take over.
pub(super) fn warnings(record: &Record) -> Option<String> {
    let (Record::Check { definition, .. }, StoreKey::Check(id)) = (record, record.key()) else { return None };
    let how = check_type(definition, &id);
    let newer: Vec<&str> = NEWER_FIELDS.into_iter().filter(|field| !how[field].is_null()).collect();
    let fields = newer.join(" and ");
    (!newer.is_empty()).then(|| format!("check {id:?} has {fields}; a Consul that is too old for that skips the check"))
}
