//! Reads the text of a policy, in HCL or JSON.
//!
//! ```text
//! operator = "read"
//! key_prefix "app/" { policy = "list" }
//! service "web" { policy = "write"  intentions = "read" }
//! ```
//!
//! A repeated attribute replaces the earlier one, but every block counts, also under a repeated key in JSON: losing one
//! could lose a `deny`. For the same reason a policy that can't be read must never just be skipped.
//!
//! Keywords and levels may have any case. A grant with capitals counts only where it does in Consul, so that a restored
//! token gains nothing: `key "a" { policy = "Read" }` does, `acl = "Write"` does not. `Deny` always counts.

use quorate_hcl::Kind;
use quorate_hcl::syntax::{Item, Key, LineColumn, Node, Shape};

use crate::resource::{Access, Level, Resource};
use crate::rules::Rules;
use crate::table::{Scope, Table};

/// The longest text of a policy: some 20,000 rules.
pub const TEXT_BYTES_MAX: usize = 1 << 20;
/// How many warnings are kept for one policy. Nobody reads more.
const WARNINGS_MAX: usize = 16;
/// How much of a name or a word is repeated in a message.
const EXCERPT_CHARS_MAX: usize = 64;

/// A policy that was read.
#[derive(Clone, Debug, Default)]
pub struct Parsed {
    /// Its rules.
    pub rules: Rules,
    /// The first errors of those that Consul accepts, and that existing policies may therefore have.
    pub warnings: Vec<Error>,
}

/// Where a policy is wrong, and why.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}:{}: {problem}", place.line, place.column)]
pub struct Error {
    /// Where it is wrong.
    pub place: LineColumn,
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
    /// A warning: an unknown keyword.
    #[error("{0:?} is unknown here and has no effect")]
    Unknown(String),
    /// A warning: `node { policy = "read" }`. As in Consul, that is a rule for the name `policy`.
    #[error("this rule has no name; one for all names looks like key_prefix \"\" {{ policy = \"read\" }}")]
    NoName,
    /// A warning: `operator = "Read"`. As in Consul, that grants nothing.
    #[error("with capitals, this level has no effect; write {0:?}")]
    Capitalized(&'static str),
}

/// Reads the text of a policy, up to its first error. An empty text has no rules.
pub fn parse(text: &str) -> Result<Parsed, Error> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(Error { place: LineColumn { line: 1, column: 1 }, problem: Problem::TooLong(text.len()) });
    }
    let items = quorate_hcl::parse_syntax(text).map_err(|quorate_hcl::Error { line, column, problem }| Error {
        place: LineColumn { line, column },
        problem: Problem::Syntax(problem),
    })?;
    let mut parsed = Parsed::default();
    for entry in items.iter().map(Entry::of) {
        match subject(&entry.keyword()) {
            Some((resource, scope)) if resource.has_names() => {
                for rule in entry.children()? {
                    parsed.read_rule(resource, scope, rule)?;
                }
            }
            Some((resource, Scope::Exact)) => parsed.read_attribute(resource, entry)?,
            _ => parsed.ignore(entry)?,
        }
    }
    Ok(parsed)
}

/// What a key at the top of a policy is about.
fn subject(key: &str) -> Option<(Resource, Scope)> {
    let (word, scope) = key.strip_suffix("_prefix").map_or((key, Scope::Exact), |word| (word, Scope::Prefix));
    Some((Resource::from_word(word).filter(|resource| *resource != Resource::Intention)?, scope))
}

impl Parsed {
    /// Reads `operator = "read"`.
    fn read_attribute(&mut self, resource: Resource, entry: Entry<'_>) -> Result<(), Error> {
        let mut table = Table::default();
        match entry.level(resource)? {
            Some(Level::Capitalized(access)) => self.warn(entry.node.place, Problem::Capitalized(access.word())),
            Some(level) => table.add(Scope::Prefix, b"", level),
            None => {}
        }
        *self.rules.table_mut(resource) = table;
        Ok(())
    }

    /// Reads `"web" { policy = "read" }`.
    fn read_rule(&mut self, resource: Resource, scope: Scope, rule: Entry<'_>) -> Result<(), Error> {
        let blocks = match &rule.node.shape {
            Shape::List(blocks) if !blocks.is_empty() => blocks,
            _ => std::slice::from_ref(rule.node),
        };
        // Merged first, so that a long name is not copied for each block.
        let mut level = None;
        let mut intentions = None;
        for node in blocks {
            let (its_level, its_intentions) = self.read_block(resource, Entry { node, ..rule })?;
            level = level.max(Some(its_level));
            intentions = intentions.max(its_intentions);
        }
        for (resource, level) in [(resource, level), (Resource::Intention, intentions)] {
            if let Some(level) = level {
                self.rules.table_mut(resource).add(scope, rule.key.name.as_bytes(), level);
            }
        }
        Ok(())
    }

    /// Reads `{ policy = "read" }`. Returns the level, and that for intentions if there is one.
    fn read_block(&mut self, resource: Resource, block: Entry<'_>) -> Result<(Level, Option<Level>), Error> {
        let Key { place, name } = block.key;
        let fields = if matches!(block.node.shape, Shape::Literal(_)) && block.keyword() == "policy" {
            self.warn(*place, Problem::NoName);
            vec![block]
        } else {
            block.children()?
        };
        let mut level = None;
        let mut intentions = None;
        for field in fields {
            match &*field.keyword() {
                "policy" => level = field.level(resource)?,
                "intentions" if resource == Resource::Service => intentions = field.level(Resource::Intention)?,
                _ => self.ignore(field)?,
            }
        }
        let level = level.ok_or_else(|| Error { place: *place, problem: Problem::NoLevel(excerpt(name)) })?;
        Ok((level, intentions))
    }

    fn ignore(&mut self, entry: Entry<'_>) -> Result<(), Error> {
        if entry.keyword() == "sentinel" {
            return Err(Error { place: entry.key.place, problem: Problem::Sentinel });
        }
        self.warn(entry.key.place, Problem::Unknown(excerpt(&entry.key.name)));
        Ok(())
    }

    fn warn(&mut self, place: LineColumn, problem: Problem) {
        if self.warnings.len() < WARNINGS_MAX {
            self.warnings.push(Error { place, problem });
        }
    }
}

fn excerpt(text: &str) -> String {
    text.chars().take(EXCERPT_CHARS_MAX).collect()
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

    /// Its key in lower case. Go counts the long s as an s.
    fn keyword(self) -> String {
        self.key.name.to_lowercase().replace('ſ', "s")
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
            ([], Shape::Literal(_)) => Err(self.expected("a block, as in key \"name\" { policy = \"read\" }")),
        }
    }

    /// Its value as a level; `None` if it is empty.
    fn level(self, resource: Resource) -> Result<Option<Level>, Error> {
        let word = match &self.node.shape {
            Shape::Literal(Kind::Text(word)) => word,
            Shape::Literal(Kind::Null) => "",
            _ => return Err(self.expected("a string")),
        };
        let access = match &*word.to_ascii_lowercase() {
            "" => return Ok(None),
            "deny" => return Ok(Some(Level::Deny)),
            "read" => Access::Read,
            "list" if resource == Resource::Key => Access::List,
            "write" => Access::Write,
            _ => return Err(Error { place: self.node.place, problem: Problem::Level(excerpt(word)) }),
        };
        Ok(Some(if word == access.word() { Level::Grant(access) } else { Level::Capitalized(access) }))
    }

    fn expected(self, expected: &'static str) -> Error {
        let found = self.node.shape.name().to_owned();
        Error { place: self.node.place, problem: Problem::Syntax(quorate_hcl::Problem::Expected { expected, found }) }
    }
}
