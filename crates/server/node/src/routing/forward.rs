//! Forwards requests that this node can't answer to another server.
//!
//! A server forwards to the leader what only the leader may do, above all writes. A client agent forwards everything,
//! to any server, which forwards it to the leader if necessary. If a server does not answer, or knows no leader, the
//! next one is asked, until the deadline passes. A write is retried only if it definitely was not applied.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use quorate_base::Host;
use quorate_consensus::{ProposeError, TransportError};
use quorate_protocol::{
    Ask, Body, Consistency, Effect, LONG_BYTES, ReadError, Refusal, Reply, Request, Retry, StatusFreshness, Wait,
    Waiting, message,
};
use tokio::time::{Instant, timeout, timeout_at};

use super::{
    Delivery, Fault, LATE, LOST_AFTER, LeaderWait, Peers, Router, SendError, Target, Upstream, backoff,
    is_from_lost_server, next_try,
};
use crate::routing::calls::stream_kind;

/// How long a blocking query waits for the agent's probe before it tries by itself. The probe may be rate limited.
const PROBE_WAIT: Duration = Duration::from_secs(4);
/// During an outage, a new request may fail this often before it backs off: once for each of five servers.
const QUICK_FAILURES: usize = 5;

/// A request that a different server answers.
pub(crate) struct Forwarded {
    router: Arc<Router>,
    request: Request,
    /// The server to ask next, if it is known.
    server: Option<Target>,
    leader_wait: LeaderWait,
}

impl Router {
    /// Prepares to send a request to `first`, or else to the route's target.
    pub(crate) fn forward(self: &Arc<Self>, request: Request, first: Option<Target>, wait: LeaderWait) -> Forwarded {
        Forwarded { router: self.clone(), request, server: first, leader_wait: wait }
    }
}

impl Forwarded {
    /// The reply of a server. If this node becomes the leader first, `here` answers instead.
    pub(crate) fn or_here(mut self, here: impl FnOnce(Request) -> Waiting + Send + 'static) -> Waiting {
        Box::pin(async move {
            match self.reply().await? {
                Some(reply) => Ok(reply),
                None => here(self.request).await,
            }
        })
    }

    /// `None` if the request must be answered here. A client agent may have switched to a lagging server, so it checks
    /// that a stale answer does not go back in time.
    async fn reply(&mut self) -> Result<Option<Reply>, Refusal> {
        let route = self.router.route.clone();
        route.prepare(&mut self.request)?;
        let (Some(marks), Body::Ask(ask)) = (route.marks().filter(|_| !self.is_remote()), &self.request.body) else {
            return self.first_reply().await;
        };
        let mark = marks.of(&ask.query);
        let is_stale = matches!(ask.consistency, Consistency::Stale(_));
        let mut reply = self.first_reply().await?;
        if is_stale && matches!(&reply, Some(Reply::Answered(answered)) if answered.answer.index < mark.index) {
            self.request.body.demand_newest();
            reply = self.first_reply().await?;
        }
        if let Some(Reply::Answered(answered)) = &reply {
            marks.note(mark, answered.answer.index);
        }
        Ok(reply)
    }

    /// Sends the request, if necessary to several servers in turn, until one answers.
    async fn first_reply(&mut self) -> Result<Option<Reply>, Refusal> {
        match self.router.clone().peers().and_then(|peers| peers.upstream()) {
            Some(upstream) if upstream.is_attached() => upstream.carry(self).await,
            _ => self.try_servers().await,
        }
    }

    /// Tries the servers in turn, until the deadline.
    async fn try_servers(&mut self) -> Result<Option<Reply>, Refusal> {
        let _place = self.router.lanes.enter(&self.request, self.leader_wait).await?;
        let mut started = Instant::now();
        let mut failures = 0;
        let mut failing_since = None;
        let was_lost = self.router.route.lost_since().is_some_and(|since| since.elapsed() > LATE);
        let until = self.wait().map(|wait| started + wait.at_most);
        if was_lost && self.is_stale_read() {
            // There is no time to find out that a server is still dead. The probe does that.
            self.server = self.router.peers().and_then(|peers| peers.leaderless_server()).or(self.server.take());
        }
        loop {
            let sent_at = Instant::now();
            if let (Some(wait), Some(until)) = (self.wait(), until) {
                wait.at_most = until.saturating_duration_since(sent_at);
            }
            // While no server responds, a read should not wait for a connection. A write should: it may have just gone
            // through.
            let is_lost =
                self.router.route.lost_since().is_some() && !self.request.body.is_write() && !self.is_remote();
            let give_up = (is_lost && until.is_none()).then(|| match self.request.body.rules().effect {
                Effect::Read if was_lost => {
                    self.router.deadline(started, self.leader_wait).min(started + self.router.read_wait())
                }
                _ => self.router.deadline(started, self.leader_wait),
            });
            let sent = match give_up {
                Some(give_up) => self.send_until(give_up).await,
                None => self.send().await,
            };
            let Failure { refusal, fault } = match sent {
                Ok(reply) if self.is_remote() => return Ok(Some(reply)),
                Ok(reply) => {
                    self.router.route.answered(&reply);
                    return Ok(Some(reply));
                }
                Err(failure) => failure,
            };
            let next = match Retry::after(&refusal) {
                Retry::At(leader) => Some(leader),
                Retry::Elsewhere => None,
                Retry::OutcomeUnknown | Retry::Never => return Err(refusal),
            };
            self.router.route.failed();
            if fault != Fault::Unreachable && until.is_some() && sent_at.elapsed() >= self.leader_wait.0 {
                // The query was parked on a server that was up until a moment ago.
                (started, failing_since) = (Instant::now(), None);
            }
            // Servers may refuse this request while they answer others, and each answer moves the router's deadline.
            let since = *failing_since.get_or_insert_with(Instant::now);
            let deadline = self.router.deadline(started, self.leader_wait).min(since + self.leader_wait.0);
            failures += 1;
            if (Instant::now() >= give_up.unwrap_or(deadline) || self.is_hopeless(started, failures))
                && !self.router.route.ends_here()
            {
                return Err(refusal);
            }
            next_try(deadline).await;
            let outage = self.router.route.lost_since().filter(|_| failures >= QUICK_FAILURES);
            self.back_off(outage.unwrap_or(since).elapsed(), give_up.or(until).unwrap_or(deadline).min(deadline)).await;
            self.server = self.router.route.target().or(next);
            // The leader may be this server by now.
            if self.server.as_ref().is_some_and(|(id, _)| *id == self.router.local.id) {
                return Ok(None);
            }
        }
    }

    /// Extends a client agent's pause between two attempts, at most until `deadline`. An agent may have thousands of
    /// blocking queries, so those that need a leader leave the search for one to its probe.
    async fn back_off(&self, failing_for: Duration, deadline: Instant) {
        let pause = if self.waits_for_probe() { PROBE_WAIT } else { backoff(failing_for) };
        // An ordinary election among upstream servers takes many seconds.
        if pause.is_zero() || self.router.uses_upstream() {
            return;
        }
        let Some(regained) = self.router.route.regained() else { return };
        // The next attempt follows either way.
        let _ = timeout_at(deadline.min(Instant::now() + self.router.jittered(pause)), regained).await;
    }

    /// Whether a server without a leader can answer this right away.
    fn is_stale_read(&self) -> bool {
        matches!(
            self.request.body,
            Body::Ask(Ask { consistency: Consistency::Stale(_), wait: None, .. })
                | Body::Status(StatusFreshness::After(Consistency::Stale(_)))
        )
    }

    /// Whether this is a blocking query that can't succeed while the agent's probe fails.
    fn waits_for_probe(&self) -> bool {
        let Body::Ask(Ask { wait: Some(_), consistency, .. }) = &self.request.body else { return false };
        let needs_leader = match *consistency {
            Consistency::Stale(age_max) => age_max.is_some_and(|age_max| age_max <= LOST_AFTER),
            Consistency::Default | Consistency::Consistent => true,
        };
        needs_leader && !self.is_remote()
    }

    /// Whether this is a read that has no time for another try, and has failed too often for a minority to be the
    /// cause.
    fn is_hopeless(&self, started: Instant, failures: usize) -> bool {
        const MINORITY_MAX: usize = 2;
        let waits = matches!(&self.request.body, Body::Ask(Ask { wait: Some(_), .. }));
        self.request.body.rules().effect == Effect::Read
            && !waits
            && failures > MINORITY_MAX
            && started.elapsed() + LeaderWait::FOR_OTHERS >= self.router.read_wait()
    }

    /// Sends a read once, and gives up at the deadline.
    async fn send_until(&mut self, deadline: Instant) -> Result<Reply, Failure> {
        // Silence counts once it outlasts a server's wait for a leader. An upstream server waits for longer than any
        // deadline here, so it would never be seen to fail.
        let is_telling = self.router.uses_upstream() || deadline > Instant::now() + LeaderWait::FOR_OTHERS * 3 / 2;
        let suspect = self.server.clone().or_else(|| self.router.route.target()).filter(|_| is_telling);
        let sent = timeout_at(deadline, self.send()).await;
        if let (Err(_), Some((server, _)), Some(peers)) = (&sent, suspect, self.router.peers()) {
            peers.avoid(server, Fault::Silent);
        }
        sent.unwrap_or_else(|_| Err(unreachable(false)))
    }

    /// Sends the request once.
    async fn send(&mut self) -> Result<Reply, Failure> {
        let Some(server) = self.server.clone().or_else(|| self.router.route.target()) else {
            return Err(unreachable(self.request.body.is_write()));
        };
        let sent = match self.reach(server.clone()).await {
            Ok(server) => self.send_to(&server).await,
            Err(failure) => Err(failure),
        };
        let fault = match &sent {
            Err(failure) if Retry::after(&failure.refusal) != Retry::Never => Some(failure.fault),
            Ok(_) if self.is_remote() => None,
            // That server may be the one that is cut off.
            Ok(Reply::Status(status)) if status.leader().is_none() => Some(Fault::Refused),
            // Nothing changes on that server, so the next wait should go elsewhere.
            Ok(Reply::Answered(answered)) if self.wait().is_some() && is_from_lost_server(answered.freshness) => {
                Some(Fault::Refused)
            }
            _ => None,
        };
        if let (Some(peers), Some(fault)) = (self.router.peers(), fault) {
            peers.avoid(server.0, fault);
        }
        sent
    }

    /// The target server, once it is connected. A failed leader's machine may stay silent, and a new leader may be
    /// elected before the connection attempt ends. A client agent would not learn of that, and its request waits for
    /// the connection anyway.
    async fn reach(&self, mut server: Target) -> Result<Target, Failure> {
        let is_write = self.request.body.is_write();
        let Some(peers) = self.router.peers() else { return Err(unreachable(is_write)) };
        loop {
            let Some(next) = self.router.route.next_target(server.0) else { return Ok(server) };
            server = tokio::select! {
                biased;
                reached = peers.reach(server.0, &server.1) => return reached.map(|()| server).map_err(|_| unreachable(is_write)),
                leader = next => leader,
            };
            if server.0 == self.router.local.id {
                return Err(unreachable(is_write));
            }
        }
    }

    async fn send_to(&mut self, server: &Target) -> Result<Reply, Failure> {
        if let Some(upstream) = self.router.upstream() {
            return self.send_upstream(upstream, server).await;
        }
        if let Some(kind) = stream_kind(&self.request.body) {
            return self.router.fetch(server, kind, &self.request).await;
        }
        if let Some(wait) = self.wait().copied() {
            return self.router.send(server, &self.request, wait.at_most + self.router.timeouts.request).await;
        }
        let mut answer = self.router.send(server, &self.request, self.router.timeouts.request);
        if let Ok(answer) = timeout(LATE, &mut answer).await {
            return answer;
        }
        let _doubt = self.router.peers().and_then(|peers| peers.doubt(server.0, &server.1));
        answer.await
    }

    async fn send_upstream(&self, upstream: &dyn Upstream, server: &Target) -> Result<Reply, Failure> {
        let started = Instant::now();
        let is_write = self.request.body.is_write();
        let sent = upstream.send(server.0, &self.request, self.router.timeouts.request).await;
        sent.map_err(|error| match error {
            SendError::NotSent(_) => unreachable(is_write),
            SendError::Lost(reason) => Failure::of(&TransportError::Failed(reason), is_write, started),
            // It is the other datacenter that has no leader.
            SendError::Refused(refusal) if self.is_remote() && Retry::after(&refusal) == Retry::Elsewhere => {
                Failure::answered(Refusal::Remote(refusal.to_string()))
            }
            SendError::Refused(refusal) => Failure::answered(refusal),
        })
    }

    /// Whether a different datacenter answers. Its reply says nothing about the servers here.
    fn is_remote(&self) -> bool {
        self.router.local.is_remote(&self.request.datacenter)
    }

    /// The wait of a blocking query.
    fn wait(&mut self) -> Option<&mut Wait> {
        match &mut self.request.body {
            Body::Ask(ask) => ask.wait.as_mut(),
            _ => None,
        }
    }
}

impl Delivery for Forwarded {
    fn body(&self) -> &Body {
        &self.request.body
    }

    fn attempt(&mut self) -> BoxFuture<'_, Result<Option<Reply>, Refusal>> {
        self.server = None;
        Box::pin(self.try_servers())
    }
}

/// Why a request has no reply.
pub(crate) struct Failure {
    pub(crate) refusal: Refusal,
    fault: Fault,
}

impl Failure {
    /// What a failed connection means for the request.
    fn of(error: &TransportError, is_write: bool, started: Instant) -> Self {
        match error {
            TransportError::Unreachable(_) => unreachable(is_write),
            TransportError::Failed(_) | TransportError::Unanswered(_) | TransportError::Refused(_) if is_write => {
                let waited_ms = started.elapsed().as_millis() as u64;
                Self { refusal: ProposeError::Timeout { waited_ms }.into(), fault: Fault::Silent }
            }
            TransportError::Unanswered(reason) => Self::answered(Refusal::LinkBusy(reason.clone())),
            TransportError::Failed(_) | TransportError::Refused(_) => {
                Self { refusal: ReadError::NoLeader.into(), fault: Fault::Silent }
            }
        }
    }

    /// An answer that can't be used.
    fn answered(refusal: Refusal) -> Self {
        Self { refusal, fault: Fault::Refused }
    }
}

/// The failure of a request that no server received.
fn unreachable(is_write: bool) -> Failure {
    let refusal = if is_write { ProposeError::NotLeader { leader: None }.into() } else { ReadError::NoLeader.into() };
    Failure { refusal, fault: Fault::Unreachable }
}

/// Decodes a reply, a long one on another thread.
pub(crate) async fn decode(host: &Host, answer: Bytes) -> Result<Reply, Refusal> {
    let is_long = answer.len() > LONG_BYTES;
    let read = move || message::decode_reply(&answer).unwrap_or_else(|error| Err(Refusal::Failed(error.to_string())));
    if !is_long {
        return read();
    }
    // The request was carried out, so this must not be a refusal that is retried.
    let stopped = || Err(Refusal::Failed("this agent stopped before it could read the server's answer".to_owned()));
    host.offload(read).await.unwrap_or_else(stopped)
}

impl Router {
    /// Sends a request to a server and returns its answer. The future doesn't keep this node alive.
    pub(crate) fn send(
        &self,
        to: &Target,
        request: &Request,
        at_most: Duration,
    ) -> BoxFuture<'static, Result<Reply, Failure>> {
        let is_write = request.body.is_write();
        let sent = self.encode(request).map(|(peers, bytes)| peers.ask(to.0, &to.1, bytes, at_most));
        let host = self.local.host.clone();
        Box::pin(async move {
            let started = Instant::now();
            let answer = sent?.await.map_err(|error| Failure::of(&error, is_write, started))?;
            decode(&host, answer).await.map_err(Failure::answered)
        })
    }

    /// Sends a request whose answer is a stream of this kind.
    async fn fetch(&self, from: &Target, kind: u8, request: &Request) -> Result<Reply, Failure> {
        let started = Instant::now();
        let (peers, bytes) = self.encode(request)?;
        let fetched = peers.fetch(from.0, &from.1, kind, bytes, self.timeouts.request).await;
        fetched.map_err(|error| Failure::of(&error, false, started))?.map_err(Failure::answered)
    }

    /// The encoded request, and the transport to send it over.
    fn encode(&self, request: &Request) -> Result<(&Arc<dyn Peers>, Bytes), Failure> {
        let Some(peers) = self.peers() else { return Err(unreachable(false)) };
        let bytes = match message::encode_request(request, self.format()) {
            Err(message::Unsendable::NeedsNewerFormat(lack)) if lack.needed <= self.format_on_demand() => {
                message::encode_request(request, lack.needed)
            }
            encoded => encoded,
        };
        let bytes = bytes.map_err(|error| Failure::answered(error.into()))?;
        Ok((peers, bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_answer_without_room_is_not_blamed_on_the_leader() {
        let error = TransportError::Unanswered("no room".to_owned());
        let refusal = |is_write| Failure::of(&error, is_write, Instant::now()).refusal;
        assert!(matches!(refusal(false), Refusal::LinkBusy(text) if text == "no room"));
        assert!(Retry::after(&refusal(true)) == Retry::OutcomeUnknown);
    }

    #[test]
    fn a_server_forwards_no_stale_query_as_such() {
        for (given, sent) in [
            (Consistency::STALE, Consistency::Default),
            (Consistency::Stale(Some(Duration::from_secs(1))), Consistency::Default),
            (Consistency::Consistent, Consistency::Consistent),
        ] {
            let mut body = Body::Save(given);
            body.demand_newest();
            assert!(matches!(body, Body::Save(consistency) if consistency == sent), "{given:?}");
        }
    }
}
