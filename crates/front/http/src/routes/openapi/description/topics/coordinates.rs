//! Network coordinates.

use quorate_api::{CoordinateUpdate, DatacenterCoordinates, NodeCoordinate};

use super::prelude::*;

const INTRODUCTION: &str = "
Network coordinates estimate the round trip between any two nodes. Agents compute them from gossip, and `?near`
sorts by them.

The estimate in seconds is the Euclidean distance of the two `Vec`, plus both `Height`. Add both `Adjustment` too,
unless the sum would be negative. `quorate rtt` does that for you.";

pub(super) fn topic() -> Topic {
    let operations = vec![
        get("/v1/coordinate/nodes", "list_coordinates", "List the coordinates of nodes").with(coordinates),
        get("/v1/coordinate/node/{node}", "read_coordinate", "Read the coordinate of a node")
            .path("node", text(), "The node's name.")
            .with(coordinates)
            .answers_empty(404, "The node has no coordinate yet."),
        get("/v1/coordinate/datacenters", "list_server_coordinates", "List the coordinates of all servers")
            .about("These compare datacenters. They can't be compared with the coordinates of nodes.")
            .answers(list(answer::<DatacenterCoordinates>()), "The servers of each datacenter."),
        put("/v1/coordinate/update", "update_coordinate", "Set the coordinate of a node")
            .about(
                "Agents do this by themselves, so it is for nodes without one.
                A node that is not in the catalog is ignored.",
            )
            .body(request::<CoordinateUpdate>())
            .answers_empty(200, "It is stored.")
            .fails(500, "The coordinate is missing or invalid."),
    ];
    Topic { name: "coordinates", title: "Network coordinates", introduction: INTRODUCTION, operations }
}

fn coordinates(operation: Operation) -> Operation {
    operation.answers(list(answer::<NodeCoordinate>()), "The coordinates.")
}
