//! The outcomes that the calls of this part have in common.

use std::sync::Arc;

use quorate_mesh::remote::Release;
use quorate_protocol::{Answer, Answered, Indexed, Reply};

use crate::call::Call;
use crate::error::Error;
use crate::message::QueryMeta;

pub(super) fn answered(meta: &QueryMeta, answer: Answer) -> Reply {
    let answer = Indexed::new(meta.index, answer).filtered(meta.is_filtered_by_acls);
    Reply::Answered(Answered::new(Arc::new(answer), meta.freshness))
}

/// Refuses what the server would ignore, because it is older than `since`.
pub(super) fn require_release(call: &Call, since: Release, what: &str) -> Result<(), Error> {
    if call.version() < since { Err(unavailable(call, what)) } else { Ok(()) }
}

pub(super) fn unavailable(call: &Call, what: &str) -> Error {
    let [major, minor, patch] = call.version();
    Error::needs_quorate(&format!("{what} is not available with Consul {major}.{minor}.{patch}: it"))
}
