//! Joining a pool, and exchanging full state with its members.

use std::future::ready;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use tokio::time::Instant;

use super::owner::{JoinProblem, Previewed};
use super::shared::Shared;
use crate::swim::InvalidConfig;
use crate::wire::message::{Exchange, Name};
use crate::wire::serf::Tags;
use crate::wire::stream::Frame;

/// Why a pool was not joined.
#[derive(Debug, thiserror::Error)]
#[error("can't join the pool of {address}: {reason}")]
pub struct JoinError {
    /// Who was asked.
    pub address: SocketAddr,
    /// What went wrong.
    pub reason: JoinProblem,
}

impl Shared {
    /// See [`Gossip::join_in_turn`](super::Gossip::join_in_turn).
    pub(super) async fn join(&self, address: SocketAddr, turn: impl Future) -> Result<(), JoinError> {
        let failed = |reason| JoinError { address, reason };
        self.prepare_join(address).await.map_err(failed)?;
        self.declare_if_copy().map_err(failed)?;
        let turn = turn.await;
        let joined = self.exchange(address, true).await;
        drop(turn);
        if let Err(JoinProblem::RefusesUs(_)) = joined {
            self.look_for_original(address).await;
            self.owner.join_refused(self.address, Box::pin(self.preview(address))).await;
        }
        joined.map_err(failed)
    }

    async fn prepare_join(&self, address: SocketAddr) -> Result<(), JoinProblem> {
        if let Some(tags) = self.owner.prepare_join(Box::pin(self.preview(address))).await? {
            self.ensure_tags(tags)?;
        }
        Ok(())
    }

    pub(super) async fn preview(&self, with: SocketAddr) -> Result<Vec<Previewed>, JoinProblem> {
        Ok(Previewed::sample(&self.members_of(with).await?))
    }

    /// An exchange in which this side lists no members, so the other side learns nothing.
    pub(super) async fn members_of(&self, with: SocketAddr) -> Result<Exchange, JoinProblem> {
        self.send_exchange(with, Exchange { is_join: false, nodes: Vec::new(), user_state: Bytes::new() }).await
    }

    pub(super) fn own_tags(&self) -> Tags {
        self.with_pool(|pool, _| pool.member(&self.name).map(|me| me.tags()).unwrap_or_default())
    }

    pub(super) fn ensure_tags(&self, tags: Tags) -> Result<(), InvalidConfig> {
        self.with_pool(|pool, now| {
            let is_same = pool.member(&self.name).is_some_and(|me| me.tags() == tags);
            if is_same { Ok(()) } else { pool.set_tags(now, tags) }
        })
    }

    /// Looks for the pool that this member was in before it was restarted.
    pub(super) async fn rejoin(self: Arc<Self>, address: SocketAddr) {
        let is_alone = self.with_pool(|pool, _| pool.swim().present() <= 1);
        match self.join(address, ready(())).await {
            Ok(()) => tracing::info!("found the pool again through {address}"),
            Err(error) if is_alone => tracing::info!("still looking for the pool: {error}"),
            Err(error) => tracing::debug!("still looking for a former member: {error}"),
        }
    }

    /// The periodic push/pull exchange.
    pub(super) async fn exchange_regularly(self: Arc<Self>, node: Name, with: SocketAddr) {
        let Err(error) = self.exchange(with, false).await else { return };
        tracing::debug!("no exchange with {with}: {error}");
        if matches!(error, JoinProblem::RefusesUs(_) | JoinProblem::Refused(_)) {
            self.with_pool(|pool, now| pool.exchange_refused(now, &node));
        }
    }

    async fn exchange(&self, with: SocketAddr, is_join: bool) -> Result<(), JoinProblem> {
        let begun = Instant::now();
        let request = self.with_pool(|pool, _| (!pool.is_leaving()).then(|| pool.exchange(is_join)));
        let request = request.ok_or(JoinProblem::HasLeft)?;
        self.metrics.exchanges_begun.increment();
        let answer = self.send_exchange(with, request).await?;
        if self.is_from_itself(&answer) {
            return Err(JoinProblem::Itself);
        }
        if is_join {
            self.check_is_sole_holder(&answer)?;
        }
        let sample = Previewed::sample(&answer);
        self.with_pool(|pool, now| {
            self.owner.admit_pool(&sample, &mut pool.members())?;
            if is_join { pool.join(now, &answer) } else { pool.merge(now, &answer) }
        })?;
        self.metrics.exchange_time.record_duration(begun.elapsed());
        Ok(())
    }

    async fn send_exchange(&self, with: SocketAddr, request: Exchange) -> Result<Exchange, JoinProblem> {
        match self.request(with, Frame::Exchange(request)).await {
            Ok(Frame::Exchange(answer)) => Ok(answer),
            Ok(Frame::Error(reason)) => Err(JoinProblem::RefusesUs(reason)),
            Ok(_) => Err(JoinProblem::Unreachable("it answers something else".to_owned())),
            Err(error) => Err(JoinProblem::Unreachable(error.to_string())),
        }
    }

    /// Any other member would know itself, too.
    fn is_from_itself(&self, answer: &Exchange) -> bool {
        answer.nodes.iter().all(|state| state.node.address == self.address)
    }
}
