//! The leader's part of a restore or a rollback: it plans the last step, and takes it if the plan allows.

use quorate_protocol::restore::{RestorePlan, RestoreRequest};
use quorate_protocol::{Permissions, Refusal};
use tracing::info;

use super::Node;
use crate::routing::LeaderWait;

impl Node {
    pub(super) async fn replace_state(
        &self,
        permissions: &Permissions,
        request: RestoreRequest,
        wait: LeaderWait,
    ) -> Result<RestorePlan, Refusal> {
        self.role.lead(wait).await?;
        let state = self.store.snapshot();
        let cluster = self.local.cluster_id();
        let author = permissions.author();
        // Not among the workers: those refuse when they are busy, and a whole upload would be in vain.
        let planned = self.local.host.offload(move || request.plan(&state, cluster, author));
        let (operation, plan) = planned.await.ok_or_else(Refusal::stopping)??;
        if !request.accepts(&plan) {
            return Ok(plan);
        }
        self.role.lead(wait).await?.by(author).commit(&operation).await?;
        if let Some(replaced) = plan.source {
            let accessor = permissions.accessor().map(tracing::field::display);
            info!(to_before_index = replaced.index, accessor, "rolled back");
        }
        Ok(RestorePlan { is_done: true, ..plan })
    }
}
