//! Limits the cost of running filters.

/// How many steps all filters of one query may take: in the worst case a few seconds of one processor.
pub(crate) const STEPS_MAX: u64 = 1_000_000_000;

/// What remains of one query's budget.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    steps: u64,
}

/// Answering the query would take more work than allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "The filter takes too long on these results: more than the {STEPS_MAX} steps that one query may take. Ask for \
     fewer results, or use simpler patterns"
)]
pub struct OverBudget;

impl Default for Budget {
    /// The full budget of one query.
    fn default() -> Self {
        Self::of(STEPS_MAX)
    }
}

impl Budget {
    /// A budget with this many steps.
    pub fn of(steps: u64) -> Self {
        Self { steps }
    }

    /// The remaining steps.
    pub fn left(&self) -> u64 {
        self.steps
    }

    /// Takes steps, before the work that they stand for.
    pub(crate) fn take(&mut self, steps: u64) -> Result<(), OverBudget> {
        self.steps = self.steps.checked_sub(steps).ok_or(OverBudget)?;
        Ok(())
    }
}
