//! How a read makes sure that this server's state is fresh enough.
//!
//! The leader relies on its lease, or confirms with a quorum. Any other server asks the leader for the read index,
//! waits until it has applied the log that far, and answers from its own state. So any server can serve any read at
//! little cost to the leader. A server forwards a read to the leader only if it is lagging.

use std::time::Duration;

use quorate_consensus::{Consensus, Role};
use tokio::time::{Instant, timeout_at};

use crate::application::Replicated;
use crate::client_answers::no_state;
use crate::error::{ReadError, Refusal};
use crate::freshness::{Consistency, Freshness};
use crate::handle::{Handle, WeakHandle};
use crate::members::servers;
use crate::positions::Sent;
use crate::request::{Body, Reply, Request};
use crate::served::unexpected_reply;
use crate::status::Status;

/// How long a read waits for a server that is behind, because its disk is full or slow or it was just started. Then the
/// leader answers.
const CATCHING_UP: Duration = Duration::from_millis(100);

impl Handle {
    /// The result of [`Handle::ready`], if it is available without waiting.
    pub(crate) fn ready_now(&self, consistency: Consistency) -> Option<Freshness> {
        let consensus = self.consensus()?;
        match consistency {
            Consistency::Stale(_) if self.peers().is_some() && !self.shown().is_in(self.published().index()) => None,
            Consistency::Stale(age_max) => freshness_within(consensus, age_max),
            #[cfg(feature = "sabotage")]
            Consistency::Default if crate::sabotage::Sabotage::current().trusts_leaders => {
                (consensus.status().borrow().role == Role::Leader).then_some(Freshness::LEADER)
            }
            Consistency::Default => consensus.check_lease().ok().map(|()| Freshness::LEADER),
            Consistency::Consistent => None,
        }
    }

    /// Waits until the published state may answer a question with this consistency. A client agent has no state: the
    /// error names a server to ask.
    pub(crate) async fn ready(&self, consistency: Consistency) -> Result<Freshness, ReadError> {
        if let Some(freshness) = self.ready_now(consistency) {
            return Ok(freshness);
        }
        let Some(consensus) = self.consensus() else { return Err(no_state(self)) };
        let started = Instant::now();
        // Boxed, because most requests don't wait and should not pay for this future's size.
        let confirmed = Box::pin(async {
            tokio::select! {
                biased;
                confirmed = self.confirm(consensus, consistency, self.patience(started)) => confirmed,
                () = self.despair(consensus) => Err(ReadError::NoLeader),
            }
        })
        .await;
        if consistency == Consistency::Consistent {
            self.metrics().consistent_read_time.record_duration(started.elapsed());
        }
        confirmed
    }

    /// Resolves when a read has waited long enough, and there is still no leader. A leader that is merely busy is worth
    /// waiting for, and so is a server that can elect itself.
    async fn despair(&self, consensus: &Consensus<Replicated>) {
        const LOOK: Duration = Duration::from_millis(50);
        tokio::time::sleep(self.read_wait()).await;
        while consensus.status().borrow().role == Role::Leader || self.is_in_touch() || self.can_lead_alone(consensus) {
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Whether this server needs no other to become the leader.
    fn can_lead_alone(&self, consensus: &Consensus<Replicated>) -> bool {
        let members = consensus.status().borrow().members.clone();
        let founds_alone = |gossip| servers(gossip).iter().any(|it| it.id == self.id() && it.expected == 1);
        members.is_sole_voter(self.id()) || members.members.is_empty() && self.gossip().is_none_or(founds_alone)
    }

    /// The status, as fresh as a read of this consistency. A stale one needs no leader: operators ask for it to see
    /// whether there is one, and whose votes are missing. Only a server that is about to elect itself waits for that.
    pub(crate) async fn status_after(&self, consistency: Consistency) -> Result<Status, ReadError> {
        let needs_others = self.consensus().is_some_and(|consensus| !self.can_lead_alone(consensus));
        if consistency != Consistency::STALE || !needs_others {
            self.ready(consistency).await?;
        }
        Ok(if matches!(consistency, Consistency::Stale(_)) { self.status() } else { self.settled_status() })
    }

    /// Waits until this server's state has everything that was committed before the call.
    async fn confirm(
        &self,
        consensus: &Consensus<Replicated>,
        consistency: Consistency,
        deadline: Instant,
    ) -> Result<Freshness, ReadError> {
        loop {
            let asked = Instant::now();
            let position = match timeout_at(deadline, self.position(consensus, consistency)).await {
                Ok(Ok(position)) => self.reach(consensus, position, deadline).await,
                Ok(Err(error)) => Err(error),
                Err(_) => Err(ReadError::NoLeader),
            };
            match position {
                Ok(()) => {
                    consensus.was_current(asked);
                    self.shown().caught_up();
                    return Ok(Freshness::LEADER);
                }
                Err(ReadError::NoLeader) if Instant::now() < deadline => self.next_try(deadline).await,
                Err(error) => return Err(error),
            }
        }
    }

    /// Catches up with a leader for the first time. Until then, this server gives no stale answers.
    pub(crate) async fn catch_up(node: WeakHandle) {
        const MOMENT: Duration = Duration::from_millis(100);
        while let Some(node) = node.upgrade() {
            if node.for_others().ready(Consistency::Default).await.is_ok() {
                return node.shown().caught_up();
            }
            drop(node);
            tokio::time::sleep(MOMENT).await;
        }
    }

    /// Waits until this server has applied the log up to `position`. If that takes a long time, the error names the
    /// leader.
    async fn reach(
        &self,
        consensus: &Consensus<Replicated>,
        position: u64,
        deadline: Instant,
    ) -> Result<(), ReadError> {
        let Err(error) = consensus.applied(position, deadline.min(Instant::now() + CATCHING_UP)).await else {
            return Ok(());
        };
        match self.server_to_ask().filter(|(id, _)| self.peers().is_some() && *id != self.id()) {
            Some(leader) => Err(ReadError::NotLeader { leader }),
            None => Err(error.into()),
        }
    }

    /// The read index that this server must reach. [`ReadError::NoLeader`] is worth retrying.
    async fn position(&self, consensus: &Consensus<Replicated>, consistency: Consistency) -> Result<u64, ReadError> {
        if consensus.status().borrow().role == Role::Leader {
            return self.own_position(consensus, consistency).await;
        }
        let Some(leader) = self.server_to_ask() else { return Err(ReadError::NoLeader) };
        if self.peers().is_none() {
            return Err(ReadError::NotLeader { leader });
        }
        // An abandoned request must not keep the node alive.
        let there = self.downgrade();
        match self.positions().ask(consistency, move |consistency| ask_leader(there, consistency)).await {
            Ok(position) => Ok(position),
            Err(Refusal::NotRead(error @ ReadError::Stopped(_))) => Err(error),
            Err(_) => Err(ReadError::NoLeader),
        }
    }

    /// The read index for a read of this consistency, if this server is the leader.
    pub(crate) async fn position_as_leader(&self, consistency: Consistency) -> Result<u64, ReadError> {
        match self.consensus() {
            Some(consensus) => self.own_position(consensus, consistency).await,
            None => Err(ReadError::NoLeader),
        }
    }

    /// Makes sure that this server leads and has everything that was committed before the call. Needed for data that
    /// lives only in the leader's memory: session deadlines. Any other node's error names the server to ask.
    pub(crate) async fn lead_now(&self) -> Result<(), ReadError> {
        let Some(consensus) = self.consensus() else { return self.ready(Consistency::Default).await.map(drop) };
        let deadline = self.patience(Instant::now());
        loop {
            if consensus.check_lease().is_ok() {
                return Ok(());
            }
            let error = match timeout_at(deadline, consensus.read_index()).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(quorate_consensus::ReadError::NotLeader { leader: Some(leader) })) => {
                    return Err(ReadError::NotLeader { leader });
                }
                Ok(Err(error)) => error.into(),
                Err(_) => ReadError::NoLeader,
            };
            if Instant::now() >= deadline || error != ReadError::NoLeader {
                return Err(error);
            }
            self.next_try(deadline).await;
        }
    }

    async fn own_position(
        &self,
        consensus: &Consensus<Replicated>,
        consistency: Consistency,
    ) -> Result<u64, ReadError> {
        if consistency != Consistency::Consistent
            && let Ok(position) = consensus.lease_position()
        {
            return Ok(position);
        }
        Ok(consensus.confirmed_position().await?)
    }

    /// The deadline until which a request that arrived at `started` waits for a leader. An election is worth waiting
    /// for. But if the cluster has been leaderless for longer than that, a leader is unlikely in the next few seconds.
    pub(crate) fn patience(&self, started: Instant) -> Instant {
        const WITHOUT_HOPE: Duration = Duration::from_millis(500);
        let wait = self.leader_wait();
        let bridged = self.leaderless_since().map(|since| since + wait);
        bridged.map_or(started + wait, |until| until.max(started + wait.min(WITHOUT_HOPE)))
    }

    /// Waits a moment before asking consensus again, but not past `deadline`. Waiting for a change of status instead
    /// would not work, because asking causes one.
    pub(crate) async fn next_try(&self, deadline: Instant) {
        const MOMENT: Duration = Duration::from_millis(20);
        tokio::time::sleep_until(deadline.min(Instant::now() + MOMENT)).await;
    }
}

/// Asks the leader for the read index.
fn ask_leader(node: WeakHandle, consistency: Consistency) -> Sent {
    Box::pin(async move {
        let (sent, replaced) = {
            let node = node.upgrade().ok_or_else(Refusal::stopping)?;
            let leader = node.server_to_ask().ok_or(ReadError::NoLeader)?;
            (
                node.send(&leader, &Request::local(Body::Position(consistency)), node.leader_wait()),
                node.other_leader(leader.0),
            )
        };
        // All later reads wait for this request, and a frozen leader never answers it.
        let answer = tokio::select! {
            biased;
            answer = sent => answer,
            _ = replaced => return Err(ReadError::NoLeader.into()),
        };
        match answer.map_err(|failure| failure.refusal)? {
            Reply::Position(position) => Ok(position),
            other => Err(unexpected_reply(&other)),
        }
    })
}

/// The freshness of this server's state, unless that is older than `age_max`.
pub(crate) fn freshness_within(consensus: &Consensus<Replicated>, age_max: Option<Duration>) -> Option<Freshness> {
    Some(freshness(consensus)).filter(|it| age_max.is_none_or(|max| u128::from(it.last_contact_ms) <= max.as_millis()))
}

fn freshness(consensus: &Consensus<Replicated>) -> Freshness {
    let (leader, silence) = consensus.live_leader();
    let leads = consensus.status().borrow().role == Role::Leader;
    let age = if leads { silence } else { silence.max(consensus.age()) };
    Freshness { known_leader: leader.is_some(), last_contact_ms: u64::try_from(age.as_millis()).unwrap_or(u64::MAX) }
}

impl From<quorate_consensus::ReadError> for ReadError {
    fn from(error: quorate_consensus::ReadError) -> Self {
        match error {
            quorate_consensus::ReadError::Stopped { reason } => Self::Stopped(reason),
            // The next attempt checks this again.
            quorate_consensus::ReadError::NotLeader { .. }
            | quorate_consensus::ReadError::Unconfirmed
            | quorate_consensus::ReadError::Behind { .. } => Self::NoLeader,
        }
    }
}
