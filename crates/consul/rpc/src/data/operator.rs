//! The servers themselves: who leads, their health, autopilot, and the datacenters that they know.

use std::sync::Arc;
use std::time::Duration;

use quorate_archive::structs::{Wire as _, field, read_time};
use quorate_base::msgpack::Value;
use quorate_protocol::{
    Answer, Consistency, FederationReply, Govern, Heartbeat, LogId, NodeId, Placement, Progress, ReadError, Refusal,
    Reply, Role, Server, ServerHealth, Status,
};
use quorate_state::{Autopilot, FORMAT_NEWEST, Index, Response, parse_id};
use tokio::time::timeout;

use super::entries::list;
use super::read::Read;
use crate::call::Call;
use crate::error::Error;
use crate::fields::Fields;

/// How long a server without a leader has to list its configuration. If it hasn't had a leader since its start, it
/// holds even a stale read for 7 s.
const LEADERLESS_TIMEOUT: Duration = Duration::from_millis(500);
/// Serf's number for a member that is alive.
const ALIVE: u64 = 1;
const NS_PER_MS: u64 = 1_000_000;

/// The leader and the membership. Anybody may know the addresses, but only operators get names and ids.
pub(crate) async fn status(call: &Call, consistency: Consistency) -> Result<Reply, Error> {
    let leader = call.read("Status.Leader", Fields::new()).await?.value()?.text();
    let configuration = configuration(call, consistency);
    let configured = match consistency {
        _ if !leader.is_empty() => configuration.await?,
        Consistency::Stale(_) => timeout(LEADERLESS_TIMEOUT, configuration).await.ok().and_then(Result::ok).flatten(),
        Consistency::Default | Consistency::Consistent => return Err(Refusal::from(ReadError::NoLeader).into()),
    };
    let servers = match configured {
        Some(servers) => servers,
        None => peers(call, &leader).await?,
    };
    // The rest describes the log, of which a client agent knows nothing.
    Ok(Reply::Status(Box::new(Status {
        servers,
        id: NodeId::nil(),
        name: call.node_name().to_owned(),
        datacenter: call.datacenter().to_owned(),
        role: Role::Learner,
        term: 0,
        format_newest: FORMAT_NEWEST,
        progress: Progress::default(),
        fatal: None,
        disk_full: false,
    })))
}

/// Whether the server knows a leader. Only a token could show that it has no config entries.
pub(crate) async fn heartbeat(call: &Call) -> Result<Reply, Error> {
    let has_leader = !call.read("Status.Leader", Fields::new()).await?.value()?.bytes().is_empty();
    Ok(FederationReply::Heartbeat(Heartbeat { has_leader, has_config: true, ..Heartbeat::default() }).into())
}

/// The servers in Raft's configuration; `None` if the caller may not read it.
async fn configuration(call: &Call, consistency: Consistency) -> Result<Option<Vec<Server>>, Error> {
    match call.query("Operator.RaftGetConfiguration", Fields::new(), consistency, None).await {
        Ok(returned) => Ok(Some(list(&returned.value()?, "Servers").map(|it| server(it, "Node")).collect())),
        Err(error) if error.says("Permission denied") || error.says("ACL not found") => Ok(None),
        Err(error) => Err(error),
    }
}

async fn peers(call: &Call, leader: &str) -> Result<Vec<Server>, Error> {
    let addresses = call.read("Status.Peers", Fields::new()).await?.value()?.texts();
    let server =
        |address| Server { id: NodeId::nil(), name: String::new(), leader: address == leader, address, voter: true };
    Ok(addresses.into_iter().map(server).collect())
}

fn server(value: &Value<'_>, name_field: &str) -> Server {
    Server {
        id: parse_id(&field(value, "ID").text()).unwrap_or_default(),
        name: field(value, name_field).text(),
        address: field(value, "Address").text(),
        leader: field(value, "Leader").is_true(),
        voter: field(value, "Voter").is_true(),
    }
}

/// The health of all servers, as the leader sees it.
pub(crate) async fn servers(call: &Call) -> Result<Reply, Error> {
    let returned = call.read("Operator.ServerHealth", Fields::new()).await?;
    let mut servers = Vec::from_iter(list(&returned.value()?, "Servers").map(server_health));
    servers.sort_by_key(|server| server.id);
    Ok(Reply::Servers(servers))
}

fn server_health(value: &Value<'_>) -> ServerHealth {
    let Server { id, name, address, leader, voter } = server(value, "Name");
    let ms = |ns: i64| u64::try_from(ns).ok().map(|ns| ns / NS_PER_MS);
    ServerHealth {
        id,
        name,
        address,
        leader,
        voter,
        healthy: field(value, "Healthy").is_true(),
        alive: field(value, "SerfStatus").unsigned() == ALIVE,
        last_contact_ms: ms(field(value, "LastContact").signed()),
        last_log: Some(LogId {
            term: field(value, "LastTerm").unsigned(),
            index: field(value, "LastIndex").unsigned(),
        }),
        stable_since_ms: read_time(field(value, "StableSince").bytes()).ok().flatten().and_then(ms).unwrap_or(0),
        placement: Placement::Voter,
    }
}

/// Changes the membership.
pub(crate) async fn govern(call: &Call, change: &Govern) -> Result<Reply, Error> {
    match change {
        Govern::Remove(id) => {
            call.write("Operator.RaftRemovePeerByID", Fields::new().with("ID", id)).await.map(|_| Reply::Done)
        }
        Govern::TransferLeadership(_) => Err(Error::needs_quorate("transferring leadership")),
    }
}

pub(super) fn autopilot() -> Read {
    Read::new("Operator.AutopilotGetConfiguration", |result| {
        Ok(Answer::Autopilot(Some(Arc::new(Autopilot::read(result)))))
    })
}

pub(super) async fn set_autopilot(call: &Call, autopilot: &Autopilot, index: Option<Index>) -> Result<Response, Error> {
    let mut config = autopilot.write();
    config["ModifyIndex"] = index.into();
    let arguments = Fields::new().with("Config", config).with("CAS", index.is_some());
    let returned = call.write("Operator.AutopilotSetConfiguration", arguments).await?;
    // Consul answers `false` to a write without a condition.
    Ok(Response::Flag(index.is_none() || returned.value()?.is_true()))
}

/// The datacenters, by distance.
pub(crate) async fn datacenters(call: &Call) -> Result<Reply, Error> {
    let names = call.read("Catalog.ListDatacenters", Fields::new()).await?.value()?.texts();
    Ok(Reply::Datacenters(names.into_iter().map(Box::from).collect()))
}
