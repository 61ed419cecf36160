//! Calls to a journal that are repeated, and reported while they fail.

use std::pin::pin;
use std::time::Duration;

use quorate_actor::persistence::PersistenceError;
use tokio::time::{sleep, timeout};

use super::troubles::{Problem, Troubles};
use crate::deployment::TroubleKind;
use crate::lock;

/// The pause before a subsystem that has failed is started again, and before a journal is tried again.
pub(super) const FAILURE_PAUSE: Duration = Duration::from_secs(1);

/// After how long a call without an answer is reported.
const SLOW: Duration = Duration::from_secs(10);

/// How long signals wait for a journal, a link or a feeder before they count as stuck. A failover takes less.
pub(super) const OUTAGE_MAX: Duration = Duration::from_secs(60);

#[derive(Clone, Copy)]
pub(super) struct Retry<'a> {
    pub(super) troubles: &'a Troubles,
    /// The instance that needs the journal.
    pub(super) name: &'a str,
    pub(super) tries_max: usize,
    /// Whether signals wait meanwhile.
    pub(super) holds_up: bool,
}

impl Retry<'_> {
    /// Tries until the journal answers, unless it refuses.
    pub(super) async fn call<T, F>(self, call: impl Fn() -> F) -> Result<T, Problem>
    where
        F: Future<Output = Result<T, PersistenceError>>,
    {
        let mut tries = 0;
        loop {
            let error = match self.watch(call()).await {
                Ok(answer) => {
                    self.troubles.clear(self.name, TroubleKind::Journal);
                    return Ok(answer);
                }
                Err(error) => error,
            };
            if let PersistenceError::Fenced { fence, .. } = error {
                *lock(&self.troubles.fence) = Some(fence);
            }
            let problem = self.note(format!("the journal fails: {error}"));
            tries += 1;
            // A write whose answer was lost can arrive late, and then the next one is in conflict.
            if tries == self.tries_max
                || !matches!(error, PersistenceError::Storage(_) | PersistenceError::Conflict { .. })
            {
                return Err(problem);
            }
            sleep(FAILURE_PAUSE).await;
        }
    }

    async fn watch<T>(self, call: impl Future<Output = T>) -> T {
        let mut call = pin!(call);
        loop {
            match timeout(SLOW, &mut call).await {
                Ok(outcome) => return outcome,
                Err(_) => drop(self.note(format!("the journal has not answered for more than {SLOW:?}"))),
            }
        }
    }

    fn note(self, message: String) -> Problem {
        let problem = Problem::new(TroubleKind::Journal, message);
        self.troubles.note(self.name, &problem);
        if self.holds_up {
            self.troubles.escalate(self.name, problem.kind, OUTAGE_MAX);
        }
        problem
    }
}
