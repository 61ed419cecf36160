//! The pauses of a node whose requests keep failing.

use std::time::Duration;

use super::LOST_AFTER;

/// The longest backoff. It bounds how late a node notices the end of an outage.
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// What to add to the usual pause after failing for this long. Nothing at first, so that failover stays fast.
pub(crate) fn backoff(failing_for: Duration) -> Duration {
    (failing_for.saturating_sub(LOST_AFTER) / 4).min(BACKOFF_MAX)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn backoff_begins_after_an_election_and_is_bounded() {
        assert_eq!([0, 1, 3, 600].map(|seconds| backoff(Duration::from_secs(seconds)).as_millis()), [0, 0, 500, 1_000]);
    }

    #[tokio::test]
    async fn jitter_covers_the_second_half_of_a_pause() {
        let random = quorate_base::Host::seeded(1).random;
        let pauses: BTreeSet<_> = (0..200).map(|_| random.jittered(Duration::from_millis(8)).as_millis()).collect();
        assert_eq!(pauses, BTreeSet::from([4, 5, 6, 7, 8]));
    }
}
