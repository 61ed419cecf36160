//! How saving snapshots is going, in the terms of a health check.

use quorate_api::CheckUpdate;

/// From best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Status {
    Passing,
    /// The snapshot is saved, but old ones were not deleted.
    Warning,
    /// The snapshot is not saved.
    Critical,
}

#[derive(Clone)]
pub(super) struct Health {
    pub(super) status: Status,
    pub(super) output: String,
}

impl Health {
    /// The worse status, and both outputs.
    pub(super) fn and(self, other: Self) -> Self {
        Self { status: self.status.max(other.status), output: format!("{}\n{}", self.output, other.output) }
    }

    pub(super) fn update(&self) -> CheckUpdate {
        let status = match self.status {
            Status::Passing => "passing",
            Status::Warning => "warning",
            Status::Critical => "critical",
        };
        CheckUpdate { status: status.to_owned(), output: self.output.clone() }
    }
}
