//! Sends a request over a link. A read that meets a dead server goes to the next; a write only if it was not received.
//!
//! Whatever goes wrong over there comes back as [`Refusal::Remote`], so that no client agent blames its own servers.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_consensus::BoxFuture;
use quorate_peer::{Call, CallError, Outcome, Target};
use quorate_protocol::{Body, Caller, ReadError, Refusal, Reply, Request, Retry, Wait, message};
use quorate_state::Format;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::remote::Remote;
use super::{Link, REQUESTS_MAX, WAITS_MAX};
use crate::routing::calls::{REQUEST, stream_kind};
use crate::routing::members::Member;
use crate::routing::streams;
use crate::routing::{LeaderWait, SendError, decode, next_try};

/// How long a query waits behind an adapter at a time. It can't be cancelled, so long waits would pile up there.
const ADAPTED_WAIT_MAX: Duration = Duration::from_secs(60);

/// Why one attempt brought no reply.
enum Failure {
    Refused(Refusal),
    Call(CallError),
    /// A server behind an adapter can't be used any more, for this reason.
    Gone(Outcome, String),
}

impl From<SendError> for Failure {
    fn from(error: SendError) -> Self {
        match error {
            SendError::Refused(refusal) => Self::Refused(refusal),
            SendError::NotSent(reason) => Self::Gone(Outcome::NotTaken, reason),
            SendError::Lost(reason) => Self::Gone(Outcome::Unknown, reason),
        }
    }
}

impl Link {
    /// Sends a client's request, within the link's budget.
    pub async fn ask(&self, mut request: Request) -> Result<Reply, Refusal> {
        let (budget, limit, what) = match wait_of(&mut request) {
            Some(_) => (&self.waits, WAITS_MAX, "blocking queries"),
            None => (&self.requests, REQUESTS_MAX, "requests"),
        };
        let _permit = budget.try_acquire().map_err(|_| {
            Refusal::LinkBusy(format!(
                "{limit} {what} are in flight to datacenter {:?}, which is the limit",
                self.datacenter
            ))
        })?;
        self.context.forwarded.increment();
        self.send(request).await
    }

    /// Sends a request of this server's own, which clients can't crowd out.
    pub fn call<R>(
        &self,
        call: quorate_protocol::Call<R, impl Into<Request>>,
    ) -> impl Future<Output = Result<R, Refusal>> {
        call.via(|request| self.send(request))
    }

    /// Sends any request, regardless of the budget.
    pub(crate) fn send(&self, request: Request) -> BoxFuture<'_, Result<Reply, Refusal>> {
        Box::pin(async move {
            tokio::select! {
                biased;
                reply = self.try_servers(request) => reply,
                () = self.ended() => Err(Refusal::Remote(format!("datacenter {:?} left before it answered", self.datacenter))),
            }
        })
    }

    async fn try_servers(&self, mut request: Request) -> Result<Reply, Refusal> {
        let LeaderWait(leader_wait) = self.context.timeouts.leader_wait;
        let until = wait_of(&mut request).map(|wait| Instant::now() + wait.at_most);
        let mut failing_since = None;
        // Addresses mean nothing over there. The memory is charged to this server.
        request.client = None;
        loop {
            let server = self.server().await.map_err(|reason| self.unreachable(reason))?;
            let sent = Instant::now();
            if let (Some(wait), Some(until)) = (wait_of(&mut request), until) {
                wait.at_most = until.saturating_duration_since(sent);
            }
            let deadline = until.unwrap_or(sent) + self.context.timeouts.request;
            let (refusal, leaderless_since) = match self.attempt(&server, &request, deadline).await {
                Ok(reply) => return Ok(reply),
                Err(Failure::Refused(refusal)) => (self.after_refusal(refusal)?, self.leaderless_since()),
                Err(Failure::Call(error)) => (self.after_failure(&server, &request, &error)?, None),
                Err(Failure::Gone(outcome, reason)) => (self.after_loss(&server, &request, outcome, &reason)?, None),
            };
            if until.is_some_and(|until| sent < until) && sent.elapsed() >= leader_wait {
                // It was parked on a server that was up until a moment ago.
                failing_since = None;
            }
            let since = *failing_since.get_or_insert_with(Instant::now);
            // An election is worth waiting for, an outage is not.
            let give_up = leaderless_since.map_or(since, |outage| outage.min(since)) + leader_wait;
            if Instant::now() >= give_up {
                return Err(refusal);
            }
            next_try(give_up).await;
        }
    }

    async fn attempt(&self, server: &Remote, request: &Request, deadline: Instant) -> Result<Reply, Failure> {
        match server {
            Remote::Own(target, format) => self
                .call_server(target, *format, request, deadline)
                .await
                .map_err(Failure::Call)?
                .map_err(Failure::Refused),
            Remote::Adapted(server) => Box::pin(self.call_adapted(server, request.clone(), deadline)).await,
        }
    }

    async fn call_adapted(&self, server: &Member, mut request: Request, deadline: Instant) -> Result<Reply, Failure> {
        if let Some(wait) = wait_of(&mut request) {
            wait.at_most = wait.at_most.min(ADAPTED_WAIT_MAX);
        }
        // A snapshot has limits of its own.
        let has_deadline = !matches!(request.body, Body::Save(_));
        tokio::select! {
            biased;
            reply = self.adapter_for(server)?.ask(server, request) => Ok(reply?),
            () = self.taken_over() => Err(Failure::Gone(Outcome::Unknown, "its servers were replaced".to_owned())),
            () = sleep_until(deadline), if has_deadline => {
                Err(Failure::Call(CallError::TimedOut { outcome: Outcome::Unknown }))
            }
        }
    }

    /// Passes an archive to a datacenter behind an adapter, which replaces its state with it.
    pub(crate) async fn restore(
        self: Arc<Self>,
        caller: Caller,
        archive: mpsc::Receiver<Bytes>,
    ) -> Result<(), SendError> {
        let server = self.server().await.map_err(|reason| self.unreachable(reason))?;
        let Remote::Adapted(server) = &*server else {
            return Err(self.unreachable("its servers were replaced").into());
        };
        self.adapter_for(server)?.restore(server, &caller, archive).await
    }

    async fn call_server(
        &self,
        target: &Target,
        format: Format,
        request: &Request,
        deadline: Instant,
    ) -> Result<Result<Reply, Refusal>, CallError> {
        let host = &self.context.host;
        let bytes = match message::encode_request(request, format) {
            Ok(bytes) => bytes,
            Err(error) => return Ok(Err(error.into())),
        };
        if let Some(kind) = stream_kind(&request.body) {
            let silence_max = self.context.timeouts.request;
            return Box::pin(streams::fetch(host, &self.endpoint, target, kind, bytes, silence_max)).await;
        }
        let answer =
            self.endpoint.call(target, Call { kind: REQUEST, is_urgent: false, deadline, request: bytes }).await?;
        Ok(decode(host, answer).await)
    }

    /// What the client gets after a refusal; `Ok` if another try is worth it first.
    fn after_refusal(&self, refusal: Refusal) -> Result<Refusal, Refusal> {
        match Retry::after(&refusal) {
            Retry::Never => Err(refusal),
            Retry::OutcomeUnknown => Err(Refusal::Remote(refusal.to_string())),
            Retry::At(_) | Retry::Elsewhere => {
                self.doubt();
                Ok(Refusal::Remote(ReadError::NoLeader.to_string()))
            }
        }
    }

    /// What the client gets after a failed call; `Ok` if the call should be retried first.
    fn after_failure(&self, server: &Arc<Remote>, request: &Request, error: &CallError) -> Result<Refusal, Refusal> {
        let text = format!("datacenter {:?}: {error}", self.datacenter);
        match error {
            CallError::Busy(_) => Err(Refusal::LinkBusy(text)),
            CallError::TooLong { .. }
            | CallError::TimedOut { outcome: Outcome::Unknown }
            | CallError::Refused(quorate_peer::Refusal::Unanswered(_)) => Err(Refusal::Remote(text)),
            // It is full, or it is stopping.
            CallError::Refused(_) => {
                self.doubt();
                Ok(Refusal::LinkBusy(text))
            }
            CallError::Unreachable(_) | CallError::TimedOut { .. } | CallError::Lost { .. } => {
                self.after_loss(server, request, error.outcome(), &error.to_string())
            }
        }
    }

    /// What the client gets after the server was lost; `Ok` if the call should be retried first.
    fn after_loss(
        &self,
        server: &Arc<Remote>,
        request: &Request,
        outcome: Outcome,
        reason: &str,
    ) -> Result<Refusal, Refusal> {
        self.lose(server);
        match outcome == Outcome::NotTaken || !request.body.is_write() {
            true => Ok(self.unreachable(reason)),
            false => Err(Refusal::Remote(format!("datacenter {:?}: {reason}", self.datacenter))),
        }
    }

    /// Clients look for its beginning, which is Consul's.
    pub(super) fn unreachable(&self, reason: impl std::fmt::Display) -> Refusal {
        Refusal::Remote(format!("Remote DC has no server currently reachable: {}: {reason}", self.datacenter))
    }
}

fn wait_of(request: &mut Request) -> Option<&mut Wait> {
    if let Body::Ask(ask) = &mut request.body { ask.wait.as_mut() } else { None }
}
