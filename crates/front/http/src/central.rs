//! `?merge-central-config`: proxies in the catalog, with the central defaults of their destinations merged in.

use quorate_protocol::{Ask, Body, Request, Served, Waiting};

use crate::call::Call;
use crate::render::Form;

pub(crate) fn is_asked(call: &Call, form: Form) -> bool {
    matches!(form, Form::Instances | Form::Health | Form::NodeServiceList)
        && call.parameters.has("merge-central-config")
}

/// Answers a query about instances. A wait also ends when their defaults change.
pub(crate) async fn serve(call: &Call, ask: Ask) -> Served {
    let node = call.server.node.clone();
    let caller = call.caller();
    let client = call.peer;
    let datacenter = Box::<str>::from(call.parameters.first("dc"));
    let send = move |ask| -> Waiting {
        let request = Request { datacenter: datacenter.clone(), caller: caller.clone(), client, body: Body::Ask(ask) };
        let node = node.clone();
        Box::pin(async move { node.serve(request).await.reply().await })
    };
    call.server.node.ask_with_defaults(ask, Box::new(send)).await
}
