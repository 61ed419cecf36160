//! Detects immediately that the leader's process is gone, so that the others needn't wait for a time-out.
//!
//! Each server keeps a connection to the leader. When it ends and the leader's address refuses a new one, consensus is
//! notified. Its reaction is safe even on a false alarm.

use std::sync::Arc;
use std::time::Duration;

use quorate_peer::Reach;

use super::ways::Ways;
use crate::handle::Handle;

/// After this much silence, the connection to the leader is re-established. Elections don't depend on it.
const SILENCE: Duration = Duration::from_secs(1);

/// Follows each leader's connection for as long as it leads. Ends when the node has stopped.
pub(super) async fn watch_leaders(node: Handle, ways: Arc<Ways>) {
    let Some(mut leadership) = node.leadership() else { return };
    loop {
        let leader = leadership.current().leader.clone().filter(|_| !leadership.current().is_here);
        let watched = async {
            let Some((id, member)) = leader else { return std::future::pending().await };
            let mut monitor = ways.endpoint.monitor(&ways.target(id, &member.address), SILENCE);
            loop {
                if monitor.changed().await == Reach::Gone
                    && let Some(consensus) = node.consensus()
                {
                    consensus.leader_gone(id);
                }
            }
        };
        tokio::select! {
            changed = leadership.changed() => if changed.is_none() { return },
            () = watched => {}
        }
    }
}
