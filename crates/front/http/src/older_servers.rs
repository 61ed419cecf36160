//! Servers of a release without a mesh can't be asked about its config entries and instances. Clients are told that
//! there are none.

use quorate_protocol::{Ask, Body, FilterText, Query, Refusal, Request, Served};

use crate::call::Call;

/// Asks as usual, and for [`Query::nothing`] if the servers don't know the query. That has an index, and waits.
pub(crate) async fn serve_or_nothing(call: &Call, ask: Ask) -> Served {
    let body = Body::Ask(Ask { query: Query::nothing(FilterText::default()), ..ask.clone() });
    let instead =
        Request { datacenter: call.parameters.first("dc").into(), caller: call.caller(), client: call.peer, body };
    let node = call.server.node.clone();
    match call.serve(Body::Ask(ask)).await {
        Served::Now(Err(Refusal::NeedsNewerFormat(_))) => node.serve(instead).await,
        Served::Now(reply) => Served::Now(reply),
        Served::Later(waiting) => Served::Later(Box::pin(async move {
            match waiting.await {
                Err(Refusal::NeedsNewerFormat(_)) => node.serve(instead).await.reply().await,
                reply => reply,
            }
        })),
    }
}
