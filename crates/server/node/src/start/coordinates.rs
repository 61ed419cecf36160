//! The tasks that report and write network coordinates.

use std::sync::Weak;
use std::time::Duration;

use quorate_gossip::Gossip;
use quorate_protocol::{Caller, calls};
use quorate_state::NodeCoordinate;
use tokio::time::sleep;

use crate::membership::pool::CoordinateConfig;
use crate::node::Node;

/// Reports this node's coordinate periodically.
pub(crate) async fn report(there: Weak<Node>, config: CoordinateConfig) {
    while let Some(node) = there.upgrade() {
        let interval = config.report_interval(node.pool.members_alive());
        let extra_ms = node.local.host.random.below(interval.as_millis().max(1) as u64);
        drop(node);
        sleep(interval + Duration::from_millis(extra_ms)).await;
        let Some(node) = there.upgrade() else { return };
        let coordinate = node.pool.gossip.as_ref().map(Gossip::coordinate).unwrap_or_default();
        let report = NodeCoordinate { node: node.local.name().to_owned(), coordinate, ..NodeCoordinate::default() };
        if let Err(error) = node.call(calls::report_coordinate(report).by(node.acl.agent_caller())).await {
            tracing::debug!(%error, "this node's network coordinate could not be reported");
        }
    }
}

/// Writes the reports that reach this server.
pub(crate) async fn write(node: Weak<Node>, config: CoordinateConfig) {
    loop {
        sleep(config.write_interval).await;
        let Some(node) = node.upgrade() else { return };
        let state = node.store.snapshot();
        for operation in node.pool.reports.take(&state, &config) {
            if let Err(error) = node.call(calls::commit(operation).by(Caller::itself())).await {
                tracing::debug!(%error, "network coordinates could not be written; the nodes will send new ones");
                break;
            }
        }
    }
}
