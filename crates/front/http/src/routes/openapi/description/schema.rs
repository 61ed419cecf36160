//! JSON Schemas that are written by hand, for parameters and for answers that have no Rust type.
//!
//! A named schema is a reference that carries its definition in `$defs`. The document collects those as components.

use serde_json::{Map, Value, json};

/// What a reference to a named schema starts with.
pub(super) const COMPONENTS: &str = "#/components/schemas/";

/// A field of an object.
pub(super) struct Field {
    name: &'static str,
    schema: Value,
    is_required: bool,
}

/// A field that is always there.
pub(super) fn field(name: &'static str, schema: Value, meaning: &str) -> Field {
    Field { name, schema: described(schema, meaning), is_required: true }
}

/// A field that may be left out.
pub(super) fn optional(name: &'static str, schema: Value, meaning: &str) -> Field {
    Field { is_required: false, ..field(name, schema, meaning) }
}

pub(super) fn object(name: &str, meaning: &str, fields: impl IntoIterator<Item = Field>) -> Value {
    extended(named(name, described(json!({"type": "object"}), meaning)), fields)
}

/// Gives a schema a name.
pub(super) fn named(name: &str, definition: Value) -> Value {
    json!({"$ref": format!("{COMPONENTS}{name}"), "$defs": {name: definition}})
}

/// Adds fields to a named object, or replaces them.
pub(super) fn extended(mut schema: Value, fields: impl IntoIterator<Item = Field>) -> Value {
    let name = name_of(&schema).expect("the schema has a name").to_owned();
    let definition = &mut schema["$defs"][name];
    let mut required = definition["required"].as_array().cloned().unwrap_or_default();
    for Field { name, schema, is_required } in fields {
        definition["properties"][name] = schema;
        if is_required {
            required.push(name.into());
        }
    }
    if !required.is_empty() {
        definition["required"] = required.into();
    }
    schema
}

/// The name that a schema refers to.
pub(super) fn name_of(schema: &Value) -> Option<&str> {
    schema["$ref"].as_str()?.strip_prefix(COMPONENTS)
}

pub(super) fn described(mut schema: Value, meaning: &str) -> Value {
    schema["description"] = prose(meaning).into();
    schema
}

/// Takes the indentation of the source out of a text.
pub(super) fn prose(text: &str) -> String {
    Vec::from_iter(text.trim().lines().map(str::trim)).join("\n")
}

pub(super) fn text() -> Value {
    json!({"type": "string"})
}

pub(super) fn texts() -> Value {
    list(text())
}

pub(super) fn one_of(words: &[&str]) -> Value {
    json!({"type": "string", "enum": words})
}

/// The format `uuid` would make generated clients use a type that the ids in answers don't have.
pub(super) fn id() -> Value {
    json!({"type": "string", "pattern": "^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$"})
}

pub(super) fn time() -> Value {
    json!({"type": "string", "format": "date-time"})
}

pub(super) fn bytes() -> Value {
    json!({"type": "string", "format": "binary"})
}

pub(super) fn boolean() -> Value {
    json!({"type": "boolean"})
}

pub(super) fn always_true() -> Value {
    json!({"type": "boolean", "const": true})
}

pub(super) fn integer() -> Value {
    json!({"type": "integer", "format": "int64"})
}

pub(super) fn unsigned() -> Value {
    json!({"type": "integer", "format": "uint64", "minimum": 0})
}

pub(super) fn between(least: u64, most: u64) -> Value {
    json!({"type": "integer", "minimum": least, "maximum": most})
}

pub(super) fn number() -> Value {
    json!({"type": "number"})
}

pub(super) fn list(items: Value) -> Value {
    json!({"type": "array", "items": items})
}

pub(super) fn empty_list() -> Value {
    json!({"type": "array", "items": {"type": "object"}, "maxItems": 0})
}

pub(super) fn map(values: Value) -> Value {
    json!({"type": "object", "additionalProperties": values})
}

pub(super) fn empty_object() -> Value {
    json!({"type": "object", "maxProperties": 0})
}

pub(super) fn either(choices: impl IntoIterator<Item = Value>) -> Value {
    json!({"anyOf": Vec::from_iter(choices)})
}

pub(super) fn or_null(schema: Value) -> Value {
    either([schema, json!({"type": "null"})])
}

/// Calls a function for each object in a tree, parents first.
pub(super) fn visit(tree: &mut Value, function: &mut impl FnMut(&mut Map<String, Value>)) {
    match tree {
        Value::Object(members) => {
            function(members);
            members.values_mut().for_each(|member| visit(member, function));
        }
        Value::Array(items) => items.iter_mut().for_each(|item| visit(item, function)),
        _ => {}
    }
}
