//! A member's network coordinate, which it sends with each acknowledgement of a ping.

use bytes::Bytes;
use quorate_base::Coordinate;
use quorate_base::coordinate::DIMENSIONS;
use quorate_base::msgpack::{Value, put_float, put_list, put_map};

use crate::wire::fields::{Fields, Malformed, put_name};

/// The only version of this payload that there has ever been.
const VERSION: u8 = 1;

/// The payload of an acknowledgement.
pub fn encode_coordinate(coordinate: &Coordinate) -> Bytes {
    let mut out = vec![VERSION];
    put_map(&mut out, 4);
    let Coordinate { position, error, adjustment, height } = coordinate;
    for (name, number) in [("Adjustment", adjustment), ("Error", error), ("Height", height)] {
        put_name(&mut out, name);
        put_float(&mut out, *number);
    }
    put_name(&mut out, "Vec");
    put_list(&mut out, DIMENSIONS);
    position.iter().for_each(|number| put_float(&mut out, *number));
    out.into()
}

/// Reads the payload of an acknowledgement. All numbers in it are finite. Coordinates with a different number of
/// dimensions can't be compared with ours, so they are refused.
pub fn decode_coordinate(payload: &[u8]) -> Result<Coordinate, Malformed> {
    let mut fields = Fields::after(VERSION, payload)?;
    let position: Option<Vec<f64>> = fields.list("Vec")?.iter().map(finite).collect();
    let field = |name| finite(fields.value(name)).ok_or(Malformed::Field(name));
    Ok(Coordinate {
        position: position.and_then(|position| position.try_into().ok()).ok_or(Malformed::Field("Vec"))?,
        error: field("Error")?,
        adjustment: field("Adjustment")?,
        height: field("Height")?,
    })
}

fn finite(value: &Value<'_>) -> Option<f64> {
    if let Value::Float(number) = value { Some(*number).filter(|number| number.is_finite()) } else { None }
}
