//! Bounds the blocking queries of all streams, so that no token can take them all.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// How many blocking queries all streams of a client agent may have. They share the room for 8,192 of the agent's
/// own with its DNS and its registrations.
pub(super) const QUERIES_OF_CLIENT_MAX: usize = 6_144;
/// How many of them are kept for tokens that are within their allowance.
const RESERVED: usize = 1_024;
/// Enough for a sidecar with 30 upstreams of its own.
const ALLOWANCE: usize = 64;

/// The queries that one token may start even when only the reserve is left.
#[derive(Clone)]
pub(super) struct Allowance(Arc<Semaphore>);

impl Default for Allowance {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(ALLOWANCE)))
    }
}

pub(super) struct Room {
    all: Arc<Semaphore>,
    unreserved: Arc<Semaphore>,
}

/// The room that one query takes.
pub(super) type Permit = [OwnedSemaphorePermit; 2];

impl Room {
    pub(super) fn new(queries_max: usize) -> Self {
        Self { all: Semaphore::new(queries_max).into(), unreserved: Semaphore::new(queries_max - RESERVED).into() }
    }

    /// `None` if there is no room for one more query now.
    pub(super) fn try_admit(&self, allowance: &Allowance) -> Option<Permit> {
        let take = |from: &Arc<Semaphore>| from.clone().try_acquire_owned().ok();
        Some([take(&allowance.0).or_else(|| take(&self.unreserved))?, take(&self.all)?])
    }

    /// Waits until there is room for one more query.
    pub(super) async fn admit(&self, allowance: &Allowance) -> Option<Permit> {
        let share = tokio::select! {
            biased;
            permit = allowance.0.clone().acquire_owned() => permit,
            permit = self.unreserved.clone().acquire_owned() => permit,
        };
        Some([share.ok()?, self.all.clone().acquire_owned().await.ok()?])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_token_leaves_room_for_others_and_all_are_bounded() {
        let room = Room::new(QUERIES_OF_CLIENT_MAX);
        let tokens = Vec::from_iter((0..20).map(|_| Allowance::default()));
        let take_all = |token| Vec::from_iter(std::iter::from_fn(|| room.try_admit(token)));
        let mut taken = Vec::from_iter(tokens.iter().map(take_all));
        assert_eq!([taken[0].len(), taken[1].len()], [QUERIES_OF_CLIENT_MAX - RESERVED + ALLOWANCE, ALLOWANCE]);
        assert_eq!(taken.iter().map(Vec::len).sum::<usize>(), QUERIES_OF_CLIENT_MAX);
        taken[0].pop();
        assert_eq!(take_all(&tokens[19]).len(), 1);
    }
}
