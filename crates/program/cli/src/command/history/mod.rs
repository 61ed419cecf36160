//! The commands about the history. Its routes do the work; these put the answers into words.

mod past;
mod settings;
mod timeline;
mod undo;
mod versions;

use quorate_api::acl::Time;
use serde::Deserialize;

pub(super) use self::past::read_past;
pub(super) use self::settings::operate;
pub(super) use self::timeline::timeline;
pub(super) use self::undo::{revert_keys, undo_acl, undo_config, undo_intentions, undo_keys};
pub(super) use self::versions::{of_config, of_intentions, of_key, print_past_entry};

/// How far back the history reaches.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Horizon {
    index: u64,
    time: Time,
}

impl std::fmt::Display for Horizon {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{} (index {})", seconds(self.time), self.index)
    }
}

/// A time in whole seconds, as the flags take it.
pub(super) fn seconds(time: Time) -> String {
    Time::from_ns(time.ns().unwrap_or(0) / 1_000_000_000 * 1_000_000_000).to_string()
}

/// Who made a change, to follow what they did.
fn by(author: &str, name: &str) -> String {
    match author {
        "" => String::new(),
        "cluster" => " by the servers".to_owned(),
        accessor if name.is_empty() => format!(" by token {accessor}"),
        accessor => format!(" by {name:?} (token {accessor})"),
    }
}

fn count_of_keys(keys: usize) -> String {
    if keys == 1 { "1 key".to_owned() } else { format!("{keys} keys") }
}
