//! User events: `/v1/event/`.
//!
//! The index of a list is derived from the id of its last event, so indices have no order: a client waits until the
//! index changes.

use hyper::header::HeaderValue;
use quorate_api as api;
use quorate_protocol::{AskEvents, Event, EventList, Refusal, Served, calls};

use crate::call::Call;
use crate::reply::{self, Outcome, Refused, Reply};
use crate::stream::ClientAddress;

/// The version of the format that clients see.
const FORM_VERSION: u64 = 1;

pub(super) async fn fire(mut call: Call) -> Result<Outcome, Refused> {
    let name = call.named("Missing name")?;
    let payload = call.take_json_body().await?;
    let parameter = |name| call.parameters.first(name).into_owned();
    let event = Event {
        id: call.server.node.host().random.uuid(),
        name,
        payload: payload.to_vec(),
        node_filter: parameter("node"),
        service_filter: parameter("service"),
        tag_filter: parameter("tag"),
        lamport_time: 0,
    };
    let reply = call.json(&view(&event));
    let name = event.name.clone();
    let id = event.id;
    call.ask(calls::fire(event)).await?;
    tracing::info!(name, %id, client = %ClientAddress(call.peer), "user event fired");
    Ok(Outcome::Ready(reply))
}

fn view(event: &Event) -> api::UserEvent<'_> {
    api::UserEvent {
        id: event.id.to_string().into(),
        name: (&*event.name).into(),
        payload: api::KvPair::value_of(&event.payload),
        node_filter: (&*event.node_filter).into(),
        service_filter: (&*event.service_filter).into(),
        tag_filter: (&*event.tag_filter).into(),
        version: FORM_VERSION,
        lamport_time: event.lamport_time,
    }
}

pub(super) async fn list(call: Call) -> Result<Outcome, Refused> {
    let options = call.options()?;
    let wait = call.server.wait(&options);
    let events = calls::events(AskEvents { name: (&*call.parameters.first("name")).into(), wait });
    // Each agent has its own events, so the datacenter is ignored.
    let (request, reader) = events.by(call.caller()).charged_to(call.peer).split();
    let read = move |reply| reader.read(reply);
    Ok(match call.server.node.serve(request).await {
        Served::Now(reply) => Outcome::Ready(listed(&call, reply.and_then(read))),
        Served::Later(waiting) => Outcome::Parked(Box::pin(async move { listed(&call, waiting.await.and_then(read)) })),
    })
}

fn listed(call: &Call, reply: Result<EventList, Refusal>) -> Reply {
    let EventList { index, events, is_filtered } = match reply {
        Ok(list) => list,
        Err(refusal) => return Refused::from(refusal).into_reply(),
    };
    let views: Vec<_> = events.iter().map(view).collect();
    let mut reply = call.json(&views);
    reply.headers_mut().insert(reply::INDEX, HeaderValue::from(index));
    reply::show_filtered(&mut reply, is_filtered);
    reply
}
