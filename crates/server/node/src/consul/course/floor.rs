//! After a move back, an agent raises Consul's indices to a floor. This notices when Consul no longer has that data.

use std::time::Duration;

use quorate_state::Index;
use tokio::time::sleep;

use crate::routing::ConsulRoute;
use crate::routing::members::Presence;

/// How often to look. Blocking queries at a Consul that was started afresh may miss changes for this long.
const INTERVAL: Duration = Duration::from_secs(10);

/// Never ends.
pub(super) async fn keep_checking(consul: &ConsulRoute) {
    loop {
        consul.switch.until(|now| now.course.floor > 0 && now.uses_consul() && now.consul_servers > 0).await;
        let floor = consul.switch.position().course.floor;
        if let Some(last_index) = furthest_log(consul, floor).await {
            consul.switch.check_floor(floor, last_index);
        }
        sleep(INTERVAL).await;
    }
}

/// Asks until a log has reached the floor: one short log may be a new server's. `None` if a server doesn't answer.
async fn furthest_log(consul: &ConsulRoute, floor: Index) -> Option<Index> {
    let mut furthest = None;
    for (server, presence) in consul.servers().iter() {
        if *presence == Presence::Alive && furthest < Some(floor) {
            furthest = furthest.max(Some(consul.transport.last_index(server).await?));
        }
    }
    furthest
}
