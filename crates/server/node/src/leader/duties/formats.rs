//! Moving to a newer format once every member can read it, as far as that needs no approval.

use std::time::Duration;

use quorate_protocol::ProposeError;
use quorate_state::{FORMAT_FIRST, FORMAT_OF_HISTORY, Format};
use tokio::time::sleep;
use tracing::{info, warn};

use super::Leader;
use crate::server::NotActivated;

/// The first pause before the members are asked again. Those of a new cluster may still be connecting.
const PAUSE_MIN: Duration = Duration::from_millis(100);
/// The longest pause. An upgrade takes minutes.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// Activates the newest automatic format that all members can read, so that the leader writes nothing that one of them
/// doesn't know.
///
/// A cluster in the first format is new, or comes from the release that reads no other. Either way there is no release to
/// go back to, so it takes the newest format of all.
pub(super) async fn run(leader: Leader) {
    let mut pause = PAUSE_MIN;
    loop {
        let active = leader.store.published().format();
        let local = &leader.local;
        let wanted = if active == FORMAT_FIRST { local.format_of_new_cluster } else { local.format_automatic_max };
        let newest = local.format_newest.min(wanted);
        if active >= newest {
            return;
        }
        match activate(&leader, active, newest).await {
            Ok(format) => {
                info!(format, "all servers can read this format; it is used from now on");
                super::history::begin(&leader).await;
            }
            Err(error @ NotActivated::Silent { .. }) if active == FORMAT_FIRST && pause == PAUSE_MAX => {
                warn!(%error, "the history and other features begin only when every server has answered once");
            }
            Err(NotActivated::TooOld { .. } | NotActivated::Silent { .. } | NotActivated::Joined) => {}
            Err(error) => warn!(%error, "activating a newer format failed and will be retried"),
        }
        sleep(pause).await;
        pause = PAUSE_MAX.min(pause * 4);
    }
}

async fn activate(leader: &Leader, active: Format, newest: Format) -> Result<Format, NotActivated> {
    let wait = leader.server.router.timeouts().leader_wait;
    let up_to = |newest| leader.server.activate_format((active + 1, newest), Some(leader.term), wait);
    // A history that begins straight from the first format keeps old values.
    if active == FORMAT_FIRST && newest >= FORMAT_OF_HISTORY && !is_new(leader)? {
        up_to(FORMAT_OF_HISTORY - 1).await?;
    }
    up_to(newest).await
}

/// Whether a cluster in the first format is new. The first release had one server, and nobody joins a single server in
/// that format.
fn is_new(leader: &Leader) -> Result<bool, ProposeError> {
    // The term's clock learns what it began with from its first timestamp.
    leader.server.timestamp()?;
    Ok(leader.server.status().servers.len() > 1 || leader.store.clock.began_empty(leader.term))
}
