//! Who leads, who takes part, and whether this server is ready: `/v1/status/`.
//!
//! The two checks are for proxies and orchestration. They say what this server knows, and never wait.

use hyper::StatusCode;
use quorate_protocol::{Consistency, Status, StatusFreshness, calls};

use crate::call::Call;
use crate::reply::{self, Outcome, Refused};

/// What this node knows about its own cluster, whatever datacenter the query names. A client agent knows nothing.
pub(super) async fn own_status(call: &Call) -> Result<Status, Refused> {
    Ok(call.ask_in("", calls::status(StatusFreshness::Local)).await?)
}

/// The status from a server in this datacenter: this node, or any server if this is a client agent.
pub(super) async fn servers_status(call: &Call) -> Result<Status, Refused> {
    Ok(call.ask_in("", calls::status(StatusFreshness::After(Consistency::STALE))).await?)
}

/// What the datacenter named by the query knows.
pub(super) async fn cluster_status(call: &Call, consistency: Consistency) -> Result<Status, Refused> {
    call.ask(calls::status(StatusFreshness::After(consistency))).await
}

pub(super) async fn leader(call: Call) -> Result<Outcome, Refused> {
    let status = cluster_status(&call, Consistency::STALE).await?;
    let address = status.leader().map_or("", |leader| &*leader.address);
    Ok(Outcome::Ready(call.json(address)))
}

pub(super) async fn peers(call: Call) -> Result<Outcome, Refused> {
    let status = cluster_status(&call, Consistency::STALE).await?;
    let addresses: Vec<&str> = status.servers.iter().map(|server| &*server.address).collect();
    Ok(Outcome::Ready(call.json(&addresses)))
}

/// 200 on the leader; otherwise the status that the path names, or 404.
pub(super) async fn leader_check(call: Call) -> Result<Outcome, Refused> {
    let otherwise =
        match &*call.rest_text() {
            "" => StatusCode::NOT_FOUND,
            code => code.parse().ok().and_then(error_status).ok_or_else(|| {
                Refused::bad_request("the status for servers that do not lead must be from 400 to 599")
            })?,
        };
    Ok(Outcome::Ready(match call.server.node.leads() {
        true => reply::text(StatusCode::OK, "this server leads"),
        false => reply::text(otherwise, "this server does not lead"),
    }))
}

fn error_status(code: u16) -> Option<StatusCode> {
    StatusCode::from_u16(code).ok().filter(|status| status.is_client_error() || status.is_server_error())
}

pub(super) async fn raft_health(call: Call) -> Result<Outcome, Refused> {
    Ok(Outcome::Ready(match call.server.node.readiness() {
        Ok(()) => reply::text(StatusCode::OK, "this server leads a majority, or hears from the leader"),
        Err(unready) => reply::text(StatusCode::INTERNAL_SERVER_ERROR, unready.to_string()),
    }))
}
