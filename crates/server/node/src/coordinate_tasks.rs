//! The tasks that report and write network coordinates: see [`crate::coordinates`].

use std::time::Duration;

use quorate_gossip::Gossip;
use quorate_state::{Format, NodeCoordinate};
use tokio::time::sleep;

use crate::coordinates::CoordinateConfig;
use crate::handle::WeakHandle;
use crate::request::{Body, Request};

/// The first format that can express coordinates.
const FORMAT_OF_COORDINATES: Format = 3;

/// Reports this node's coordinate periodically.
pub(crate) async fn report(there: WeakHandle, config: CoordinateConfig) {
    while let Some(node) = there.upgrade() {
        let interval = config.report_interval(node.members_alive());
        let extra_ms = node.host().random.below(interval.as_millis().max(1) as u64);
        drop(node);
        sleep(interval + Duration::from_millis(extra_ms)).await;
        let Some(node) = there.upgrade() else { return };
        let coordinate = node.gossip().map(Gossip::coordinate).unwrap_or_default();
        let report = NodeCoordinate { node: node.name().to_owned(), coordinate, ..NodeCoordinate::default() };
        let reported = node.serve(Request::by(node.agent_caller(), Body::ReportCoordinate(report))).await.reply().await;
        if let Err(error) = reported {
            tracing::debug!(%error, "this node's network coordinate could not be reported");
        }
    }
}

/// Writes the reports that reach this server.
pub(crate) async fn write(node: WeakHandle, config: CoordinateConfig) {
    loop {
        sleep(config.write_interval).await;
        let Some(node) = node.upgrade() else { return };
        let state = node.snapshot();
        if state.format() < FORMAT_OF_COORDINATES {
            continue;
        }
        for operation in node.reports().take(&state, &config) {
            if let Err(error) = node.propose(operation).await {
                tracing::debug!(%error, "network coordinates could not be written; the nodes will send new ones");
                break;
            }
        }
    }
}
