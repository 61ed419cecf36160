//! One subscription.
//!
//! **Invariants**
//! - The agent gets only what a query with its token returns. When the token loses a permission, the instances behind
//!   it are deregistered, and when the token ends, the agent is told to drop them all.
//! - An answer that is older than the agent's is replaced by the leader's.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use quorate_grpc::Code;
use quorate_protocol::{Ask, Caller, Consistency, HealthQuery, Indexed, Query, Refusal, Wait, calls};
use quorate_state::Index;
use tokio::time::{Instant, sleep};

use super::events::Events;
use super::grpc::{Exchange, Status};
use crate::protobuf;
use crate::serve::context::Context;
use crate::serve::peer::ConsulPeer;
use crate::serve::refusal::is_not_taken;
use crate::serve::schema;

const METHOD: &str = "/subscribe.StateChangeSubscription/Subscribe";
/// How the methods of cluster peering begin, and their error. The web UI looks for its last words.
const PEERING: &str = "/hashicorp.consul.internal.peering.";
const NO_PEERING: &str = "Quorate does not serve cluster peering: peering must be enabled to use this endpoint";

/// The longest wait of one query. Consul's datacenters end no wait when a token changes, so it takes this long there.
const WAIT: Duration = Duration::from_secs(60);
/// By this time a query is parked, and watches its token.
const PARKED_AFTER: Duration = Duration::from_secs(1);
/// The pause after a query that has failed, or has brought no new index.
const PAUSE: Duration = Duration::from_millis(250);
/// How long an election or an overload may last before the agent's clients get an error. It holds calls as long.
const RETRY_FOR: Duration = Duration::from_secs(7);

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
        let reason = format!("Quorate's servers do not serve {}", exchange.method);
        return Err(Status::new(Code::Unimplemented, reason));
    }
    let request = exchange.request().await?;
    let mut subscription = Subscription::read(&Context::admit(peer).await?, &request)?;
    loop {
        let next = tokio::select! {
            next = subscription.next() => next,
            status = exchange.cancelled() => return Err(status),
        };
        let (answer, messages) = match next {
            // After any other status, the agent would go on answering from what it has.
            Err(Refusal::Denied(reason)) if subscription.index > 0 => return Err(Status::new(Code::Aborted, reason)),
            next => next?,
        };
        let mut charge = peer.charge();
        charge.add(messages.len()).map_err(Refusal::from)?;
        exchange.send(&messages).await?;
        if answer.index == subscription.index {
            sleep(PAUSE).await;
        }
        (subscription.index, subscription.sent) = (answer.index, Some(answer));
    }
}

struct Subscription {
    context: Context,
    query: Query,
    /// The index of what the agent has, maybe from an earlier stream; 0 if it has nothing.
    index: Index,
    /// What it has from this stream.
    sent: Option<Arc<Indexed>>,
}

impl Subscription {
    fn read(context: &Context, request: &[u8]) -> Result<Self, Status> {
        let invalid = |reason| Status::new(Code::InvalidArgument, reason);
        let request =
            protobuf::decode(request, schema::REQUEST).ok_or_else(|| invalid("the request is not protobuf"))?;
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
        Ok(Self { context, query, index: request["Index"].as_u64().unwrap_or(0), sent: None })
    }

    /// The next answer, and the messages that lead the agent to it.
    async fn next(&self) -> Result<(Arc<Indexed>, Vec<u8>), Refusal> {
        let mut failing_since = None;
        loop {
            match self.try_next().await {
                Err(refusal)
                    if is_not_taken(&refusal)
                        && failing_since.get_or_insert_with(Instant::now).elapsed() < RETRY_FOR =>
                {
                    sleep(PAUSE).await;
                }
                next => return next,
            }
        }
    }

    async fn try_next(&self) -> Result<(Arc<Indexed>, Vec<u8>), Refusal> {
        let mut answer = match &self.sent {
            None => self.ask(Consistency::STALE, None).await?,
            Some(sent) => tokio::select! {
                answer = self.ask(Consistency::STALE, Some(Wait { seen: self.index, at_most: WAIT })) => answer?,
                Some(answer) = self.with_new_permissions(sent.clone()) => answer,
            },
        };
        if answer.index < self.index {
            answer = self.ask(Consistency::Default, None).await?;
        }
        let sent = self.sent.clone();
        let events = Events::new(self.context.datacenter(), self.index, answer.index);
        let encode = move || {
            let messages = match sent {
                None => events.snapshot(answer.answer.health()?),
                Some(sent) => events.changes(sent.answer.health()?, answer.answer.health()?),
            };
            Ok((answer, messages))
        };
        // A change wakes all subscribers together, and they must not delay a heartbeat.
        self.context.node().workers().run_always(encode).await.ok_or_else(Refusal::stopping)?
    }

    /// A change of permissions between two queries wakes neither and raises no index, so this looks once more.
    /// Errors are left to the query that waits.
    async fn with_new_permissions(&self, sent: Arc<Indexed>) -> Option<Arc<Indexed>> {
        self.context.node().acl().config()?;
        sleep(PARKED_AFTER).await;
        let answer = self.ask(Consistency::STALE, None).await.ok().filter(|answer| !Arc::ptr_eq(answer, &sent))?;
        self.context.node().workers().run_always(move || (answer.answer != sent.answer).then_some(answer)).await?
    }

    async fn ask(&self, consistency: Consistency, wait: Option<Wait>) -> Result<Arc<Indexed>, Refusal> {
        let ask = Ask { query: self.query.clone(), consistency, wait, near: None };
        Ok(self.context.send(calls::ask(ask)).await?.answer)
    }
}
