//! The gossip pool of this agent: `/v1/agent/members`, `join` and `force-leave`.

use std::collections::BTreeMap;

use quorate_api as api;
use quorate_filter::AGENT_MEMBERS;
use quorate_protocol::{self as protocol, PoolMember, PoolStatistics, Refusal, calls};

use super::filtering::{Filtering, own_answer};
use crate::call::Call;
use crate::encode;
use crate::reply::{Outcome, Refused};
use crate::stream::ClientAddress;

/// More members than this take long to encode.
const MANY: usize = 500;

/// Asks this agent's pool, whatever datacenter the query names.
pub(super) async fn ask_pool<R>(call: &Call, request: protocol::Call<R>) -> Result<R, Refused> {
    Ok(call.ask_in("", request).await?)
}

/// Asks this server's WAN pool; `None` if there is none.
pub(super) async fn ask_wan<R>(call: &Call, request: protocol::Call<R>) -> Result<Option<R>, Refused> {
    match call.ask_in("", request.in_wan_pool()).await {
        Err(Refusal::NoPath) => Ok(None),
        reply => Ok(Some(reply?)),
    }
}

/// The member with this name, as part of an answer that the caller may read.
pub(super) async fn member_named(call: &Call, name: &str) -> Result<Option<PoolMember>, Refused> {
    call.ask_itself(calls::member(name.to_owned())).await
}

/// What gossip does, in numbers.
pub(super) async fn statistics(call: &Call) -> Result<PoolStatistics, Refused> {
    ask_pool(call, calls::pool_statistics()).await
}

/// A member as clients see it.
pub(super) fn view(member: &PoolMember) -> api::Member<'_> {
    let [protocol_min, protocol_max, protocol_cur, delegate_min, delegate_max, delegate_cur] = member.versions;
    let tags = member.tags.iter().map(|(name, value)| (name.into(), value.into()));
    api::Member {
        name: (&*member.name).into(),
        addr: member.address.ip().to_string().into(),
        port: member.address.port(),
        tags: BTreeMap::from_iter(tags),
        status: member.presence as u8,
        protocol_min,
        protocol_max,
        protocol_cur,
        delegate_min,
        delegate_max,
        delegate_cur,
    }
}

pub(super) async fn members(call: Call) -> Result<Outcome, Refused> {
    let segment = call.parameters.first("segment");
    let is_one_segment = !segment.is_empty() && segment != "_all";
    let is_wan = call.parameters.has("wan");
    if is_wan && is_one_segment {
        return Err(Refused::bad_request("Cannot provide a segment with wan=true"));
    }
    // There is only one segment. Servers and client agents say so in different words.
    if is_one_segment {
        return Err(Refused::internal(match call.server.node.is_server() {
            true => "Network segments are not supported in this version of Consul".to_owned(),
            false => format!("segment {segment:?} not found"),
        }));
    }
    let mut filtering = Filtering::of(&call, &AGENT_MEMBERS, Refused::from).await?;
    let reply = match is_wan {
        true => ask_wan(&call, calls::members()).await?,
        false => Some(ask_pool(&call, calls::members()).await?),
    };
    let Some((members, is_filtered)) = reply else { return Ok(Outcome::Ready(call.json(&()))) };
    own_answer(&call, members.len() > MANY, is_filtered, move |_, pretty| {
        let mut passing = Vec::new();
        for member in members.iter().map(view) {
            if filtering.passes(&member)? {
                passing.push(member);
            }
        }
        Ok(encode::json(&passing, pretty))
    })
    .await
}

/// Changes the LAN pool or the WAN pool. The errors begin like Consul's; `action` names what a client agent can't do.
async fn change<R>(call: &Call, is_wan: bool, request: protocol::Call<R>, action: &str) -> Result<R, Refused> {
    if !is_wan {
        return ask_pool(call, request).await;
    }
    ask_wan(call, request).await?.ok_or_else(|| match call.server.node.is_server() {
        true => Refused::internal("WAN Federation is disabled: give this server a free ports.serf_wan"),
        false => Refused::internal(format!("Must be a server to {action}")),
    })
}

pub(super) async fn join(call: Call) -> Result<Outcome, Refused> {
    let address = call.rest_text().into_owned();
    tracing::info!(address, client = %ClientAddress(call.peer), "join requested over HTTP");
    change(&call, call.parameters.has("wan"), calls::join(vec![address]), "join WAN cluster").await?;
    Ok(Outcome::empty())
}

pub(super) async fn force_leave(call: Call) -> Result<Outcome, Refused> {
    let node = call.rest_text().into_owned();
    let prune = call.parameters.has("prune");
    tracing::info!(node, prune, client = %ClientAddress(call.peer), "force-leave requested over HTTP");
    let request = calls::force_leave(node, prune);
    change(&call, call.parameters.has("wan"), request, "force-leave a node from the WAN cluster").await?;
    Ok(Outcome::empty())
}
