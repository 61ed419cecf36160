//! `rtt`: estimates round-trip times from network coordinates.

use quorate_api::client::{Client, Query};
use quorate_api::{DatacenterCoordinates, NodeCoordinate};
use quorate_base::Coordinate;
use quorate_base::coordinate::common_segment;

use super::output::{Failure, print};
use crate::flags::RttFlags;

const FAILED: &str = "Error getting coordinates";
const NO_WAN_NAME: &str = "Node names must be specified as <node name>.<datacenter> with -wan";

/// Prints the estimated round-trip time between two nodes.
pub(super) async fn rtt(flags: RttFlags) -> Result<(), Failure> {
    let client = flags.http.client().await?;
    let is_wan = flags.wan.unwrap_or(false);
    let (one, other) = match <[String; 2]>::try_from(flags.arguments) {
        Ok([one, other]) => (one, other),
        Err(given) => match <[String; 1]>::try_from(given) {
            Ok([one]) => (one, own_name(&client, is_wan).await?),
            Err(_) => return Err(Failure::new("One or two node names must be specified")),
        },
    };
    let (area, found) = match is_wan {
        true => ("WAN", between_servers(&client, &one, &other).await?),
        false => ("LAN", between_nodes(&client, &flags.http.query(), &one, &other).await?),
    };
    let missing = |name: &str| Failure::new(format!("Could not find a coordinate for node {name:?}"));
    let here = found.0.ok_or_else(|| missing(&one))?;
    let there = found.1.ok_or_else(|| missing(&other))?;
    let ms = here.distance_to(&there).as_secs_f64() * 1_000.0;
    print(format!("Estimated {one} <-> {other} rtt: {ms:.3} ms (using {area} coordinates)"))
}

/// The coordinates of two nodes, as far as they are known.
type Pair = (Option<Coordinate>, Option<Coordinate>);

async fn own_name(client: &Client, is_wan: bool) -> Result<String, Failure> {
    let own = client.agent_self().await.map_err(Failure::of("Unable to look up agent info"))?.config;
    Ok(if is_wan { format!("{}.{}", own.node_name, own.datacenter) } else { own.node_name.into_owned() })
}

async fn between_nodes(client: &Client, query: &Query, one: &str, other: &str) -> Result<Pair, Failure> {
    let all = client.coordinate_nodes(query).await.map_err(Failure::of(FAILED))?.value;
    let [of_one, of_other] = [one, other].map(|name| named(&all, name).collect::<Vec<_>>());
    let segment = common_segment(of_one.iter().map(|of| &*of.segment), of_other.iter().map(|of| &*of.segment));
    let in_it = |of_node: &[&NodeCoordinate<'_>]| of_node.iter().find(|of| of.segment == segment)?.coordinate.to_base();
    Ok((in_it(&of_one), in_it(&of_other)))
}

/// The coordinates of two servers, whose names end with the datacenter. Both must be known in the same area.
async fn between_servers(client: &Client, one: &str, other: &str) -> Result<Pair, Failure> {
    let parts = |name: &str| match name.rsplit_once('.') {
        Some((node, datacenter)) => Ok((node.to_owned(), datacenter.to_owned())),
        _ => Err(Failure::new(NO_WAN_NAME)),
    };
    let one = parts(one)?;
    let other = parts(other)?;
    let all = client.coordinate_datacenters().await.map_err(Failure::of(FAILED))?;
    let in_area = |area: &str, (node, datacenter): &(String, String)| {
        let is_it = |known: &&DatacenterCoordinates<'_>| known.area_id == area && known.datacenter == *datacenter;
        all.iter().filter(is_it).find_map(|known| named(&known.coordinates, node).next()?.coordinate.to_base())
    };
    // A node's name may have dots too, but then a known datacenter must follow.
    if [&one, &other]
        .iter()
        .any(|(node, datacenter)| node.contains('.') && all.iter().all(|it| it.datacenter != *datacenter))
    {
        return Err(Failure::new(NO_WAN_NAME));
    }
    let pairs = all.iter().map(|known| (in_area(&known.area_id, &one), in_area(&known.area_id, &other)));
    Ok(pairs.into_iter().find(|pair| matches!(pair, (Some(_), Some(_)))).unwrap_or_default())
}

/// The coordinates of the node with this name.
fn named<'a>(
    coordinates: &'a [NodeCoordinate<'static>],
    node: &'a str,
) -> impl Iterator<Item = &'a NodeCoordinate<'static>> {
    coordinates.iter().filter(move |of_node| of_node.node.eq_ignore_ascii_case(node))
}
