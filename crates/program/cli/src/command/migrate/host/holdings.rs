//! What an agent has, and its successor must have too.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::client::Client;
use serde_json::Value;

use super::Program;
use crate::command::migrate::servers::read_json;

/// An agent that is starting may hold a request for longer. It is then asked again.
const TIMEOUT: Duration = Duration::from_secs(3);

/// What Consul's agent says about any request for its servers if gossip knows no live one.
const NO_SERVERS: &str = "No known Consul servers";

pub(super) struct Holdings {
    pub(super) program: Program,
    /// Whether it is Consul's agent, and has no servers. Its sessions are then unknown.
    pub(super) is_stranded: bool,
    /// `/v1/agent/self`; null if it is stranded and doesn't say, as with ACLs.
    pub(super) agent: Value,
    /// By id.
    pub(super) services: BTreeMap<String, Value>,
    /// By id. If Quorate has no result for a check, these are the status and output from the catalog.
    pub(super) checks: BTreeMap<String, Value>,
    /// The node's sessions, with the ids of their checks. Those that a critical check is about to end are left out.
    pub(super) sessions: BTreeMap<String, Vec<String>>,
}

impl Holdings {
    /// Fails unless the agent reaches a leader, or is Consul's and has no servers at all, as after a switch that it missed.
    pub(super) async fn read_even_if_stranded(client: &Client) -> Result<Self, String> {
        let problem = match Self::read(client).await {
            Ok(holdings) => return Ok(holdings),
            Err(problem) => problem,
        };
        if !read_json(client, "status/leader", TIMEOUT).await.is_err_and(|error| error.contains(NO_SERVERS)) {
            return Err(problem);
        }
        let read = async |path| read_json(client, path, TIMEOUT).await.unwrap_or_default();
        let by_id = async |path| quorate_json::from_value(read(path).await).unwrap_or_default();
        let agent = read("agent/self").await;
        Ok(Self {
            services: by_id("agent/services").await,
            checks: by_id("agent/checks").await,
            agent,
            ..Self::stranded()
        })
    }

    /// An agent of Consul without servers, of which nothing else is known.
    pub(super) fn stranded() -> Self {
        let (services, checks, sessions) = Default::default();
        Self { program: Program::Consul, is_stranded: true, agent: Value::Null, services, checks, sessions }
    }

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
        // Also of Consul, so that a token that is too weak for the way back is refused before the move.
        let catalog = read(&format!("health/node/{node}")).await?;
        if is_ours {
            complete_from_catalog(&mut checks, &catalog);
        }
        let is_critical = |id: &String| checks.get(id).is_some_and(|check| check["Status"] == "critical");
        let sessions = items(&sessions).map(|session| (text(&session["ID"]), checks_of(session)));
        let sessions = sessions.filter(|(_, ids)| !ids.iter().any(is_critical)).collect();
        Ok(Self {
            program: if is_ours { Program::Quorate } else { Program::Consul },
            is_stranded: false,
            services: by_id("agent/services").await?,
            checks,
            sessions,
            agent,
        })
    }

    pub(super) fn check_servers(&self) -> Result<(), String> {
        if self.is_stranded { Err("it knows no servers".to_owned()) } else { Ok(()) }
    }

    /// Fails unless `after` is the same node, and has servers if this one had.
    pub(super) fn check_node(&self, after: &Self, expected: Program) -> Result<(), String> {
        if after.program != expected {
            return Err(format!("{:?} answers", after.program));
        }
        if !self.is_stranded {
            after.check_servers()?;
        }
        let is_known = !self.agent.is_null() && !after.agent.is_null();
        if is_known && after.agent["Config"]["NodeID"] != self.agent["Config"]["NodeID"] {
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

    /// The status and output of each check that is not critical. `later` has the last word on the checks that it has.
    pub(super) fn healthy_checks(&self, later: Option<&Self>) -> BTreeMap<String, (String, String)> {
        let mut checks = BTreeMap::from_iter(&self.checks);
        checks.extend(later.into_iter().flat_map(|later| &later.checks));
        checks.retain(|_, check| check["Status"] != "critical");
        checks.into_iter().map(|(id, check)| (id.clone(), (text(&check["Status"]), text(&check["Output"])))).collect()
    }

    pub(super) fn ended_sessions(&self, after: &Self) -> Vec<&String> {
        self.sessions.keys().filter(|id| !after.sessions.contains_key(*id)).collect()
    }

    pub(super) fn summary(&self) -> String {
        format!("services {}, checks {}, sessions {}", self.services.len(), self.checks.len(), self.sessions.len())
    }
}

/// After a takeover, Quorate shows a check as critical, without an output, until it has read the catalog. It never writes
/// that status there, as Consul would.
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
