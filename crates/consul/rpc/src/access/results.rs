//! The outcomes that the calls of this part have in common.

use quorate_mesh::remote::Release;

use crate::call::Call;
use crate::error::Error;

/// Refuses what the server would ignore, because it is older than `since`.
pub(super) fn require_release(call: &Call, since: Release, what: &str) -> Result<(), Error> {
    if call.version() < since { Err(unavailable(call, what)) } else { Ok(()) }
}

pub(super) fn unavailable(call: &Call, what: &str) -> Error {
    let [major, minor, patch] = call.version();
    Error::needs_quorate(&format!("{what} is not available with Consul {major}.{minor}.{patch}: it"))
}
