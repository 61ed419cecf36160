//! The parts of catalog entries that the state keeps as the API's JSON.

use quorate_api::{CheckDefinition, ConnectProxy, Kept};
use quorate_base::msgpack::Value;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;

use crate::json::{field, settings_to_json, to_json};

/// The fields of [`CheckDefinition`] that are nanoseconds in an archive, and text in JSON.
const DURATIONS: [&str; 3] = ["Interval", "Timeout", "DeregisterCriticalServiceAfter"];

/// A part that the state keeps as JSON text; nil if there is none.
pub(super) fn kept(text: &str) -> Json {
    quorate_json::value(text).unwrap_or_default()
}

pub(super) fn definition(text: &str) -> Json {
    let Ok(part) = Kept::<CheckDefinition>::from_text(text).part() else { return Json::Null };
    let mut fields = kept(text);
    for (name, duration) in DURATIONS.iter().zip([part.interval, part.timeout, part.deregister_critical_service_after])
    {
        if let Some(field) = fields.get_mut(name) {
            *field = duration.0.into();
        }
    }
    fields
}

/// Whether a struct has only zero values. Most parts do, and need no detour through JSON.
pub(super) fn is_unset(part: &Value<'_>) -> bool {
    part.fields().all(|(name, value)| match name {
        b"MeshGateway" | b"Expose" | b"TransparentProxy" | b"AccessLogs" => is_unset(value),
        _ => matches!(value, Value::Nil | Value::Bool(false) | Value::Unsigned(0) | Value::Bytes(b"")),
    })
}

/// A part as the state keeps it, which is the same text as after a registration; empty for the default.
pub(super) fn part_text<T: DeserializeOwned + Serialize + Default>(value: &Value<'_>) -> String {
    json_text::<T>(to_json(value))
}

/// The same for a proxy. Since 1.15, Consul writes all settings for access logs with every service, set or not.
pub(super) fn proxy_text(value: &Value<'_>) -> String {
    const ACCESS_LOGS: &str = "AccessLogs";
    let mut json = with_settings(value);
    if let Some(Json::Array(upstreams)) = json.get_mut("Upstreams") {
        *upstreams = field(value, "Upstreams").items().iter().map(with_settings).collect();
    }
    if let Some(proxy) = json.as_object_mut()
        && let Some(Json::Object(logs)) = proxy.get_mut(ACCESS_LOGS)
    {
        logs.retain(|_, setting| setting.as_bool() != Some(false) && setting.as_str() != Some(""));
        if logs.is_empty() {
            proxy.remove(ACCESS_LOGS);
        }
    }
    json_text::<ConnectProxy>(json)
}

/// A proxy or an upstream as JSON, with all of its `Config`.
fn with_settings(value: &Value<'_>) -> Json {
    let mut json = to_json(value);
    if let Some(config) = json.get_mut("Config") {
        *config = settings_to_json(field(value, "Config"));
    }
    json
}

fn json_text<T: DeserializeOwned + Serialize + Default>(json: Json) -> String {
    if json.is_null() {
        return String::new();
    }
    let part = quorate_json::from_value(json.clone()).and_then(|part: T| Kept::new(&part));
    // A part that isn't understood is kept as it is.
    part.map_or_else(|_| json.to_string(), Kept::into_text)
}
