//! What a migration changes about the leader's duties.

use std::sync::Arc;
use std::time::Duration;

use quorate_consensus::BoxFuture;
use quorate_state::{MigrationStatus, MigrationStep, Operation, Phase, Response};
use tokio::time::sleep;
use tracing::warn;

use super::{Duty, Leader, RETRY_DELAY};

/// Calls off a move that has stayed in one epoch for too long: its command has probably died.
pub(super) struct EndHolds;

impl Duty for EndHolds {
    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut changes = leader.store.migration_changes();
            while let Ok(status) = changes.wait_for(|it| it.status.phase.is_moving()).await.map(|it| it.status) {
                let overtaken = async { drop(changes.wait_for(|it| it.status.epoch != status.epoch).await) };
                if tokio::time::timeout(Duration::from_millis(status.hold_ms), overtaken).await.is_err() {
                    call_off(&leader, status).await;
                }
            }
        })
    }
}

async fn call_off(leader: &Leader, MigrationStatus { epoch, phase, hold_ms, .. }: MigrationStatus) {
    let step = MigrationStep::Enter { phase: phase.origin(), hold_ms: 0, note: leader.store.migration().note.clone() };
    let operation = Operation::Migrate(epoch, step.into());
    loop {
        match leader.propose(&operation).await {
            Ok(Response::Done) => {
                return warn!(hold_ms, "called off a move that took too long; see quorate migrate status");
            }
            Ok(_) => return,
            Err(error) => warn!(%error, "calling off a move failed and will be retried"),
        }
        sleep(RETRY_DELAY).await;
    }
}

/// A duty that changes the data. It rests while the state takes no writes, and then starts afresh.
struct WhileServing(Arc<dyn Duty>);

/// See [`WhileServing`].
pub(super) fn while_serving(duty: Arc<dyn Duty>) -> Arc<dyn Duty> {
    Arc::new(WhileServing(duty))
}

impl Duty for WhileServing {
    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        if !leader.store.is_migrating() {
            return self.0.run(leader);
        }
        Box::pin(async move {
            let mut changes = leader.store.migration_changes();
            while changes.wait_for(|it| it.status.phase == Phase::Quorate).await.is_ok() {
                tokio::select! {
                    biased;
                    _ = changes.wait_for(|it| it.status.phase != Phase::Quorate) => {}
                    () = self.0.run(leader.clone()) => return,
                }
            }
        })
    }
}
