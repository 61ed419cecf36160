//! Since when a host has reported the same, so that an operator can see how old a problem is.

use std::collections::BTreeSet;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::deployment::{Status, Steady, Trouble, TroubleKind};
use crate::picture::{Counters, Gauges};

/// What a host reports, without the figures and texts that change all the time.
#[derive(PartialEq)]
struct Condition {
    status: Status,
    troubles: Vec<(String, TroubleKind, bool)>,
    stalled_sources: Vec<String>,
    pipelines: [BTreeSet<String>; 2],
    hosts: usize,
}

/// The last condition, and when it began.
#[derive(Default)]
pub(super) struct Steadiness(Option<(Condition, u64)>);

impl Steadiness {
    /// Takes note of the next report.
    pub(super) fn note(&mut self, status: &Status, troubles: &[Trouble], gauges: &Gauges, hosts: usize) -> Steady {
        let stalled = gauges.sources.iter().filter(|(_, lag)| lag.stalled_seconds.is_some());
        let condition = Condition {
            status: Status { counters: Counters::default(), ..status.clone() },
            troubles: troubles.iter().map(|it| (it.subsystem.clone(), it.kind, it.is_stuck)).collect(),
            stalled_sources: stalled.map(|(name, _)| name.clone()).collect(),
            pipelines: [gauges.running.clone(), gauges.unfinished.clone()],
            hosts,
        };
        let since_ms = self.0.take().filter(|(last, _)| *last == condition).map_or_else(now_ms, |(_, then_ms)| then_ms);
        self.0 = Some((condition, since_ms));
        Steady { since_ms, hosts }
    }
}

#[expect(clippy::disallowed_methods, reason = "the time is only shown, and no simulated host has a store")]
fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as u64)
}
