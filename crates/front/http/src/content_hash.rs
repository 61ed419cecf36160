//! The `ContentHash` of an agent's service, as Consul computes it.
//!
//! Consul hashes a Go value, including the names of its types and of fields that are empty. So the hash differs between
//! releases. A value that is missing from the JSON is the zero of its type.
//!
//! **Invariant:** a field that is shown counts even if the tables lack it, so a blocking query notices its changes.

use quorate_api::AgentService;
use quorate_base::schema::Shape::{self, Any, Bool, Int, List, Map, Record, Text};
use quorate_base::schema::catalog::SERVICE;
use quorate_mesh::go_hash::{fnv, pair};
use serde_json::Value;

/// The hash of a service that does not have one yet.
pub(crate) fn of_service(service: &AgentService<'_>) -> String {
    let text = serde_json::to_vec(service).unwrap_or_default();
    let sum = match quorate_json::value(&text) {
        Ok(Value::Object(mut fields)) => {
            // It is the same for all services, and Consul leaves it out.
            fields.remove("Datacenter");
            hash(&Value::Object(fields), Record(SERVICE), "AgentService")
        }
        // A proxy's settings can be nested too deeply for the parser.
        _ => fnv(&text),
    };
    format!("{sum:x}")
}

/// `go_type` is that of the record that the value is or holds.
fn hash(value: &Value, shape: Shape, go_type: &str) -> u64 {
    let fields = || value.as_object().into_iter().flatten();
    match shape {
        Text => fnv(value.as_str().unwrap_or_default().as_bytes()),
        Int => fnv(&value.as_i64().unwrap_or_default().to_le_bytes()),
        Bool => fnv(&[value.as_bool().unwrap_or_default().into()]),
        List(of) => value.as_array().into_iter().flatten().fold(0, |sum, item| pair(sum, hash(item, *of, go_type))),
        Map(of) => fields().fold(0, |sum, (name, item)| sum ^ field(name, item, *of, go_type)),
        Record(all) if !(value.is_null() && go_type.starts_with('*')) => {
            let known = || all.iter().filter(|it| it.is_hashed);
            let start = fnv(go_type.trim_start_matches('*').as_bytes());
            let sum = known().fold(start, |sum, it| sum ^ field(it.name, &value[it.name], it.shape, it.go_type));
            let others = fields().filter(|(name, _)| known().all(|it| it.name != name.as_str()));
            others.fold(sum, |sum, (name, item)| sum ^ field(name, item, Any, ""))
        }
        // A nil pointer, or whatever the JSON has.
        _ => match value {
            Value::Null => hash(value, Int, ""),
            Value::Bool(_) => hash(value, Bool, ""),
            // Go reads all numbers in arbitrary settings as floats.
            Value::Number(number) => fnv(&number.as_f64().unwrap_or_default().to_le_bytes()),
            Value::String(_) => hash(value, Text, ""),
            Value::Array(_) => hash(value, List(&Any), ""),
            Value::Object(_) => hash(value, Map(&Any), ""),
        },
    }
}

fn field(name: &str, value: &Value, shape: Shape, go_type: &str) -> u64 {
    pair(fnv(name.as_bytes()), hash(value, shape, go_type))
}
