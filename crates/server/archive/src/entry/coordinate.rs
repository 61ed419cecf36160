//! A node's network coordinate.

use quorate_base::Coordinate;
use quorate_base::msgpack::Value;
use quorate_state::{Index, NodeCoordinate};
use serde_json::{Value as Json, json};

/// The fields of a node's coordinate.
pub fn coordinate_fields(of_node: &NodeCoordinate) -> Json {
    let Coordinate { position, error, adjustment, height } = of_node.coordinate;
    json!({
        "Node": of_node.node,
        "Segment": of_node.segment,
        "Coord": {"Vec": position, "Error": error, "Adjustment": adjustment, "Height": height},
    })
}

/// Reads the coordinate of a node; `None` if its space is a different one. Archives don't say when it last changed.
pub fn read_coordinate(item: &Value<'_>, modified: Index) -> Option<NodeCoordinate> {
    let mut of_node = NodeCoordinate { modified, ..NodeCoordinate::default() };
    let mut position = Vec::new();
    for (name, value) in item.fields() {
        match name {
            b"Node" => of_node.node = value.text(),
            b"Segment" => of_node.segment = value.text(),
            b"Coord" => {
                for (name, value) in value.fields() {
                    match name {
                        b"Vec" => position = value.items().iter().map(Value::float).collect(),
                        b"Error" => of_node.coordinate.error = value.float(),
                        b"Adjustment" => of_node.coordinate.adjustment = value.float(),
                        b"Height" => of_node.coordinate.height = value.float(),
                        _ => {}
                    }
                }
            }
            _ => {}
        }
    }
    of_node.coordinate.position = position.try_into().ok()?;
    Some(of_node)
}
