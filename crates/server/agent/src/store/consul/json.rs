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
            !quorate_json::is_zero(field) || name == "H2PingUseTLS"
        }),
        _ => {}
    }
}

/// Removes a field, and returns it or null.
pub(super) fn take(object: &mut Value, name: &str) -> Value {
    object.as_object_mut().and_then(|fields| fields.remove(name)).unwrap_or_default()
}
