//! After a move back, an agent raises Consul's indices to `index_min`. This notices when Consul has lost that data.

use std::time::Duration;

use quorate_protocol::Presence;
use quorate_state::Index;
use tokio::time::sleep;

use crate::route::ConsulRoute;

/// How often to poll. Blocking queries at a Consul that was started afresh may miss changes for this long.
const INTERVAL: Duration = Duration::from_secs(10);

/// Never ends.
pub(super) async fn keep_checking(consul: &ConsulRoute) {
    loop {
        consul.switch.until(|now| now.status.index_min > 0 && now.uses_consul() && now.consul_servers > 0).await;
        let index_min = consul.switch.position().status.index_min;
        if let Some(last_index) = furthest_log(consul, index_min).await {
            consul.switch.check_index_min(index_min, last_index);
        }
        sleep(INTERVAL).await;
    }
}

/// Asks until a log has reached `index_min`: one short log may be a new server's. `None` if a server doesn't answer.
async fn furthest_log(consul: &ConsulRoute, index_min: Index) -> Option<Index> {
    let mut furthest = None;
    for (server, presence) in consul.servers().iter() {
        if *presence == Presence::Alive && furthest < Some(index_min) {
            furthest = furthest.max(Some(consul.transport.last_index(server).await?));
        }
    }
    furthest
}
