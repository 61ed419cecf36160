//! The parts of catalog entries, between the API's JSON and Consul's structs.

use quorate_api::{Kept, ServiceDefinition};
use quorate_base::duration::GoDuration;
use quorate_base::msgpack::Value;
use quorate_mesh::parts::{self, Schema};
use quorate_state::{CheckMethod, Connect, Part, Proxy};
use serde_json::Value as Json;

use crate::json::{field, given, settings_to_json, to_json};
use crate::wire::Wire;

/// The fields of checks that are nanoseconds in Consul's structs, and may be text in JSON.
const DURATIONS: [&str; 4] = ["Interval", "Timeout", "TTL", "DeregisterCriticalServiceAfter"];
const SIDECAR: &str = "SidecarService";

/// A part is stored as the same text as after a registration. One that is absent is nil.
impl<T: Schema> Wire for Part<T> {
    fn read(value: &Value<'_>) -> Self {
        from_json(to_json(value))
    }

    fn write(&self) -> Json {
        quorate_json::value(self.json()).unwrap_or_default()
    }
}

pub(crate) fn write_definition(part: &Part<CheckMethod>) -> Json {
    let mut definition = part.write();
    to_nanoseconds(&mut definition);
    definition
}

pub(crate) fn write_connect(part: &Part<Connect>) -> Json {
    let mut connect = part.write();
    if let Some(sidecar) = connect.get_mut(SIDECAR) {
        sidecar.get_mut("Check").into_iter().for_each(to_nanoseconds);
        sidecar.get_mut("Checks").and_then(Json::as_array_mut).into_iter().flatten().for_each(to_nanoseconds);
    }
    connect
}

fn to_nanoseconds(check: &mut Json) {
    for name in DURATIONS {
        if let Some(field) = check.get_mut(name)
            && let Some(text) = field.as_str()
        {
            *field = GoDuration::parse(text).unwrap_or_default().0.into();
        }
    }
}

/// Whether a struct has only zero values. Most parts do, and need no detour through JSON.
fn is_unset(part: &Value<'_>) -> bool {
    part.fields().all(|(name, value)| match name {
        b"MeshGateway" | b"Expose" | b"TransparentProxy" | b"AccessLogs" => is_unset(value),
        _ => matches!(value, Value::Nil | Value::Bool(false) | Value::Unsigned(0) | Value::Bytes(b"")),
    })
}

pub(crate) fn read_definition(value: &Value<'_>) -> Part<CheckMethod> {
    if is_unset(value) { Part::default() } else { Part::read(value) }
}

pub(crate) fn read_proxy(value: &Value<'_>) -> Part<Proxy> {
    if is_unset(value) { Part::default() } else { from_json(proxy_json(value)) }
}

pub(crate) fn read_connect(value: &Value<'_>) -> Part<Connect> {
    if is_unset(value) {
        return Part::default();
    }
    let mut json = to_json(value);
    if let Some(sidecar) = given(value, SIDECAR).and_then(sidecar_json) {
        json[SIDECAR] = sidecar;
    }
    from_json(json)
}

/// Consul writes every field of a sidecar, set or not, and newer releases have more of them.
fn sidecar_json(value: &Value<'_>) -> Option<Json> {
    let mut json = to_json(value);
    let fields = json.as_object_mut()?;
    if let Some(proxy) = given(value, "Proxy") {
        fields.insert("Proxy".to_owned(), proxy_json(proxy));
    }
    serde_json::to_value(quorate_json::from_value::<ServiceDefinition>(json).ok()?).ok()
}

fn proxy_json(value: &Value<'_>) -> Json {
    let mut json = with_settings(value, "Config");
    for (list, settings) in [("Upstreams", "Config"), ("EnvoyExtensions", "Arguments")] {
        if let Some(Json::Array(items)) = json.get_mut(list) {
            *items = field(value, list).items().iter().map(|item| with_settings(item, settings)).collect();
        }
    }
    json
}

/// A struct as JSON, with all that its field of arbitrary settings holds.
fn with_settings(value: &Value<'_>, name: &str) -> Json {
    let mut json = to_json(value);
    if let Some(settings) = json.get_mut(name) {
        *settings = settings_to_json(field(value, name));
    }
    json
}

fn from_json<T: Schema>(json: Json) -> Part<T> {
    if json.is_null() {
        return Part::default();
    }
    match quorate_json::deserialize(&json).and_then(|part: T::Wire| Kept::new(&part)) {
        Ok(part) => parts::of(part),
        // A part that isn't understood is stored as it is.
        Err(_) => parts::read(json.to_string()),
    }
}
