//! Leaves out fields that have Go's zero value. Both agents refuse fields that they don't know, and each release has
//! different ones.

use serde_json::Value;

/// Fields whose content stays as it is, because an empty value means something there.
const VERBATIM: [&str; 7] = ["AI", "Config", "EnvoyExtensions", "Header", "Meta", "TaggedAddresses", "Weights"];

pub(super) fn prune(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(prune),
        Value::Object(fields) => fields.retain(|name, field| {
            if !VERBATIM.contains(&name.as_str()) {
                prune(field);
            }
            // This one is true by default.
            !is_zero(field) || name == "H2PingUseTLS"
        }),
        _ => {}
    }
}

fn is_zero(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(number) => number.as_i64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}

/// Removes a field, and returns it or null.
pub(super) fn take(object: &mut Value, name: &str) -> Value {
    object.as_object_mut().and_then(|fields| fields.remove(name)).unwrap_or_default()
}
