//! The tables of fields as JSON Schemas, for the OpenAPI document.
//!
//! One schema serves for requests and answers. It has the spelling that the API shows, not all that `decode` accepts.

use serde_json::{Map, Value, json};

use crate::kinds::Kind;
use crate::model::{ChainAnswer, ChainOverrides, Intention};
use crate::shape::{Field, Shape, Shown};

/// A config entry of this kind, without its indices.
pub fn entry(kind: Kind) -> Value {
    record(kind.fields())
}

/// An intention on its own.
pub fn intention() -> Value {
    record(Intention::FIELDS)
}

/// The answer to a request for a discovery chain.
pub fn chain() -> Value {
    record(ChainAnswer::FIELDS)
}

/// The body of such a request.
pub fn chain_overrides() -> Value {
    record(ChainOverrides::FIELDS)
}

fn record(fields: &[Field]) -> Value {
    let shown = fields.iter().filter(|field| field.shown != Shown::Never);
    let properties: Map<_, _> = shown.map(|field| (field.name.to_owned(), of_field(field))).collect();
    json!({"type": "object", "properties": properties})
}

fn of_field(field: &Field) -> Value {
    let mut schema = of_shape(field.shape);
    // A list or map that is always shown is `null` unless it was given.
    if field.shown == Shown::Always && matches!(field.shape, Shape::List(_) | Shape::Map(_)) {
        schema["type"] = json!([schema["type"], "null"]);
    }
    schema
}

fn of_shape(shape: Shape) -> Value {
    match shape {
        Shape::Text | Shape::Lower | Shape::Upper => json!({"type": "string"}),
        Shape::Flag => json!({"type": "boolean"}),
        Shape::Int | Shape::Nanoseconds => json!({"type": "integer", "format": "int64"}),
        Shape::Count => json!({"type": "integer", "minimum": 0, "maximum": u32::MAX}),
        Shape::Float => json!({"type": "number"}),
        Shape::Percent => json!({"type": "number", "minimum": 0}),
        Shape::Duration => json!({"type": "string", "format": "go-duration"}),
        Shape::Time => json!({"type": "string", "format": "date-time"}),
        Shape::Bytes => json!({"type": "string", "format": "byte", "contentEncoding": "base64"}),
        Shape::Any => json!(true),
        Shape::List(of) => json!({"type": "array", "items": of_shape(*of)}),
        Shape::Map(of) => json!({"type": "object", "additionalProperties": of_shape(*of)}),
        Shape::Record(fields) => record(fields),
    }
}
