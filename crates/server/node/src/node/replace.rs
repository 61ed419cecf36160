//! The leader's part of a restore or a rollback: it plans the last step, and takes it if the plan allows.

use quorate_protocol::restore::{Planned, RestorePlan, RestoreRequest};
use quorate_protocol::{Permissions, Refusal};
use quorate_state::{Operation, RestoreStep};
use tracing::{info, warn};

use super::Node;
use crate::routing::LeaderWait;
use crate::server::history_bytes_max;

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
        let planned = planned.await.ok_or_else(Refusal::stopping)??;
        let can_keep = self.check_room(&request, &planned).await?;
        let Planned { operation, plan, .. } = planned;
        if !request.accepts(&plan) {
            return Ok(plan);
        }
        self.role.lead(wait).await?.by(author).commit(&operation).await?;
        if !can_keep {
            warn!("the disk has no room for the state before this restore, so it can't be rolled back");
            self.role.lead(wait).await?.by(author).commit(&Operation::Restore(RestoreStep::DiscardKept)).await?;
        }
        if let Some(replaced) = plan.source {
            let accessor = permissions.accessor().map(tracing::field::display);
            info!(to_before_index = replaced.index, accessor, "rolled back");
        }
        Ok(RestorePlan { is_done: true, ..plan })
    }

    /// Refuses a restore that would fill the disk, and so stop all writes. The leader's disk stands for all. Returns
    /// whether the states before it can be kept.
    async fn check_room(&self, request: &RestoreRequest, planned: &Planned) -> Result<bool, Refusal> {
        let server = self.role.require_server()?;
        // A rollback only swaps two states.
        let Some(room) = server.disk_room().await.filter(|_| planned.plan.source.is_none()) else { return Ok(true) };
        let history_bytes = self.store.published().history().map_or(0, |history| history.settings().bytes_max);
        let limit = server.consensus.state_bytes_max(room);
        let needed = planned.data_bytes + planned.kept_bytes + history_bytes.min(history_bytes_max(room));
        let remedy = match &planned.plan {
            _ if needed <= limit => return Ok(true),
            _ if planned.data_bytes > limit => "",
            plan if !plan.kept.is_empty() => {
                ", or drop the states before earlier restores with `quorate snapshot rollback -discard`"
            }
            plan if plan.needs_force => ", or delete data first",
            _ if request.options.is_forced => return Ok(false),
            _ => ", or restore with -force, which can't be rolled back then",
        };
        Err(Refusal::Invalid(format!(
            "the servers' disks have room for a state of {} MiB, and with what is kept for a rollback this one would have \
             {} MiB; nothing has changed. Enlarge the disks{remedy}",
            limit >> 20,
            needed.div_ceil(1 << 20)
        )))
    }
}
