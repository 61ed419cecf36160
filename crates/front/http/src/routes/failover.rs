//! Database failover: `/v1/failover/`. This parses the requests; [`quorate_failover_http::v1`] answers them.

use std::fmt::Display;
use std::str::FromStr;

use bytes::Bytes;
use hyper::StatusCode;
use quorate_failover_http::v1::{Answered, Change, Read, Request};
use quorate_protocol::Caller;

use super::{Action, HandlerFuture};
use crate::call::Call;
use crate::reply::{self, Outcome, Refused};

pub(super) const CLUSTERS: Action = Action::Do(|call| serve(call, |_| Ok(Request::Read(Read::Clusters))));
pub(super) const CLUSTER: Action =
    Action::Do(|call| serve(call, |call| Ok(Request::Read(Read::Cluster(call.named("Missing cluster alias")?)))));
pub(super) const PLAN_MOVE: Action = Action::Do(|call| serve(call, |call| move_of(call).map(Request::Plan)));
pub(super) const MOVE: Action =
    Action::Do(|call| serve(call, |call| Ok(Request::Begin(move_of(call)?, required(call, "plan")?))));
pub(super) const PLAN_TAKEOVER: Action = Action::Do(|call| serve(call, |call| takeover_of(call).map(Request::Plan)));
pub(super) const TAKEOVER: Action =
    Action::Do(|call| serve(call, |call| Ok(Request::Begin(takeover_of(call)?, required(call, "plan")?))));
pub(super) const OPERATION: Action =
    Action::Do(|call| serve(call, |call| call.named("Missing operation ID").map(Request::Operation)));
pub(super) const RECOVERIES: Action = Action::Do(|call| serve(call, recoveries));
pub(super) const RECOVERY: Action =
    Action::Do(|call| serve(call, |call| Ok(Request::Read(Read::Recovery(recovery_id(call)?)))));
pub(super) const ACKNOWLEDGE: Action =
    Action::Do(|call| serve(call, |call| Ok(Request::Acknowledge(recovery_id(call)?, required(call, "comment")?))));

fn serve(call: Call, parse: fn(&Call) -> Result<Request, Refused>) -> HandlerFuture {
    Box::pin(async move {
        let request = parse(&call)?;
        let answered = request.outcome(&send(&call, &request).await.map_err(unavailable)?);
        let Answered { body, age_ms } = answered.map_err(|it| Refused { status: it.status, text: it.text.into() })?;
        let parsed = call.pretty().then(|| quorate_json::value(&body).ok()).flatten();
        let mut reply = parsed.map_or_else(|| reply::json(body), |value| call.json(&value));
        reply.headers_mut().insert(reply::KNOWN_LEADER, reply::truth(age_ms.is_none()));
        reply.headers_mut().insert(reply::LAST_CONTACT, age_ms.unwrap_or(0).into());
        Ok(Outcome::Ready(reply))
    })
}

/// A change needs the client's own token. The agent's default token would open it to everybody who reaches the port.
async fn send(call: &Call, request: &Request) -> Result<Bytes, Refused> {
    let (body, reader) = request.to_call().split();
    let caller = if body.is_write() { Caller::with_token(&call.token()) } else { call.caller() };
    let request = quorate_protocol::Request {
        datacenter: call.parameters.first("dc").into(),
        caller,
        client: crate::stream::client_of(call.peer),
        body,
    };
    Ok(reader.read(call.server.node.serve(request).await.reply().await?)?)
}

/// Consul's routes answer 500 when no server does. These are our own.
fn unavailable(refused: Refused) -> Refused {
    match refused.status {
        StatusCode::INTERNAL_SERVER_ERROR => Refused { status: StatusCode::SERVICE_UNAVAILABLE, ..refused },
        _ => refused,
    }
}

fn move_of(call: &Call) -> Result<Change, Refused> {
    Ok(Change::Move(required(call, "server")?, required(call, "below")?))
}

fn takeover_of(call: &Call) -> Result<Change, Refused> {
    Ok(Change::Takeover(required(call, "cluster")?, optional(call, "successor")?))
}

fn recoveries(call: &Call) -> Result<Request, Refused> {
    Ok(Request::Read(Read::Recoveries { cluster: optional(call, "cluster")?, before: optional(call, "before")? }))
}

fn recovery_id(call: &Call) -> Result<u64, Refused> {
    call.rest_text().parse().map_err(|_| Refused::bad_request("The ID of a recovery must be a number"))
}

fn optional<T: FromStr<Err: Display>>(call: &Call, name: &str) -> Result<Option<T>, Refused> {
    let parsed = Some(call.parameters.first(name)).filter(|text| !text.is_empty()).map(|text| text.parse());
    parsed.transpose().map_err(|error| Refused::bad_request(format!("Invalid ?{name}: {error}")))
}

fn required<T: FromStr<Err: Display>>(call: &Call, name: &str) -> Result<T, Refused> {
    optional(call, name)?.ok_or_else(|| Refused::bad_request(format!("Missing ?{name}")))
}
