//! How a client agent answers: from what it knows, or by asking servers.
//!
//! Most requests are simply forwarded ([`forward`](crate::forward)). Two kinds of questions are not:
//! - blocking queries. Identical ones share a single query to a server (`sharing`);
//! - those about services and nodes that may be answered from an older state. The agent keeps a copy of what it was
//!   asked for ([`client`](crate::client)) and has servers report changes (`follow`). DNS is answered from there, too.
//!
//! `contact` looks for a server when none answers.

mod contact;
mod follow;
mod sharing;
#[cfg(test)]
mod tests;

use crate::asked::Asked;
use crate::caller::Caller;
use crate::client::Sight;
use crate::error::{ReadError, Refusal};
use crate::freshness::Freshness;
use crate::handle::Handle;
use crate::question::Question;
use crate::request::{Ask, Reply, Request};
use crate::served::Served;

pub(crate) use follow::learn;

/// Answers a question on a client agent. An error that names a server means that the question must be forwarded.
pub(crate) async fn ask(node: &Handle, request: &Request, ask: &Ask) -> Served {
    if let Some(wait) = ask.wait {
        // A wait on a server also takes a local slot.
        let place = match node.parked().take_place(request.client) {
            Ok(place) => place,
            Err(refusal) => return Served::Now(Err(refusal)),
        };
        let (node, caller, ask) = (node.clone(), request.caller.clone(), Ask { wait: None, ..ask.clone() });
        return Served::Later(Box::pin(async move {
            let _place = place;
            let refusal = match sharing::wait(&node, caller.clone(), ask.clone(), wait).await {
                Ok(answered) => return Ok(Reply::Answered(answered)),
                Err(refusal @ Refusal::Denied(_)) => return Err(refusal),
                Err(refusal) => refusal,
            };
            // If all servers are down, the local view may still be good enough.
            let Some((asked, freshness)) = view_of(&node, &caller, &ask).await else { return Err(refusal) };
            match node.answer(asked, freshness).await {
                Ok(Reply::Answered(known)) if known.answer.index < wait.seen => Err(refusal),
                reply => reply,
            }
        }));
    }
    let (Some((asked, freshness)), Some(client)) = (view_of(node, &request.caller, ask).await, node.client()) else {
        return Served::Now(Err(no_state(node).into()));
    };
    let mark = client.marks.of(&ask.question);
    let reply = node.answer(asked, freshness).await;
    match &reply {
        // A server has already given a newer answer to this question than the view has.
        Ok(Reply::Answered(known)) if known.answer.index < mark.index => {
            return Served::Now(Err(no_state(node).into()));
        }
        Ok(Reply::Answered(known)) => client.marks.note(mark, known.answer.index),
        _ => {}
    }
    Served::Now(reply)
}

/// Makes sure that this agent can answer a question itself, and returns how fresh the answer will be. `None` if it
/// can't.
async fn view_of(node: &Handle, caller: &Caller, ask: &Ask) -> Option<(Asked, Freshness)> {
    let client = node.client().filter(|_| ask.near.is_none() && matches!(ask.question, Question::Health(_)))?;
    let freshness = client.contact.freshness_within(ask.consistency)?;
    let asked = Asked { rights: node.rights_of_views(node.rights(caller).await.ok()?), question: ask.question.clone() };
    let sight = Sight::of(&asked)?;
    if client.views.get(&sight).is_none() {
        learn(node, &sight, ask.consistency).await.ok()?;
    }
    // There may have been no room for the view.
    client.views.get(&sight).map(|_| (asked, freshness))
}

/// The error for a request that a client agent can't answer locally. It names a server to ask, if there is one.
pub(crate) fn no_state(node: &Handle) -> ReadError {
    match node.server_to_ask() {
        Some(leader) => ReadError::NotLeader { leader },
        None => {
            node.contact_lost();
            ReadError::NoLeader
        }
    }
}
