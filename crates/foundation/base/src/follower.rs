//! Paces a blocking query that is repeated for as long as its answer is needed.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

use crate::backoff::Backoff;
use crate::host::Random;

/// Decides when the next query is sent, and which index it waits after. A loop asks with [`seen`](Self::seen), handles
/// the outcome, and awaits [`advance`](Self::advance).
pub struct Follower {
    interval: Duration,
    backoff: Backoff,
    random: Arc<dyn Random>,
    seen: Option<u64>,
    asked_at: Instant,
}

impl Follower {
    /// Queries start at least `interval` apart, so changes within it arrive together.
    pub fn new(interval: Duration, backoff: Backoff, random: Arc<dyn Random>) -> Self {
        Self { interval, backoff, random, seen: None, asked_at: Instant::now() }
    }

    /// For a caller that has an answer already.
    pub fn starting_after(self, index: u64) -> Self {
        Self { seen: Some(index), ..self }
    }

    /// The index of the last answer. `None` if the next query must not wait.
    pub fn seen(&self) -> Option<u64> {
        self.seen
    }

    /// Whether queries have failed for so long that it is worth a warning.
    pub fn keeps_failing(&self) -> bool {
        self.backoff.is_at_max()
    }

    /// Takes the index of an answer, or `None` for a failure. Returns the pause before the next query. The index is 0
    /// if the answer has none.
    pub fn advance(&mut self, index: Option<u64>) -> Sleep {
        let now = Instant::now();
        let due = match index {
            None => now + self.random.jittered(self.backoff.fail()),
            // A server that is stopping answers without waiting.
            Some(1..) if index == self.seen => self.asked_at + self.interval.max(self.backoff.min()),
            Some(_) => self.asked_at + self.interval,
        };
        if index.is_some() {
            self.backoff.reset();
        }
        // After a failure, or if the index goes back, the cluster may be a rebuilt or restored one.
        self.seen = index.filter(|_| index >= self.seen);
        self.asked_at = due.max(now);
        sleep_until(due)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Host;

    /// The pause in milliseconds and the next index after each outcome.
    async fn follow<const N: usize>(outcomes: [Option<u64>; N]) -> Vec<(u128, Option<u64>)> {
        let backoff = Backoff::from_millis(200, 1_000);
        let mut follower = Follower::new(Duration::from_millis(10), backoff, Host::seeded(1).random);
        let mut steps = Vec::new();
        for outcome in outcomes {
            let began = Instant::now();
            follower.advance(outcome).await;
            steps.push((began.elapsed().as_millis(), follower.seen()));
        }
        steps
    }

    #[tokio::test(start_paused = true)]
    async fn an_unchanged_index_slows_it_down_and_a_lower_one_is_not_waited_for() {
        let steps = follow([5, 5, 6, 2, 2].map(Some)).await;
        assert_eq!(steps, [(10, Some(5)), (200, Some(5)), (10, Some(6)), (10, None), (10, Some(2))]);
        assert_eq!(follow([Some(0); 2]).await, [(10, Some(0)); 2]);
    }

    #[tokio::test(start_paused = true)]
    async fn failures_back_off_and_forget_the_index() {
        let steps = follow([Some(5), None, None, None, None, Some(1), None]).await;
        for (step, longest) in [(1, 200), (2, 400), (3, 800), (4, 1_000), (6, 200)] {
            assert!((longest / 2..=longest).contains(&steps[step].0) && steps[step].1.is_none(), "{steps:?}");
        }
        assert_eq!(steps[5], (10, Some(1)));
    }
}
