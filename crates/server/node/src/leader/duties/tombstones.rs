//! Forgets tombstones that are old enough: those up to the index that was current one tombstone TTL ago.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_state::{Index, Operation};
use tokio::time::Instant;
use tracing::warn;

use super::{Leader, interval};

/// How often tombstones are checked, and so how much longer than their TTL they may live.
const GRANULARITY: Duration = Duration::from_secs(30);

/// Forgets tombstones after their TTL.
pub(super) async fn run(leader: Leader) {
    let mut timer = TombstoneTimer::new(leader.state.tombstone_ttl);
    let mut round = interval(GRANULARITY);
    loop {
        let now = round.tick().await;
        let Some(index) = timer.due(now, leader.store.published().index()) else { continue };
        let times = &leader.store.metrics.reap_time;
        if let Err(error) = leader.propose_timed(&Operation::Reap(index), times).await {
            warn!(%error, index, "reaping tombstones failed and will be retried");
        }
    }
}

/// The indices that were current at certain times, oldest first.
struct TombstoneTimer {
    ttl: Duration,
    marks: VecDeque<(Instant, Index)>,
}

impl TombstoneTimer {
    /// Tombstones live for `ttl`, and for up to as long again after a change of leader.
    fn new(ttl: Duration) -> Self {
        Self { ttl, marks: VecDeque::new() }
    }

    /// Records the index that is current now. Returns the largest one that was current one TTL ago, but each only once.
    fn due(&mut self, now: Instant, index: Index) -> Option<Index> {
        if self.marks.back().is_none_or(|(_, last)| *last < index) {
            self.marks.push_back((now, index));
        }
        let mut due = None;
        while let Some((_, index)) = self.marks.pop_front_if(|(noted, _)| *noted + self.ttl <= now) {
            due = Some(index);
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_index_is_due_once_its_time_has_passed_and_only_once() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut timer = TombstoneTimer::new(Duration::from_secs(10));
        assert_eq!(timer.due(at(0), 5), None);
        assert_eq!(timer.due(at(5), 8), None);
        assert_eq!(timer.due(at(9), 8), None);
        assert_eq!(timer.due(at(10), 8), Some(5));
        assert_eq!(timer.due(at(30), 9), Some(8));
        assert_eq!(timer.due(at(31), 9), None);
    }
}
