//! Who leads, and who takes part.

use quorate_protocol::{Access, Consistency, Govern, Query, Refusal, Resource, Server, StatusFreshness, calls};
use quorate_state::quote;

use super::results::list;
use crate::fields::Fields;
use crate::serve::context::{Context, Outcome, Output};

/// The version of Consul's Raft protocol that ours corresponds to: servers are identified by id.
const PROTOCOL_VERSION: &str = "3";

pub(super) async fn servers(context: &Context, consistency: Consistency) -> Result<Vec<Server>, Refusal> {
    Ok(context.send(calls::status(StatusFreshness::After(consistency))).await?.servers)
}

pub(super) async fn ping(_: &Context) -> Outcome {
    Ok(Output::empty())
}

pub(super) async fn leader(context: &Context) -> Outcome {
    let servers = servers(context, Consistency::STALE).await?;
    Ok(Output::of(servers.iter().find(|server| server.leader).map_or("", |leader| &leader.address)))
}

pub(super) async fn peers(context: &Context) -> Outcome {
    Ok(Output::of(list(&servers(context, Consistency::STALE).await?, |server| &server.address)))
}

pub(super) async fn configuration(context: &Context) -> Outcome {
    let peer = |server: &Server| {
        Fields::new()
            .with("ID", server.id)
            .with("Node", &server.name)
            .with("Address", &server.address)
            .with("Leader", server.leader)
            .with("Voter", server.voter)
            .with("ProtocolVersion", PROTOCOL_VERSION)
    };
    Ok(Fields::new().with("Servers", list(&servers_for_operator(context).await?, peer)).into())
}

/// Anybody may know the addresses, but only operators get names and ids.
async fn servers_for_operator(context: &Context) -> Result<Vec<Server>, Refusal> {
    // This query needs `operator:read` and nothing else.
    context.without_wait().ask(Query::Autopilot).await?;
    servers(context, context.consistency()).await
}

pub(super) async fn remove_by_id(context: &Context, id: String) -> Outcome {
    remove(context, "id", &id, |server| server.id.to_string()).await
}

pub(super) async fn remove_by_address(context: &Context, address: String) -> Outcome {
    remove(context, "address", &address, |server| server.address.clone()).await
}

async fn remove(context: &Context, kind: &str, wanted: &str, key: fn(&Server) -> String) -> Outcome {
    // The leader checks this too, but only if there is such a server.
    if !context.is_remote() {
        context.node().acl().permissions(context.caller()).await?.require(Resource::Operator, Access::Write, "")?;
    }
    let missing = || Refusal::Rejected(format!("{kind} {} was not found in the Raft configuration", quote(wanted)));
    let server = servers_for_operator(context).await?.into_iter().find(|it| key(it) == wanted).ok_or_else(missing)?;
    tracing::info!(server = server.name, id = %server.id, client = %context.address(), "removal of a server requested");
    context.send(calls::govern(Govern::Remove(server.id))).await.map(|()| Output::empty())
}
