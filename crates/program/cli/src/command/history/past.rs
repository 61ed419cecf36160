//! Reads keys as they were, for `kv get` and `kv export`.

use quorate_api::KvPair;
use serde::Deserialize;

use crate::command::connect::get;
use crate::command::output::Failure;
use crate::exit;
use crate::flags::AgentFlags;

/// How many unknown keys and prefixes the error names.
const NAMED_MAX: usize = 10;

/// Keys as they were.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(in crate::command) struct Past {
    pub(in crate::command) entries: Vec<KvPair<'static>>,
    unknown_keys: Vec<String>,
    unknown_prefixes: Vec<String>,
}

/// Reads one key, or with `is_prefix` all that start with it.
pub(in crate::command) async fn read_past(
    agent: &AgentFlags,
    key: &str,
    is_prefix: bool,
    moment: &str,
) -> Result<Past, Failure> {
    let parameters = Vec::from_iter([("at", moment)].into_iter().chain(is_prefix.then_some(("recurse", ""))));
    let path = format!("/v1/history/as-of/{key}");
    get(&agent.client().await?, &path, &parameters, &agent.query(), "Error reading the history").await
}

impl Past {
    /// Fails if more keys may have existed.
    pub(in crate::command) fn check_complete(&self) -> Result<(), Failure> {
        let prefixes = self.unknown_prefixes.iter().map(|prefix| format!("other keys under {prefix:?}"));
        let mut unknown = Vec::from_iter(prefixes.chain(self.unknown_keys.iter().map(|key| format!("{key:?}"))));
        if unknown.is_empty() {
            return Ok(());
        }
        let more = unknown.len().saturating_sub(NAMED_MAX);
        unknown.truncate(NAMED_MAX);
        unknown.extend((more > 0).then(|| format!("and {more} more")));
        let text = format!("Error! The history can't tell what these were at that moment: {}", unknown.join(", "));
        Err(Failure::with_code(text, exit::PAST_INCOMPLETE))
    }
}
