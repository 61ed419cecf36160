//! Queries on a client agent: it answers from a view if it may, and otherwise by asking a server.

use std::sync::Arc;

use quorate_protocol::{Ask, Caller, Freshness, Query, Refusal, Reply, Request, Served};

use super::Reads;
use super::asked::Asked;
use crate::client::{Client, ViewKey};

/// Answers a query on a client agent. An error that names a server means that the query must be forwarded.
pub(crate) async fn ask(node: &Arc<Reads>, client: &Arc<Client>, request: &Request, ask: &Ask) -> Served {
    if let Some(wait) = ask.wait {
        // A wait on a server also takes a local slot.
        let permit = match node.parked.take_permit(request.client) {
            Ok(permit) => permit,
            Err(refusal) => return Served::Now(Err(refusal)),
        };
        let node = node.clone();
        let client = client.clone();
        let caller = request.caller.clone();
        let ask = Ask { wait: None, ..ask.clone() };
        let is_own = request.client.is_none();
        return Served::Later(Box::pin(async move {
            let _permit = permit;
            let queries = if is_own { &client.queries } else { &client.watches };
            let refusal = match queries.wait("".into(), caller.clone(), ask.clone(), wait).await {
                Ok(answered) => return Ok(Reply::Answered(answered)),
                Err(refusal @ Refusal::Denied(_)) => return Err(refusal),
                Err(refusal) => refusal,
            };
            // If all servers are down, the local view may still be good enough.
            let Some((asked, freshness)) = view_of(&node, &client, &caller, &ask).await else { return Err(refusal) };
            match node.answer(asked, freshness).await {
                Ok(Reply::Answered(known)) if known.answer.index < wait.seen => Err(refusal),
                Err(Refusal::NotRead(_)) => Err(refusal),
                reply => reply,
            }
        }));
    }
    let Some((asked, freshness)) = view_of(node, client, &request.caller, ask).await else {
        return Served::Now(Err(client.no_state().into()));
    };
    let mark = client.marks().of(&ask.query);
    let reply = node.answer(asked, freshness).await;
    match &reply {
        // A server has already given a newer answer to this query than the view has.
        Ok(Reply::Answered(known)) if known.answer.index < mark.index => {
            return Served::Now(Err(client.no_state().into()));
        }
        Ok(Reply::Answered(known)) => client.marks().note(mark, known.answer.index),
        _ => {}
    }
    Served::Now(reply)
}

/// Makes sure that this agent can answer a query itself, and returns how fresh the answer will be. `None` if it
/// can't.
async fn view_of(node: &Reads, client: &Arc<Client>, caller: &Caller, ask: &Ask) -> Option<(Asked, Freshness)> {
    let (Query::Health(query) | Query::MeshHealth(query)) = &ask.query else { return None };
    // Upstream servers may have imported instances, which no view has.
    if ask.near.is_some() || query.is_imported && client.router.uses_upstream() {
        return None;
    }
    let freshness = client.contact().freshness_within(ask.consistency)?;
    let asked = Asked {
        permissions: node.acl.permissions_of_views(node.acl.permissions(caller).await.ok()?),
        query: ask.query.clone(),
    };
    let view_key = ViewKey::of(&asked.permissions, &asked.query)?;
    if client.views.get(&view_key).is_none() {
        client.learn(&view_key, ask.consistency).await.ok()?;
    }
    // There may have been no room for the view.
    client.views.get(&view_key).map(|_| (asked, freshness))
}
