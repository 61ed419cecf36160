//! Reads one file of a Consul agent.
//!
//! ```text
//! {"Token":"","Service":{"ID":"web","Service":"web",...},"Source":"remote"}
//! {"Check":{"CheckID":"disk","Name":"disk",...},"ChkType":{"TTL":5000000000,...},"Token":"","Source":"remote"}
//! {"CheckID":"disk","Output":"fine","Status":"passing","Expires":1795420220}
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;

use quorate_api::{self as api, go_json};
use quorate_state::CheckStatus;
use serde_json::Value;

use super::ORIGINAL;
use super::json::{prune, take};
use crate::convert::checks_of;
use crate::definition::{CheckDefinition, ServiceDefinition, Sidecar};
use crate::machine::{ProxyState, StoreKey, maintenance_of};
use crate::store::{Record, Unusable};

type Decoded = Result<Vec<Record>, Box<dyn Error>>;

/// The records that stand for a file: one, or two for a sidecar.
pub fn decode(bytes: &[u8]) -> Result<Vec<Record>, Unusable> {
    let mut file: Value = quorate_json::value(bytes).map_err(|error| Unusable::Damaged(error.to_string()))?;
    if let Some(original) = file.get_mut(ORIGINAL) {
        file = original.take();
    }
    prune(&mut file);
    let (what, records) = if file["Service"].is_object() {
        (format!("service {}", file["Service"]["ID"]), service(file))
    } else if file["Check"].is_object() {
        (format!("check {}", file["Check"]["CheckID"]), check(&file))
    } else {
        let state = state(&file).ok_or_else(|| Unusable::Damaged("it has no service, check or status".to_owned()))?;
        return Ok(vec![state]);
    };
    records.map_err(|error| Unusable::Refused(format!("{what}: {error}")))
}

fn service(mut file: Value) -> Decoded {
    let mut stored = take(&mut file, "Service");
    refuse_tenants(&stored)?;
    let name = text(&stored["Service"]);
    for field in ["Service", "CreateIndex", "ModifyIndex", "Namespace", "Partition"] {
        take(&mut stored, field);
    }
    let body = go_json::from_slice(stored.to_string().as_bytes())?;
    let body = api::ServiceDefinition { name, token: text(&file["Token"]), ..body };
    let service = ServiceDefinition::within_limits(body.clone())?.service;
    let mut records = vec![Record::Service(Box::new(body))];
    if file["LocallyRegisteredAsSidecar"] == true {
        let state = ProxyState { sidecar_port: Some(service.port), merge: None };
        records.push(Record::Proxy { id: service.id, state });
    }
    Ok(records)
}

fn check(file: &Value) -> Decoded {
    let shown = &file["Check"];
    let token = text(&file["Token"]);
    refuse_tenants(shown)?;
    let [id, name, notes, service_id] = ["CheckID", "Name", "Notes", "ServiceID"].map(|field| text(&shown[field]));
    if file["ChkType"].is_null() && id == maintenance_of(&service_id) {
        return Ok(vec![Record::Maintenance { service_id, notes, token: (&*token).into() }]);
    }
    let mut how: api::ServiceCheckDefinition = go_json::from_slice(file["ChkType"].to_string().as_bytes())?;
    how.h2ping_use_tls = how.h2ping_use_tls.filter(|_| !how.h2ping.is_empty());
    // Only a check that was registered alone shows `0s` for these.
    let is_of_service = !service_id.is_empty() && (shown["Interval"].is_null() || shown["Timeout"].is_null());
    let definition = api::AgentCheckDefinition { id, name, notes, service_id, token, ..how.into() };
    CheckDefinition::of_stored(definition.clone())?;
    Ok(vec![Record::Check { definition: Box::new(definition), is_of_service }])
}

/// The checks of sidecars that have none on disk. When Consul 1.13 restarts, it makes the default ones anew and removes
/// their files.
pub(super) fn default_checks(all: &BTreeMap<StoreKey, Record>) -> Vec<Record> {
    let checked = all.values().filter_map(|record| match record {
        Record::Check { definition, is_of_service: true } => Some(&definition.service_id),
        _ => None,
    });
    let checked: BTreeSet<&String> = checked.collect();
    let mut checks = Vec::new();
    for record in all.values() {
        if let Record::Service(body) = record
            && all.contains_key(&StoreKey::Proxy(body.id.as_str().into()))
            && !checked.contains(&body.id)
        {
            let sidecar = Sidecar { body: (**body).clone(), token: (&*body.token).into() };
            checks.extend(checks_of(&sidecar.body(body.port)));
        }
    }
    checks.into_iter().map(|check| Record::Check { definition: Box::new(check), is_of_service: true }).collect()
}

fn state(file: &Value) -> Option<Record> {
    Some(Record::State {
        id: file["CheckID"].as_str()?.to_owned(),
        status: CheckStatus::from_word(file["Status"].as_str()?)?,
        output: text(&file["Output"]),
        // Consul rounds down to seconds.
        expires_ms: file["Expires"].as_u64()?.saturating_mul(1_000).saturating_add(999),
    })
}

fn refuse_tenants(entry: &Value) -> Result<(), Unusable> {
    match ["Namespace", "Partition"].into_iter().find(|field| !entry[field].is_null() && entry[field] != "default") {
        Some(field) => {
            Err(Unusable::Refused(format!("its {field} is {}, but Quorate has only the default one", entry[field])))
        }
        None => Ok(()),
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
