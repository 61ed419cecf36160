//! Network coordinates.

use quorate_archive::structs::{Wire, read_coordinate};
use quorate_base::msgpack::Value;
use quorate_protocol::{Consistency, Query, Refusal, calls};
use quorate_state::NodeCoordinate;

use super::raft;
use super::results::{self, list};
use crate::fields::Fields;
use crate::serve::arguments::refuse_many;
use crate::serve::context::{Context, Outcome, Output};

/// The longest names of a node and its segment together. Reports wait in memory after their calls have ended.
const NAMES_BYTES_MAX: usize = 1_024;

pub(super) async fn all(context: &Context) -> Outcome {
    results::ask(context, Query::Coordinates(None)).await
}

pub(super) async fn of_node(context: &Context, node: Box<str>) -> Outcome {
    results::ask(context, Query::NodeCoordinate { node, segment: None }).await
}

/// The report is written with the next batch.
pub(super) async fn update(context: &Context, arguments: &Value<'_>) -> Outcome {
    let report = match read_coordinate(arguments, 0) {
        Some(report) if report.coordinate.is_valid() => report,
        Some(_) => return Err(Refusal::Rejected("invalid coordinate".to_owned())),
        None => return Err(Refusal::Rejected("incompatible coordinate".to_owned())),
    };
    refuse_many("bytes of names", report.node.len() + report.segment.len(), NAMES_BYTES_MAX)?;
    context.send(calls::report_coordinate(report)).await.map(|()| Output::empty())
}

/// The coordinates of the servers of all datacenters.
pub(super) async fn of_servers(context: &Context) -> Outcome {
    let all = match context.send(calls::wan_coordinates()).await {
        Err(Refusal::NoPath) => [(context.datacenter().to_owned(), of_own_servers(context).await?)].into(),
        all => all?,
    };
    let area = |(datacenter, servers): (String, Vec<NodeCoordinate>)| {
        Fields::new()
            .with("Datacenter", datacenter)
            .with("AreaID", "wan")
            .with("Coordinates", list(&servers, Wire::write))
    };
    Ok(Output::of(Vec::from_iter(all.into_iter().map(area))))
}

/// Without a WAN pool, servers have only their coordinates in the catalog. One that the caller may not read is the origin.
async fn of_own_servers(context: &Context) -> Result<Vec<NodeCoordinate>, Refusal> {
    let answered = context.ask(Query::Coordinates(Some("".into()))).await?;
    let known = answered.content().coordinates()?;
    let located = |node: String| match known.iter().find(|it| it.node == node) {
        Some(found) => NodeCoordinate::clone(found),
        None => NodeCoordinate { node, ..NodeCoordinate::default() },
    };
    Ok(raft::servers(context, Consistency::STALE).await?.into_iter().map(|server| located(server.name)).collect())
}
