//! What the leader does about Consul's members of its pool, and about a move that takes too long.

use std::sync::Arc;
use std::time::Duration;

use quorate_gossip::wire::serf::Event;
use quorate_node::extension::allows_consul_agents;
use quorate_node::{Duty, Leader};
use quorate_protocol::BoxFuture;
use quorate_state::{MigrationStatus, MigrationStep, Operation, Response};
use tokio::time::sleep;
use tracing::{error, warn};

use crate::members::{NEW_LEADER, live_consul_servers};

/// How often the leader looks for servers of Consul. Gossip takes less to notice that a switch has stopped them.
const CONSUL_SERVERS_INTERVAL: Duration = Duration::from_secs(30);

/// The pause before a failed proposal is tried again.
const RETRY_DELAY: Duration = Duration::from_secs(1);

pub(crate) fn all() -> [Arc<dyn Duty>; 3] {
    [Arc::new(EndHolds), Arc::new(AnnounceLeader), Arc::new(ReportConsulServers)]
}

/// Tells Consul's agents that there is a leader, so that they sync what they could not write without one.
struct AnnounceLeader;

impl Duty for AnnounceLeader {
    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let Some(gossip) = leader.gossip().filter(|gossip| allows_consul_agents(gossip)) else { return };
            if let Err(error) =
                gossip.fire(Event { name: NEW_LEADER.into(), payload: gossip.name().to_string().into() })
            {
                warn!(%error, "announcing the new leader to Consul's agents failed");
            }
        })
    }
}

/// Complains while servers of Consul run although Quorate's have the data.
struct ReportConsulServers;

impl Duty for ReportConsulServers {
    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let Some(gossip) = leader.gossip() else { return };
            let advice = match (allows_consul_agents(gossip), leader.store().is_migrating()) {
                (true, _) => "stop them now, because Consul's agents may use them",
                (false, true) => "stop them, unless they are waiting for quorate migrate back",
                (false, false) => return,
            };
            loop {
                sleep(CONSUL_SERVERS_INTERVAL).await;
                let servers: Vec<_> = live_consul_servers(gossip).map(|server| server.name).collect();
                if !servers.is_empty() {
                    error!(
                        servers = servers.join(", "),
                        "servers of Consul are running, and whatever is written there will be lost; {advice}"
                    );
                }
            }
        })
    }
}

/// Calls off a move that has stayed in one epoch for too long: its command has probably died.
struct EndHolds;

impl Duty for EndHolds {
    fn runs_on_standby(&self) -> bool {
        true
    }

    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut changes = leader.store().migration_changes();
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
    let step =
        MigrationStep::Enter { phase: phase.origin(), hold_ms: 0, note: leader.store().migration().note.clone() };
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
