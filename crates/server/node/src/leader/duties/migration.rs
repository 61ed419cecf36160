//! What a migration changes about the leader's duties.

use std::sync::Arc;
use std::time::Duration;

use quorate_consensus::BoxFuture;
use quorate_state::{Course, MigrationStep, Operation, Phase, Response};
use tokio::time::sleep;
use tracing::{error, warn};

use super::{Duty, Leader, RETRY_DELAY};
use crate::members::{Presence, foreign_servers};

/// How often the leader looks for servers of Consul. Gossip takes less to notice that a switch has stopped them.
const RIVALS_INTERVAL: Duration = Duration::from_secs(30);

/// Calls off a move that has stayed in one epoch for too long: its command has probably died.
pub(super) struct EndHolds;

impl Duty for EndHolds {
    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut changes = leader.store.migration_changes();
            while let Ok(course) = changes.wait_for(|it| it.course.phase.is_moving()).await.map(|it| it.course) {
                let overtaken = async { drop(changes.wait_for(|it| it.course.epoch != course.epoch).await) };
                if tokio::time::timeout(Duration::from_millis(course.hold_ms), overtaken).await.is_err() {
                    call_off(&leader, course).await;
                }
            }
        })
    }
}

async fn call_off(leader: &Leader, Course { epoch, phase, hold_ms, .. }: Course) {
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

/// Complains while servers of Consul run although Quorate's have the data.
pub(super) struct ReportRivals;

impl Duty for ReportRivals {
    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let Some(gossip) = leader.gossip.as_ref().filter(|_| leader.store.is_migrating()) else { return };
            loop {
                sleep(RIVALS_INTERVAL).await;
                let alive = foreign_servers(gossip).into_iter().filter(|(_, presence)| *presence == Presence::Alive);
                let servers: Vec<_> = alive.map(|(server, _)| server.name).collect();
                if !servers.is_empty() {
                    error!(
                        servers = servers.join(", "),
                        "servers of Consul are running, and whatever is written there will be lost; stop them, unless \
                         they are waiting for quorate migrate back"
                    );
                }
            }
        })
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
            while changes.wait_for(|it| it.course.phase == Phase::Quorate).await.is_ok() {
                tokio::select! {
                    biased;
                    _ = changes.wait_for(|it| it.course.phase != Phase::Quorate) => {}
                    () = self.0.run(leader.clone()) => return,
                }
            }
        })
    }
}
