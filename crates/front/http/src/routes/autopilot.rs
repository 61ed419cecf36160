//! Autopilot configuration and server health: `/v1/operator/autopilot/`.

use std::collections::BTreeMap;

use hyper::StatusCode;
use quorate_api as api;
use quorate_base::duration::GoDuration;
use quorate_protocol::{
    Answer, ClusterHealth, Consistency, Placement, PoolMember, Presence, Query, ServerHealth, calls, unexpected,
};
use quorate_state::{Autopilot, Operation, Response, Stamp};
use serde::Serialize;

use super::autopilot_zones::{Zone, optimistic_failure_tolerance, read_replicas, zones};
use super::pool::member_named;
use super::replacement::{Guarded, Replacement};
use crate::call::Call;
use crate::date;
use crate::go;
use crate::reply::{Outcome, Refused};
use crate::views;

pub(super) async fn get(call: Call) -> Result<Outcome, Refused> {
    let answered = call.read(Query::Autopilot).await?;
    let set = answered.content().autopilot()?.clone().unwrap_or_default();
    Ok(Outcome::Ready(call.json(&views::autopilot(&set))))
}

pub(super) async fn put(mut call: Call) -> Result<Outcome, Refused> {
    const GUARDED: Guarded = Guarded::Settings(&[
        &["CleanupDeadServers"],
        &["LastContactThreshold"],
        &["MaxTrailingLogs"],
        &["MinQuorum"],
        &["ServerStabilizationTime"],
        &["RedundancyZoneTag"],
    ]);
    let shown = |answer: &Answer| serde_json::to_value(views::autopilot(answer.autopilot().ok()?.as_ref()?)).ok();
    let body = Replacement::take(&mut call, "Error parsing autopilot config").await?;
    let body: api::AutopilotConfiguration<'static> = body.over(&call, GUARDED, Some(Query::Autopilot), shown).await?;
    if body.last_contact_threshold.0 < 0 || body.server_stabilization_time.0 < 0 {
        return Err(Refused::bad_request("LastContactThreshold and ServerStabilizationTime must not be negative"));
    }
    let at = match call.parameters.has("cas") {
        true => Some(
            go::parse_unsigned(&call.parameters.first("cas"))
                .map_err(|error| Refused::bad_request(format!("Error parsing cas value: {error}")))?,
        ),
        false => None,
    };
    match super::propose(&call, Operation::SetAutopilot(wanted(body), at)).await? {
        Response::Flag(held) => Ok(Outcome::Ready(call.json(&held))),
        Response::Refused(refusal) => Err(Refused::internal(refusal.to_string())),
        other => Err(unexpected(&other).into()),
    }
}

fn wanted(body: api::AutopilotConfiguration<'static>) -> Autopilot {
    Autopilot {
        cleanup_dead_servers: body.cleanup_dead_servers,
        last_contact_threshold_ns: body.last_contact_threshold.0,
        max_trailing_logs: body.max_trailing_logs,
        min_quorum: body.min_quorum,
        server_stabilization_time_ns: body.server_stabilization_time.0,
        redundancy_zone_tag: body.redundancy_zone_tag.into_owned(),
        disable_upgrade_migration: body.disable_upgrade_migration,
        upgrade_version_tag: body.upgrade_version_tag.into_owned(),
        stamp: Stamp::default(),
    }
}

/// A server, as the leader sees it, and what this agent's gossip knows of it.
type Known = (ServerHealth, Option<PoolMember>);

/// The health of the cluster and of each server.
async fn servers(call: &Call) -> Result<(ClusterHealth, Vec<Known>), Refused> {
    let servers = call.ask(calls::servers()).await?;
    let together = ClusterHealth::of(&servers);
    let mut known = Vec::new();
    for server in servers {
        let member = match call.remote_datacenter() {
            None => member_named(call, &server.name).await?,
            // This agent's pool doesn't have it. Every release reports the same version of the API.
            Some(_) => member_named(call, call.server.node.name()).await?.map(|own| PoolMember {
                presence: if server.alive { Presence::Alive } else { Presence::Failed },
                ..own
            }),
        };
        known.push((server, member));
    }
    Ok((together, known))
}

/// What gossip says about a server, in serf's words.
fn serf_status(member: Option<&PoolMember>) -> String {
    member.map_or_else(|| "none".to_owned(), |member| member.presence.to_string())
}

/// The version of the API that a server serves.
fn version(member: Option<&PoolMember>) -> String {
    member.and_then(PoolMember::consul_version).unwrap_or_default().to_owned()
}

fn last_contact(server: &ServerHealth) -> GoDuration {
    GoDuration::from_ms(server.last_contact_ms.unwrap_or(0))
}

pub(super) async fn health(call: Call) -> Result<Outcome, Refused> {
    let (ClusterHealth { healthy, failure_tolerance }, servers) = servers(&call).await?;
    let view = |(server, member): &Known| api::ServerHealth {
        id: server.id.to_string().into(),
        name: server.name.clone().into(),
        address: server.address.clone().into(),
        serf_status: serf_status(member.as_ref()).into(),
        version: version(member.as_ref()).into(),
        leader: server.leader,
        last_contact: last_contact(server),
        last_term: server.last_log.map_or(0, |last| last.term),
        last_index: server.last_log.map_or(0, |last| last.index),
        healthy: server.healthy,
        voter: server.voter,
        // Without a fraction, as in Consul.
        stable_since: date::json_text(server.stable_since_ms / 1_000 * 1_000).into(),
    };
    let servers = servers.iter().map(view).collect();
    let mut reply = call.json(&api::AutopilotHealth { healthy, failure_tolerance, servers });
    if !healthy {
        *reply.status_mut() = StatusCode::TOO_MANY_REQUESTS;
    }
    Ok(Outcome::Ready(reply))
}

// `api::AutopilotState` lacks the fields for zones. Adding them there would break that crate's users.
/// All that autopilot knows about the servers.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "AutopilotState"))]
pub(super) struct StateView<'a> {
    /// Whether all servers are healthy.
    healthy: bool,
    /// How many more servers can fail without losing quorum.
    failure_tolerance: usize,
    /// How many can fail if autopilot has time to replace each with a standby of its zone.
    optimistic_failure_tolerance: usize,
    /// The servers by their ids.
    servers: BTreeMap<String, ServerView<'a>>,
    /// The leader's id.
    leader: String,
    /// The ids of the servers that vote, the leader's first.
    voters: Vec<String>,
    /// The ids of the read replicas.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    read_replicas: Vec<String>,
    /// The zones by their names.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    redundancy_zones: BTreeMap<&'a str, Zone>,
}

/// A server, as autopilot sees it.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "AutopilotServer"))]
struct ServerView<'a> {
    #[serde(flatten)]
    server: api::AutopilotServer<'static>,
    /// Its zone.
    #[serde(rename = "RedundancyZone", skip_serializing_if = "Option::is_none")]
    zone: Option<&'a str>,
}

pub(super) async fn state(call: Call) -> Result<Outcome, Refused> {
    let (ClusterHealth { healthy, failure_tolerance }, known) = servers(&call).await?;
    let all: Vec<&ServerHealth> = known.iter().map(|(server, _)| server).collect();
    let mut servers = BTreeMap::new();
    for (health, member) in &known {
        let meta = metadata(&call, &health.name).await?;
        let server = view(health, &all, member.as_ref(), meta);
        servers.insert(health.id.to_string(), ServerView { server, zone: health.placement.zone() });
    }
    let mut voters: Vec<_> = all.iter().filter(|server| server.voter).collect();
    voters.sort_by_key(|server| (!server.leader, server.id));
    let state = StateView {
        healthy,
        failure_tolerance,
        optimistic_failure_tolerance: optimistic_failure_tolerance(&all),
        servers,
        leader: all.iter().find(|server| server.leader).map(|server| server.id.to_string()).unwrap_or_default(),
        voters: voters.into_iter().map(|server| server.id.to_string()).collect(),
        read_replicas: read_replicas(&all),
        redundancy_zones: zones(&all),
    };
    Ok(Outcome::Ready(call.json(&state)))
}

fn view(
    server: &ServerHealth,
    all: &[&ServerHealth],
    member: Option<&PoolMember>,
    meta: BTreeMap<String, String>,
) -> api::AutopilotServer<'static> {
    api::AutopilotServer {
        id: server.id.to_string().into(),
        name: server.name.clone().into(),
        address: server.address.clone().into(),
        node_status: serf_status(member).into(),
        version: version(member).into(),
        last_contact: last_contact(server),
        last_term: server.last_log.map_or(0, |last| last.term),
        last_index: server.last_log.map_or(0, |last| last.index),
        healthy: server.healthy,
        stable_since: date::json_text(server.stable_since_ms).into(),
        read_replica: server.placement == Placement::ReadReplica,
        status: server.raft_state().into(),
        meta: meta.into_iter().map(|(key, value)| (key.into(), value.into())).collect(),
        node_type: server.node_type(all).into(),
    }
}

/// The metadata of a node in the catalog.
async fn metadata(call: &Call, node: &str) -> Result<BTreeMap<String, String>, Refused> {
    let request = calls::read(Query::NodeEntries(node.into()), Consistency::STALE);
    let answered = match call.remote_datacenter() {
        Some(_) => call.ask(request).await?,
        None => call.ask_itself(request).await?,
    };
    Ok(answered.content().node_entries()?.node.as_ref().map(|node| node.meta.clone()).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_request_leaves_out_is_what_holds_without_one() {
        assert_eq!(wanted(api::AutopilotConfiguration::default()), Autopilot::default());
    }
}
