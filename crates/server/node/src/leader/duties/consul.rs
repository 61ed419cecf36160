//! What the leader does about Consul's members of its pool.

use std::time::Duration;

use quorate_consensus::BoxFuture;
use quorate_gossip::wire::serf::Event;
use tokio::time::sleep;
use tracing::{error, warn};

use super::{Duty, Leader};
use crate::routing::members::{NEW_LEADER, Presence, allows_consul_agents, consul_servers};

/// How often the leader looks for servers of Consul. Gossip takes less to notice that a switch has stopped them.
const CONSUL_SERVERS_INTERVAL: Duration = Duration::from_secs(30);

/// Tells Consul's agents that there is a leader, so that they sync what they could not write without one.
pub(super) struct AnnounceLeader;

impl Duty for AnnounceLeader {
    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let Some(gossip) = leader.gossip.filter(allows_consul_agents) else { return };
            if let Err(error) =
                gossip.fire(Event { name: NEW_LEADER.into(), payload: leader.local.name.clone().into() })
            {
                warn!(%error, "announcing the new leader to Consul's agents failed");
            }
        })
    }
}

/// Complains while servers of Consul run although Quorate's have the data.
pub(super) struct ReportConsulServers;

impl Duty for ReportConsulServers {
    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let Some(gossip) = &leader.gossip else { return };
            let advice = match (allows_consul_agents(gossip), leader.store.is_migrating()) {
                (true, _) => "stop them now, because Consul's agents may use them",
                (false, true) => "stop them, unless they are waiting for quorate migrate back",
                (false, false) => return,
            };
            loop {
                sleep(CONSUL_SERVERS_INTERVAL).await;
                let alive = consul_servers(gossip).into_iter().filter(|(_, presence)| *presence == Presence::Alive);
                let servers: Vec<_> = alive.map(|(server, _)| server.name).collect();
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
