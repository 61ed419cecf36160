//! What must hold before the way back is given up.

use quorate_protocol::migration::{Depth, Finding, Kind, Overview};
use quorate_state::Phase;

use crate::cluster::{Cluster, Error};
use crate::obstacles;

/// The overview, with Consul's servers as they answer now. Gossip takes seconds to notice a stop, and misses a server
/// that has not rejoined.
pub async fn examined_overview(cluster: &impl Cluster) -> Result<Overview, Error> {
    let mut overview = cluster.overview().await?;
    for server in overview.members.iter_mut().filter(|member| member.kind == Kind::ConsulServer) {
        match cluster.examine(server.address, Depth::Local).await? {
            Finding::Stopped => server.is_alive = false,
            Finding::Running(_) => server.is_alive = true,
            Finding::Unknown(_) => {}
        }
    }
    Ok(overview)
}

/// The epoch in which the migration may be finished.
pub async fn ready_to_finish(cluster: &impl Cluster) -> Result<u64, Error> {
    let overview = examined_overview(cluster).await?;
    if overview.phase != Phase::Quorate || !overview.note.is_empty() {
        return Err(Error::Obstacles(vec!["the cluster has not completed a switch to Quorate's servers".to_owned()]));
    }
    let obstacles = obstacles::to_finish(&overview);
    if obstacles.is_empty() { Ok(overview.epoch) } else { Err(Error::Obstacles(obstacles)) }
}
