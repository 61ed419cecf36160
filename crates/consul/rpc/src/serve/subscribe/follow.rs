//! One subscription.
//!
//! **Invariants**
//! - The agent gets only what a query with its token returns. When the token loses a permission, the instances behind
//!   it are deregistered, or the agent is told to start over. When the token ends, it is told to drop them all.
//! - An answer that is older than the agent's is replaced by the leader's.

use std::convert::Infallible;
use std::sync::Arc;

use quorate_base::schema::Shape::{Bool, Int, Record, Text};
use quorate_base::schema::{Field, tagged};
use quorate_grpc::{Call, Code, Status};
use quorate_protocol::{Caller, HealthQuery, Query, Refusal};
use tokio::time::sleep;

use super::events::Sent;
use super::source::{PAUSE, Source};
use crate::protobuf;
use crate::request::CALL_BYTES;
use crate::serve::context::Context;
use crate::serve::peer::ConsulPeer;
use crate::serve::refusal;

const METHOD: &str = "/subscribe.StateChangeSubscription/Subscribe";
/// How the methods of cluster peering begin, and their error. The web UI looks for its last words.
const PEERING: &str = "/hashicorp.consul.internal.peering.";
const NO_PEERING: &str = "Quorate does not serve cluster peering: peering must be enabled to use this endpoint";
/// The longest request. It has a token and two names.
const REQUEST_BYTES_MAX: usize = 4 << 10;

/// The topics that client agents use.
const HEALTH: u64 = 1;
const MESH_HEALTH: u64 = 2;

/// Agents before 1.13, which may ask through a different datacenter, put the subject's fields at the top.
const REQUEST: &[Field] = &[
    tagged(1, "Topic", Int),
    tagged(2, "Key", Text),
    tagged(3, "Token", Text),
    tagged(4, "Index", Int),
    tagged(5, "Datacenter", Text),
    tagged(6, "Namespace", Text),
    tagged(7, "Partition", Text),
    tagged(8, "PeerName", Text),
    tagged(9, "Wildcard", Bool),
    tagged(10, "Subject", Record(SUBJECT)),
];

const SUBJECT: &[Field] =
    &[tagged(1, "Key", Text), tagged(2, "Namespace", Text), tagged(3, "Partition", Text), tagged(4, "PeerName", Text)];

/// Serves a stream until it fails or the agent cancels it.
pub(super) async fn serve(peer: &Arc<ConsulPeer>, mut call: Call) {
    peer.shared.calls_served.increment();
    let Err(status) = follow(peer, &mut call).await;
    if status.code != Code::Cancelled {
        peer.shared.calls_failed.increment();
    }
    call.end(&status);
}

async fn follow(peer: &Arc<ConsulPeer>, call: &mut Call) -> Result<Infallible, Status> {
    let _entered = peer.enter_call().map_err(refused)?;
    if call.method.starts_with(PEERING) {
        return Err(Status::new(Code::FailedPrecondition, NO_PEERING));
    }
    if call.method != METHOD {
        peer.shared.unsupported.add(&format!("the method {}", call.method), peer.address);
        let reason = format!("Quorate's servers do not serve {}", call.method);
        return Err(Status::new(Code::Unimplemented, reason));
    }
    let request = call.receive_only(REQUEST_BYTES_MAX).await?;
    if let Some(number) = protobuf::unknown_field(&request, REQUEST) {
        let refusal = Refusal::UnknownField(number.to_string());
        peer.shared.unsupported.note(METHOD, &refusal, peer.address);
        return Err(Status::new(Code::InvalidArgument, refusal));
    }
    let (mut source, mut sent) = read(&Context::admit(peer).await.map_err(refused)?, &request)?;
    loop {
        let index = sent.index();
        let next = tokio::select! {
            next = source.next(&sent) => next,
            status = call.cancelled() => return Err(status),
        };
        let update = match next {
            // After any other status, the agent would go on answering from what it has.
            Err(Refusal::Denied(reason)) if index > 0 => return Err(Status::new(Code::Aborted, reason)),
            next => next.map_err(refused)?,
        };
        let datacenter = source.context.datacenter().to_owned();
        // A change wakes all subscribers together, and they must not delay a heartbeat.
        let encoded = peer.node.workers().run_always(move || sent.advance(update, &datacenter)).await;
        let Some((advanced, messages)) = encoded.ok_or_else(Refusal::stopping).flatten().map_err(refused)? else {
            return Err(Status::new(Code::Aborted, "the subscription must start again with a snapshot"));
        };
        sent = advanced;
        let mut charge = peer.charge();
        charge.add(messages.len()).map_err(|error| refused(error.into()))?;
        call.stream(&messages, CALL_BYTES).await?;
        if sent.index() == index {
            sleep(PAUSE).await;
        }
    }
}

fn refused(refusal: Refusal) -> Status {
    Status::new(Code::Unknown, refusal::text(&refusal))
}

fn read(context: &Context, request: &[u8]) -> Result<(Source, Sent), Status> {
    let invalid = |reason| Status::new(Code::InvalidArgument, reason);
    let request = protobuf::decode(request, REQUEST).ok_or_else(|| invalid("the request is not protobuf"))?;
    let subject = if request["Subject"].is_null() { &request } else { &request["Subject"] };
    let [token, datacenter] = ["Token", "Datacenter"].map(|name| request[name].as_str().unwrap_or_default());
    let [service, peer, scope @ ..] =
        ["Key", "PeerName", "Namespace", "Partition"].map(|name| subject[name].as_str().unwrap_or_default());
    if service.is_empty() || request["Wildcard"] == true {
        return Err(invalid("a subscription must name one service"));
    }
    if scope.iter().any(|name| !matches!(*name, "" | "default")) {
        return Err(invalid("Quorate's servers have no namespaces or partitions"));
    }
    let health = HealthQuery { service: service.into(), is_imported: !peer.is_empty(), ..HealthQuery::default() };
    let query = match request["Topic"].as_u64() {
        Some(HEALTH) => Query::Health(health.into()),
        Some(MESH_HEALTH) => Query::MeshHealth(health.into()),
        _ => return Err(invalid("Quorate's servers stream only the health of services")),
    };
    let context = context.by(Caller::with_token(token)).to(datacenter);
    Ok((Source::new(context, query), Sent::Nothing(request["Index"].as_u64().unwrap_or(0))))
}
