//! The gossip pool of this agent: `/v1/agent/members`, `join` and `force-leave`.

use std::collections::BTreeMap;

use quorate_api as api;
use quorate_filter::AGENT_MEMBERS;
use quorate_protocol::{Body, PoolMember, PoolReply, PoolRequest, PoolStatistics, Presence, Refusal, Reply};

use super::agent_services::done;
use super::filtering::{Filtering, own_answer};
use super::{Action, HandlerFuture};
use crate::ask;
use crate::call::Call;
use crate::encode;
use crate::reply::{Outcome, Refused};
use crate::stream::ClientAddress;

pub(super) const MEMBERS: Action = Action::Do(|call| Box::pin(members(call)) as HandlerFuture);
pub(super) const JOIN: Action = Action::Do(|call| Box::pin(join(call)) as HandlerFuture);
pub(super) const FORCE_LEAVE: Action = Action::Do(|call| Box::pin(force_leave(call)) as HandlerFuture);

/// More members than this take long to encode.
const MANY: usize = 500;

/// Asks this agent's pool, whatever datacenter the query names.
pub(super) async fn ask_pool(call: &Call, request: PoolRequest) -> Result<PoolReply, Refused> {
    match call.serve_in("", Body::Pool(request)).await.reply().await? {
        Reply::Pool(reply) => Ok(reply),
        other => Err(ask::unexpected(&other)),
    }
}

/// Asks this server's WAN pool; `None` if there is none.
pub(super) async fn ask_wan(call: &Call, request: PoolRequest) -> Result<Option<PoolReply>, Refused> {
    match call.serve_in("", Body::Pool(PoolRequest::Wan(request.into()))).await.reply().await {
        Ok(Reply::Pool(reply)) => Ok(Some(reply)),
        Ok(other) => Err(ask::unexpected(&other)),
        Err(Refusal::NoPath) => Ok(None),
        Err(refusal) => Err(refusal.into()),
    }
}

/// The pool gave a reply that does not belong to the request.
pub(super) fn unexpected(reply: &PoolReply) -> Refused {
    tracing::error!(?reply, "internal error: the gossip pool gave the wrong kind of reply");
    Refused::internal("internal error: the gossip pool gave the wrong kind of reply")
}

/// The members in a reply, and whether some were left out.
fn members_in(reply: Reply) -> Result<(Vec<PoolMember>, bool), Refused> {
    match reply {
        Reply::Pool(PoolReply::Members(members, is_filtered)) => Ok((members, is_filtered)),
        other => Err(ask::unexpected(&other)),
    }
}

/// The member with this name, as part of an answer that the caller may read.
pub(super) async fn member_named(call: &Call, name: &str) -> Result<Option<PoolMember>, Refused> {
    Ok(members_in(call.ask_itself(Body::Pool(PoolRequest::Member(name.to_owned()))).await?)?.0.pop())
}

/// What gossip does, in numbers.
pub(super) async fn statistics(call: &Call) -> Result<Box<PoolStatistics>, Refused> {
    match ask_pool(call, PoolRequest::Statistics).await? {
        PoolReply::Statistics(statistics) => Ok(statistics),
        other => Err(unexpected(&other)),
    }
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
        status: match member.presence {
            Presence::Alive => 1,
            Presence::Leaving => 2,
            Presence::Left => 3,
            Presence::Failed => 4,
        },
        protocol_min,
        protocol_max,
        protocol_cur,
        delegate_min,
        delegate_max,
        delegate_cur,
    }
}

async fn members(call: Call) -> Result<Outcome, Refused> {
    call.refuse_partition()?;
    let segment = call.parameters.first("segment");
    let is_one_segment = !segment.is_empty() && segment != "_all";
    let is_wan = !call.parameters.first("wan").is_empty();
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
        true => ask_wan(&call, PoolRequest::Members).await?,
        false => Some(ask_pool(&call, PoolRequest::Members).await?),
    };
    let Some(reply) = reply else { return Ok(Outcome::Ready(call.json(&()))) };
    let (members, is_filtered) = members_in(Reply::Pool(reply))?;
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

/// Changes the LAN pool or the WAN pool. The errors begin like Consul's.
async fn change(call: &Call, is_wan: bool, request: PoolRequest) -> Result<PoolReply, Refused> {
    if !is_wan {
        return ask_pool(call, request).await;
    }
    let without = match request {
        _ if call.server.node.is_server() => "WAN Federation is disabled: give this server a free ports.serf_wan",
        PoolRequest::Join(_) => "Must be a server to join WAN cluster",
        _ => "Must be a server to force-leave a node from the WAN cluster",
    };
    ask_wan(call, request).await?.ok_or_else(|| Refused::internal(without))
}

async fn join(call: Call) -> Result<Outcome, Refused> {
    call.refuse_partition()?;

    let address = call.rest_text().into_owned();
    tracing::info!(address, client = %ClientAddress(call.peer), "join requested over HTTP");
    match change(&call, !call.parameters.first("wan").is_empty(), PoolRequest::Join(vec![address])).await? {
        PoolReply::Joined(_) => Ok(done()),
        other => Err(unexpected(&other)),
    }
}

async fn force_leave(call: Call) -> Result<Outcome, Refused> {
    call.refuse_partition()?;

    let (node, prune) = (call.rest_text().into_owned(), call.parameters.has("prune"));
    tracing::info!(node, prune, client = %ClientAddress(call.peer), "force-leave requested over HTTP");
    match change(&call, call.parameters.has("wan"), PoolRequest::ForceLeave { node, prune }).await? {
        PoolReply::Done => Ok(done()),
        other => Err(unexpected(&other)),
    }
}
