//! A server's route: to the leader.

use std::sync::Arc;

use quorate_consensus::{BoxFuture, Consensus, NodeId, Role};
use quorate_protocol::{Refusal, Reply, Request};
use tokio::time::Instant;

use super::leadership::leader_of;
use super::shown::Shown;
use super::{LeadershipWatch, Replicated};
use crate::routing::{LOST_AFTER, Marks, Route, Target};

pub(super) struct ToLeader {
    pub(super) consensus: Consensus<Replicated>,
    pub(super) shown: Arc<Shown>,
    /// When this server started.
    pub(super) started: Instant,
}

impl Route for ToLeader {
    fn target(&self) -> Option<Target> {
        leader_of(&self.consensus.status().borrow())
    }

    fn ends_here(&self) -> bool {
        self.consensus.check_lease().is_ok()
    }

    fn next_target(&self, current: NodeId) -> Option<BoxFuture<'static, Target>> {
        let mut leadership = LeadershipWatch::new(self.consensus.status());
        Some(Box::pin(async move {
            loop {
                if let Some(leader) = leadership.current().leader.as_ref().filter(|(id, _)| *id != current) {
                    return leader.clone();
                }
                if leadership.changed().await.is_none() {
                    return std::future::pending().await;
                }
            }
        }))
    }

    fn lost_since(&self) -> Option<Instant> {
        let silence = self.consensus.since_contact().unwrap_or_else(|| self.started.elapsed());
        let status = self.consensus.status();
        let status = status.borrow();
        let has_leader = status.role == Role::Leader || status.leader.is_some() && silence < LOST_AFTER;
        (!has_leader).then(|| Instant::now() - silence)
    }

    fn regained(&self) -> Option<BoxFuture<'_, ()>> {
        None
    }

    fn prepare(&self, request: &mut Request) -> Result<(), Refusal> {
        // A stale read is forwarded only because this server's state is too old. The receiver's may be older still.
        request.body.demand_newest();
        Ok(())
    }

    fn marks(&self) -> Option<&Marks> {
        None
    }

    fn answered(&self, reply: &Reply) {
        if let Reply::Answered(answered) = reply {
            self.shown.note(answered.answer.index);
        }
    }

    /// Consensus finds out by itself.
    fn failed(&self) {}
}
