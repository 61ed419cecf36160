//! JSON Schemas that are derived from Rust types, and what those types can't say about themselves.

use quorate_api::session::LockDelay;
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::{Value, json};

use super::schema::{COMPONENTS, described, text, visit};
use crate::routes::txn::unused::KEY_VERBS;

/// Ends the name of a type in a request. The document drops it unless answers have the type too.
pub(super) const INPUT: &str = "Input";

const STATUSES: &[&str] = &["passing", "warning", "critical"];
const GOSSIP_STATUSES: &[&str] = &["alive", "leaving", "left", "failed", "none"];
const CATALOG_VERBS: &[&str] = &["set", "cas", "get", "delete", "delete-cas"];

/// The strings that hold one of a few words: type, field and words.
const WORDS: &[(&str, &str, &[&str])] = &[
    ("AgentCheck", "Status", STATUSES),
    ("AgentCheckDefinition", "Status", STATUSES),
    ("AgentHealthCheck", "Status", STATUSES),
    ("AgentServiceHealth", "AggregatedStatus", &["passing", "warning", "critical", "maintenance"]),
    ("AuthMethod", "Type", &["jwt", "oidc", "kubernetes"]),
    ("AuthMethod", "TokenLocality", &["local", "global"]),
    ("AuthorizationRequest", "Access", &["read", "list", "write"]),
    ("AutopilotServer", "NodeStatus", GOSSIP_STATUSES),
    ("BindingRule", "BindType", &["service", "node", "role", "policy", "templated-policy"]),
    ("CheckUpdate", "Status", STATUSES),
    ("Datacenter", "Link", &["local", "up", "connecting", "no leader", "down"]),
    ("HealthCheck", "Status", STATUSES),
    ("Replication", "Kind", &["acls", "config-entries", "keys"]),
    ("ServerHealth", "SerfStatus", GOSSIP_STATUSES),
    ("ServiceCheckDefinition", "Status", STATUSES),
    ("Session", "Behavior", &["release", "delete"]),
    ("SessionCreate", "Behavior", &["release", "delete"]),
    ("TxnCheck", "Verb", CATALOG_VERBS),
    ("TxnCheckEntry", "Status", STATUSES),
    ("TxnKv", "Verb", KEY_VERBS),
    ("TxnNode", "Verb", CATALOG_VERBS),
    ("TxnService", "Verb", CATALOG_VERBS),
    ("Upgrade", "State", &["complete", "mixed", "pending"]),
];

/// The fields that a request must have. Decoding fills in all fields, and the handlers then refuse empty ones.
const REQUIRED: &[(&str, &[&str])] = &[
    ("AgentCheckDefinition", &["Name"]),
    ("AuthMethod", &["Name", "Type"]),
    ("AuthorizationRequest", &["Resource", "Access"]),
    ("BindingRule", &["AuthMethod", "BindType", "BindName"]),
    ("CheckUpdate", &["Status"]),
    ("Connection", &["Target", "ClientCertURI"]),
    ("CoordinateUpdate", &["Node", "Coord"]),
    ("Deregistration", &["Node"]),
    ("KeyringRequest", &["Key"]),
    ("Login", &["AuthMethod", "BearerToken"]),
    ("NodeIdentity", &["NodeName", "Datacenter"]),
    ("OidcAuthUrlRequest", &["AuthMethod", "RedirectURI"]),
    ("OidcCallback", &["AuthMethod", "State", "Code"]),
    ("Policy", &["Name"]),
    ("PreparedQuery", &["Service"]),
    ("Registration", &["Node"]),
    ("Role", &["Name"]),
    ("ServiceDefinition", &["Name"]),
    ("ServiceIdentity", &["ServiceName"]),
    ("ServicePort", &["Name", "Port"]),
    ("ServiceQuery", &["Service"]),
    ("TemplatedPolicy", &["TemplateName"]),
    ("TxnCheck", &["Verb", "Check"]),
    ("TxnKv", &["Verb", "Key"]),
    ("TxnNode", &["Verb", "Node"]),
    ("TxnService", &["Verb", "Node", "Service"]),
];

/// The names of the types in the tables above.
pub(super) fn refined_types() -> impl Iterator<Item = &'static str> {
    WORDS.iter().map(|it| it.0).chain(REQUIRED.iter().map(|it| it.0))
}

/// The schema of a type in an answer.
pub(super) fn answer<T: JsonSchema>() -> Value {
    derive::<T>(SchemaSettings::draft2020_12().for_serialize(), refine_answer)
}

/// The schema of a type in a request.
pub(super) fn request<T: JsonSchema>() -> Value {
    let mut schema = derive::<T>(SchemaSettings::draft2020_12().for_deserialize(), refine_request);
    visit(&mut schema, &mut |object| {
        if let Some(Value::String(reference)) = object.get_mut("$ref") {
            reference.push_str(INPUT);
        }
        if let Some(Value::Object(definitions)) = object.get_mut("$defs") {
            *definitions = std::mem::take(definitions).into_iter().map(|(name, it)| (name + INPUT, it)).collect();
        }
    });
    schema
}

/// A duration as text, such as `1m30s`.
pub(super) fn duration() -> Value {
    request::<LockDelay>()
}

fn derive<T: JsonSchema>(settings: SchemaSettings, refine: fn(&str, &mut Value)) -> Value {
    let mut generator = settings.with(|it| it.definitions_path = COMPONENTS.into()).into_generator();
    let mut schema = generator.subschema_for::<T>().to_value();
    for (name, mut definition) in generator.take_definitions(true) {
        fields(&mut definition).for_each(|(_, field)| tidy(field));
        for (_, field, words) in WORDS.iter().filter(|it| it.0 == name) {
            definition["properties"].get_mut(field).expect(field)["enum"] = json!(words);
        }
        refine(&name, &mut definition);
        schema["$defs"][name] = definition;
    }
    schema
}

fn fields(definition: &mut Value) -> impl Iterator<Item = (&String, &mut Value)> {
    definition.get_mut("properties").and_then(Value::as_object_mut).into_iter().flatten()
}

fn tidy(field: &mut Value) {
    let Some(field) = field.as_object_mut() else { return };
    // A default here is Rust's zero value. What a missing field means is in its description.
    field.remove("default");
    // A field that is accepted and ignored is no secret, which is how tools read this.
    field.remove("writeOnly");
    // The free-form parts of a service are checked later, and must be objects.
    if field.keys().all(|key| key == "description") {
        field.insert("type".into(), "object".into());
    }
    if field.get("type").is_some_and(|it| it == "array") && field.get("items").is_none_or(Value::is_boolean) {
        field.insert("items".into(), json!({"type": "object"}));
    }
}

fn refine_answer(name: &str, definition: &mut Value) {
    let required = definition["required"].as_array().cloned().unwrap_or_default();
    // A field that may be left out is left out instead of being `null`.
    for (_, field) in fields(definition).filter(|(name, _)| !required.contains(&json!(name))) {
        remove_null(field);
    }
    match name {
        "HealthCheck" => definition["properties"]["Datacenter"] = described(text(), "Its datacenter, with `dc=*`."),
        // Without a title, generators would call this `AgentCheckDefinition`, which is taken.
        "AgentCheck" => definition["properties"]["Definition"]["title"] = "NoDefinition".into(),
        _ => {}
    }
}

fn refine_request(name: &str, definition: &mut Value) {
    fields(definition).for_each(|(_, field)| remove_null(field));
    if let Some((_, required)) = REQUIRED.iter().find(|it| it.0 == name) {
        assert!(required.iter().all(|field| definition["properties"].get(field).is_some()), "{name}: {required:?}");
        definition["required"] = json!(required);
    }
    definition["additionalProperties"] = false.into();
}

fn remove_null(field: &mut Value) {
    if let Some(Value::Array(types)) = field.get("type") {
        field["type"] = types[0].clone();
    }
    if let Some(Value::Array(choices)) = field.get("anyOf") {
        assert_eq!(choices[1..], [json!({"type": "null"})], "a field has one type");
        *field = described(choices[0].clone(), field["description"].as_str().unwrap_or_default());
    }
}
