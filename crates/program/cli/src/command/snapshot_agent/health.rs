//! How saving snapshots is going, in the terms of a health check.

use quorate_api::CheckUpdate;
use quorate_state::CheckStatus;

#[derive(Clone)]
pub(super) struct Health {
    /// Critical if the snapshot is not saved. A warning if it is saved, but old ones were not deleted.
    pub(super) status: CheckStatus,
    pub(super) output: String,
}

impl Health {
    /// The worse status, and both outputs.
    pub(super) fn and(self, other: Self) -> Self {
        Self { status: self.status.max(other.status), output: format!("{}\n{}", self.output, other.output) }
    }

    pub(super) fn update(&self) -> CheckUpdate {
        CheckUpdate { status: self.status.as_str().to_owned(), output: self.output.clone() }
    }
}
