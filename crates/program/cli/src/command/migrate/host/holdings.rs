//! What an agent has, and its successor must have too.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::client::Client;
use serde_json::Value;

use super::Program;
use crate::command::migrate::servers::read_json;

/// An agent that is starting may hold a request for longer. It is then asked again.
const TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Holdings {
    pub(super) program: Program,
    /// `/v1/agent/self`.
    pub(super) agent: Value,
    /// By id.
    pub(super) services: BTreeMap<String, Value>,
    /// By id. A check without a result has the status and output that the catalog has for it.
    pub(super) checks: BTreeMap<String, Value>,
    /// The node's sessions, with the ids of their checks.
    pub(super) sessions: BTreeMap<String, Vec<String>>,
}

impl Holdings {
    /// Fails unless the agent reaches a leader.
    pub(super) async fn read(client: &Client) -> Result<Self, String> {
        let read =
            async |path: &str| read_json(client, path, TIMEOUT).await.map_err(|error| format!("{path}: {error}"));
        let by_id = async |path| quorate_json::from_value(read(path).await?).map_err(|error| error.to_string());
        let agent = read("agent/self").await?;
        let is_ours = ["quorate", "quorate_agent"].iter().any(|tag| agent["Member"]["Tags"][tag].is_string());
        let node = text(&agent["Config"]["NodeName"]);
        let sessions = read(&format!("session/node/{node}")).await?;
        let mut checks = by_id("agent/checks").await?;
        complete_from_catalog(&mut checks, &read(&format!("health/node/{node}")).await?);
        Ok(Self {
            program: if is_ours { Program::Quorate } else { Program::Consul },
            services: by_id("agent/services").await?,
            checks,
            sessions: items(&sessions).map(|session| (text(&session["ID"]), checks_of(session))).collect(),
            agent,
        })
    }

    /// Fails unless `after` is the same node.
    pub(super) fn check_node(&self, after: &Self, expected: Program) -> Result<(), String> {
        if after.program != expected {
            return Err(format!("{:?} answers", after.program));
        }
        if after.agent["Config"]["NodeID"] != self.agent["Config"]["NodeID"] {
            return Err("it has a different node id".to_owned());
        }
        Ok(())
    }

    /// Fails unless `after` has all of these services and checks.
    pub(super) fn check_registrations(&self, after: &Self) -> Result<(), String> {
        let services = self.services.keys().filter(|id| !after.services.contains_key(*id));
        let checks = self.checks.keys().filter(|id| !after.checks.contains_key(*id));
        let missing = Vec::from_iter(services.chain(checks));
        if missing.is_empty() {
            return Ok(());
        }
        Err(format!("it lacks the services or checks {missing:?}; were their files removed?"))
    }

    pub(super) fn ended_sessions(&self, after: &Self) -> Vec<&String> {
        self.sessions.keys().filter(|id| !after.sessions.contains_key(*id)).collect()
    }

    pub(super) fn summary(&self) -> String {
        format!("services {}, checks {}, sessions {}", self.services.len(), self.checks.len(), self.sessions.len())
    }
}

/// An agent that has just started shows a check as critical, without an output, until it knows better. Sessions and DNS
/// go by the catalog, so that is the status to keep.
fn complete_from_catalog(checks: &mut BTreeMap<String, Value>, catalog: &Value) {
    for there in items(catalog) {
        if let Some(check) = checks.get_mut(&text(&there["CheckID"]))
            && check["Status"] == "critical"
            && text(&check["Output"]).is_empty()
        {
            check["Status"] = there["Status"].clone();
            check["Output"] = there["Output"].clone();
        }
    }
}

/// Releases differ in which of these lists they fill.
fn checks_of(session: &Value) -> Vec<String> {
    let of_services = items(&session["ServiceChecks"]).map(|check| &check["ID"]);
    items(&session["Checks"]).chain(items(&session["NodeChecks"])).chain(of_services).map(text).collect()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
