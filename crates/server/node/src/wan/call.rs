//! Sends a request over a link. A read that meets a dead server goes to the next; a write only if it was not received.
//!
//! Whatever goes wrong over there comes back as [`Refusal::Remote`], so that no client agent blames its own servers.

use std::sync::Arc;

use quorate_consensus::BoxFuture;
use quorate_peer::{Call, CallError, Outcome};
use quorate_protocol::{Archive, Body, ReadError, Refusal, Reply, Request, Retry, Wait, is_write, message};
use tokio::time::Instant;

use super::link::{Chosen, Link, REQUESTS_MAX, WAITS_MAX};
use crate::calls::{REQUEST, fetch_archive};
use crate::route::{LeaderWait, decode, next_try};

impl Link {
    /// Sends a client's request, within the link's budget.
    pub(crate) async fn ask(&self, mut request: Request) -> Result<Reply, Refusal> {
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
            let (refusal, leaderless_since) = match self.call(&server, &request, deadline).await {
                Ok(Ok(reply)) => return Ok(reply),
                Ok(Err(refusal)) => (self.after_refusal(refusal)?, self.leaderless_since()),
                Err(error) => (self.after_failure(&server, &request, &error)?, None),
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

    async fn call(
        &self,
        server: &Chosen,
        request: &Request,
        deadline: Instant,
    ) -> Result<Result<Reply, Refusal>, CallError> {
        let (host, target) = (&self.context.host, &server.target);
        let bytes = match message::encode_request(request, server.format) {
            Ok(bytes) => bytes,
            Err(error) => return Ok(Err(Refusal::Other(error.to_string()))),
        };
        if let Body::Save(_) = request.body {
            let (head, pieces) = Box::pin(fetch_archive(host, &self.endpoint, target, bytes)).await?;
            return Ok(decode(host, head).await.and_then(|reply| match reply {
                Reply::Archive(archive) => Ok(Reply::Archive(Archive { pieces, ..archive })),
                _ => Err(Refusal::wrong_reply()),
            }));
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

    /// The same after a call has failed.
    fn after_failure(&self, server: &Arc<Chosen>, request: &Request, error: &CallError) -> Result<Refusal, Refusal> {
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
                self.lose(server);
                let may_repeat = error.outcome() == Outcome::NotTaken || !is_write(&request.body);
                if may_repeat { Ok(self.unreachable(error)) } else { Err(Refusal::Remote(text)) }
            }
        }
    }

    /// Clients look for its beginning, which is Consul's.
    fn unreachable(&self, reason: impl std::fmt::Display) -> Refusal {
        Refusal::Remote(format!("Remote DC has no server currently reachable: {}: {reason}", self.datacenter))
    }
}

fn wait_of(request: &mut Request) -> Option<&mut Wait> {
    if let Body::Ask(ask) = &mut request.body { ask.wait.as_mut() } else { None }
}
