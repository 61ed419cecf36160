//! The fields that the types of `quorate_api` leave free-form, but Consul and its Go client don't.

use serde_json::{Map, Value};

use crate::error::InvalidEntry;
use crate::shape::Shape::{Float, Int};
use crate::shape::{Field, Shape, TEXTS, block, if_set, text};

pub(super) const PEER_META: &[Field] = &[if_set("SNI", TEXTS), if_set("SpiffeID", TEXTS), text("Protocol")];

pub(super) const AI_ROLE: &[Field] = &[
    text("Role"),
    block("InferenceModel", AI_MODEL),
    block("MCPServer", &[text("Transport"), text("Path"), text("ProtocolVersion")]),
    block("Agent", AI_AGENT),
];

const AI_MODEL: &[Field] =
    &[text("Protocol"), text("Path"), block("Defaults", &[if_set("MaxTokens", Int), if_set("Temperature", Float)])];

const AI_AGENT: &[Field] = &[
    block("Inference", &[if_set("Specialization", TEXTS), text("Vendor")]),
    block("MCP", &[PORT, block("HITL", &[PORT, text("ApprovalTimeout")])]),
    block("RateLimits", &[if_set("ToolCallsPerMinute", Int), if_set("ToolCallsPerHour", Int)]),
    block("Interceptor", &[PORT]),
];

const PORT: Field = if_set("Port", Int);

/// Checks a value as Go decodes it: `null` fits every type, keys match regardless of case, and unknown ones are skipped.
pub(super) fn check(value: &Value, shape: Shape, name: &str) -> Result<(), InvalidEntry> {
    match (shape, value) {
        (_, Value::Null) | (Shape::Any, _) => Ok(()),
        (Shape::Text, Value::String(_)) | (Shape::Flag, Value::Bool(_)) | (Shape::Float, Value::Number(_)) => Ok(()),
        (Shape::Int, Value::Number(number)) if number.is_i64() => Ok(()),
        (Shape::List(of), Value::Array(items)) => items.iter().try_for_each(|item| check(item, *of, name)),
        (Shape::Map(of), Value::Object(members)) => members.values().try_for_each(|item| check(item, *of, name)),
        (Shape::Record(fields), Value::Object(members)) => members.iter().try_for_each(|(key, member)| {
            let field = fields.iter().find(|field| is_key_of(key, field));
            field.map_or(Ok(()), |field| check(member, field.shape, field.name))
        }),
        _ => Err(format!("{name} must be {}", described(shape)).into()),
    }
}

/// The known flags and texts of a record that are set, under their usual names. `None` if there is none.
pub(super) fn set_fields(record: &Value, fields: &[Field]) -> Option<Value> {
    let set = record.as_object()?.iter().filter(|(_, value)| !value.is_null() && **value != false && **value != "");
    let known = set.filter_map(|(key, value)| {
        fields.iter().find(|field| is_key_of(key, field)).map(|field| (field.name.to_owned(), value.clone()))
    });
    Some(known.collect::<Map<_, _>>()).filter(|known| !known.is_empty()).map(Value::Object)
}

/// Go folds case by Unicode's rules, in which the Kelvin sign is a K, and the long s an S.
fn is_key_of(key: &str, field: &Field) -> bool {
    key.to_uppercase().to_lowercase().eq_ignore_ascii_case(field.name)
}

fn described(shape: Shape) -> &'static str {
    match shape {
        Shape::Flag => "true or false",
        Shape::Int => "an integer",
        Shape::Float => "a number",
        Shape::List(_) => "a list",
        Shape::Map(_) | Shape::Record(_) => "an object",
        _ => "a string",
    }
}
