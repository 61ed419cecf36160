//! The pages in `docs/reference/api`. Their types come from the finished document.

use std::collections::BTreeSet;

use serde_json::Value;

use super::examples::Example;
use super::operation::{Answer, JSON, Operation, Parameter, TEXT, Topic};
use super::tables::{Types, table};

const GENERATED: &str = "<!-- Generated from crates/front/http/src/routes/openapi/description. Don't edit it here: \
                         UPDATE=1 cargo test -p quorate-http openapi:: rewrites it. -->";

const INDEX: &str = "# Routes

[HTTP API](../http-api.md) has what holds for all routes: tokens, errors, blocking queries and consistency.

In these pages, a *flag* is a parameter that needs no value, and a *duration* is a string such as `1m30s`. A *time*
follows RFC 3339. A request may leave out every field that is not marked *required*. An answer leaves out *optional*
fields when they are empty. In types that requests use too, it may leave out any empty field.";

/// The name of each file with its text.
pub(super) fn render(topics: &[(Topic, Vec<Example>)], document: &Value) -> Vec<(String, String)> {
    let sent = sent_types(topics, document);
    let mut types = Types::new(document);
    let mut pages = vec![("README.md".to_owned(), index(topics))];
    for (topic, examples) in topics {
        let mut claimed = Vec::new();
        for operation in &topic.operations {
            claimed.extend(types.claim(described(document, operation), topic.name));
        }
        let page = Page { topic, examples, types: &types };
        let mut text = page.operations();
        if !claimed.is_empty() {
            text += "## Types\n\n";
            text.extend(claimed.iter().map(|name| types.section(name, topic.name, sent.contains(name))));
        }
        pages.push((format!("{}.md", topic.name), text));
    }
    pages.into_iter().map(|(file, text)| (file, format!("{GENERATED}\n\n{}\n", text.trim_end()))).collect()
}

fn described<'a>(document: &'a Value, operation: &Operation) -> &'a Value {
    &document["paths"][operation.path][operation.method.to_lowercase()]
}

/// The names of the types that requests have.
fn sent_types(topics: &[(Topic, Vec<Example>)], document: &Value) -> BTreeSet<String> {
    let mut types = Types::new(document);
    let operations = topics.iter().flat_map(|(topic, _)| &topic.operations);
    operations.flat_map(|operation| types.claim(&described(document, operation)["requestBody"], "")).collect()
}

fn index(topics: &[(Topic, Vec<Example>)]) -> String {
    let row = |(topic, _): &(Topic, _)| {
        let introduction = topic.introduction.trim().replace('\n', " ");
        let sentence = introduction.split_inclusive(". ").next().unwrap_or_default();
        [format!("[{}]({}.md)", topic.title, topic.name), sentence.trim().to_owned()]
    };
    format!("{INDEX}\n\n{}", table(["page", "about"], topics.iter().map(row)))
}

struct Page<'a> {
    topic: &'a Topic,
    examples: &'a [Example],
    types: &'a Types<'a>,
}

impl Page<'_> {
    fn operations(&self) -> String {
        let (stubs, served): (Vec<_>, Vec<_>) = self.topic.operations.iter().partition(|operation| operation.is_stub);
        let link = |it: &&Operation| [route(it), format!("[{}](#{})", it.summary, anchor(it.summary))];
        let mut text = format!("# {}\n\n{}\n\n", self.topic.title, self.topic.introduction.trim());
        if served.len() > 1 {
            text += &table(["route", "purpose"], served.iter().map(link));
        }
        text.extend(served.iter().map(|operation| self.operation(operation)));
        text + &table(["route", "purpose", "answer", "permission"], stubs.into_iter().map(stub))
    }

    fn operation(&self, operation: &Operation) -> String {
        let mut text = format!("## {}\n\n{}\n\n", operation.summary, route(operation));
        if !operation.description.is_empty() {
            text += &format!("{}\n\n", operation.description);
        }
        text += &format!("- **Permission:** {}\n", operation.permission().replace('\n', " "));
        if !operation.groups().is_empty() {
            text += &format!("- **Also takes:** {}\n", shared_parameters(operation));
        }
        if let Some(body) = &operation.body {
            let note = if body.is_required { "" } else { ", or none" };
            text += &format!("- **Body:** {}{note}\n", self.content(body.media_type, &body.schema));
        }
        text += "\n";
        text += &table(["parameter", "type", "meaning"], operation.parameters().iter().map(|it| self.parameter(it)));
        text += &table(
            ["status", "body", "meaning"],
            operation.answers.iter().map(|(status, it)| self.answer(*status, it)),
        );
        text.extend(self.examples.iter().filter(|example| example.operation == operation.id).map(example));
        text
    }

    fn parameter(&self, parameter: &Parameter) -> [String; 3] {
        let kind = if parameter.is_flag { "flag".to_owned() } else { self.types.cell(&parameter.schema, "") };
        let (name, note) = match parameter.location {
            "path" => (format!("{{{}}}", parameter.name), ""),
            "header" => (parameter.name.to_owned(), " (header)"),
            _ => (parameter.name.to_owned(), if parameter.is_required { " (required)" } else { "" }),
        };
        [format!("`{name}`"), kind + note, parameter.meaning.clone()]
    }

    fn answer(&self, status: u16, answer: &Answer) -> [String; 3] {
        let bodies = Vec::from_iter(answer.content.iter().map(|(media_type, schema)| self.content(media_type, schema)));
        let body = if bodies.is_empty() { "none".to_owned() } else { bodies.join("; ") };
        let headers: String =
            answer.headers.iter().map(|(name, meaning)| format!(" Header `{name}`: {meaning}")).collect();
        [status.to_string(), body, format!("{}{headers}", answer.meaning)]
    }

    fn content(&self, media_type: &str, schema: &Value) -> String {
        match media_type {
            JSON => self.types.cell(schema, self.topic.name),
            TEXT => "text".to_owned(),
            _ if schema["format"] == "binary" => "bytes".to_owned(),
            _ => format!("`{media_type}`"),
        }
    }
}

fn route(operation: &Operation) -> String {
    format!("`{} {}`", operation.method, operation.path)
}

fn stub(operation: &Operation) -> [String; 4] {
    let answers = Vec::from_iter(operation.answers.iter().map(|(status, it)| format!("{status}: {}", it.meaning)));
    [route(operation), operation.summary.to_owned(), answers.join(" "), operation.permission()]
}

fn shared_parameters(operation: &Operation) -> String {
    let links = operation.groups().iter().map(|group| {
        let names = Vec::from_iter(group.parameters().iter().map(|parameter| format!("`{}`", parameter.name)));
        format!("[{}](../http-api.md#{})", names.join(", "), group.section())
    });
    Vec::from_iter(links).join("; ")
}

fn example(example: &Example) -> String {
    let output = if example.answer.body.is_empty() { String::new() } else { format!("{}\n", example.answer.body) };
    let status = if example.status() == "200" { String::new() } else { format!(" (status {})", example.status()) };
    format!("{}{status}:\n\n```console\n$ {}\n{output}```\n\n", example.title, example.curl())
}

/// The anchor that mdBook gives a heading.
fn anchor(heading: &str) -> String {
    heading.to_lowercase().replace(' ', "-").replace(|it: char| !it.is_alphanumeric() && it != '-', "")
}
