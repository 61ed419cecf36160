//! Autopilot's configuration, and the health of the servers.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_archive::structs::{Wire as _, time_bytes};
use quorate_protocol::{ClusterHealth, Query, Refusal, ServerHealth, calls, done};
use quorate_state::{Autopilot, Operation, Response};

use super::results::list;
use crate::fields::{Binary, Fields};
use crate::serve::context::{Context, Outcome, Output};

/// Serf's numbers for a member that is alive, and for one that has failed.
const ALIVE: u8 = 1;
const FAILED: u8 = 4;
const NS_PER_MS: i64 = 1_000_000;

pub(super) async fn configuration(context: &Context) -> Outcome {
    let answered = context.without_wait().ask(Query::Autopilot).await?;
    let autopilot = answered.content().autopilot()?.clone().unwrap_or_default();
    Ok(Output::of(autopilot.write()))
}

pub(super) async fn configure(context: &Context, wanted: Autopilot, is_cas: bool) -> Outcome {
    let index = is_cas.then_some(wanted.stamp.modified);
    match context.propose(Operation::SetAutopilot(wanted, index)).await? {
        Response::Flag(held) => Ok(Output::of(held)),
        other => done(other).map(|()| Output::of(true)),
    }
}

pub(super) async fn health(context: &Context) -> Outcome {
    let servers = context.send(calls::servers()).await?;
    let flat = |server: &ServerHealth| {
        identity(context, server)
            .and(&statistics(server))
            .and(&stability(server))
            .with("SerfStatus", if server.alive { ALIVE } else { FAILED })
            .with("Leader", server.leader)
            .with("Voter", server.voter)
    };
    Ok(overall(&servers).with("Servers", list(&servers, flat)).into())
}

pub(super) async fn state(context: &Context) -> Outcome {
    let servers = context.send(calls::servers()).await?;
    let mut all = Vec::from_iter(&servers);
    let mut by_id = BTreeMap::new();
    all.sort_by_key(|server| (!server.leader, server.id));
    for server in &servers {
        let described = identity(context, server)
            .with("NodeStatus", if server.alive { "alive" } else { "failed" })
            .with("NodeType", server.node_type(&all))
            .with("IsLeader", server.leader)
            .with("Meta", metadata(context, &server.name).await?);
        let state = Fields::new().with("Server", described).with("State", server.raft_state());
        by_id.insert(server.id, state.with("Stats", statistics(server)).with("Health", stability(server)));
    }
    Ok(overall(&servers)
        .with("Servers", by_id)
        .with("Leader", all.iter().find(|it| it.leader).map(|it| it.id))
        .with("Voters", Vec::from_iter(all.iter().filter(|it| it.voter).map(|it| it.id)))
        .into())
}

/// The metadata of a node in the catalog, if the caller may read it.
async fn metadata(context: &Context, node: &str) -> Result<BTreeMap<String, String>, Refusal> {
    let answered = context.without_wait().ask(Query::NodeEntries(node.into())).await?;
    Ok(answered.content().node_entries()?.node.as_ref().map(|node| node.meta.clone()).unwrap_or_default())
}

fn overall(servers: &[ServerHealth]) -> Fields {
    let ClusterHealth { healthy, failure_tolerance } = ClusterHealth::of(servers);
    Fields::new().with("Healthy", healthy).with("FailureTolerance", failure_tolerance)
}

/// Every release of Quorate reports the same version of Consul's API.
fn identity(context: &Context, server: &ServerHealth) -> Fields {
    Fields::new()
        .with("ID", server.id)
        .with("Name", &server.name)
        .with("Address", &server.address)
        .with("Version", context.settings().consul_version)
}

fn statistics(server: &ServerHealth) -> Fields {
    Fields::new()
        .with("LastContact", server.last_contact_ms.map(Duration::from_millis))
        .with("LastTerm", server.last_log.map(|last| last.term))
        .with("LastIndex", server.last_log.map(|last| last.index))
}

fn stability(server: &ServerHealth) -> Fields {
    let since = time_bytes((server.stable_since_ms as i64).saturating_mul(NS_PER_MS));
    Fields::new().with("Healthy", server.healthy).with("StableSince", Binary(&since))
}
