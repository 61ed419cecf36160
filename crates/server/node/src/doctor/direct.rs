//! Requests to one particular server. Unlike the router's, they never go on to a different one.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_consensus::TransportError;
use quorate_protocol::{Call, Refusal, Request, message};
use tokio::time::{Instant, sleep_until, timeout};

use super::Doctor;
use crate::routing::decode;
use crate::routing::members::{Member, Presence, Server, claimants};

/// How many other servers are contacted. A cluster has far fewer, but any member can claim to be one.
pub(super) const SERVERS_MAX: usize = 32;
/// How long a server may take to answer. Longer than a busy machine's stalls.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before a server that could not be reached is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// Why there is no answer.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unanswered {
    #[error("{0}")]
    Unreachable(String),
    #[error("no reply within {} s", .0.as_secs())]
    TimedOut(Duration),
    #[error(transparent)]
    Refused(#[from] Refusal),
}

impl Unanswered {
    /// The refusal, if it is for lack of a permission.
    pub(super) fn into_denial(self) -> Option<Refusal> {
        if let Self::Refused(denial @ Refusal::Denied(_)) = self { Some(denial) } else { None }
    }
}

impl From<TransportError> for Unanswered {
    fn from(error: TransportError) -> Self {
        match error {
            TransportError::Unreachable(reason) => Self::Unreachable(reason),
            other => Self::Unreachable(other.to_string()),
        }
    }
}

impl Doctor {
    /// The other servers in the pool, of Quorate or of Consul, with the live ones first.
    pub(super) fn other_servers(&self) -> Vec<Member> {
        let mut seen = BTreeSet::from([self.local.id]);
        let members = self.gossip.iter().flat_map(claimants).filter(|member| member.presence != Presence::Left);
        let servers = members.filter(|member| member.server().is_some() || member.consul_server().is_some());
        servers.filter(|server| server.id().is_some_and(|id| seen.insert(id))).collect()
    }

    /// Those that run Quorate, up to [`SERVERS_MAX`].
    pub(super) fn other_own_servers(&self) -> Vec<Server> {
        self.other_servers().iter().take(SERVERS_MAX).filter_map(Member::server).collect()
    }

    /// Sends a request once.
    pub(super) async fn ask<R>(&self, to: &Server, call: Call<R, Request>, limit: Duration) -> Result<R, Unanswered> {
        let (request, reader) = call.split();
        let format = to.format_newest.min(self.local.format_newest);
        let bytes = message::encode_request(&request, format).map_err(Refusal::from)?;
        let peers = self.role.router().peers().ok_or_else(Refusal::stopping)?;
        // The call's own deadline is later, so that a timeout always reads the same.
        let answer = timeout(limit, peers.ask(to.id, &to.raft_member(), bytes, 2 * limit)).await;
        let answer = answer.map_err(|_| Unanswered::TimedOut(limit))??;
        Ok(reader.read(decode(&self.local.host, answer).await?)?)
    }

    /// Repeats a request while the server can't be reached, for about [`ANSWER_TIMEOUT`].
    pub(super) async fn ask_until_answered<R>(&self, to: &Server, call: Call<R, Request>) -> Result<R, Unanswered> {
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        loop {
            let retry_at = Instant::now() + RETRY_PAUSE;
            match self.ask(to, call.clone(), ANSWER_TIMEOUT).await {
                Err(Unanswered::Unreachable(_)) if Instant::now() + RETRY_PAUSE < deadline => {
                    sleep_until(retry_at).await
                }
                answer => return answer,
            }
        }
    }
}
