//! The connections that elections depend on.
//!
//! Each server keeps a connection to every other, and replaces it when it falls silent. A connection that was open
//! during a partition would otherwise stay useless after it, until TCP's backoff ends, and the next election would wait
//! for that.
//!
//! When the connection to the leader ends and its address refuses a new one, consensus is notified, so that the others
//! needn't wait for a timeout. Its reaction is safe even on a false alarm.

use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_peer::{Monitor, Reach, Target};

use super::connections::Connections;
use crate::server::Server;

/// After this much silence, the connection to a server is replaced.
const SILENCE: Duration = Duration::from_secs(1);

/// Keeps a connection to each other server of the cluster. Ends with the node.
pub(crate) async fn stay_connected(server: Weak<Server>, connections: Arc<Connections>) {
    let mut monitors: Vec<(Target, Monitor)> = Vec::new();
    while let Some(status) = server.upgrade().map(|server| server.consensus.status().borrow().clone())
        && status.role != quorate_consensus::Role::Stopped
    {
        let others = status.members.members.iter().filter(|(id, _)| **id != connections.own && !status.removed);
        let targets: Vec<Target> = others.map(|(id, member)| connections.target(*id, &member.address)).collect();
        monitors.retain(|(target, _)| targets.contains(target));
        for target in targets {
            if monitors.iter().all(|(monitored, _)| *monitored != target) {
                let monitor = connections.endpoint.monitor(&target, SILENCE);
                monitors.push((target, monitor));
            }
        }
        tokio::time::sleep(SILENCE / 2).await;
    }
}

/// Follows each leader's connection for as long as it leads. Ends when the node has stopped.
pub(crate) async fn watch_leaders(server: Arc<Server>, connections: Arc<Connections>) {
    let mut leadership = server.leadership();
    loop {
        let leader = leadership.current().leader.clone().filter(|_| !leadership.current().is_here);
        let watched = async {
            let Some((id, member)) = leader else { return std::future::pending().await };
            let mut monitor = connections.endpoint.monitor(&connections.target(id, &member.address), SILENCE);
            loop {
                if monitor.changed().await == Reach::Gone {
                    server.consensus.leader_gone(id);
                }
            }
        };
        tokio::select! {
            changed = leadership.changed() => if changed.is_none() { return },
            () = watched => {}
        }
    }
}
