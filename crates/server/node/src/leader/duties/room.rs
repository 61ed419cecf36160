//! A leader whose disk is full transfers leadership. Otherwise nobody could write, although the others have room.

use tracing::{info, warn};

use super::{Leader, RETRY_DELAY};

/// Transfers leadership when the disk is full.
pub(super) async fn run(leader: Leader) {
    let mut status = leader.server.consensus.status();
    // An error means that the server has stopped.
    while status.wait_for(|status| status.disk_full).await.is_ok() {
        let is_alone = leader.server.status().servers.iter().filter(|server| server.voter).count() < 2;
        if !is_alone {
            match leader.server.consensus.transfer_leader(None).await {
                Ok(successor) => {
                    info!(%successor, "this server's disk is full; transferred leadership")
                }
                Err(error) => {
                    warn!(%error, "this server's disk is full, but no other server can take over leadership")
                }
            }
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}
