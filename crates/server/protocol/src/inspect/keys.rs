//! Searches keys, and lists their locks.
//!
//! A key that the caller may not see is skipped before it is searched or counted, so no answer depends on it.

use std::ops::Range;

use quorate_state::{Index, Key, SessionId, State};
use regex::bytes::RegexBuilder;

use crate::error::Refusal;

/// The longest text to search for. Compiling it takes time.
const TEXT_BYTES_MAX: usize = 256;
/// The most matches in one answer.
const MATCHES_MAX: usize = 1_000;
/// How many bytes of names and values one search goes through, which takes less than a second.
const SEARCHED_BYTES_MAX: usize = 256 << 20;
/// How much an excerpt shows on each side of a hit, so that it fits a line.
const CONTEXT_BYTES: usize = 40;

/// A search in the names and values of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeySearch {
    /// What to find, in any case.
    pub text: String,
    /// Which keys to search.
    pub prefix: Key,
    /// The most matches to return.
    pub limit: usize,
}

/// What a search found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SearchResult {
    pub matches: Vec<KeyMatch>,
    /// Whether it stopped early.
    pub is_truncated: bool,
}

/// A key that a search found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyMatch {
    pub key: Key,
    /// Whether that contains the text.
    pub is_in_name: bool,
    /// The text around the first hit in its value; empty if there is none.
    pub excerpt: String,
}

/// A key that a session holds, without its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lock {
    pub key: Key,
    pub session: SessionId,
    /// How often it was acquired.
    pub lock_index: u64,
    pub flags: u64,
    /// When it last changed.
    pub modified: Index,
}

impl KeySearch {
    /// Searches the keys that are shown to the caller. This may take a long time.
    pub fn run(&self, state: &State, is_shown: impl Fn(&Key) -> bool) -> Result<SearchResult, Refusal> {
        if !(1..=TEXT_BYTES_MAX).contains(&self.text.len()) {
            return Err(Refusal::TooCostly(format!("The text to search for must have 1 to {TEXT_BYTES_MAX} bytes")));
        }
        if !(1..=MATCHES_MAX).contains(&self.limit) {
            return Err(Refusal::TooCostly(format!("The limit must be between 1 and {MATCHES_MAX}")));
        }
        let pattern = RegexBuilder::new(&regex::escape(&self.text)).case_insensitive(true).build();
        let pattern = pattern.map_err(|error| Refusal::TooCostly(error.to_string()))?;
        let mut matches = Vec::new();
        let mut searched_bytes = 0;
        for (key, entry) in state.keys_under(self.prefix.as_bytes()).filter(|(key, _)| is_shown(key)) {
            searched_bytes += key.as_bytes().len() + entry.value.len();
            let is_in_name = pattern.is_match(key.as_bytes());
            let hit = pattern.find(&entry.value);
            let is_match = is_in_name || hit.is_some();
            if searched_bytes > SEARCHED_BYTES_MAX || (is_match && matches.len() == self.limit) {
                return Ok(SearchResult { matches, is_truncated: true });
            }
            if is_match {
                let excerpt = hit.map(|hit| excerpt(&entry.value, hit.range())).unwrap_or_default();
                matches.push(KeyMatch { key: key.clone(), is_in_name, excerpt });
            }
        }
        Ok(SearchResult { matches, is_truncated: false })
    }
}

/// One line of whole characters around a hit.
fn excerpt(value: &[u8], hit: Range<usize>) -> String {
    let is_boundary = |at: &usize| value.get(*at).is_none_or(|byte| byte & 0xc0 != 0x80);
    let start = (hit.start.saturating_sub(CONTEXT_BYTES)..hit.start).find(is_boundary).unwrap_or(hit.start);
    let end = (hit.end..=value.len().min(hit.end + CONTEXT_BYTES)).rfind(is_boundary).unwrap_or(hit.end);
    String::from_utf8_lossy(&value[start..end]).replace(char::is_control, " ")
}

/// The locks on the keys that are shown to the caller, by key.
pub fn locks(state: &State, is_shown: impl Fn(&Key) -> bool) -> Vec<Lock> {
    let mut locks = Vec::from_iter(state.held_keys().filter(|(key, _)| is_shown(key)).filter_map(|(key, entry)| {
        let lock_index = entry.lock_index;
        let flags = entry.flags;
        let modified = entry.stamp.modified;
        Some(Lock { key: key.clone(), session: entry.session?, lock_index, flags, modified })
    }));
    locks.sort_by(|one, other| one.key.cmp(&other.key));
    locks
}
