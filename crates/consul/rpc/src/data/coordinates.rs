//! Network coordinates.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_archive::structs::{Wire as _, field, read_coordinate};
use quorate_base::msgpack::Value;
use quorate_protocol::{Answer, FederationReply, Reply};
use quorate_state::{NodeCoordinate, Response};

use super::entries::list;
use super::read::Read;
use crate::call::Call;
use crate::error::Error;
use crate::fields::Fields;

pub(super) fn all(segment: Option<Box<str>>) -> Read {
    in_segment("Coordinate.ListNodes", segment)
}

pub(super) fn of_node(node: &str, segment: Option<Box<str>>) -> Read {
    in_segment("Coordinate.Node", segment).with("Node", node)
}

fn in_segment(method: &'static str, segment: Option<Box<str>>) -> Read {
    let is_wanted = move |it: &NodeCoordinate| segment.as_deref().is_none_or(|segment| it.segment == segment);
    Read::new(method, |result| {
        Ok(Answer::Coordinates(coordinates(result).into_iter().filter(is_wanted).map(Arc::new).collect()))
    })
}

/// Consul doesn't say when a coordinate changed, so each gets the index of the list.
fn coordinates(of: &Value<'_>) -> Vec<NodeCoordinate> {
    let index = field(of, "Index").unsigned();
    list(of, "Coordinates").filter_map(|it| read_coordinate(it, index)).collect()
}

/// The coordinates of the servers of all datacenters.
pub(crate) async fn wan_coordinates(call: &Call) -> Result<Reply, Error> {
    let returned = call.read("Coordinate.ListDatacenters", Fields::new()).await?;
    let mut all = BTreeMap::<String, Vec<NodeCoordinate>>::new();
    for area in returned.value()?.items() {
        let servers = all.entry(field(area, "Datacenter").text()).or_default();
        servers.extend(coordinates(area));
        servers.sort_by(|one, other| one.node.cmp(&other.node));
    }
    Ok(FederationReply::Coordinates(all).into())
}

/// Hands a coordinate to the leader, which commits it with its next batch.
pub(crate) async fn report_coordinate(call: &Call, report: &NodeCoordinate) -> Result<Reply, Error> {
    call.read("Coordinate.Update", Fields::new().with_all(&report.write())).await.map(|_| Reply::Done)
}

pub(super) async fn update(call: &Call, updates: &[NodeCoordinate]) -> Result<Response, Error> {
    for update in updates {
        report_coordinate(call, update).await?;
    }
    Ok(Response::Done)
}
