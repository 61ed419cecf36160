//! Joining a pool, and exchanging full state with its members.

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::time::Instant;

use super::shared::Shared;
use crate::swim::Refused;
use crate::wire::message::{Exchange, Name};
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

/// What went wrong with joining.
#[derive(Debug, thiserror::Error)]
pub enum JoinProblem {
    /// The address does not respond, or its response is unreadable.
    #[error("{0}")]
    Unreachable(String),
    /// That member refuses this one.
    #[error("it refused: {0}")]
    RefusesUs(String),
    /// This member refuses one of theirs.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// A list of addresses may include this member's own.
    #[error("that is this member itself")]
    Itself,
    /// A member that has left must be restarted first.
    #[error("this member has left its pool; start it again")]
    HasLeft,
}

impl Shared {
    pub(super) async fn join(&self, address: SocketAddr) -> Result<(), JoinError> {
        let result = self.exchange(address, true).await;
        result.map_err(|reason| JoinError { address, reason })
    }

    /// Looks for the pool that this member was in before it was restarted.
    pub(super) async fn rejoin(self: Arc<Self>, address: SocketAddr) {
        match self.join(address).await {
            Ok(()) => tracing::info!("found the pool again through {address}"),
            Err(error) => tracing::info!("still looking for the pool: {error}"),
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
        let request = Frame::Exchange(request.ok_or(JoinProblem::HasLeft)?);
        self.metrics.exchanges_begun.increment();
        let answer = self.request(with, request).await;
        let answer = match answer.map_err(|error| JoinProblem::Unreachable(error.to_string()))? {
            Frame::Exchange(answer) => answer,
            Frame::Error(reason) => return Err(JoinProblem::RefusesUs(reason)),
            _ => return Err(JoinProblem::Unreachable("it answers something else".to_owned())),
        };
        if self.is_from_itself(&answer) {
            return Err(JoinProblem::Itself);
        }
        self.with_pool(|pool, now| if is_join { pool.join(now, &answer) } else { pool.merge(now, &answer) })?;
        self.metrics.exchange_time.record_duration(begun.elapsed());
        Ok(())
    }

    /// Any other member would know itself, too.
    fn is_from_itself(&self, answer: &Exchange) -> bool {
        answer.nodes.iter().all(|state| state.node.address == self.address)
    }
}
