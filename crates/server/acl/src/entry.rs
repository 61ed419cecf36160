//! Walks the syntax of a policy, in which HCL and JSON have several ways to write the same rule.

use quorate_hcl::Kind;
use quorate_hcl::syntax::{Item, Key, Node, Shape};

use crate::error::{Error, Problem, excerpt};
use crate::resource::{Access, Level, Resource};
use crate::table::Scope;

/// The keys at the top of a policy.
pub(crate) const KEYWORDS: [&str; 19] = [
    "acl",
    "agent",
    "agent_prefix",
    "event",
    "event_prefix",
    "key",
    "key_prefix",
    "keyring",
    "mesh",
    "node",
    "node_prefix",
    "operator",
    "peering",
    "query",
    "query_prefix",
    "service",
    "service_prefix",
    "session",
    "session_prefix",
];

/// What one of the [`KEYWORDS`] is about. The one rule of a resource without names is for the empty prefix.
pub(crate) fn subject(keyword: &str) -> Option<(Resource, Scope)> {
    let resource = Resource::from_word(stem(keyword)).filter(|_| KEYWORDS.contains(&keyword))?;
    let is_exact = resource.has_names() && keyword == resource.word();
    Some((resource, if is_exact { Scope::Exact } else { Scope::Prefix }))
}

/// A keyword without `_prefix`.
pub(crate) fn stem(keyword: &str) -> &str {
    keyword.strip_suffix("_prefix").unwrap_or(keyword)
}

/// A key or a label, and all that follows it.
#[derive(Clone, Copy)]
pub(crate) struct Entry<'a> {
    pub(crate) key: &'a Key,
    pub(crate) labels: &'a [Key],
    pub(crate) node: &'a Node,
}

impl<'a> Entry<'a> {
    pub(crate) fn of(item: &'a Item) -> Self {
        Self { key: &item.key, labels: &item.labels, node: &item.node }
    }

    /// Its key in lower case. Go counts the long s as an s.
    pub(crate) fn keyword(self) -> String {
        self.key.name.to_lowercase().replace('ſ', "s")
    }

    /// Whether it has a single value, as in `policy = "read"`.
    pub(crate) fn is_attribute(self) -> bool {
        matches!(self.node.shape, Shape::Literal(_))
    }

    /// What is inside it. `a "b" { }`, `a { b { } }` and `a = [{ b { } }]` all have one child, `b`.
    pub(crate) fn children(self) -> Result<Vec<Self>, Error> {
        match (self.labels, &self.node.shape) {
            ([key, labels @ ..], _) => Ok(vec![Self { key, labels, ..self }]),
            ([], Shape::Object(items)) => Ok(items.iter().map(Self::of).collect()),
            ([], Shape::List(nodes)) => {
                let lists: Result<Vec<_>, _> = nodes.iter().map(|node| Self { node, ..self }.children()).collect();
                Ok(lists?.concat())
            }
            ([], Shape::Literal(_)) => Err(self.expected("a block, as in key \"name\" { policy = \"read\" }")),
        }
    }

    /// Its value as a level; `None` if it is empty.
    pub(crate) fn level(self, resource: Resource) -> Result<Option<Level>, Error> {
        let word = match &self.node.shape {
            Shape::Literal(Kind::Text(word)) => word,
            Shape::Literal(Kind::Null) => "",
            _ => return Err(self.expected("a string")),
        };
        match Level::named(word) {
            None if word.is_empty() => Ok(None),
            Some(level) if resource == Resource::Key || level.granted() != Some(Access::List) => Ok(Some(level)),
            _ => Err(Error { place: self.node.place, problem: Problem::Level(excerpt(word)) }),
        }
    }

    fn expected(self, expected: &'static str) -> Error {
        let found = self.node.shape.name().to_owned();
        Error { place: self.node.place, problem: Problem::Syntax(quorate_hcl::Problem::Expected { expected, found }) }
    }
}
