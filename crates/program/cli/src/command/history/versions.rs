//! `kv history`, `config history` and `intention history`: versions, each with what it changed.

use std::time::Duration;

use quorate_api::Bytes64;
use quorate_api::acl::Time;
use quorate_api::client::RawAnswer;
use quorate_base::printable;
use quorate_mesh::Kind;
use serde::Deserialize;
use similar::TextDiff;

use super::{Horizon, by, seconds};
use crate::command::connect::get;
use crate::command::output::{Failure, at_most_one, go_json, note, print, print_block, print_raw, require, text};
use crate::flags::{AgentFlags, ConfigHistoryFlags, NamedHistoryFlags, VersionsFlags};

const FAILED: &str = "Error reading the history";
/// The most versions that the route gives.
const VERSIONS_MAX: usize = 1_000;
/// How many unchanged lines stand around a change.
const CONTEXT_LINES: usize = 2;
/// After this time, a diff settles for more lines than needed.
const DIFF_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Versions {
    versions: Vec<Version>,
    more: bool,
    thinned: bool,
    excluded: bool,
    values_shown: bool,
    horizon: Horizon,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Version {
    index: u64,
    time: Option<Time>,
    author: String,
    #[serde(default)]
    author_name: String,
    action: String,
    value: Option<Bytes64<'static>>,
    flags: u64,
}

/// Turns a value into the text that is compared; `None` if it is none.
type Reader = fn(&[u8]) -> Option<String>;

pub(in crate::command) async fn of_key(flags: NamedHistoryFlags) -> Result<(), Failure> {
    let key = at_most_one(flags.arguments)?.map(text).transpose()?.unwrap_or_default();
    let key = key.strip_prefix('/').unwrap_or(&key);
    require(key, "Error! Missing KEY argument")?;
    list(&format!("/v1/history/kv/{key}"), &flags.versions, |bytes| String::from_utf8(bytes.into()).ok()).await
}

pub(in crate::command) async fn of_config(flags: ConfigHistoryFlags) -> Result<(), Failure> {
    require(&flags.kind, "Must specify the -kind parameter")?;
    require(&flags.name, "Must specify the -name parameter")?;
    list(&config_path(&flags.kind, &flags.name), &flags.versions, indented).await
}

pub(in crate::command) async fn of_intentions(flags: NamedHistoryFlags) -> Result<(), Failure> {
    let destination = at_most_one(flags.arguments)?.map(text).transpose()?.unwrap_or_default();
    require(&destination, "Error! Missing DESTINATION argument")?;
    list(&config_path(Kind::Intentions.word(), &destination), &flags.versions, indented).await
}

/// Prints a config entry as it was.
pub(in crate::command) async fn print_past_entry(
    agent: &AgentFlags,
    kind: &str,
    name: &str,
    moment: &str,
) -> Result<(), Failure> {
    let parameters = [("at", moment), ("limit", "1")];
    let found: Versions =
        get(&agent.client().await?, &config_path(kind, name), &parameters, &agent.query(), FAILED).await?;
    let problem = match found.versions.first() {
        _ if !found.values_shown => "old versions need the permission to write the entry".to_owned(),
        Some(Version { value: Some(value), .. }) => return print_raw(indented(&value.0).unwrap_or_default()),
        Some(version) if version.action == "deleted" => format!("it was deleted at index {}", version.index),
        Some(version) if version.action == "restored" => {
            format!("the snapshot that was restored at index {} lacked it, or that version was not kept", version.index)
        }
        Some(version) => format!("its version of index {} was not kept", version.index),
        None => format!("the history, which reaches back to {}, has no version of that moment", found.horizon),
    };
    Err(Failure::new(format!("Error reading config entry {kind}/{name}: {problem}")))
}

fn config_path(kind: &str, name: &str) -> String {
    format!("/v1/history/config/{kind}/{name}")
}

fn indented(json: &[u8]) -> Option<String> {
    go_json(&quorate_json::value(json).ok()?, "    ").ok()
}

async fn list(path: &str, flags: &VersionsFlags, read: Reader) -> Result<(), Failure> {
    let is_json = flags.format == "json";
    // The oldest version that is printed is compared with one more.
    let limit = flags.limit.saturating_add((!is_json && flags.limit != VERSIONS_MAX).into()).to_string();
    let mut parameters = vec![("limit", &*limit)];
    parameters.extend(flags.as_of.as_deref().map(|moment| ("at", moment)));
    parameters.extend(is_json.then_some(("pretty", "")));
    let answer = flags.agent.client().await?.raw_get(path, &parameters, &flags.agent.query()).await;
    let answer = answer.and_then(RawAnswer::success).map_err(Failure::of(FAILED))?;
    if is_json {
        return print_raw(answer.trim_ascii_end());
    }
    let found: Versions = quorate_json::from_slice(&answer).map_err(Failure::of(FAILED))?;
    for (position, version) in found.versions.iter().enumerate().take(flags.limit) {
        print(version.heading())?;
        let older = found.versions.get(position + 1);
        for line in version.changes(older, read).into_iter().filter(|_| found.values_shown) {
            print_block(format!("    {}", printable::line(&line)))?;
        }
    }
    found.remarks(flags.limit).into_iter().for_each(note);
    Ok(())
}

impl Versions {
    /// What the list leaves out.
    fn remarks(&self, printed: usize) -> Vec<String> {
        let last = self.versions[..printed.min(self.versions.len())].last();
        let reach = match last {
            _ if self.excluded => "This key is under a prefix that is excluded from the history.".to_owned(),
            Some(last) if self.more || self.versions.len() > printed => {
                format!("For older versions, add -as-of={}.", last.index.saturating_sub(1))
            }
            _ if self.thinned => "Older versions were dropped, because there were too many.".to_owned(),
            _ => format!("The history reaches back to {}.", self.horizon),
        };
        let hidden = (!self.values_shown).then(|| "Values are shown only to those who may write them.".to_owned());
        [reach].into_iter().chain(hidden).collect()
    }
}

impl Version {
    fn heading(&self) -> String {
        let what = match &*self.action {
            "written" => "written; the history lacks when and by whom",
            "restored" => "a snapshot was restored",
            "too-large" => "perhaps part of a change that was too large to keep",
            "purged" => "earlier versions were purged",
            "included" => "no longer excluded from the history",
            action => action,
        };
        let time = self.time.map(|time| format!("{}  ", seconds(time))).unwrap_or_default();
        format!("{}  {time}{what}{}", self.index, by(&self.author, &self.author_name))
    }

    /// The lines that differ from the version before.
    fn changes(&self, older: Option<&Self>, read: Reader) -> Vec<String> {
        let is_new = self.action == "created";
        let older = older.filter(|older| !is_new && older.value.is_some());
        let new = self.value.as_ref();
        let old = older.and_then(|older| older.value.as_ref());
        if new.is_none() && self.action != "deleted" {
            let is_write = is_new || matches!(&*self.action, "changed" | "locked" | "unlocked");
            return Vec::from_iter(is_write.then(|| "(the value was not kept)".to_owned()));
        }
        let text = |value: Option<&Bytes64<'_>>| match value {
            Some(Bytes64(bytes)) => read(bytes).unwrap_or_else(|| format!("({} bytes that are not text)", bytes.len())),
            None => String::new(),
        };
        // Without a version to compare with, the lines are neither old nor new.
        let mut lines = match (old, is_new) {
            (None, false) => text(new).lines().map(|line| format!("  {line}")).collect(),
            _ => diff(&text(old), &text(new)),
        };
        if lines.is_empty() && new.is_some() && old.is_some() && new != old {
            lines.push("(the bytes differ)".to_owned());
        }
        let old_flags = older.map_or(0, |older| older.flags);
        lines.extend((new.is_some() && old_flags != self.flags).then(|| format!("(flags: {})", self.flags)));
        lines
    }
}

fn diff(old: &str, new: &str) -> Vec<String> {
    let [old, new] = [old, new].map(|text| Vec::from_iter(text.split_terminator('\n')));
    let diff = TextDiff::configure().timeout(DIFF_TIMEOUT).diff_slices(&old, &new);
    let hunks = diff.grouped_ops(CONTEXT_LINES).into_iter().map(|hunk| {
        let changes = hunk.iter().flat_map(|operation| diff.iter_changes(operation));
        Vec::from_iter(changes.map(|change| format!("{} {}", change.tag(), change.value())))
    });
    Vec::from_iter(hunks).join(&"...".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_diff_has_the_changed_lines_and_their_neighbours() {
        let lines = |first: &str, last: &str| format!("{first}\n2\n3\n4\n5\n6\n7\n{last}");
        let expected = ["- a", "+ b", "  2", "  3", "...", "  6", "  7", "- y", "+ z"];
        assert_eq!(diff(&lines("a", "y"), &lines("b", "z")), expected);
        assert_eq!(diff("", "new"), ["+ new"]);
        assert!(diff("same", "same").is_empty());
    }
}
