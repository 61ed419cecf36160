//! Where a request goes: to this node, to the leader, or to any server.
//!
//! Every request is first tried here. A part that may not answer it refuses, and names the node that may. The
//! [`Router`] then forwards it, and asks its [`Route`] whenever it must choose again. A server's route leads to the
//! leader, and a client agent's to any server. From a server, a `link` leads on to other datacenters. A client
//! agent's requests may go to an `upstream` of a different kind instead, by the same rules.

mod backoff;
pub(crate) mod calls;
mod deltas;
mod formats;
mod forward;
mod lanes;
pub(crate) mod link;
mod marks;
pub(crate) mod members;
pub(crate) mod pages;
mod peers;
mod sharing;
pub(crate) mod streams;
pub(crate) mod throttle;
mod upstream;

use std::sync::Arc;
use std::time::Duration;

use quorate_consensus::{BoxFuture, Member, NodeId};
use quorate_protocol::{Body, Call, Freshness, ReadError, Refusal, Reply, Request, Retry, Waiting};
use tokio::time::Instant;

pub(crate) use self::backoff::backoff;
pub(crate) use self::forward::decode;
use self::lanes::Lanes;
pub(crate) use self::marks::Marks;
pub use self::peers::{Fault, Peers};
pub(crate) use self::sharing::SharedQueries;
pub use self::upstream::{Delivery, SendError, Upstream};
use crate::local::Local;

/// A server that has not replied after this long is probed for liveness.
pub const LATE: Duration = Duration::from_millis(250);

/// After this much silence, a leader counts as lost. An election takes less, though a follower's state may
/// count as this old for a moment after one.
pub(crate) const LOST_AFTER: Duration = Duration::from_secs(1);

/// Whether an answer comes from a server that has lost its leader or can't keep up with it.
pub(crate) fn is_from_lost_server(freshness: Freshness) -> bool {
    Duration::from_millis(freshness.last_contact_ms) >= LOST_AFTER
}

/// A server with its identity.
pub(crate) type Target = (NodeId, Member);

/// Chooses the server for the requests that this node can't answer.
pub(crate) trait Route: Send + Sync + 'static {
    /// The server to ask now. It may be this node, if that has become the leader.
    fn target(&self) -> Option<Target>;

    /// Whether this node is certain that it is the target.
    fn ends_here(&self) -> bool;

    /// Resolves with the next target after `current`. `None` if this route would not learn of one.
    fn next_target(&self, current: NodeId) -> Option<BoxFuture<'static, Target>>;

    /// Since when there has been no working target; `None` while there is one.
    fn lost_since(&self) -> Option<Instant>;

    /// Resolves once a target works. `None` if this route doesn't probe for one.
    fn regained(&self) -> Option<BoxFuture<'_, ()>>;

    /// Prepares a request before it is first sent, or refuses to send it.
    fn prepare(&self, request: &mut Request) -> Result<(), Refusal>;

    /// The indices of recent answers, if the next target's state may be older than the last one's.
    fn marks(&self) -> Option<&Marks>;

    /// A target has answered.
    fn answered(&self, reply: &Reply);

    /// A target has not answered, or there was none.
    fn failed(&self);
}

/// How long a request waits for a leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderWait(pub(crate) Duration);

impl LeaderWait {
    /// The longest wait on behalf of another node. That node can try other servers, too, and this one may be cut off.
    const FOR_OTHERS: Duration = Duration::from_millis(250);

    /// The wait for a request from another node.
    pub(crate) fn for_others(self) -> Self {
        Self(self.0.min(Self::FOR_OTHERS))
    }
}

/// Sends requests along a [`Route`].
pub(crate) struct Router {
    local: Arc<Local>,
    route: Arc<dyn Route>,
    /// Without them, nothing is forwarded.
    peers: Option<Arc<dyn Peers>>,
    timeouts: Timeouts,
    lanes: Lanes,
}

/// How a router reaches other nodes.
pub(crate) struct Links {
    pub(crate) peers: Option<Arc<dyn Peers>>,
    pub(crate) timeouts: Timeouts,
}

/// See the fields of [`Config`](crate::Config).
#[derive(Clone, Copy)]
pub(crate) struct Timeouts {
    pub(crate) leader_wait: LeaderWait,
    pub(crate) read_wait: Duration,
    pub(crate) request: Duration,
}

impl Router {
    pub(crate) fn new(local: Arc<Local>, route: Arc<dyn Route>, Links { peers, timeouts }: Links) -> Self {
        Self { local, route, peers, timeouts, lanes: Lanes::new() }
    }

    /// Between half of `pause` and all of it.
    pub(crate) fn jittered(&self, pause: Duration) -> Duration {
        self.local.host.random.jittered(pause)
    }

    pub(crate) fn route(&self) -> &dyn Route {
        &*self.route
    }

    pub(crate) fn peers(&self) -> Option<&Arc<dyn Peers>> {
        self.peers.as_ref()
    }

    /// The servers of a different kind, while requests go to them.
    pub(crate) fn upstream(&self) -> Option<&dyn Upstream> {
        self.peers.as_ref()?.upstream().filter(|upstream| upstream.is_in_use())
    }

    pub(crate) fn uses_upstream(&self) -> bool {
        self.upstream().is_some()
    }

    /// See [`Upstream::is_holding`].
    pub(crate) fn is_holding(&self) -> bool {
        self.peers.as_ref().and_then(|peers| peers.upstream()).is_some_and(Upstream::is_holding)
    }

    /// How long a read waits for a leader.
    fn read_wait(&self) -> Duration {
        let upstream = self.peers.as_ref().and_then(|peers| peers.upstream());
        if upstream.is_some_and(Upstream::extends_read_wait) {
            self.timeouts.leader_wait.0
        } else {
            self.timeouts.read_wait
        }
    }

    pub(crate) fn timeouts(&self) -> Timeouts {
        self.timeouts
    }

    /// The server to ask instead, if this node refused only because it is the wrong one, and can reach others.
    pub(crate) fn redirect(&self, request: &Request, refusal: &Refusal) -> Option<Target> {
        self.peers.as_ref()?;
        // A proposal for this server's own term means nothing to a different leader.
        if matches!(&request.body, Body::Propose(proposal) if proposal.term.is_some()) {
            return None;
        }
        match Retry::after(refusal) {
            Retry::At(leader) => Some(leader),
            Retry::Elsewhere | Retry::OutcomeUnknown | Retry::Never => None,
        }
    }

    /// Sends a request of this node's own to the route's target, and reads the reply.
    pub(crate) fn call<R>(
        self: &Arc<Self>,
        call: Call<R, impl Into<Request>>,
    ) -> impl Future<Output = Result<R, Refusal>> {
        call.via(|request| self.ask(request))
    }

    /// Sends any request to the route's target.
    pub(crate) fn ask(self: &Arc<Self>, request: Request) -> Waiting {
        self.forward(request, None, self.timeouts.leader_wait)
            .or_here(|_| Box::pin(async { Err(ReadError::NoLeader.into()) }))
    }

    /// The deadline until which a request that arrived at `started` waits for a leader. An election is worth waiting
    /// for. But if the cluster has been leaderless for longer than that, a leader is unlikely in the next few seconds.
    pub(crate) fn deadline(&self, started: Instant, LeaderWait(wait): LeaderWait) -> Instant {
        const DURING_OUTAGE: Duration = Duration::from_millis(500);
        let bridged = self.route.lost_since().map(|since| since + wait);
        bridged.map_or(started + wait, |until| until.max(started + wait.min(DURING_OUTAGE)))
    }
}

/// Waits a moment before the next attempt, but not past `deadline`. Waiting for a change in the status of consensus
/// instead would not work, because asking causes one.
pub async fn next_try(deadline: Instant) {
    const PAUSE: Duration = Duration::from_millis(20);
    let left = deadline.saturating_duration_since(Instant::now());
    // A caller that goes on after its deadline must not spin.
    tokio::time::sleep(if left.is_zero() { PAUSE } else { left.min(PAUSE) }).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_attempt_after_the_deadline_still_pauses() {
        let deadline = Instant::now();
        next_try(deadline).await;
        assert!(Instant::now() > deadline);
    }
}
