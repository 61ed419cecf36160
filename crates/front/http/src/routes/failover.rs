//! Database failover: `/v1/failover/`. This parses the requests; [`quorate_failover_http::v1`] answers them.
//!
//! Only servers may talk to their leader's controller, so other agents and datacenters say where to go.

use std::fmt::Display;
use std::str::FromStr;

use hyper::StatusCode;
use quorate_failover_http::v1::{self, Answered, Change, Read, Request};
use quorate_protocol::{Access, Consistency, Resource};

use super::status::cluster_status;
use super::table::{Entry, get, post};
use super::{Action, HandlerFuture, Needs};
use crate::call::Call;
use crate::reply::{self, Outcome, Refused};

const READ: Needs = Needs::Cluster(Resource::Operator, Access::Read);
const WRITE: Needs = Needs::Cluster(Resource::Operator, Access::Write);

pub(super) const ENTRIES: &[Entry] = &[
    ("/v1/failover/acknowledge/", &[post(WRITE, ACKNOWLEDGE)]),
    ("/v1/failover/cluster/", &[get(READ, CLUSTER)]),
    ("/v1/failover/clusters", &[get(READ, CLUSTERS)]),
    ("/v1/failover/move", &[get(READ, PLAN_MOVE), post(WRITE, MOVE)]),
    ("/v1/failover/operation/", &[get(READ, OPERATION)]),
    ("/v1/failover/recoveries", &[get(READ, RECOVERIES)]),
    ("/v1/failover/recovery/", &[get(READ, RECOVERY)]),
    ("/v1/failover/takeover", &[get(READ, PLAN_TAKEOVER), post(WRITE, TAKEOVER)]),
];

const CLUSTERS: Action = Action::Do(|call| serve(call, |_| Ok(Request::Read(Read::Clusters))));
const CLUSTER: Action =
    Action::Do(|call| serve(call, |call| Ok(Request::Read(Read::Cluster(call.named("Missing cluster alias")?)))));
const PLAN_MOVE: Action = Action::Do(|call| serve(call, |call| move_of(call).map(Request::Plan)));
const MOVE: Action = Action::Do(|call| serve(call, |call| Ok(Request::Begin(move_of(call)?, required(call, "plan")?))));
const PLAN_TAKEOVER: Action = Action::Do(|call| serve(call, |call| takeover_of(call).map(Request::Plan)));
const TAKEOVER: Action =
    Action::Do(|call| serve(call, |call| Ok(Request::Begin(takeover_of(call)?, required(call, "plan")?))));
const OPERATION: Action =
    Action::Do(|call| serve(call, |call| call.named("Missing operation ID").map(Request::Operation)));
const RECOVERIES: Action = Action::Do(|call| serve(call, recoveries));
const RECOVERY: Action = Action::Do(|call| serve(call, |call| Ok(Request::Read(Read::Recovery(recovery_id(call)?)))));
const ACKNOWLEDGE: Action =
    Action::Do(|call| serve(call, |call| Ok(Request::Acknowledge(recovery_id(call)?, required(call, "comment")?))));

fn serve(call: Call, parse: fn(&Call) -> Result<Request, Refused>) -> HandlerFuture {
    Box::pin(async move {
        let request = parse(&call)?;
        require_local_server(&call).await?;
        let gateway = match call.server.failover.get() {
            Some(gateway) => gateway,
            None if request == Request::Read(Read::Clusters) => {
                return Ok(Outcome::Ready(call.json(&v1::not_enabled())));
            }
            None => return Err(Refused::not_found("failover is not configured on this server")),
        };
        let answered = gateway.ask(call.caller(), request).await;
        let Answered { body, age } = answered.map_err(|it| Refused { status: it.status, text: it.text.into() })?;
        let parsed = call.pretty().then(|| serde_json::from_slice::<serde_json::Value>(&body).ok()).flatten();
        let mut reply = parsed.map_or_else(|| reply::json(body), |value| call.json(&value));
        reply.headers_mut().insert(reply::KNOWN_LEADER, reply::truth(age.is_none()));
        reply.headers_mut().insert(reply::LAST_CONTACT, (age.unwrap_or_default().as_millis() as u64).into());
        Ok(Outcome::Ready(reply))
    })
}

async fn require_local_server(call: &Call) -> Result<(), Refused> {
    let (node, remote) = (&call.server.node, call.remote_datacenter());
    if node.is_server() && remote.is_none() {
        return Ok(());
    }
    let status = cluster_status(call, Consistency::STALE).await?;
    let servers = status.servers.iter().map(|server| {
        let host = server.address.rsplit_once(':').map_or(&*server.address, |(host, _)| host);
        format!("{} ({host})", server.name)
    });
    let (datacenter, servers) =
        (remote.as_deref().unwrap_or(node.datacenter()), servers.collect::<Vec<_>>().join(", "));
    let text = format!("Only the servers of {datacenter} know its databases. Ask one of them directly: {servers}");
    Err(Refused { status: StatusCode::MISDIRECTED_REQUEST, text: text.into() })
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
