//! Definitions of services and checks: the bodies of `/v1/agent/service/register` and `/v1/agent/check/register`, and
//! the same in configuration files.
//!
//! Requests are parsed by [`crate::go_json`], which ignores the case of field names and accepts the older spellings
//! that Consul 1.13.9 accepts. In files, any key may also have underscores, which [`service_from_file`] and
//! [`check_from_file`] accept. Unknown keys are errors in both. The agent writes definitions to disk and parses them
//! the same way after a restart.

use serde_json::{Map, Value};

pub use crate::check_definition::{AgentCheckDefinition, ServiceCheckDefinition};
use crate::go_json;
pub use crate::service::ServiceDefinition;

/// Parses a service from a configuration file. Keys may have any case, with or without underscores.
pub fn service_from_file(value: &Value) -> Result<ServiceDefinition, go_json::Error> {
    let mut renamed = without_underscores(value, &[]);
    if let Value::Object(service) = &mut renamed {
        for (key, part) in service.iter_mut() {
            match (key.as_str(), part) {
                ("check", check @ Value::Object(_)) => *check = check_from(check, true),
                ("checks", Value::Array(checks)) => {
                    checks.iter_mut().for_each(|check| *check = check_from(check, true));
                }
                ("taggedaddresses", Value::Object(addresses)) => {
                    addresses.values_mut().for_each(|address| *address = without_underscores(address, &[]));
                }
                ("weights", weights) => *weights = without_underscores(weights, &[]),
                _ => {}
            }
        }
    }
    go_json::from_slice(renamed.to_string().as_bytes())
}

/// Parses a check from a configuration file, like [`service_from_file`].
pub fn check_from_file(value: &Value) -> Result<AgentCheckDefinition, go_json::Error> {
    go_json::from_slice(check_from(value, false).to_string().as_bytes())
}

/// A check with its keys as the API has them. The id of a check within a service is called `CheckID`, in files also
/// `id`. For a separate check, files may use either name.
fn check_from(value: &Value, is_in_service: bool) -> Value {
    let ids: [(&str, &str); 1] = if is_in_service { [("id", "CheckID")] } else { [("checkid", "ID")] };
    without_underscores(value, &[ids[0], ("args", "ScriptArgs")])
}

/// An object with its keys in lower case and without underscores, which the decoder accepts, and some of them renamed.
fn without_underscores(value: &Value, renamed: &[(&str, &str)]) -> Value {
    let Value::Object(members) = value else { return value.clone() };
    let mut plain = Map::new();
    for (key, value) in members {
        let key = key.replace('_', "").to_ascii_lowercase();
        let key = renamed.iter().find(|(from, _)| *from == key).map_or(key, |(_, to)| (*to).to_owned());
        plain.insert(key, value.clone());
    }
    Value::Object(plain)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn files_may_write_keys_with_underscores() {
        let service = service_from_file(&json!({
            "name": "web", "id": "w", "enable_tag_override": true, "tagged_addresses": {"lan_x": {"address": "a", "port": 1}},
            "meta": {"under_score": "kept"},
            "ports": [{"name": "http", "port": 80, "default": true}], "locality": {"region": "r", "zone": "z"},
            "check": {"id": "c", "args": ["a"], "interval": "5s", "output_max_size": 7, "success_before_passing": 2},
            "checks": [{"http": "http://x", "tls_skip_verify": true, "interval": "1s", "os_service": ""}],
        }))
        .unwrap();
        assert!(service.enable_tag_override && service.tagged_addresses.contains_key("lan_x"));
        assert!(service.meta.contains_key("under_score"));
        assert_eq!(service.ports.text(), r#"[{"Name":"http","Port":80,"Default":true}]"#);
        assert_eq!(service.locality.text(), r#"{"Region":"r","Zone":"z"}"#);
        let check = service.check.unwrap();
        assert_eq!((&*check.id, check.output_max_size, check.success_before_passing), ("c", 7, 2));
        assert!(service.checks[0].tls_skip_verify);
        let error = service_from_file(&json!({"name": "web", "chekc": {}})).unwrap_err();
        assert_eq!(error.unknown_field(), Some("chekc"));
        let check = check_from_file(&json!({"check_id": "a", "ServiceID": "b", "ttl": "3s"})).unwrap();
        assert_eq!((&*check.id, &*check.service_id, check.ttl.0), ("a", "b", 3_000_000_000));
    }

    #[test]
    fn definitions_survive_encoding() {
        let body =
            br#"{"Name":"a","tags":["x"],"Check":{"Args":["b"],"Interval":"1s"},"Proxy":{"DestinationServiceName":"z"},
            "Ports":[{"Name":"p","Port":1,"Default":true}],"Locality":{"Region":"r"},"AI":{"Role":"x","Agent":{"n":1}},
            "Weights":{"Passing":3},"checks":[{"TTL":"5s"}],"Connect":{"Native":true}}"#;
        let first: ServiceDefinition = go_json::from_slice(body).unwrap();
        let text = serde_json::to_vec(&first).unwrap();
        let second: ServiceDefinition = go_json::from_slice(&text).unwrap();
        assert_eq!(first, second);
    }
}
