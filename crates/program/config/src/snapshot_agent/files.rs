//! Collects the blocks `snapshot_agent` of configuration files. All else in them belongs to the agent.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use quorate_base::spelling::did_you_mean;
use quorate_hcl::{Kind, Member, Value};

use super::keys::KEYS;
use super::values::Values;
use crate::entry::Origin;
use crate::findings::{Finding, Findings};
use crate::shape::is_comment;
use crate::{file, input, keys, suggestions};

const DESTINATIONS: &str = "backup_destinations";
const LOGIN_META: &str = "login.meta";
pub(super) const EMPTY: &str = "it is empty; give it a value, or leave it out";

/// What all files say.
#[derive(Default)]
pub(super) struct Given {
    pub(super) values: Values,
    /// The keys that are empty, and may be.
    pub(super) empty: Vec<(&'static str, Origin)>,
    pub(super) login_meta: BTreeMap<String, String>,
    /// The entries of `backup_destinations`.
    pub(super) destinations: Vec<(Origin, Values)>,
}

pub(super) fn read(paths: &[PathBuf], findings: &mut Findings) -> Given {
    let mut given = Given::default();
    let mut has_block = false;
    let files: Vec<_> = paths.iter().flat_map(|path| file::read_values(path, file::Format::ByName, findings)).collect();
    for (path, values) in files {
        let mut walk = Walk { file: Arc::new(path), findings };
        for Member { key, line, value, .. } in &values.members {
            if key.eq_ignore_ascii_case("snapshot_agent") {
                has_block = true;
                walk.block("", value, &mut given);
            } else if keys::find(key).is_none() && !keys::is_group(key) && !is_comment(key) {
                walk.refuse(*line, format!("unknown key {key:?}{}", suggestions::at_top(key)));
            }
        }
    }
    if !paths.is_empty() && !has_block && findings.errors.is_empty() {
        findings.errors.push(Finding::new("none of the .json and .hcl files has a block \"snapshot_agent\""));
    }
    given
}

struct Walk<'a> {
    file: Arc<PathBuf>,
    findings: &'a mut Findings,
}

impl Walk<'_> {
    fn block(&mut self, prefix: &str, block: &Value, given: &mut Given) {
        for Member { key, line, value, .. } in self.members(block) {
            let path = format!("{prefix}{}", key.to_ascii_lowercase());
            if let Some(key) = KEYS.iter().find(|key| key.path == path) {
                let text = self.text(&path, value);
                let origin = Origin::File(self.file.clone(), *line, key.path);
                match input::trim(&text) {
                    "" if key.may_be_empty => given.empty.push((key.path, origin)),
                    "" => self.findings.errors.push(Finding::about(&origin, EMPTY)),
                    text => given.values.set(key.path, text, origin),
                }
            } else if path == LOGIN_META {
                for member in self.members(value) {
                    given.login_meta.insert(member.key.clone(), self.text(&path, &member.value));
                }
            } else if path == DESTINATIONS {
                self.destinations(value, given);
            } else if storages().any(|known| known == path) && elements(value).len() > 1 {
                self.refuse(*line, format!("{path:?} is given more than once; put them into {DESTINATIONS:?}"));
            } else if blocks().any(|known| known == path) {
                self.block(&format!("{path}."), value, given);
            } else {
                self.unknown(*line, &path, KEYS.iter().map(|key| key.path).chain(blocks()).chain([DESTINATIONS]));
            }
        }
    }

    fn destinations(&mut self, block: &Value, given: &mut Given) {
        for Member { key, line, value, .. } in self.members(block) {
            let Some(storage) = storages().find(|known| known.eq_ignore_ascii_case(key)) else {
                self.unknown(*line, key, storages());
                continue;
            };
            for element in elements(value) {
                let mut entry = Given::default();
                self.block(&format!("{storage}."), element, &mut entry);
                given.destinations.push((Origin::File(self.file.clone(), element.line, storage), entry.values));
            }
        }
    }

    fn members<'v>(&mut self, block: &'v Value) -> Vec<&'v Member> {
        let mut members = Vec::new();
        for element in elements(block) {
            match &element.kind {
                Kind::Object(object) => members.extend(&object.members),
                other => self.refuse(element.line, format!("expected a block, but found {}", other.name())),
            }
        }
        members
    }

    fn text(&mut self, path: &str, value: &Value) -> String {
        match &value.kind {
            Kind::Null => String::new(),
            Kind::Bool(value) => value.to_string(),
            Kind::Integer(value) => value.to_string(),
            Kind::Float(value) => value.to_string(),
            Kind::Text(value) => value.clone(),
            Kind::List(_) | Kind::Object(_) => {
                self.refuse(value.line, format!("{path:?}: it must be a single value"));
                String::new()
            }
        }
    }

    fn unknown(&mut self, line: usize, path: &str, known: impl Iterator<Item = &'static str>) {
        let hint = did_you_mean(path, known);
        self.refuse(line, format!("unknown key {path:?}{hint}"));
    }

    fn refuse(&mut self, line: usize, problem: String) {
        self.findings.errors.push(Finding::at(&self.file, line, problem));
    }
}

/// In HCL, every block is a list of objects. In JSON, it may also be one object.
fn elements(value: &Value) -> &[Value] {
    match &value.kind {
        Kind::Null => &[],
        Kind::List(list) => list,
        _ => std::slice::from_ref(value),
    }
}

fn blocks() -> impl Iterator<Item = &'static str> {
    KEYS.iter().filter_map(|key| Some(key.path.split_once('.')?.0))
}

fn storages() -> impl Iterator<Item = &'static str> {
    blocks().filter(|block| block.ends_with("_storage"))
}
