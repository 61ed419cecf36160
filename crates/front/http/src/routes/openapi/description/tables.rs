//! The document's schemas as Markdown: the name of a type in a cell, and the table of a type's fields.
//!
//! A type has one table, on the first page that uses it, even if requests and answers have a schema each.

use std::collections::BTreeMap;

use serde_json::Value;

use super::derived::INPUT;
use super::schema::{name_of, visit};

/// The named types, and where their tables are.
pub(super) struct Types<'a> {
    schemas: &'a Value,
    pages: BTreeMap<String, &'static str>,
}

impl<'a> Types<'a> {
    pub(super) fn new(document: &'a Value) -> Self {
        Self { schemas: &document["components"]["schemas"], pages: BTreeMap::new() }
    }

    /// Puts the types that a part of the document uses on a page, unless they have one. Returns the new ones.
    pub(super) fn claim(&mut self, part: &Value, page: &'static str) -> Vec<String> {
        let mut used = Vec::new();
        visit(&mut part.clone(), &mut |object| used.extend(type_name(&object.clone().into()).map(str::to_owned)));
        let mut claimed = Vec::new();
        for name in used {
            if !self.pages.contains_key(&name) {
                self.pages.insert(name.clone(), page);
                let variants = self.variants(&name);
                claimed.push(name);
                claimed.extend(variants.into_iter().flat_map(|variant| self.claim(variant, page)));
            }
        }
        claimed
    }

    /// The schemas of a type: the only one, or that of answers and that of requests.
    fn variants(&self, name: &str) -> Vec<&'a Value> {
        [name.to_owned(), format!("{name}{INPUT}")].iter().filter_map(|name| self.schemas.get(name)).collect()
    }

    /// What a cell on a page says about a schema.
    pub(super) fn cell(&self, schema: &Value, page: &str) -> String {
        if let Some(name) = type_name(schema) {
            let home = self.pages[name];
            let file = if home == page { String::new() } else { format!("{home}.md") };
            return format!("[{name}]({file}#{})", name.to_lowercase());
        }
        if let Some(choices) = schema["anyOf"].as_array().or(schema["oneOf"].as_array()) {
            return Vec::from_iter(choices.iter().map(|choice| self.cell(choice, page))).join(" or ");
        }
        if let Some(words) = schema["enum"].as_array() {
            return Vec::from_iter(words.iter().map(|word| format!("`{}`", string(word)))).join(", ");
        }
        let kinds = schema["type"].as_array().map_or(std::slice::from_ref(&schema["type"]), Vec::as_slice);
        Vec::from_iter(kinds.iter().map(|kind| self.plain(string(kind), schema, page))).join(" or ")
    }

    fn plain(&self, kind: &str, schema: &Value, page: &str) -> String {
        let values = &schema["additionalProperties"];
        match (kind, string(&schema["format"])) {
            _ if schema["const"] == true => "`true`".to_owned(),
            ("array", _) if schema["maxItems"] == 0 => "empty list".to_owned(),
            ("array", _) => format!("list of {}", self.cell(&schema["items"], page)),
            ("object", _) if values.is_object() => format!("map of {}", self.cell(values, page)),
            ("string", "go-duration") => "duration".to_owned(),
            ("string", "date-time") => "time".to_owned(),
            ("string", "byte") => "base64".to_owned(),
            ("string", "binary") => "bytes".to_owned(),
            ("", _) => "any".to_owned(),
            _ => kind.to_owned(),
        }
    }

    /// The section of a type. `is_sent` says whether requests have it.
    pub(super) fn section(&self, name: &str, page: &str, is_sent: bool) -> String {
        let variants = self.variants(name);
        let main = variants[0];
        let mut text = format!("### {name}\n\n{}\n\n", string(&main["description"]));
        if main["oneOf"].is_array() {
            return text + &format!("One of {}.\n\n", self.cell(main, page).replace(" or ", ", "));
        }
        let Some(fields) = main["properties"].as_object() else { return text };
        // Only `required` has the order of the source.
        let listed = main["required"].as_array().into_iter().flatten().map(string);
        let mut names = Vec::from_iter(listed);
        names.extend(Vec::from_iter(fields.keys().map(String::as_str).filter(|name| !names.contains(name))));
        let input = variants.get(1).copied().or(is_sent.then_some(main));
        let output = (variants.len() > 1 || !is_sent).then_some(main);
        let (explained, others): (Vec<_>, Vec<_>) =
            names.into_iter().partition(|name| fields[*name]["description"].is_string());
        let rows = explained.into_iter().map(|name| {
            let note = match (input, output) {
                (Some(input), _) if requires(input, name) => " (required)",
                (None, Some(output)) if !requires(output, name) => " (optional)",
                _ => "",
            };
            let field = &fields[name];
            [format!("`{name}`"), self.cell(field, page) + note, string(&field["description"]).to_owned()]
        });
        text += &table(["field", "type", "meaning"], rows);
        if !others.is_empty() {
            text += &format!("Other fields: `{}`.\n\n", others.join("`, `"));
        }
        text
    }
}

/// The name of a type, whether in a request or in an answer.
fn type_name(schema: &Value) -> Option<&str> {
    name_of(schema).map(|name| name.strip_suffix(INPUT).unwrap_or(name))
}

fn requires(schema: &Value, field: &str) -> bool {
    schema["required"].as_array().is_some_and(|required| required.contains(&field.into()))
}

/// The text of a value; empty if it is not a string.
pub(super) fn string(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// A table, or nothing if it has no rows.
pub(super) fn table<const N: usize>(head: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let line = |row: [String; N]| format!("| {} |\n", row.map(|cell| cell.replace('\n', " ")).join(" | "));
    let rows: String = rows.into_iter().map(line).collect();
    if rows.is_empty() { rows } else { format!("| {} |\n|{}\n{rows}\n", head.join(" | "), "---|".repeat(N)) }
}
