//! What can be said about an operation: one method on one path.

use std::collections::BTreeMap;

use serde_json::Value;

use super::derived::duration;
use super::schema::{self, prose};
use crate::query::declared::{self, Group, Kind};
use crate::routes::{self, Found, Needs, Route, Verb};

pub(super) const JSON: &str = "application/json";
pub(super) const TEXT: &str = "text/plain";
pub(super) const BYTES: &str = "application/octet-stream";

/// The operations of one page.
pub(super) struct Topic {
    /// Names the page, the file of examples and the tag in the document.
    pub(super) name: &'static str,
    pub(super) title: &'static str,
    /// Markdown. Its first sentence goes into the list of pages.
    pub(super) introduction: &'static str,
    pub(super) operations: Vec<Operation>,
}

/// An operation. Its texts are Markdown, with links that are relative to `docs/reference/api`.
#[derive(Default)]
pub(super) struct Operation {
    pub(super) method: &'static str,
    pub(super) path: &'static str,
    /// Generated clients name their function after it.
    pub(super) id: &'static str,
    pub(super) summary: &'static str,
    pub(super) description: String,
    /// Replaces what the table of routes says, where the permission depends on the request.
    permission: Option<String>,
    /// Those in the path and in headers. The table of routes has those of the query.
    parameters: Vec<Parameter>,
    pub(super) body: Option<Body>,
    /// By status. The errors that any route can give are added later.
    pub(super) answers: BTreeMap<u16, Answer>,
    /// Whether it only refuses, or only answers with nothing. Then it needs no example.
    pub(super) is_stub: bool,
}

#[derive(Clone)]
pub(super) struct Parameter {
    pub(super) name: &'static str,
    /// `path`, `query` or `header`.
    pub(super) location: &'static str,
    pub(super) is_required: bool,
    pub(super) schema: Value,
    pub(super) meaning: String,
    pub(super) is_flag: bool,
}

pub(super) struct Body {
    pub(super) media_type: &'static str,
    pub(super) schema: Value,
    pub(super) is_required: bool,
}

#[derive(Default)]
pub(super) struct Answer {
    pub(super) meaning: String,
    /// Each media type with its schema; empty if there is no body.
    pub(super) content: BTreeMap<&'static str, Value>,
    /// Names and meanings, besides those of the shared options.
    pub(super) headers: Vec<(&'static str, &'static str)>,
}

pub(super) fn get(path: &'static str, id: &'static str, summary: &'static str) -> Operation {
    Operation { method: "GET", path, id, summary, ..Operation::default() }
}

pub(super) fn put(path: &'static str, id: &'static str, summary: &'static str) -> Operation {
    Operation { method: "PUT", ..get(path, id, summary) }
}

pub(super) fn post(path: &'static str, id: &'static str, summary: &'static str) -> Operation {
    Operation { method: "POST", ..get(path, id, summary) }
}

pub(super) fn delete(path: &'static str, id: &'static str, summary: &'static str) -> Operation {
    Operation { method: "DELETE", ..get(path, id, summary) }
}

impl From<&declared::Parameter> for Parameter {
    fn from(declared: &declared::Parameter) -> Self {
        let one = match declared.kind {
            Kind::Flag | Kind::Boolean => schema::boolean(),
            Kind::Number => schema::unsigned(),
            Kind::Between(least, most) => schema::between(least, most),
            Kind::Duration => duration(),
            Kind::Words(words) => schema::one_of(words),
            Kind::Text | Kind::Secret => schema::text(),
            Kind::Id | Kind::Accessor => schema::id(),
        };
        Self {
            name: declared.name,
            location: "query",
            is_required: declared.is_required,
            schema: if declared.is_repeated { schema::list(one) } else { one },
            meaning: declared.meaning.to_owned(),
            is_flag: declared.kind == Kind::Flag,
        }
    }
}

impl Operation {
    pub(super) fn about(self, description: &str) -> Self {
        Self { description: prose(description), ..self }
    }

    pub(super) fn needs(self, permission: &str) -> Self {
        Self { permission: Some(prose(permission)), ..self }
    }

    pub(super) fn stub(self) -> Self {
        Self { is_stub: true, ..self }
    }

    /// A part of the path.
    pub(super) fn path(mut self, name: &'static str, schema: Value, meaning: &str) -> Self {
        let meaning = prose(meaning);
        self.parameters.push(Parameter { name, location: "path", is_required: true, schema, meaning, is_flag: false });
        self
    }

    pub(super) fn request_header(mut self, name: &'static str, meaning: &str) -> Self {
        let schema = schema::text();
        let meaning = prose(meaning);
        self.parameters.push(Parameter {
            name,
            location: "header",
            is_required: false,
            schema,
            meaning,
            is_flag: false,
        });
        self
    }

    /// Its parameters, without those of its groups.
    pub(super) fn parameters(&self) -> Vec<Parameter> {
        self.parameters.iter().cloned().chain(self.verb().takes.own.iter().map(Parameter::from)).collect()
    }

    pub(super) fn groups(&self) -> &'static [Group] {
        self.verb().takes.groups
    }

    /// Adds the answers that follow from its parameters.
    pub(super) fn completed(mut self) -> Self {
        for name in self.path.split('{').skip(1).filter_map(|rest| rest.split('}').next()) {
            assert!(self.parameters.iter().any(|it| it.name == name), "{} doesn't describe {{{name}}}", self.path);
        }
        if self.verb().takes.find(b"filter").is_some() {
            self = self.fails(500, "The filter is invalid.");
        }
        if self.groups().contains(&Group::Discovery) && self.groups().contains(&Group::Blocking) {
            self = self.header("X-Quorate-Missing-Datacenters", "With `dc=*`, the datacenters that did not answer.");
        }
        self
    }

    /// Applies a function that several operations have in common.
    pub(super) fn with(self, piece: fn(Self) -> Self) -> Self {
        piece(self)
    }

    pub(super) fn body(self, schema: Value) -> Self {
        self.body_as(JSON, schema)
    }

    pub(super) fn body_as(self, media_type: &'static str, schema: Value) -> Self {
        Self { body: Some(Body { media_type, schema, is_required: true }), ..self }
    }

    /// Says that the body may be left out.
    pub(super) fn or_no_body(self) -> Self {
        Self { body: self.body.map(|body| Body { is_required: false, ..body }), ..self }
    }

    /// Answers 200 with JSON.
    pub(super) fn answers(self, schema: Value, meaning: &str) -> Self {
        self.answers_as(200, JSON, schema, meaning)
    }

    /// Adds an answer. With a status that it already has, this adds a media type and a sentence.
    pub(super) fn answers_as(mut self, status: u16, media_type: &'static str, schema: Value, meaning: &str) -> Self {
        self.answers.entry(status).or_default().content.insert(media_type, schema);
        self.answers_empty(status, meaning)
    }

    /// Adds an answer without a body.
    pub(super) fn answers_empty(mut self, status: u16, meaning: &str) -> Self {
        let answer = self.answers.entry(status).or_default();
        answer.meaning = prose(&format!("{} {meaning}", answer.meaning));
        self
    }

    /// Adds an error with a message. A 500 belongs here if the request itself can cause it.
    pub(super) fn fails(self, status: u16, meaning: &str) -> Self {
        self.answers_as(status, TEXT, schema::text(), meaning)
    }

    /// A header of the answer 200.
    pub(super) fn header(mut self, name: &'static str, meaning: &'static str) -> Self {
        self.answers.entry(200).or_default().headers.push((name, meaning));
        self
    }

    /// The route that serves it.
    pub(super) fn route(&self) -> &'static Route {
        match routes::find(self.path) {
            Found::Route(route, _) => route,
            Found::SlashMissing | Found::Nothing => panic!("no route serves {}", self.path),
        }
    }

    /// Its declaration in the table of routes.
    pub(super) fn verb(&self) -> &'static Verb {
        let verb = self.route().verbs.iter().find(|verb| verb.method == self.method);
        verb.unwrap_or_else(|| panic!("no route serves {} {}", self.method, self.path))
    }

    /// The permission that a client needs.
    pub(super) fn permission(&self) -> String {
        self.permission.clone().unwrap_or_else(|| match self.verb().needs {
            Needs::Nothing => "None.".to_owned(),
            Needs::Sees(resource) => format!("`{}:read`. What the token may not read is left out.", resource.word()),
            Needs::To(resource, access) | Needs::Own(resource, access) | Needs::Cluster(resource, access) => {
                format!("`{}:{}`.", resource.word(), access.word())
            }
        })
    }
}
