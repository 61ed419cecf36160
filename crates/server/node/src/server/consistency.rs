//! How a read makes sure that this server's state is fresh enough.
//!
//! The leader relies on its lease, or confirms with a quorum. Any other server asks the leader for the read index,
//! waits until it has applied the log that far, and answers from its own state. So any server can serve any read at
//! little cost to the leader. A server forwards a read to the leader only if it is lagging, and then even a stale one.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::OptionFuture;
use quorate_consensus::{Consensus, Role};
use quorate_protocol::{Consistency, Freshness, ReadError, Refusal, Status, calls};
use tokio::time::{Instant, timeout_at};

use super::read_index::Sent;
use super::{Replicated, Server};
use crate::routing::members::servers;
use crate::routing::{LeaderWait, Router, next_try};

/// How long a read waits for a server that is behind, because its disk is full or slow or it was just started. Then the
/// leader answers.
const CATCHING_UP: Duration = Duration::from_millis(100);

impl Server {
    /// The result of [`Self::ready`], if it is available without waiting.
    pub(crate) fn ready_now(&self, consistency: Consistency) -> Option<Freshness> {
        let consensus = &self.consensus;
        match consistency {
            Consistency::Stale(_)
                if self.router.peers().is_some() && !self.shown.is_in(self.store.published().index()) =>
            {
                None
            }
            Consistency::Stale(age_max) => freshness_within(consensus, age_max),
            #[cfg(feature = "simulator")]
            Consistency::Default if crate::hooks::hooks().skips(crate::hooks::Safeguard::Lease) => {
                (consensus.status().borrow().role == Role::Leader).then_some(Freshness::LEADER)
            }
            Consistency::Default => self.may_serve().then_some(Freshness::LEADER),
            Consistency::Consistent => None,
        }
    }

    /// Waits until the published state may answer a query with this consistency.
    pub(crate) async fn ready(&self, consistency: Consistency, wait: LeaderWait) -> Result<Freshness, ReadError> {
        if matches!(consistency, Consistency::Stale(_))
            && let Some(leader) = self.stand_in()
        {
            return Err(ReadError::NotLeader { leader });
        }
        if let Some(freshness) = self.ready_now(consistency) {
            return Ok(freshness);
        }
        let started = Instant::now();
        // Boxed, because most requests don't wait and should not pay for this future's size.
        let confirmed = Box::pin(async {
            tokio::select! {
                biased;
                confirmed = self.confirm(consistency, self.router.deadline(started, wait), wait) => confirmed,
                () = self.no_leader_in_time() => Err(ReadError::NoLeader),
            }
        })
        .await;
        if consistency == Consistency::Consistent {
            self.store.metrics.consistent_read_time.record_duration(started.elapsed());
        }
        confirmed
    }

    /// Like [`Self::ready`], except that a server with writes that the cluster lacks saves its own state if it may.
    pub(crate) async fn ready_to_save(
        &self,
        consistency: Consistency,
        wait: LeaderWait,
    ) -> Result<Freshness, ReadError> {
        if let Consistency::Stale(age_max) = consistency
            && self.consensus.has_diverged()
            && let Some(freshness) = freshness_within(&self.consensus, age_max)
        {
            return Ok(freshness);
        }
        self.ready(consistency, wait).await
    }

    /// Resolves when a read has waited long enough, and there is still no leader. A leader that is merely busy is worth
    /// waiting for, and so is a server that can elect itself.
    async fn no_leader_in_time(&self) {
        const LOOK: Duration = Duration::from_millis(50);
        tokio::time::sleep(self.router.timeouts().read_wait).await;
        while self.consensus.status().borrow().role == Role::Leader || self.is_in_touch() || self.can_lead_alone() {
            tokio::time::sleep(LOOK).await;
        }
    }

    fn may_serve(&self) -> bool {
        self.leads() && self.has_baseline()
    }

    /// Whether this server needs no other to become the leader.
    fn can_lead_alone(&self) -> bool {
        let members = self.consensus.status().borrow().members.clone();
        let bootstraps_alone = |gossip| servers(gossip).iter().any(|it| it.id == self.local.id && it.expected == 1);
        members.is_sole_voter(self.local.id)
            || members.members.is_empty() && self.gossip.as_ref().is_none_or(bootstraps_alone)
    }

    /// The status, as fresh as a read of this consistency. A stale one needs no leader: operators ask for it to see
    /// whether there is one, and whose votes are missing. Only a server that is about to elect itself waits for that.
    pub(crate) async fn status_after(&self, consistency: Consistency, wait: LeaderWait) -> Result<Status, ReadError> {
        if consistency != Consistency::STALE || self.can_lead_alone() {
            self.ready(consistency, wait).await?;
        }
        Ok(if matches!(consistency, Consistency::Stale(_)) { self.status() } else { self.settled_status() })
    }

    /// Waits until this server's state has everything that was committed before the call.
    async fn confirm(
        &self,
        consistency: Consistency,
        deadline: Instant,
        wait: LeaderWait,
    ) -> Result<Freshness, ReadError> {
        loop {
            let asked = Instant::now();
            let reached = match timeout_at(deadline, self.read_index(consistency, wait)).await {
                Ok(Ok(read_index)) => self.reach(read_index, deadline).await,
                Ok(Err(error)) => Err(error),
                Err(_) => Err(ReadError::NoLeader),
            };
            match reached {
                Ok(()) => {
                    self.consensus.was_current(asked);
                    self.shown.caught_up();
                    return Ok(Freshness::LEADER);
                }
                Err(ReadError::NoLeader) if Instant::now() < deadline => {
                    next_try(deadline).await;
                    // Otherwise all the reads that an election has held would poll, and then start, together.
                    self.gate.pass().await.map_err(|_| ReadError::NoLeader)?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Catches up with a leader for the first time. Until then, this server gives no stale answers.
    pub(crate) async fn catch_up(node: Weak<Self>) {
        const MOMENT: Duration = Duration::from_millis(100);
        while let Some(node) = node.upgrade() {
            if node.ready(Consistency::Default, node.router.timeouts().leader_wait.for_others()).await.is_ok() {
                return node.shown.caught_up();
            }
            drop(node);
            tokio::time::sleep(MOMENT).await;
        }
    }

    /// Waits until this server has applied the log up to `read_index`. If that takes a long time, the error names the
    /// leader.
    async fn reach(&self, read_index: u64, deadline: Instant) -> Result<(), ReadError> {
        let Err(error) = self.consensus.applied(read_index, deadline.min(Instant::now() + CATCHING_UP)).await else {
            return Ok(());
        };
        match self.router.route().target().filter(|(id, _)| self.router.peers().is_some() && *id != self.local.id) {
            Some(leader) => Err(ReadError::NotLeader { leader }),
            None => Err(error.into()),
        }
    }

    /// The read index that this server must reach. [`ReadError::NoLeader`] is worth retrying.
    async fn read_index(&self, consistency: Consistency, wait: LeaderWait) -> Result<u64, ReadError> {
        if self.consensus.status().borrow().role == Role::Leader {
            return self.own_read_index(consistency).await;
        }
        let Some(leader) = self.router.route().target() else { return Err(ReadError::NoLeader) };
        if self.router.peers().is_none() {
            return Err(ReadError::NotLeader { leader });
        }
        // An abandoned request must not keep the node alive.
        let router = Arc::downgrade(&self.router);
        match self.read_indices.ask(consistency, move |consistency| ask_leader(router, consistency, wait)).await {
            Ok(read_index) => Ok(read_index),
            Err(Refusal::NotRead(error @ ReadError::Stopped(_))) => Err(error),
            Err(_) => Err(ReadError::NoLeader),
        }
    }

    /// Makes sure that this server leads and has everything that was committed before the call. Needed for data that
    /// lives only in the leader's memory: session deadlines. On a follower, the error names the leader.
    pub(super) async fn confirm_leadership(&self, wait: LeaderWait) -> Result<(), ReadError> {
        let consensus = &self.consensus;
        let deadline = self.router.deadline(Instant::now(), wait);
        loop {
            if self.may_serve() {
                return Ok(());
            }
            let error = match timeout_at(deadline, consensus.read_index()).await {
                Ok(Ok(())) if self.has_baseline() => return Ok(()),
                Ok(Err(quorate_consensus::ReadError::NotLeader { leader: Some(leader) })) => {
                    return Err(ReadError::NotLeader { leader });
                }
                Ok(Err(error)) => error.into(),
                Ok(Ok(())) | Err(_) => ReadError::NoLeader,
            };
            if Instant::now() >= deadline || error != ReadError::NoLeader {
                return Err(error);
            }
            next_try(deadline).await;
        }
    }

    /// The read index for a read of this consistency, if this server is the leader.
    pub(crate) async fn own_read_index(&self, consistency: Consistency) -> Result<u64, ReadError> {
        if !self.has_baseline() {
            return Err(ReadError::NoLeader);
        }
        if consistency != Consistency::Consistent
            && let Ok(read_index) = self.consensus.lease_read_index()
        {
            return Ok(read_index);
        }
        Ok(self.consensus.confirmed_read_index().await?)
    }
}

/// Asks the leader for the read index.
fn ask_leader(router: Weak<Router>, consistency: Consistency, wait: LeaderWait) -> Sent {
    Box::pin(async move {
        let (body, reader) = calls::read_index(consistency).split();
        let (sent, replaced) = {
            let router = router.upgrade().ok_or_else(Refusal::stopping)?;
            let leader = router.route().target().ok_or(ReadError::NoLeader)?;
            let sent = router.send(&leader, &body.into(), wait.0);
            (sent, OptionFuture::from(router.route().next_target(leader.0)))
        };
        // All later reads wait for this request, and a frozen leader never answers it.
        let answer = tokio::select! {
            biased;
            answer = sent => answer,
            Some(_) = replaced => return Err(ReadError::NoLeader.into()),
        };
        reader.read(answer.map_err(|failure| failure.refusal)?)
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
