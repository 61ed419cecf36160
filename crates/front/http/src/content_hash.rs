//! The `ContentHash` of an agent's service, as Consul computes it.
//!
//! Consul hashes a Go value, including the names of its types and of fields that are empty. So the hash differs between
//! releases. The tables here follow version 1.34 of the official client.
//!
//! **Invariant:** a field that is shown counts even if the tables lack it, so a blocking query notices its changes.

use quorate_api::AgentService;
use quorate_mesh::go_hash::{fnv, pair};
use serde_json::Value;

use self::Shape::{Any, Flag, Integer, List, Map, Optional, Struct, Text};

/// The Go type of a value. A value that is missing from the JSON is the zero of its type.
enum Shape {
    Text,
    Integer,
    Flag,
    List(&'static Shape),
    Map(&'static Shape),
    /// A type's name and its fields.
    Struct(&'static str, &'static [(&'static str, Shape)]),
    Optional(&'static Shape),
    /// Whatever the JSON has.
    Any,
}

const SERVICE: Shape = Struct(
    "AgentService",
    &[
        ("Kind", Text),
        ("ID", Text),
        ("Service", Text),
        ("Tags", List(&Text)),
        ("Meta", Map(&Text)),
        ("Port", Integer),
        ("Ports", List(&PORT)),
        ("Address", Text),
        ("SocketPath", Text),
        ("TaggedAddresses", Map(&Struct("ServiceAddress", &[("Address", Text), ("Port", Integer)]))),
        ("Weights", Struct("AgentWeights", &[("Passing", Integer), ("Warning", Integer)])),
        ("EnableTagOverride", Flag),
        ("CreateIndex", Integer),
        ("ModifyIndex", Integer),
        ("ContentHash", Text),
        ("Proxy", Optional(&PROXY)),
        ("Connect", Optional(&Struct("AgentServiceConnect", &[("Native", Flag), ("SidecarService", Any)]))),
        ("PeerName", Text),
        ("AI", Any),
    ],
);

const PROXY: Shape = Struct(
    "AgentServiceConnectProxyConfig",
    &[
        ("EnvoyExtensions", List(&Any)),
        ("DestinationServiceName", Text),
        ("DestinationServiceID", Text),
        ("LocalServiceAddress", Text),
        ("LocalServicePort", Integer),
        ("LocalServicePorts", List(&PORT)),
        ("LocalServiceSocketPath", Text),
        ("Mode", Text),
        ("TransparentProxy", Optional(&TRANSPARENT_PROXY)),
        ("Config", Map(&Any)),
        ("Upstreams", List(&UPSTREAM)),
        ("MeshGateway", MESH_GATEWAY),
        ("Expose", Struct("ExposeConfig", &[("Checks", Flag), ("Paths", List(&EXPOSED_PATH))])),
        ("AccessLogs", Any),
    ],
);

const UPSTREAM: Shape = Struct(
    "Upstream",
    &[
        ("DestinationType", Text),
        ("DestinationPartition", Text),
        ("DestinationNamespace", Text),
        ("DestinationPeer", Text),
        ("DestinationName", Text),
        ("DestinationPort", Text),
        ("Datacenter", Text),
        ("LocalBindAddress", Text),
        ("LocalBindPort", Integer),
        ("LocalBindSocketPath", Text),
        ("LocalBindSocketMode", Text),
        ("Config", Map(&Any)),
        ("MeshGateway", MESH_GATEWAY),
        ("CentrallyConfigured", Flag),
    ],
);

const EXPOSED_PATH: Shape = Struct(
    "ExposePath",
    &[
        ("ListenerPort", Integer),
        ("Path", Text),
        ("LocalPathPort", Integer),
        ("Protocol", Text),
        ("ParsedFromCheck", Flag),
    ],
);

const PORT: Shape = Struct("ServicePort", &[("Name", Text), ("Port", Integer), ("Default", Flag)]);
const MESH_GATEWAY: Shape = Struct("MeshGatewayConfig", &[("Mode", Text)]);
const TRANSPARENT_PROXY: Shape =
    Struct("TransparentProxyConfig", &[("OutboundListenerPort", Integer), ("DialedDirectly", Flag)]);

/// The hash of a service that does not have one yet.
pub(crate) fn of_service(service: &AgentService<'_>) -> String {
    let text = serde_json::to_vec(service).unwrap_or_default();
    let sum = match quorate_json::value(&text) {
        Ok(Value::Object(mut fields)) => {
            // It is the same for all services, and Consul leaves it out.
            fields.remove("Datacenter");
            hash(&Value::Object(fields), &SERVICE)
        }
        // A proxy's settings can be nested too deeply for the parser.
        _ => fnv(&text),
    };
    format!("{sum:x}")
}

fn hash(value: &Value, shape: &Shape) -> u64 {
    let fields = || value.as_object().into_iter().flatten();
    match shape {
        Text => fnv(value.as_str().unwrap_or_default().as_bytes()),
        Integer => fnv(&value.as_i64().unwrap_or_default().to_le_bytes()),
        Flag => fnv(&[value.as_bool().unwrap_or_default().into()]),
        List(of) => value.as_array().into_iter().flatten().fold(0, |sum, item| pair(sum, hash(item, of))),
        Map(of) => fields().fold(0, |sum, (name, item)| sum ^ field(name, item, of)),
        Struct(name, known) => {
            let sum = known.iter().fold(fnv(name.as_bytes()), |sum, (name, of)| sum ^ field(name, &value[*name], of));
            let others = fields().filter(|(name, _)| known.iter().all(|(known, _)| *known != name.as_str()));
            others.fold(sum, |sum, (name, item)| sum ^ field(name, item, &Any))
        }
        Optional(of) if !value.is_null() => hash(value, of),
        Optional(_) | Any => match value {
            Value::Null => hash(value, &Integer),
            Value::Bool(_) => hash(value, &Flag),
            // Go reads all numbers in arbitrary settings as floats.
            Value::Number(number) => fnv(&number.as_f64().unwrap_or_default().to_le_bytes()),
            Value::String(_) => hash(value, &Text),
            Value::Array(_) => hash(value, &List(&Any)),
            Value::Object(_) => hash(value, &Map(&Any)),
        },
    }
}

fn field(name: &str, value: &Value, shape: &Shape) -> u64 {
    pair(fnv(name.as_bytes()), hash(value, shape))
}
