//! Network coordinates: `/v1/coordinate/`.

use hyper::StatusCode;
use quorate_api as api;
use quorate_protocol::{Consistency, Query, Refusal, calls, done};
use quorate_state::{NodeCoordinate, Operation};

use super::status::servers_status;
use crate::ask::Ask;
use crate::call::{Call, DECODE_FAILED};
use crate::render::Form;
use crate::reply::{Outcome, Refused};
use crate::views;

/// The area in which the servers of all datacenters are compared.
const WIDE_AREA: &str = "wan";

pub(super) fn ask_nodes(call: &Call) -> Result<Ask, Refused> {
    let options = call.options()?;
    Ok(Ask { query: Query::Coordinates(segment(call)), options, form: Form::Coordinates })
}

pub(super) fn ask_node(call: &Call) -> Result<Ask, Refused> {
    let options = call.options()?;
    let query = Query::NodeCoordinate { node: call.rest_text().into(), segment: segment(call) };
    Ok(Ask { query, options, form: Form::NodeCoordinate })
}

/// The segment to filter by. An empty name stands for the default one.
fn segment(call: &Call) -> Option<Box<str>> {
    call.parameters.has("segment").then(|| call.parameters.first("segment").into())
}

pub(super) async fn datacenters(call: Call) -> Result<Outcome, Refused> {
    let all = match call.ask_in("", calls::wan_coordinates()).await {
        Err(Refusal::NoPath) => return own_servers(call).await,
        reply => reply?,
    };
    let shown = all.iter().map(|(name, servers)| api::DatacenterCoordinates {
        datacenter: name.into(),
        area_id: WIDE_AREA.into(),
        coordinates: servers.iter().map(views::coordinate).collect(),
    });
    Ok(Outcome::Ready(call.json(&shown.collect::<Vec<_>>())))
}

/// Without a WAN pool, the servers have no other coordinates than those among all nodes of this datacenter.
async fn own_servers(call: Call) -> Result<Outcome, Refused> {
    let mut servers = servers_status(&call).await?.servers;
    servers.sort_by(|one, other| one.name.cmp(&other.name));
    let mut coordinates = Vec::new();
    for server in servers {
        let coordinate = coordinate_of(&call, &server.name).await?.unwrap_or_default();
        coordinates.push(api::NodeCoordinate { node: server.name.into(), segment: "".into(), coordinate });
    }
    let datacenter = call.server.node.datacenter().into();
    let own = api::DatacenterCoordinates { datacenter, area_id: WIDE_AREA.into(), coordinates };
    Ok(Outcome::Ready(call.json(&[own])))
}

/// The coordinate of a node in the default segment, as far as this server knows.
async fn coordinate_of(call: &Call, node: &str) -> Result<Option<api::Coordinate>, Refused> {
    let query = Query::NodeCoordinate { node: node.into(), segment: Some("".into()) };
    match call.ask_itself(calls::read(query, Consistency::STALE)).await {
        Ok(answered) => Ok(answered.content().coordinates()?.first().map(|found| found.coordinate.into())),
        // As in Consul, anybody may ask for the servers. A client agent may be refused their coordinates.
        Err(refused) if refused.status == StatusCode::FORBIDDEN => Ok(None),
        Err(refused) => Err(refused),
    }
}

pub(super) async fn update(mut call: Call) -> Result<Outcome, Refused> {
    let body: api::CoordinateUpdate = call.take_decoded(DECODE_FAILED).await?;
    let datacenter = call.datacenter_with_body(&body.datacenter, &body.token)?;
    let update = body.coordinate.ok_or("invalid coordinate").and_then(|coordinate| {
        let coordinate = coordinate.to_base().ok_or("incompatible coordinate")?;
        Ok(NodeCoordinate { node: body.node, segment: body.segment, coordinate, modified: 0 })
    });
    let operation = Operation::UpdateCoordinates(vec![update.map_err(Refused::internal)?]);
    done(call.ask_in(&datacenter, calls::commit(operation)).await?)?;
    Ok(Outcome::empty())
}
