//! The error for an invalid filter.

/// Why a text is not a valid filter for an endpoint. Consul answers with status 500 and the error's text as the body.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Failed to create boolean expression evaluator: {reason}")]
pub struct FilterError {
    offset: usize,
    reason: String,
    is_schema_mismatch: bool,
}

impl FilterError {
    pub(crate) fn syntax(offset: usize, reason: String) -> Self {
        Self { offset, reason, is_schema_mismatch: false }
    }

    pub(crate) fn schema_mismatch(offset: usize, reason: String) -> Self {
        Self { offset, reason, is_schema_mismatch: true }
    }

    /// The position of the error, in bytes. The texts of syntax errors contain it too.
    pub fn offset(&self) -> usize {
        self.offset
    }

    /// Whether the syntax is valid, but the filter does not fit the endpoint's results.
    pub fn is_schema_mismatch(&self) -> bool {
        self.is_schema_mismatch
    }

    /// The error without its introduction. This is Consul's text where it serves `health/service` from its cache
    /// (`?cached`, and blocking queries).
    pub fn reason(&self) -> &str {
        &self.reason
    }
}
