//! A parsed file: an [`Entry`] for each key, and the definitions of services, checks and watches.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_hcl::{Kind as Tree, Member, Object, Value};

use super::definition::{Definition, DefinitionKind};
use super::findings::{Finding, Findings};
use super::shape::{self, Given};
use super::{Entry, Key, Origin, Shape, Treatment, keys, suggestions};

/// What one file says.
#[derive(Debug, Default)]
pub(crate) struct Layer {
    pub entries: Vec<Entry>,
    pub definitions: Vec<Definition>,
    pub(crate) findings: Findings,
}

/// Splits a file into entries. Invalid ones are skipped and reported as findings.
pub(super) fn of(file: &Path, values: Object) -> Layer {
    let mut reader = Reader { file: Arc::new(file.to_owned()), layer: Layer::default() };
    reader.members("", values);
    reader.rename();
    reader.refuse_contradictions();
    reader.layer
}

struct Reader {
    file: Arc<PathBuf>,
    layer: Layer,
}

impl Reader {
    fn members(&mut self, group: &str, object: Object) {
        let mut given = Given::default();
        for member in object.members.into_iter().filter(|member| !shape::is_comment(&member.key)) {
            let path = if group.is_empty() { member.key.clone() } else { format!("{group}.{}", member.key) };
            // A dot between group and key is for messages; one key has a dot in its name.
            if member.key.contains('.') && member.key != keys::WITH_DOT {
                self.unknown(&path, member.line);
                continue;
            }
            given.add(&self.file, &path, &member, &mut self.layer.findings);
            match keys::find(&path) {
                Some(key) => self.key(key, member),
                None if keys::is_group(&path) => self.group(&path, member.value),
                None => self.unknown(&path, member.line),
            }
        }
    }

    /// A group is an object, or `null`. HCL makes a list of blocks with one name: all of them count.
    fn group(&mut self, path: &str, value: Value) {
        match value.kind {
            Tree::Null => {}
            Tree::Object(object) => self.members(path, object),
            Tree::List(list) if !list.is_empty() => list.into_iter().for_each(|one| self.group(path, one)),
            _ => {
                let error = Finding::at(&self.file, value.line, format_args!("{path:?} must be an object"));
                self.layer.findings.add_unreadable(error);
            }
        }
    }

    fn key(&mut self, key: &'static Key, member: Member) {
        let errors = self.layer.findings.errors.len();
        match (DefinitionKind::of_key(key.path), key.kind) {
            (Some(kind), Shape::Record(_) | Shape::List(Shape::Record(_))) => self.define(key, kind, member.value),
            _ => {
                let value = shape::checked(&self.file, key.path, key.kind, member.value, &mut self.layer.findings);
                self.entry(key, member.line, &value);
            }
        }
        if self.layer.findings.errors.len() > errors {
            self.layer.findings.unread.insert(key.path);
        }
    }

    /// Accepts one definition or a list, whether the key is singular or plural: the intent is clear.
    fn define(&mut self, key: &Key, kind: DefinitionKind, value: Value) {
        let (Shape::Record(fields) | Shape::List(&Shape::Record(fields))) = key.kind else { return };
        let (is_one, written) = match value.kind {
            Tree::List(list) => (list.len() == 1 && matches!(key.kind, Shape::Record(_)), list),
            _ => (true, vec![value]),
        };
        for (position, one) in written.into_iter().enumerate() {
            let path = if is_one { key.path.to_owned() } else { format!("{}[{position}]", key.path) };
            let errors = self.layer.findings.errors.len();
            let one = shape::checked(&self.file, &path, Shape::Record(fields), one, &mut self.layer.findings);
            // A malformed definition is not interpreted: that would only produce more messages about the same error.
            let is_whole = errors == self.layer.findings.errors.len();
            if let (Tree::Object(values), true) = (one.kind, is_whole) {
                self.layer.definitions.push(Definition { kind, file: self.file.clone(), path, line: one.line, values });
            }
        }
    }

    fn entry(&mut self, key: &'static Key, line: usize, value: &Value) {
        // `null` says nothing.
        if matches!(value.kind, Tree::Null) {
            return;
        }
        let origin = |line| Origin::File(self.file.clone(), line, key.path);
        let mut parts = BTreeMap::new();
        match &value.kind {
            Tree::List(list) => {
                let texts = list.iter().filter_map(|one| match &one.kind {
                    Tree::Text(text) => Some((text.clone(), origin(one.line))),
                    _ => None,
                });
                parts.extend(texts);
            }
            Tree::Object(object) => {
                parts.extend(object.members.iter().map(|member| (member.key.clone(), origin(member.line))));
            }
            _ => {}
        }
        let value = match quorate_mesh::from_hcl(&value.kind) {
            // One entry without a list around it. Those of several files must add up, as lists do.
            one @ serde_json::Value::Object(_) if key.path == "config_entries.bootstrap" => vec![one].into(),
            value => value,
        };
        self.layer.entries.push(Entry { parts, ..Entry::new(key, value, origin(line)) });
    }

    /// Maps old key names to the new ones. Templates leave an old name empty beside the new one.
    fn rename(&mut self) {
        let given: Vec<&str> = self.layer.entries.iter().map(|entry| entry.key.path).collect();
        self.layer.entries.retain_mut(|entry| {
            let Treatment::Renamed(now) = entry.key.treatment else { return true };
            entry.key = keys::find(now).unwrap_or(entry.key);
            entry.value != "" || !given.contains(&now)
        });
    }

    /// Refuses a value that would replace a different one: from the key's other name, or from a second block.
    fn refuse_contradictions(&mut self) {
        let mut seen: BTreeMap<&str, &Entry> = BTreeMap::new();
        for entry in &self.layer.entries {
            let Some(earlier) = seen.insert(entry.key.path, entry) else { continue };
            let contradicts = match (&earlier.value, &entry.value) {
                (serde_json::Value::Array(_), serde_json::Value::Array(_)) => false,
                (serde_json::Value::Object(earlier), serde_json::Value::Object(later)) => {
                    later.iter().any(|(name, value)| earlier.get(name).is_some_and(|known| known != value))
                }
                (earlier, later) => earlier != later,
            };
            if let (true, Origin::File(_, line, name)) = (contradicts, &earlier.origin) {
                let problem = format_args!("{name:?} in line {line} gives the same setting a different value");
                self.layer.findings.errors.push(Finding::of(entry, problem));
            }
        }
    }

    fn unknown(&mut self, path: &str, line: usize) {
        self.report(line, format_args!("unknown key {path:?}{}", suggestions::at_top(path)));
    }

    fn report(&mut self, line: usize, problem: std::fmt::Arguments<'_>) {
        self.layer.findings.errors.push(Finding::at(&self.file, line, problem));
    }
}
