//! Network coordinates: `/v1/coordinate`.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

/// A position in the space of round-trip times. A number that is missing is 0.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename = "coordinate.Coordinate", rename_all = "PascalCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Coordinate"))]
pub struct Coordinate {
    /// The position, in seconds. It has eight dimensions.
    #[serde(rename = "Vec", default)]
    pub position: Vec<f64>,
    /// The uncertainty of the position; 1.5 means that nothing is known.
    #[serde(default)]
    pub error: f64,
    /// A correction learned over time.
    #[serde(default)]
    pub adjustment: f64,
    /// The distance that all paths from this node have in common.
    #[serde(default)]
    pub height: f64,
}

impl Default for Coordinate {
    /// Where every node starts.
    fn default() -> Self {
        quorate_base::Coordinate::default().into()
    }
}

impl From<quorate_base::Coordinate> for Coordinate {
    fn from(from: quorate_base::Coordinate) -> Self {
        let quorate_base::Coordinate { position, error, adjustment, height } = from;
        Self { position: position.to_vec(), error, adjustment, height }
    }
}

impl Coordinate {
    /// Converts it to the type used for calculations; `None` if its space has a different number of dimensions.
    pub fn to_base(&self) -> Option<quorate_base::Coordinate> {
        let Self { ref position, error, adjustment, height } = *self;
        Some(quorate_base::Coordinate { position: position[..].try_into().ok()?, error, adjustment, height })
    }
}

/// The coordinate of a node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeCoordinate<'a> {
    /// The node's name.
    pub node: Cow<'a, str>,
    /// The network segment; empty for the default one.
    pub segment: Cow<'a, str>,
    /// The coordinate.
    #[serde(rename = "Coord")]
    pub coordinate: Coordinate,
}

/// The coordinates of a datacenter's servers. They can be compared with others of the same area.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DatacenterCoordinates<'a> {
    /// The datacenter.
    pub datacenter: Cow<'a, str>,
    /// The area in which they were measured.
    #[serde(rename = "AreaID")]
    pub area_id: Cow<'a, str>,
    /// The servers' coordinates.
    pub coordinates: Vec<NodeCoordinate<'a>>,
}

/// A new coordinate for a node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename = "structs.CoordinateUpdateRequest", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "CoordinateUpdate"))]
pub struct CoordinateUpdate {
    /// The datacenter; the agent's if empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub datacenter: String,
    /// The node's name.
    pub node: String,
    /// The network segment; empty for the default one.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub segment: String,
    /// The coordinate.
    #[serde(rename = "Coord")]
    pub coordinate: Option<Coordinate>,
    /// Must be empty, or the request's own token.
    #[serde(skip_serializing)]
    pub token: String,
}
