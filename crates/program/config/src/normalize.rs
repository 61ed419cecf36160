//! Removes what people and templates leave in values without meaning anything by it: white space around them, capitals
//! in keywords, and empty strings.
//!
//! Nothing here may loosen a restriction or move data. The keys where it could are listed.

use serde_json::Value;

use super::findings::{Finding, Findings};
use super::merge::Merged;
use super::{Entry, Shape};
use crate::input::trim;

/// Keys whose values are keywords, in any case.
const KEYWORDS: &[&str] = &[
    "acl.default_policy",
    "acl.down_policy",
    "default_intention_policy",
    "dns_config.recursor_strategy",
    "limits.request_limits.mode",
];

/// Keys for which an empty string selects the default, and whose readers would otherwise take it literally.
const DEFAULT_IF_EMPTY: &[&str] = &["addresses.dns", "addresses.http", "addresses.https", "node_name"];

/// Lists that allow everything when they are empty, so they must not become empty here.
const ALLOW_LISTS: &[&str] = &["http_config.allow_write_http_from", "serf_lan_allowed_cidrs"];

/// Lists of regular expressions. An empty one matches everything, as in orchestrator.
const PATTERN_LISTS: &[&str] = &[
    "failover.allow_filters",
    "failover.asynchronous",
    "failover.ignore",
    "failover.never_promote",
    "failover.never_recover",
    "failover.rebuild_diverged",
    "failover.recover_intermediates",
    "failover.recover_primaries",
    "failover.require_semi_sync",
    "failover.trusted_hosts",
];

/// Whether every character of a key's value counts. A data directory with a space at its end may already hold data. A
/// blank gossip key is a secret that went missing, and must not pass for none; its reader skips white space itself.
fn is_verbatim(path: &str) -> bool {
    ["data_dir", "encrypt"].contains(&path)
        || ["password", "_pattern", "claim_assertions", "bound_audiences"].iter().any(|end| path.ends_with(end))
}

/// Normalizes the merged values, so an empty string still overrides what an earlier file says.
pub(super) fn apply(merged: &mut Merged, findings: &mut Findings) {
    for (path, entry) in merged.iter_mut().filter(|(path, _)| !is_verbatim(path)) {
        match (entry.key.kind, &mut entry.value) {
            (Shape::Text, Value::String(text)) if KEYWORDS.contains(path) => *text = trim(text).to_ascii_lowercase(),
            (Shape::Text | Shape::Duration, Value::String(text)) => *text = trim(text).to_owned(),
            (Shape::List(Shape::Text), Value::Array(list)) if PATTERN_LISTS.contains(path) => {
                let has_empty = list.iter().any(|pattern| pattern == "");
                let warning = || Finding::about(entry.origin_of(""), "an empty pattern matches everything");
                findings.warnings.extend(has_empty.then(warning));
            }
            (Shape::List(Shape::Text), Value::Array(_)) => normalize_list(entry, findings),
            (Shape::Map(Shape::Text), Value::Object(headers)) if *path == "http_config.response_headers" => {
                headers.remove("");
                headers.values_mut().for_each(|value| *value = trim(value.as_str().unwrap_or_default()).into());
            }
            _ => {}
        }
    }
    merged.retain(|path, entry| !(DEFAULT_IF_EMPTY.contains(path) && entry.value == ""));
}

/// Trims the strings of a list, and drops the empty ones.
fn normalize_list(entry: &mut Entry, findings: &mut Findings) {
    let given = entry.value.as_array().map(Vec::as_slice).unwrap_or_default();
    let kept: Vec<&str> = given.iter().filter_map(Value::as_str).map(trim).filter(|text| !text.is_empty()).collect();
    if kept.is_empty() && !given.is_empty() && ALLOW_LISTS.contains(&entry.key.path) {
        let problem = "it has only empty strings; name the networks, or leave it out to allow all";
        findings.errors.push(Finding::of(entry, problem));
    }
    entry.value = kept.into();
    entry.parts = std::mem::take(&mut entry.parts).into_iter().map(|(text, at)| (trim(&text).to_owned(), at)).collect();
}
