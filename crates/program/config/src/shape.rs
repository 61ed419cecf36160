//! Validates the shape of values: those of each key of the configuration, and those of the blocks that define services,
//! checks and watches.
//!
//! A value is checked against its [`Shape`]. The keys of its blocks come out in the spelling of the tables, so later
//! steps know only that one. Everything keeps its line. An error names the line and path of the element or member, and
//! leaves `null` in its place.

use std::path::PathBuf;
use std::sync::Arc;

use quorate_base::duration::GoDuration;
use quorate_base::schema::catalog::SERVICE;
use quorate_base::schema::{Field, OBJECT, Shape};
use quorate_hcl::{Kind as Tree, Member, Object, Value};

use super::findings::{Finding, Findings};
use super::suggestions;
use crate::input::trim;

/// Checks a value of a file. `path` is how messages name it.
pub(crate) fn checked(file: &Arc<PathBuf>, path: &str, shape: Shape, value: Value, findings: &mut Findings) -> Value {
    Checker { file, findings }.value(path, shape, value)
}

/// The keys of an object so far, in lower case, with the line and the spelling of each.
#[derive(Default)]
pub(super) struct Given(Vec<(String, usize, String)>);

impl Given {
    /// Adds a key; `path` is how messages name it. Two spellings of one key are an error: Consul picks one at random.
    /// Returns whether the key is new.
    pub(super) fn add(&mut self, file: &Arc<PathBuf>, path: &str, member: &Member, findings: &mut Findings) -> bool {
        let key = member.key.to_ascii_lowercase();
        if let Some((_, line, spelling)) = self.0.iter().find(|(known, ..)| *known == key) {
            let problem = format_args!("{path:?} was given in line {line} already, as {spelling:?}");
            findings.errors.push(Finding::at(file, member.line, problem));
            return false;
        }
        self.0.push((key, member.line, member.key.clone()));
        true
    }
}

/// Keys that people write where their language has no comments.
pub(super) fn is_comment(key: &str) -> bool {
    matches!(key, "//" | "#" | "_comment")
}

struct Checker<'a> {
    file: &'a Arc<PathBuf>,
    findings: &'a mut Findings,
}

impl Checker<'_> {
    fn value(&mut self, path: &str, shape: Shape, value: Value) -> Value {
        let line = value.line;
        let value = unwrapped(shape, value);
        let checked = match (shape, value.kind) {
            (_, Tree::Null) => Tree::Null,
            (Shape::Any, tree) => tree,
            (Shape::Bool, tree @ Tree::Bool(_)) => tree,
            (Shape::Int, Tree::Float(number)) if is_whole(number) => Tree::Integer(number as i64),
            (Shape::Int, tree @ Tree::Integer(_)) => tree,
            (Shape::Float, tree @ (Tree::Integer(_) | Tree::Float(_))) => tree,
            (Shape::Text, tree @ Tree::Text(_)) => tree,
            (Shape::Duration, Tree::Text(text)) => match GoDuration::parse(text.trim()) {
                Ok(_) => Tree::Text(text.trim().to_owned()),
                Err(problem) => self.report(line, format_args!("{path:?}: {problem}")),
            },
            (Shape::List(of), Tree::List(list)) => self.list(path, *of, list),
            (OBJECT, tree @ Tree::Object(_)) => tree,
            (Shape::Map(of), Tree::Object(object)) => self.map(path, *of, object),
            // HCL makes a list of blocks that differ in their labels.
            (Shape::Map(Shape::Record(_)), Tree::List(list)) if list.len() > 1 => self.joined(path, shape, list),
            (Shape::Record(fields), Tree::Object(object)) => Tree::Object(self.block(path, fields, object)),
            (Shape::Sidecar, Tree::Object(object)) => Tree::Object(self.block(path, SERVICE, object)),
            (Shape::Map(_) | Shape::Record(_) | Shape::Sidecar, Tree::List(list)) if list.len() > 1 => {
                // HCL makes a list of blocks with one name; the second one is wrong.
                let line = list.get(1).map_or(line, |second| second.line);
                self.report(line, format_args!("{path:?} must be one object, and there are {}", list.len()))
            }
            (shape, _) => self.report(line, format_args!("{path:?} must be {}", described(shape))),
        };
        Value { line, kind: checked }
    }

    fn list(&mut self, path: &str, shape: Shape, list: Vec<Value>) -> Tree {
        let elements = list.into_iter().enumerate();
        Tree::List(elements.map(|(position, one)| self.value(&format!("{path}[{position}]"), shape, one)).collect())
    }

    /// Several maps as one.
    fn joined(&mut self, path: &str, shape: Shape, maps: Vec<Value>) -> Tree {
        let mut members: Vec<Member> = Vec::new();
        for map in maps {
            let Tree::Object(object) = self.value(path, shape, map).kind else { continue };
            for member in object.members {
                if members.iter().any(|known| known.key == member.key) {
                    return self.report(member.line, format_args!("{path:?} has {:?} twice", member.key));
                }
                members.push(member);
            }
        }
        Tree::Object(Object { members })
    }

    fn map(&mut self, path: &str, shape: Shape, mut object: Object) -> Tree {
        for member in &mut object.members {
            let path = format!("{path}.{}", member.key);
            let value = std::mem::replace(&mut member.value, Value { line: member.line, kind: Tree::Null });
            member.value = self.value(&path, shape, value);
        }
        Tree::Object(object)
    }

    /// An object with known keys only.
    fn block(&mut self, path: &str, fields: &[Field], object: Object) -> Object {
        let mut given = Given::default();
        let mut checked: Vec<Member> = Vec::new();
        for member in object.members.into_iter().filter(|member| !is_comment(&member.key)) {
            let key = member.key.to_ascii_lowercase();
            let field = fields.iter().find(|field| [field.key, field.alias].contains(&Some(&key)));
            let Some(&Field { key: Some(name), shape, .. }) = field else {
                let suggestion = suggestions::in_block(path, fields, &member.key);
                let key = format!("{path}.{}", member.key);
                self.report(member.line, format_args!("unknown key {key:?}{suggestion}"));
                continue;
            };
            let path = format!("{path}.{name}");
            let is_new = given.add(self.file, &path, &member, self.findings);
            let mut value = self.value(&path, shape, member.value);
            // Templates read tokens from files, line end included.
            if let ("token", Tree::Text(token)) = (name, &mut value.kind) {
                *token = trim(token).to_owned();
            }
            let member = Member { key: name.to_owned(), line: member.line, earlier_line: None, value };
            let json = |member: &Member| quorate_mesh::from_hcl(&member.value.kind);
            match checked.iter().find(|known| known.key == member.key) {
                None => checked.push(member),
                // Both its name and its alias are given. Two spellings of one of them are reported already.
                Some(known) if is_new && json(known) != json(&member) => {
                    let earlier = known.line;
                    self.report(member.line, format_args!("{path:?} has a different value in line {earlier}"));
                }
                Some(_) => {}
            }
        }
        Object { members: checked }
    }

    /// Records an error, and returns a placeholder for the value.
    fn report(&mut self, line: usize, problem: std::fmt::Arguments<'_>) -> Tree {
        self.findings.errors.push(Finding::at(self.file, line, problem));
        Tree::Null
    }
}

/// What a message says that a value must be.
fn described(shape: Shape) -> &'static str {
    match shape {
        Shape::Bool => "true or false",
        Shape::Int => "a whole number",
        Shape::Float => "a number",
        Shape::Text => "a string",
        Shape::Duration => "a duration, such as \"10s\"",
        Shape::List(Shape::Text) => "a list of strings",
        Shape::List(_) => "a list of objects",
        Shape::Map(Shape::Text) => "an object of strings",
        Shape::Map(Shape::List(_)) => "an object of lists of strings",
        Shape::Map(Shape::Record(_)) => "an object of objects",
        Shape::Map(_) | Shape::Record(_) | Shape::Embedded(_) | Shape::Sidecar => "an object",
        Shape::Any => "anything",
    }
}

/// Below this a float holds every whole number: 2 to the power of 53.
const FLOAT_EXACT_MAX: f64 = 9_007_199_254_740_992.0;

fn is_whole(number: f64) -> bool {
    number.fract() == 0.0 && number.abs() < FLOAT_EXACT_MAX
}

/// Unwraps a single-element list where no list is expected, as in Consul: that is how HCL represents objects.
fn unwrapped(shape: Shape, value: Value) -> Value {
    match (shape, value) {
        (Shape::List(_) | Shape::Any, value) => value,
        (_, Value { line, kind: Tree::List(mut list) }) if list.len() == 1 => {
            list.pop().unwrap_or(Value { line, kind: Tree::Null })
        }
        (_, value) => value,
    }
}
