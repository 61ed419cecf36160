//! What a query may cost.

use std::sync::Arc;

use quorate_filter::OverBudget;
use quorate_state::{Check, Node, Service, bytes_of};

use super::Answer;

/// The maximum number of bytes in a list of instances. Each repeats its node and that node's checks, so the list can be
/// far larger than the state.
const INSTANCES_BYTES_MAX: usize = 256 << 20;
/// The overhead of a node, service or check beyond its strings: roughly its field names.
const FIELDS_BYTES: usize = 256;

/// Why a query is not answered.
#[derive(Debug, thiserror::Error)]
pub enum TooCostly {
    /// Its filter costs too much.
    #[error(transparent)]
    Filter(#[from] OverBudget),
    /// Its answer would be too large.
    #[error("The answer would have more than {INSTANCES_BYTES_MAX} bytes. Ask for fewer instances, by tag or filter")]
    TooLarge,
}

/// How many more bytes a list of instances or checks may have.
pub(super) struct Room(usize);

impl Room {
    pub(super) fn all() -> Self {
        Self(INSTANCES_BYTES_MAX)
    }

    /// Counts all instances of an answer.
    pub(super) fn count_answer(&mut self, answer: &Answer) -> Result<(), TooCostly> {
        match answer {
            Answer::Health(rows) => rows.iter().try_for_each(|it| self.count(&it.node, &it.service, &it.checks)),
            Answer::Instances(rows) => rows.iter().try_for_each(|(node, service)| self.count(node, service, &[])),
            _ => Ok(()),
        }
    }

    /// Counts an instance towards the size of the answer.
    pub(super) fn count(&mut self, node: &Node, service: &Service, checks: &[Arc<Check>]) -> Result<(), TooCostly> {
        self.take(bytes_of(&(node, service, checks)) + FIELDS_BYTES * (2 + checks.len()))
    }

    /// Counts checks towards the size of the answer. Each repeats the tags of its service.
    pub(super) fn count_checks(&mut self, checks: &[Arc<Check>]) -> Result<(), TooCostly> {
        checks.iter().try_for_each(|check| self.take(bytes_of(check) + FIELDS_BYTES))
    }

    fn take(&mut self, bytes: usize) -> Result<(), TooCostly> {
        self.0 = self.0.checked_sub(bytes).ok_or(TooCostly::TooLarge)?;
        Ok(())
    }
}
