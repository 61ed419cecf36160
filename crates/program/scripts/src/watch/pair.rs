//! A key as handlers get it.

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// Reads a key of the HTTP API, and writes it in the format of Consul's own client.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Pair {
    pub(super) key: String,
    create_index: u64,
    modify_index: u64,
    lock_index: u64,
    flags: u64,
    /// Both formats have base64, so it is only copied.
    value: Option<Box<RawValue>>,
    session: String,
}
