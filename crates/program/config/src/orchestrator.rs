//! Reads the configuration file of orchestrator that `failover.orchestrator_config` names.
//!
//! Each of its keys has a fate in [`table`]. Those that are served become entries of the `failover` block, so they are
//! checked like those, and a reload notices when they change. They keep their own file, line and name for messages. A
//! key that the block sets itself is left as it is.

#[cfg(test)]
mod documentation;
mod table;
mod translate;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use quorate_base::spelling::did_you_mean;
use serde_json::Value;

use self::table::{Fate, Setting};
use super::entry::asks;
use super::findings::{Finding, Findings};
use super::merge::{self, Merged};
use super::{Entry, Origin, file, keys, shape};

/// The key that names the file.
const KEY: &str = "failover.orchestrator_config";

/// The names of all keys.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    table::all().map(|setting| setting.name)
}

/// Adds what the file says, if there is one.
pub(super) fn add_to(merged: &mut Merged, findings: &mut Findings) {
    let Some(path) = merged.get(KEY).and_then(|entry| entry.value.as_str()).filter(|path| !path.is_empty()) else {
        return;
    };
    let path = Arc::new(PathBuf::from(path));
    let Some(object) = file::read_json(&path, findings) else { return };
    let mut spellings = shape::Given::default();
    let mut given = Vec::new();
    for member in object.members.into_iter().filter(|it| !shape::is_comment(&it.key) && !it.key.starts_with('#')) {
        spellings.add(&path, &member.key, &member, findings);
        given.extend(Given::of(&path, member, findings));
    }
    warn_of_those_without_effect(&path, &given, findings);
    let values = translate::Values(given.iter().map(|given| (given.setting.name, &given.value)).collect());
    let entries = given.iter().flat_map(|given| given.entries(&values, findings)).collect();
    let mut translated = merge::merge(vec![entries], Vec::new(), Vec::new());
    // These would win over the block's own file of credentials.
    if merged.contains_key("failover.database.credentials_file") {
        translated.retain(|key, _| !["failover.database.user", "failover.database.password"].contains(key));
    }
    // The block's own choice of clusters has the block's meaning.
    if merged.contains_key("failover.recover_primaries") {
        translated.remove("failover.asynchronous");
    }
    for (key, entry) in translated {
        merged.entry(key).or_insert(entry);
    }
}

/// A key of the file, with a value of the right kind.
struct Given {
    setting: Setting,
    value: Value,
    line: usize,
    origin: Origin,
}

impl Given {
    /// `None` for an unknown key, a wrong value and `null`.
    fn of(path: &Arc<PathBuf>, member: quorate_hcl::Member, findings: &mut Findings) -> Option<Self> {
        let name = &member.key;
        let line = member.line;
        // Go reads names in any case.
        let Some(setting) = table::all().find(|setting| setting.name.eq_ignore_ascii_case(name)) else {
            let hint = did_you_mean(name, names());
            findings.errors.push(Finding::at(path, line, format_args!("unknown key {name:?}{hint}")));
            return None;
        };
        let value =
            quorate_mesh::from_hcl(&shape::checked(path, setting.name, setting.kind, member.value, findings).kind);
        let origin = Origin::File(path.clone(), line, setting.name);
        (!value.is_null()).then_some(Self { setting, value, line, origin })
    }

    /// What it becomes in the `failover` block.
    fn entries(&self, values: &translate::Values<'_>, findings: &mut Findings) -> Vec<Entry> {
        let translated = match self.setting.fate {
            Fate::Same(key) | Fate::Kept(key) => Ok(vec![(key, self.value.clone())]),
            Fate::Time(key, unit) => Ok(vec![(key, format!("{}{unit}", self.value).into())]),
            Fate::Hooks(key) => translate::hooks(key, &self.value, values),
            Fate::Translated(_, translate) => translate(&self.value, values),
            Fate::Widened(key, warning) => {
                findings.warnings.extend(asks(&self.value).then(|| Finding::about(&self.origin, warning)));
                Ok(vec![(key, self.value.clone())])
            }
            Fate::Refused(why) if asks(&self.value) => Err(why.to_owned()),
            Fate::RefusedIfOff(why) if !asks(&self.value) => Err(why.to_owned()),
            Fate::RefusedUnless(usual, why) if self.value != usual => Err(why.to_owned()),
            Fate::Refused(_) | Fate::RefusedIfOff(_) | Fate::RefusedUnless(..) => Ok(Vec::new()),
            Fate::NoEffect(_) | Fate::NoEffectUnless(..) => Ok(Vec::new()),
        };
        let translated = translated.unwrap_or_else(|problem| {
            findings.errors.push(Finding::about(&self.origin, problem));
            Vec::new()
        });
        // An empty text stands for none, and must not replace what a synonym says.
        let said = translated.into_iter().filter(|(_, value)| value != "");
        said.filter_map(|(key, value)| {
            let path = format!("failover.{key}");
            let key = keys::find(&path).or_else(|| keys::OF_ORCHESTRATOR.iter().find(|key| key.path == path))?;
            Some(Entry::new(key, value, self.origin.clone()))
        })
        .collect()
    }

    /// Why it has no effect, if that is so.
    fn no_effect(&self) -> Option<&'static str> {
        match self.setting.fate {
            Fate::NoEffect(why) => Some(why),
            Fate::NoEffectUnless(usual, why) if self.value.as_bool() != Some(usual) => Some(why),
            _ => None,
        }
    }
}

/// One warning for each reason, since a usual file has dozens of such keys.
fn warn_of_those_without_effect(path: &Arc<PathBuf>, given: &[Given], findings: &mut Findings) {
    let mut by_reason: BTreeMap<&str, (usize, Vec<String>)> = BTreeMap::new();
    for one in given {
        if let Some(why) = one.no_effect() {
            by_reason.entry(why).or_insert((one.line, Vec::new())).1.push(format!("{:?}", one.setting.name));
        }
    }
    for (why, (line, names)) in by_reason {
        findings.warnings.push(Finding::at(path, line, format_args!("{}: no effect: {why}", names.join(", "))));
    }
}
