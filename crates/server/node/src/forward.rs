//! Forwards requests that this node can't answer to another server.
//!
//! A server forwards to the leader what only the leader may do, above all writes. A client agent forwards everything,
//! to any server, which forwards it to the leader if necessary. If a server does not answer, or knows no leader, the
//! next one is asked, until the deadline passes. A write is retried only if it definitely was not applied.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use quorate_consensus::{Member, NodeId, ProposeError, TransportError};
use tokio::time::{Instant, timeout, timeout_at};

use crate::caller::Caller;
use crate::error::{ReadError, Refusal};
use crate::freshness::Consistency;
use crate::handle::{Handle, LEADER_WAIT_FOR_OTHERS};
use crate::leadership::leader_of;
use crate::lost_leader::is_from_lost_server;
use crate::message;
use crate::peers::{Fault, Peers};
use crate::question::LONG_BYTES;
use crate::request::{Archive, Ask, Body, Reply, Request, Wait};
use crate::retry::{Effect, Retry, is_write};
use crate::served::{Waiting, unexpected_reply};

/// A server that has not replied after this long is probed for liveness.
const LATE: Duration = Duration::from_millis(250);

/// A server with its identity.
pub(crate) type Server = (NodeId, Member);

/// The server to ask instead, if this node refused only because it is the wrong one, and can reach others.
pub(crate) fn server_to_ask(node: &Handle, request: &Request, refusal: &Refusal) -> Option<Server> {
    node.peers()?;
    // A proposal for this server's own term means nothing to a different leader.
    if matches!(&request.body, Body::Propose(proposal) if proposal.term.is_some()) {
        return None;
    }
    match Retry::after(refusal) {
        Retry::At(leader) => Some(leader),
        Retry::Elsewhere | Retry::OutcomeUnknown | Retry::Never => None,
    }
}

/// Upgrades a stale read to default consistency. A server forwards it only because its own state is too old, and the
/// receiver's may be older still.
fn demand_newest(body: &mut Body) {
    let consistency = match body {
        Body::Ask(ask) => &mut ask.consistency,
        Body::Txn(txn) => &mut txn.consistency,
        Body::Save(consistency) | Body::Explain(_, consistency) | Body::Execute(_, consistency) => consistency,
        _ => return,
    };
    if let Consistency::Stale(_) = consistency {
        *consistency = Consistency::Default;
    }
}

/// A request that a different server answers.
pub(crate) struct Forwarded {
    node: Handle,
    request: Request,
    /// The server to ask next, if it is known.
    server: Option<Server>,
}

impl Forwarded {
    pub(crate) fn new(node: Handle, mut request: Request, server: Option<Server>) -> Self {
        if node.is_server() {
            demand_newest(&mut request.body);
        }
        Self { node, request, server }
    }

    /// The same as [`reply`](Self::reply), for recursive callers.
    pub(crate) fn waiting(self) -> Waiting {
        Box::pin(self.reply())
    }

    /// The reply of a server. A client agent may have switched to a lagging server, so it checks that a stale answer
    /// does not go back in time.
    pub(crate) async fn reply(mut self) -> Result<Reply, Refusal> {
        let node = self.node.clone();
        let Some(client) = node.client() else { return self.first_reply().await };
        client.admit()?;
        let Body::Ask(ask) = &self.request.body else { return self.first_reply().await };
        let mark = client.marks.of(&ask.question);
        let is_stale = matches!(ask.consistency, Consistency::Stale(_));
        let mut reply = self.first_reply().await?;
        if is_stale && matches!(&reply, Reply::Answered(answered) if answered.answer.index < mark.index) {
            demand_newest(&mut self.request.body);
            reply = self.first_reply().await?;
        }
        if let Reply::Answered(answered) = &reply {
            client.marks.note(mark, answered.answer.index);
        }
        Ok(reply)
    }

    /// Sends the request, if necessary to several servers in turn, until one answers.
    async fn first_reply(&mut self) -> Result<Reply, Refusal> {
        let (mut started, mut failures) = (Instant::now(), 0);
        let was_lost = self.node.leaderless_since().is_some_and(|since| since.elapsed() > LATE);
        let until = self.wait().map(|wait| started + wait.at_most);
        loop {
            let sent_at = Instant::now();
            if let (Some(wait), Some(until)) = (self.wait(), until) {
                wait.at_most = until.saturating_duration_since(sent_at);
            }
            // While no server responds, a read should not wait for a connection. A write should: it may have just gone
            // through.
            let is_lost = self.node.leaderless_since().is_some() && !is_write(&self.request.body);
            let give_up = (is_lost && until.is_none()).then(|| match Effect::of(&self.request.body) {
                Effect::Query if was_lost => self.node.patience(started).min(started + self.node.read_wait()),
                Effect::Query | Effect::Idempotent | Effect::Write => self.node.patience(started),
            });
            let sent = match give_up {
                Some(give_up) => timeout_at(give_up, self.send()).await.unwrap_or_else(|_| Err(unreachable(false))),
                None => self.send().await,
            };
            let Failure { refusal, fault } = match sent {
                Ok(reply) => {
                    self.node.contact_proved(&reply);
                    if let Reply::Answered(answered) = &reply {
                        self.node.shown().note(answered.answer.index);
                    }
                    return Ok(reply);
                }
                Err(failure) => failure,
            };
            let next = match Retry::after(&refusal) {
                Retry::At(leader) => Some(leader),
                Retry::Elsewhere => None,
                Retry::OutcomeUnknown | Retry::Never => return Err(refusal),
            };
            self.node.contact_lost();
            if fault != Fault::Unreachable && until.is_some() && sent_at.elapsed() >= self.node.leader_wait() {
                // The query was parked on a server that was up until a moment ago.
                started = Instant::now();
            }
            let patience = self.node.patience(started);
            failures += 1;
            if (Instant::now() >= give_up.unwrap_or(patience) || self.is_hopeless(started, failures))
                && !self.node.leads()
            {
                return Err(refusal);
            }
            self.node.next_try(patience).await;
            self.server = self.node.server_to_ask().or(next);
            // The leader may be this server by now. Boxed, because that hardly ever happens.
            if self.server.as_ref().is_some_and(|(id, _)| *id == self.node.id()) {
                return Box::pin(self.here()).await;
            }
        }
    }

    /// Whether this is a read that has no time for another try, and has failed too often for a minority to be the
    /// cause.
    fn is_hopeless(&self, started: Instant, failures: usize) -> bool {
        const MINORITY_MAX: usize = 2;
        let waits = matches!(&self.request.body, Body::Ask(Ask { wait: Some(_), .. }));
        Effect::of(&self.request.body) == Effect::Query
            && !waits
            && failures > MINORITY_MAX
            && started.elapsed() + LEADER_WAIT_FOR_OTHERS >= self.node.read_wait()
    }

    /// Answers the request here after all.
    async fn here(&self) -> Result<Reply, Refusal> {
        self.node.serve_here(&self.request).await.reply().await
    }

    /// Sends the request once.
    async fn send(&mut self) -> Result<Reply, Failure> {
        let Some(server) = self.server.clone().or_else(|| self.node.server_to_ask()) else {
            return Err(unreachable(is_write(&self.request.body)));
        };
        let sent = match self.reach(server.clone()).await {
            Ok(server) => self.send_to(&server).await,
            Err(failure) => Err(failure),
        };
        let fault = match &sent {
            Err(failure) if Retry::after(&failure.refusal) != Retry::Never => Some(failure.fault),
            // That server may be the one that is cut off.
            Ok(Reply::Status(status)) if status.leader().is_none() => Some(Fault::Refused),
            // Nothing changes on that server, so the next wait should go elsewhere.
            Ok(Reply::Answered(answered)) if self.wait().is_some() && is_from_lost_server(answered.freshness) => {
                Some(Fault::Refused)
            }
            _ => None,
        };
        if let (Some(peers), Some(fault)) = (self.node.peers(), fault) {
            peers.avoid(server.0, fault);
        }
        sent
    }

    /// The target server, once it is connected. A failed leader's machine may stay silent, and a new leader may be
    /// elected before the connection attempt ends. A client agent would not learn of that, and its request waits for
    /// the connection anyway.
    async fn reach(&self, mut server: Server) -> Result<Server, Failure> {
        if !self.node.is_server() {
            return Ok(server);
        }
        let is_write = is_write(&self.request.body);
        let Some(peers) = self.node.peers() else { return Err(unreachable(is_write)) };
        loop {
            server = tokio::select! {
                biased;
                reached = peers.reach(server.0, &server.1) => return reached.map(|()| server).map_err(|_| unreachable(is_write)),
                leader = self.node.other_leader(server.0) => leader,
            };
            if server.0 == self.node.id() {
                return Err(unreachable(is_write));
            }
        }
    }

    async fn send_to(&mut self, server: &Server) -> Result<Reply, Failure> {
        if let Body::Save(_) = &self.request.body {
            return self.node.fetch(server, &self.request).await;
        }
        if let Some(wait) = self.wait().copied() {
            return self.node.send(server, &self.request, wait.at_most + self.node.request_timeout()).await;
        }
        let mut answer = self.node.send(server, &self.request, self.node.request_timeout());
        if let Ok(answer) = timeout(LATE, &mut answer).await {
            return answer;
        }
        let _doubt = self.node.peers().and_then(|peers| peers.doubt(server.0, &server.1));
        answer.await
    }

    /// The wait of a blocking query.
    fn wait(&mut self) -> Option<&mut Wait> {
        match &mut self.request.body {
            Body::Ask(ask) => ask.wait.as_mut(),
            _ => None,
        }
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
            TransportError::Failed(_) | TransportError::Refused(_) if is_write => {
                let waited_ms = started.elapsed().as_millis() as u64;
                Self { refusal: ProposeError::Timeout { waited_ms }.into(), fault: Fault::Silent }
            }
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

/// Decodes a reply.
fn read(answer: &[u8]) -> Result<Reply, Failure> {
    let reply = message::decode_reply(answer).unwrap_or_else(|error| Err(Refusal::Other(error.to_string())));
    reply.map_err(Failure::answered)
}

impl Handle {
    /// The server that may answer what this node can't: the leader, as far as this server knows, or any for a client
    /// agent.
    pub(crate) fn server_to_ask(&self) -> Option<Server> {
        match self.consensus() {
            Some(consensus) => leader_of(&consensus.status().borrow()),
            None => self.peers()?.server(),
        }
    }

    /// Sends a request to a server and returns its answer. The future doesn't keep this node alive.
    pub(crate) fn send(
        &self,
        to: &Server,
        request: &Request,
        at_most: Duration,
    ) -> BoxFuture<'static, Result<Reply, Failure>> {
        let is_write = is_write(&request.body);
        let sent = self.encode(request).map(|(peers, bytes)| peers.ask(to.0, &to.1, bytes, at_most));
        let host = self.host().clone();
        Box::pin(async move {
            let started = Instant::now();
            let answer = sent?.await.map_err(|error| Failure::of(&error, is_write, started))?;
            if answer.len() <= LONG_BYTES {
                return read(&answer);
            }
            // The request was carried out, so this must not be a refusal that is retried.
            let stopped = || Refusal::Other("this agent stopped before it could read the server's answer".to_owned());
            host.offload(move || read(&answer)).await.unwrap_or_else(|| Err(Failure::answered(stopped())))
        })
    }

    /// The same for an archive, whose pieces follow the answer.
    async fn fetch(&self, from: &Server, request: &Request) -> Result<Reply, Failure> {
        let started = Instant::now();
        let (peers, bytes) = self.encode(request)?;
        let fetched = peers.fetch(from.0, &from.1, bytes).await;
        let (head, pieces) = fetched.map_err(|error| Failure::of(&error, false, started))?;
        match read(&head)? {
            Reply::Archive(archive) => Ok(Reply::Archive(Archive { pieces, ..archive })),
            other => Err(Failure::answered(unexpected_reply(&other))),
        }
    }

    /// The encoded request, and the transport to send it over.
    fn encode(&self, request: &Request) -> Result<(&Arc<dyn Peers>, Bytes), Failure> {
        let Some(peers) = self.peers() else { return Err(unreachable(false)) };
        let bytes = message::encode_request(request, self.format());
        let bytes = bytes.map_err(|error| Failure::answered(Refusal::Other(error.to_string())))?;
        Ok((peers, bytes))
    }

    /// Handles an encoded request from another node. A server's request is never forwarded again: retrying elsewhere is
    /// up to the sender. A client agent's request is forwarded, because the agent doesn't know the leader.
    pub async fn serve_bytes(&self, request: &[u8], from: Asker) -> Bytes {
        let (request, format) = match self.read_request(request, from) {
            Ok(read) => read,
            Err(refusal) => return message::encode_reply(&Err(refusal), crate::codec::FORMAT_FIRST),
        };
        let node = self.for_others();
        let reply = match from {
            Asker::Server => node.serve_here(&request).await.reply().await,
            Asker::Client(_) => node.serve(request).await.reply().await,
        };
        let is_long = match &reply {
            Ok(Reply::Answered(answered)) => answered.answer.answer.is_long(),
            Ok(Reply::Txn(answer)) => answer.is_long(),
            _ => false,
        };
        let encode = move || message::encode_reply(&reply, format);
        // Consensus runs on this thread, so don't block it.
        if is_long { node.in_turn_always(encode).await.unwrap_or_default() } else { encode() }
    }

    /// Answers an encoded request for an archive: the reply, then the pieces.
    pub async fn serve_archive(
        &self,
        request: &[u8],
        from: Asker,
    ) -> (Bytes, Option<tokio::sync::mpsc::Receiver<Bytes>>) {
        let (request, format) = match self.read_request(request, from) {
            Ok(read) => read,
            Err(refusal) => return (message::encode_reply(&Err(refusal), crate::codec::FORMAT_FIRST), None),
        };
        match self.for_others().serve(request).await.reply().await {
            Ok(Reply::Archive(archive)) => {
                let (head, pieces) = archive.split();
                (message::encode_reply(&Ok(Reply::Archive(head)), format), Some(pieces))
            }
            reply => (message::encode_reply(&reply, format), None),
        }
    }

    pub(crate) fn read_request(&self, bytes: &[u8], from: Asker) -> Result<(Request, quorate_state::Format), Refusal> {
        let read = message::decode_request(bytes);
        let (mut request, format) =
            read.map_err(|error| Refusal::Other(format!("a node sent a request that can't be read: {error}")))?;
        if let Asker::Client(address) = from {
            // Requests that originate on the agent's own host are charged to that host.
            request.client = request.client.filter(|client| !client.is_loopback()).or(Some(address));
            if request.caller.is_itself() {
                request.caller = Caller::anonymous();
            }
        }
        Ok((request, format))
    }
}

/// Who sent an encoded request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asker {
    /// A server.
    Server,
    /// A client agent, at this address.
    Client(std::net::IpAddr),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_forwards_no_stale_question_as_such() {
        for (given, sent) in [
            (Consistency::STALE, Consistency::Default),
            (Consistency::Stale(Some(Duration::from_secs(1))), Consistency::Default),
            (Consistency::Consistent, Consistency::Consistent),
        ] {
            let mut body = Body::Save(given);
            demand_newest(&mut body);
            assert!(matches!(body, Body::Save(consistency) if consistency == sent), "{given:?}");
        }
    }
}
