//! One subscription.
//!
//! **Invariants**
//! - The agent gets only what a query with its token returns. When the token loses a permission, the instances behind
//!   it are deregistered, or the agent is told to start over. When the token ends, it is told to drop them all.
//! - An answer that is older than the agent's is replaced by the leader's.

use std::convert::Infallible;
use std::sync::Arc;

use quorate_grpc::Code;
use quorate_protocol::{Caller, HealthQuery, Query, Refusal};
use tokio::time::sleep;

use super::events::Sent;
use super::grpc::{Exchange, Status};
use super::source::{PAUSE, Source};
use crate::protobuf;
use crate::serve::context::Context;
use crate::serve::peer::ConsulPeer;
use crate::serve::schema;

const METHOD: &str = "/subscribe.StateChangeSubscription/Subscribe";
/// How the methods of cluster peering begin, and their error. The web UI looks for its last words.
const PEERING: &str = "/hashicorp.consul.internal.peering.";
const NO_PEERING: &str = "Quorate does not serve cluster peering: peering must be enabled to use this endpoint";

/// Serves a stream until it fails or the agent cancels it.
pub(super) async fn serve(peer: &Arc<ConsulPeer>, mut exchange: Exchange) {
    peer.shared.calls_served.increment();
    let Err(status) = follow(peer, &mut exchange).await;
    if !matches!(status, Status(Code::Cancelled, _)) {
        peer.shared.calls_failed.increment();
    }
    exchange.end(status);
}

async fn follow(peer: &Arc<ConsulPeer>, exchange: &mut Exchange) -> Result<Infallible, Status> {
    let _call = peer.enter_call()?;
    if exchange.method.starts_with(PEERING) {
        return Err(Status::new(Code::FailedPrecondition, NO_PEERING));
    }
    if exchange.method != METHOD {
        peer.shared.unsupported.add(&format!("the method {}", exchange.method), peer.address);
        let reason = format!("Quorate's servers do not serve {}", exchange.method);
        return Err(Status::new(Code::Unimplemented, reason));
    }
    let request = exchange.request().await?;
    if let Some(number) = protobuf::unknown_field(&request, schema::REQUEST) {
        let refusal = Refusal::UnknownField(number.to_string());
        peer.shared.unsupported.note(METHOD, &refusal, peer.address);
        return Err(Status::new(Code::InvalidArgument, refusal));
    }
    let (mut source, mut sent) = read(&Context::admit(peer).await?, &request)?;
    loop {
        let index = sent.index();
        let next = tokio::select! {
            next = source.next(&sent) => next,
            status = exchange.cancelled() => return Err(status),
        };
        let update = match next {
            // After any other status, the agent would go on answering from what it has.
            Err(Refusal::Denied(reason)) if index > 0 => return Err(Status::new(Code::Aborted, reason)),
            next => next?,
        };
        let datacenter = source.context.datacenter().to_owned();
        // A change wakes all subscribers together, and they must not delay a heartbeat.
        let encoded = peer.node.workers().run_always(move || sent.advance(update, &datacenter)).await;
        let Some((advanced, messages)) = encoded.ok_or_else(Refusal::stopping)?? else {
            return Err(Status::new(Code::Aborted, "the subscription must start again with a snapshot"));
        };
        sent = advanced;
        let mut charge = peer.charge();
        charge.add(messages.len()).map_err(Refusal::from)?;
        exchange.send(&messages).await?;
        if sent.index() == index {
            sleep(PAUSE).await;
        }
    }
}

fn read(context: &Context, request: &[u8]) -> Result<(Source, Sent), Status> {
    let invalid = |reason| Status::new(Code::InvalidArgument, reason);
    let request = protobuf::decode(request, schema::REQUEST).ok_or_else(|| invalid("the request is not protobuf"))?;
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
        Some(schema::HEALTH) => Query::Health(health.into()),
        Some(schema::MESH_HEALTH) => Query::MeshHealth(health.into()),
        _ => return Err(invalid("Quorate's servers stream only the health of services")),
    };
    let context = context.by(Caller::with_token(token)).to(datacenter);
    Ok((Source::new(context, query), Sent::Nothing(request["Index"].as_u64().unwrap_or(0))))
}
