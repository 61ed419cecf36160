//! Assembles the OpenAPI 3.1 document.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::{Map, Value, json};

use super::derived::INPUT;
use super::examples::{Example, Message};
use super::operation::{Answer, JSON, Operation, Parameter, TEXT, Topic};
use super::schema::{COMPONENTS, prose, text, visit};
use super::shared::{COMMON_ERRORS, INDEX};
use crate::query::declared::Group;

const INTRODUCTION: &str = "
    The HTTP API of a Quorate agent. The manual's page \"HTTP API\" explains tokens, errors, blocking queries and
    consistency.

    A name in a path may contain slashes, escaped or not. A write refuses parameters and fields that are not
    listed here. Errors are plain text, and may be empty. Later releases may add fields to answers.";

/// An object or a list that fits into this many columns is written on one line.
const COLUMNS_MAX: usize = 120;

/// The document. Its descriptions still have their links to the manual.
pub(super) fn build(topics: &[(Topic, Vec<Example>)]) -> Value {
    let tag = |(it, _): &(Topic, _)| json!({"name": it.name, "description": it.introduction.trim()});
    let mut document = json!({
        "openapi": "3.1.0",
        "info": {"title": "Quorate", "version": env!("CARGO_PKG_VERSION"), "description": prose(INTRODUCTION)},
        "servers": [{"url": "http://localhost:8500", "description": "The agent on this host."}],
        "security": [{}, {"bearer": []}, {"header": []}, {"query": []}],
        "tags": Value::from_iter(topics.iter().map(tag)),
        "components": components(),
    });
    for (topic, examples) in topics {
        for operation in &topic.operations {
            let examples = Vec::from_iter(examples.iter().filter(|example| example.operation == operation.id));
            let entry = &mut document["paths"][operation.path][operation.method.to_lowercase()];
            assert!(entry.is_null(), "{} {} is described twice", operation.method, operation.path);
            *entry = describe(topic, operation, &examples);
        }
    }
    collect_schemas(&mut document);
    document
}

fn components() -> Value {
    let mut components = json!({"securitySchemes": {
        "bearer": {"type": "http", "scheme": "bearer", "description": "The secret of an ACL token."},
        "header": {"type": "apiKey", "in": "header", "name": "X-Consul-Token", "description": "The same secret."},
        "query": {"type": "apiKey", "in": "query", "name": "token", "description": "Avoid it: proxies log URLs."},
    }});
    for group in Group::ALL {
        for shared in group.parameters() {
            components["parameters"][shared.name] = parameter(&shared.into());
        }
        for (name, schema, meaning) in group.headers() {
            components["headers"][name] = json!({"description": meaning, "required": name == INDEX, "schema": schema});
        }
    }
    for error in COMMON_ERRORS {
        let content = json!({TEXT: {"schema": text()}});
        components["responses"][error.name] = json!({"description": error.meaning, "content": content});
    }
    components
}

fn reference(kind: &str, name: &str) -> Value {
    json!({"$ref": format!("#/components/{kind}/{name}")})
}

fn describe(topic: &Topic, operation: &Operation, examples: &[&Example]) -> Value {
    let shared = operation.groups().iter().flat_map(|group| group.parameters());
    let own = operation.parameters();
    let parameters = own.iter().map(parameter).chain(shared.map(|it| reference("parameters", it.name)));
    let mut described = json!({
        "tags": [topic.name],
        "operationId": operation.id,
        "summary": operation.summary,
        "description": format!("{}\n\nPermission: {}", operation.description, operation.permission()).trim(),
        "parameters": Value::from_iter(parameters),
        "responses": responses(operation),
    });
    if let Some(body) = &operation.body {
        let content = json!({body.media_type: {"schema": body.schema}});
        described["requestBody"] = json!({"required": body.is_required, "content": content});
    }
    for example in examples {
        add_example(&mut described, operation, example);
    }
    let sample = |example: &&Example| json!({"lang": "Shell", "label": example.title, "source": example.curl()});
    described["x-codeSamples"] = examples.iter().map(sample).collect();
    described
}

fn parameter(parameter: &Parameter) -> Value {
    let Parameter { name, location, is_required, schema, meaning, .. } = parameter;
    json!({"name": name, "in": location, "required": is_required, "schema": schema, "description": meaning})
}

fn responses(operation: &Operation) -> Value {
    let mut responses = json!({});
    for (status, answer) in &operation.answers {
        responses[status.to_string()] = response(answer);
    }
    for (name, ..) in operation.groups().iter().flat_map(|group| group.headers()) {
        responses["200"]["headers"][name] = reference("headers", name);
    }
    for error in COMMON_ERRORS.iter().filter(|error| (error.applies)(operation)) {
        let response = &mut responses[error.status.to_string()];
        if let Some(own) = response["description"].as_str() {
            response["description"] = format!("{own} Or: {}", error.meaning).into();
            response["content"][TEXT]["schema"] = text();
        } else {
            *response = reference("responses", error.name);
        }
    }
    responses
}

fn response(answer: &Answer) -> Value {
    let mut response = json!({"description": answer.meaning});
    for (media_type, schema) in &answer.content {
        response["content"][media_type]["schema"] = schema.clone();
    }
    for (name, meaning) in &answer.headers {
        response["headers"][name] = json!({"description": meaning, "schema": text()});
    }
    response
}

fn add_example(described: &mut Value, operation: &Operation, example: &Example) {
    let name = example.title.to_lowercase().replace(' ', "-");
    let add = |part: &mut Value, media_type: &str, message: &Message| {
        let Some(content) = part.get_mut("content").and_then(|content| content.get_mut(media_type)) else { return };
        let value = match media_type {
            JSON => quorate_json::value(message.body.as_bytes()).expect(&example.title),
            _ => message.body.as_str().into(),
        };
        content["examples"][&name] = json!({"summary": example.title, "value": value});
    };
    // To curl, `@` names a file.
    let is_literal = !example.request.body.is_empty() && !example.request.body.starts_with('@');
    if let Some(body) = operation.body.as_ref().filter(|_| is_literal) {
        add(&mut described["requestBody"], body.media_type, &example.request);
    }
    if let Some(media_type) = example.answer.media_type().filter(|_| !example.answer.body.is_empty()) {
        let response = described["responses"].get_mut(example.status());
        add(
            response.unwrap_or_else(|| panic!("{:?} has an unknown status", example.title)),
            media_type,
            &example.answer,
        );
    }
}

/// Moves the named schemas into the components.
fn collect_schemas(document: &mut Value) {
    let mut schemas = BTreeMap::new();
    take_definitions(document, &mut schemas);
    let only_in_requests =
        |name: &String| Some(name.strip_suffix(INPUT)?.to_owned()).filter(|it| !schemas.contains_key(it));
    let renamed = BTreeMap::from_iter(schemas.keys().filter_map(|name| Some((name.clone(), only_in_requests(name)?))));
    let schemas = schemas.into_iter().map(|(name, schema)| (renamed.get(&name).cloned().unwrap_or(name), schema));
    document["components"]["schemas"] = Map::from_iter(schemas).into();
    visit(document, &mut |object| {
        let name = object.get("$ref").and_then(Value::as_str).and_then(|it| it.strip_prefix(COMPONENTS));
        if let Some(name) = name.and_then(|name| renamed.get(name)) {
            object["$ref"] = format!("{COMPONENTS}{name}").into();
        }
    });
}

fn take_definitions(tree: &mut Value, schemas: &mut BTreeMap<String, Value>) {
    visit(tree, &mut |object| {
        let Some(Value::Object(definitions)) = object.remove("$defs") else { return };
        for (name, mut definition) in definitions {
            take_definitions(&mut definition, schemas);
            let known = schemas.entry(name.clone()).or_insert_with(|| definition.clone());
            assert_eq!(*known, definition, "two schemas are called {name}");
        }
    });
}

/// The text that the agent serves. It has no links to the manual, which has no address.
pub(super) fn to_text(document: &Value) -> String {
    static LINK: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\[([^\]]+)\]\([^)]+\)").unwrap());
    let mut document = document.clone();
    visit(&mut document, &mut |object| {
        if let Some(Value::String(description)) = object.get_mut("description") {
            *description = LINK.replace_all(description, "$1").into_owned();
        }
    });
    layout(&document, "") + "\n"
}

/// Indents JSON so that a change makes a short diff.
fn layout(value: &Value, indent: &str) -> String {
    let compact = value.to_string();
    let inner = format!("{indent} ");
    let (open, lines, close): (_, Vec<_>, _) = match value {
        _ if indent.len() + compact.len() <= COLUMNS_MAX => return compact,
        Value::Array(items) => ('[', items.iter().map(|item| layout(item, &inner)).collect(), ']'),
        Value::Object(members) => {
            ('{', members.iter().map(|(key, it)| format!("{}: {}", json!(key), layout(it, &inner))).collect(), '}')
        }
        _ => return compact,
    };
    format!("{open}\n{inner}{}\n{indent}{close}", lines.join(&format!(",\n{inner}")))
}
