//! A leader whose disk is full transfers leadership. Otherwise nobody could write, although the others have room.

use quorate_consensus::BoxFuture;
use tracing::{info, warn};

use super::{Duty, Leader, RETRY_DELAY};

/// Transfers leadership when the disk is full.
pub(super) struct LeadWithRoom;

impl Duty for LeadWithRoom {
    fn runs_on_standby(&self) -> bool {
        true
    }

    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        Box::pin(async move {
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
        })
    }
}
