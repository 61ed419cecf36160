//! Our model in orchestrator's JSON and text. The field names are its own, misspellings included.

mod cluster;
mod drawing;
mod instance;
mod recovery;

use quorate_api::acl::Time;
use quorate_topology::{InstanceKey, Position};
use serde_json::{Value, json};

pub(crate) use cluster::{cluster, control_replicas, largest_lag_s};
pub(crate) use drawing::{Layout, drawing};
pub(crate) use instance::{Instances, instance, problems};
pub(crate) use recovery::{NO_PROBLEM, analysis, recovery};

pub(crate) fn key(key: &InstanceKey) -> Value {
    json!({ "Hostname": key.host(), "Port": key.port() })
}

/// Go has no missing key, only an empty one.
pub(crate) fn key_or_none(name: Option<&InstanceKey>) -> Value {
    name.map_or_else(|| json!({ "Hostname": "", "Port": 0 }), key)
}

pub(crate) fn keys<'a>(keys: impl IntoIterator<Item = &'a InstanceKey>) -> Value {
    keys.into_iter().map(key).collect()
}

/// A moment in UTC, such as `2026-11-23 07:50:20`.
pub(crate) fn timestamp(ms: u64) -> String {
    let ns = i64::try_from(ms).unwrap_or(i64::MAX).saturating_mul(1_000_000);
    Time::from_ns(ns).go_text().chars().take("2026-11-23 07:50:20".len()).collect()
}

/// One object with the fields of several.
pub(crate) fn merged(objects: impl IntoIterator<Item = Value>) -> Value {
    let fields =
        objects.into_iter().filter_map(|value| if let Value::Object(fields) = value { Some(fields) } else { None });
    Value::Object(fields.flatten().collect())
}

/// A place in a binary log.
fn coordinates(position: &Position) -> Value {
    json!({ "LogFile": position.file, "LogPos": position.offset, "Type": 0 })
}

/// Go's `sql.NullInt64`.
fn nullable(number: Option<u64>) -> Value {
    json!({ "Int64": number.unwrap_or(0), "Valid": number.is_some() })
}
