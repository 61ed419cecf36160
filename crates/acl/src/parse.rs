//! Reads the text of a policy, in HCL or JSON.
//!
//! ```text
//! operator = "read"
//! key_prefix "app/" { policy = "list" }
//! service "web" { policy = "write"  intentions = "read" }
//! ```
//!
//! Keys and levels may have any case. A repeated attribute replaces the earlier one, but every block counts, also under a
//! repeated key in JSON: losing one could lose a `deny`.

use quorate_hcl::Kind;
use quorate_hcl::syntax::{Item, Key, Node, Place, Shape};

use crate::resource::{Access, Level, Resource};
use crate::rules::Rules;
use crate::table::{Scope, Table};

/// The longest text of a policy: some 20,000 rules.
pub const TEXT_BYTES_MAX: usize = 1 << 20;

/// A policy that was read.
#[derive(Clone, Debug, Default)]
pub struct Parsed {
    /// Its rules.
    pub rules: Rules,
    /// Its unknown keys. Consul accepts them, so existing policies may have them; but most are typos worth a warning.
    pub ignored: Vec<Ignored>,
}

/// A key that has no effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}:{}: {key:?} is unknown here and has no effect", place.line, place.column)]
pub struct Ignored {
    /// Where it is.
    pub place: Place,
    /// The key.
    pub key: String,
}

/// Where a policy is wrong, and why.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}:{}: {problem}", place.line, place.column)]
pub struct Error {
    /// Where it is wrong.
    pub place: Place,
    /// What is wrong.
    pub problem: Problem,
}

/// What is wrong with a policy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// It is neither HCL nor JSON, or a value has the wrong type.
    #[error(transparent)]
    Syntax(quorate_hcl::Problem),
    /// It has this many bytes, which is more than [`TEXT_BYTES_MAX`].
    #[error("the rules have {0} bytes, and the limit is {TEXT_BYTES_MAX}; split them into several policies")]
    TooLong(usize),
    /// A level that doesn't exist, or not for this resource.
    #[error("{0:?} is not a valid policy here; use \"read\", \"write\" or \"deny\", or \"list\" for keys")]
    Level(String),
    /// The rule for this name has no level.
    #[error("the rule for {0:?} has no policy")]
    NoLevel(String),
    /// A rule has a Sentinel condition. Ignoring it would grant more than its author meant to.
    #[error("sentinel is not supported")]
    Sentinel,
}

/// Reads the text of a policy, up to its first mistake. An empty text has no rules.
pub fn parse(text: &str) -> Result<Parsed, Error> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(Error { place: Place { line: 1, column: 1 }, problem: Problem::TooLong(text.len()) });
    }
    let items = quorate_hcl::parse_syntax(text).map_err(|quorate_hcl::Error { line, column, problem }| Error {
        place: Place { line, column },
        problem: Problem::Syntax(problem),
    })?;
    let mut parsed = Parsed::default();
    for entry in items.iter().map(Entry::of) {
        match subject(&entry.key.name) {
            Some((resource, scope)) if resource.has_names() => {
                for rule in entry.children()? {
                    parsed.read_block(resource, scope, rule)?;
                }
            }
            Some((resource, Scope::Exact)) => parsed.read_attribute(resource, entry)?,
            _ => parsed.ignore(entry.key)?,
        }
    }
    Ok(parsed)
}

/// What a key at the top of a policy is about.
fn subject(key: &str) -> Option<(Resource, Scope)> {
    let key = key.to_lowercase();
    let (word, scope) = key.strip_suffix("_prefix").map_or((&*key, Scope::Exact), |word| (word, Scope::Prefix));
    Some((Resource::from_word(word).filter(|resource| *resource != Resource::Intention)?, scope))
}

impl Parsed {
    /// Reads `operator = "read"`.
    fn read_attribute(&mut self, resource: Resource, entry: Entry<'_>) -> Result<(), Error> {
        let table = self.rules.table_mut(resource);
        *table = Table::default();
        if let Some(level) = entry.level(resource)? {
            table.add(Scope::Prefix, b"", level);
        }
        Ok(())
    }

    /// Reads `"web" { policy = "read" }`.
    fn read_block(&mut self, resource: Resource, scope: Scope, rule: Entry<'_>) -> Result<(), Error> {
        match &rule.node.shape {
            Shape::List(blocks) if !blocks.is_empty() => {
                return blocks.iter().try_for_each(|node| self.read_block(resource, scope, Entry { node, ..rule }));
            }
            // The name was forgotten: `node { policy = "read" }`. Consul accepts that.
            Shape::Literal(_) if rule.key.name.eq_ignore_ascii_case("policy") => return self.ignore(rule.key),
            _ => {}
        }
        let (mut level, mut intentions) = (None, None);
        for field in rule.children()? {
            match &*field.key.name.to_lowercase() {
                "policy" => level = field.level(resource)?,
                "intentions" if resource == Resource::Service => intentions = field.level(Resource::Intention)?,
                _ => self.ignore(field.key)?,
            }
        }
        let Key { place, name } = rule.key;
        let level = level.ok_or_else(|| Error { place: *place, problem: Problem::NoLevel(name.clone()) })?;
        self.rules.table_mut(resource).add(scope, name.as_bytes(), level);
        if let Some(level) = intentions {
            self.rules.table_mut(Resource::Intention).add(scope, name.as_bytes(), level);
        }
        Ok(())
    }

    fn ignore(&mut self, key: &Key) -> Result<(), Error> {
        if key.name.eq_ignore_ascii_case("sentinel") {
            return Err(Error { place: key.place, problem: Problem::Sentinel });
        }
        self.ignored.push(Ignored { place: key.place, key: key.name.clone() });
        Ok(())
    }
}

/// A key or a label, and all that follows it.
#[derive(Clone, Copy)]
struct Entry<'a> {
    key: &'a Key,
    labels: &'a [Key],
    node: &'a Node,
}

impl<'a> Entry<'a> {
    fn of(item: &'a Item) -> Self {
        Self { key: &item.key, labels: &item.labels, node: &item.node }
    }

    /// What is inside it. `a "b" { }`, `a { b { } }` and `a = [{ b { } }]` all have one child, `b`.
    fn children(self) -> Result<Vec<Self>, Error> {
        match (self.labels, &self.node.shape) {
            ([key, labels @ ..], _) => Ok(vec![Self { key, labels, ..self }]),
            ([], Shape::Object(items)) => Ok(items.iter().map(Self::of).collect()),
            ([], Shape::List(nodes)) => {
                let lists: Result<Vec<_>, _> = nodes.iter().map(|node| Self { node, ..self }.children()).collect();
                Ok(lists?.concat())
            }
            ([], Shape::Literal(_)) => {
                Err(self.expected("a rule with a name, like key \"name\" { policy = \"read\" }"))
            }
        }
    }

    /// Its value as a level; `None` if it is empty.
    fn level(self, resource: Resource) -> Result<Option<Level>, Error> {
        let word = match &self.node.shape {
            Shape::Literal(Kind::Text(word)) => word,
            Shape::Literal(Kind::Null) => "",
            _ => return Err(self.expected("a string")),
        };
        match &*word.to_lowercase() {
            "" => Ok(None),
            "read" => Ok(Some(Level::Grant(Access::Read))),
            "list" if resource == Resource::Key => Ok(Some(Level::Grant(Access::List))),
            "write" => Ok(Some(Level::Grant(Access::Write))),
            "deny" => Ok(Some(Level::Deny)),
            _ => Err(Error { place: self.node.place, problem: Problem::Level(word.to_owned()) }),
        }
    }

    fn expected(self, expected: &'static str) -> Error {
        let found = self.node.shape.name().to_owned();
        Error { place: self.node.place, problem: Problem::Syntax(quorate_hcl::Problem::Expected { expected, found }) }
    }
}
