//! The moves to this host that have failed, and when each may be tried again. It is pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::messages::Routers;
use super::troubles::Problem;
use crate::deployment::{Trouble, TroubleKind};

/// The wait after a failure grows by half between these, because each attempt pauses the subsystem.
const BACKOFF_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(60);

/// By the name of the instance.
#[derive(Default)]
pub(super) struct FailedMoves(BTreeMap<String, FailedMove>);

struct FailedMove {
    /// The node on which the subsystem stays.
    from: String,
    trouble: Trouble,
    at: Instant,
    backoff: Duration,
}

impl FailedMoves {
    pub(super) fn add(&mut self, now: Instant, name: &str, from: &str, message: &str) {
        let backoff = self.0.get(name).map_or(BACKOFF_MIN, |last| BACKOFF_MAX.min(last.backoff * 3 / 2));
        let trouble = Problem::new(TroubleKind::Move, message).of(name);
        self.0.insert(name.to_owned(), FailedMove { from: from.to_owned(), trouble, at: now, backoff });
    }

    /// Forgets the subsystems that have left their host since.
    pub(super) fn follow(&mut self, routers: &Routers) {
        self.0.retain(|name, failed| routers.get(name).is_none_or(|route| route.node == failed.from));
    }

    /// Those that must not be tried yet, also because the node that has their states [is gone](super::OnDeath::Wait).
    pub(super) fn declined(&self, now: Instant, nodes: &[String]) -> BTreeSet<String> {
        let declined = self.0.iter().filter(|(_, it)| now < it.at + it.backoff || !nodes.contains(&it.from));
        declined.map(|(name, _)| name.clone()).collect()
    }

    pub(super) fn troubles(&self) -> impl Iterator<Item = Trouble> {
        self.0.values().map(|failed| failed.trouble.clone())
    }
}
