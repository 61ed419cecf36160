//! Tracks whether servers are responding, and when contact was lost.
//!
//! A view is current as long as its blocking query is parked on a server that is in contact with the leader. Otherwise
//! the query fails, on either side, and the agent tries the servers in turn until one responds. A server may
//! also be too busy to update a view. All views report the age of the oldest.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use quorate_base::panics::OrAbort as _;
use quorate_protocol::{Consistency, Freshness};
use tokio::sync::Notify;
use tokio::time::Instant;

/// How long the agent may take to notice that a server is down or has lost the leader. Callers that need a tighter
/// staleness bound get their answer from a server.
const NOTICED_WITHIN: Duration = Duration::from_secs(5);

/// When contact was lost, if it was. See the module documentation.
#[derive(Default)]
pub(crate) struct Contact {
    lost_since: ArcSwapOption<Instant>,
    regained: Notify,
    /// When each [`Lag`] began, oldest first.
    lags: Mutex<Vec<Instant>>,
    /// A copy of the first, which can be read without a lock.
    lagging_since: ArcSwapOption<Instant>,
}

/// Makes the views age for as long as it lives.
pub(super) struct Lag<'a> {
    contact: &'a Contact,
    since: Instant,
}

impl Drop for Lag<'_> {
    fn drop(&mut self) {
        let mut lags = self.contact.lags.lock().or_abort();
        if let Ok(position) = lags.binary_search(&self.since) {
            lags.remove(position);
        }
        self.contact.lagging_since.store(lags.first().copied().map(Arc::new));
    }
}

impl Contact {
    /// When contact was lost. Lock-free, because DNS calls this for every query.
    pub(crate) fn lost_since(&self) -> Option<Instant> {
        self.lost_since.load().as_deref().copied()
    }

    /// The freshness of the views, if it satisfies `consistency`.
    pub(crate) fn freshness_within(&self, consistency: Consistency) -> Option<Freshness> {
        let Consistency::Stale(age_max) = consistency else { return None };
        let age_max = age_max.unwrap_or(Duration::MAX);
        let lost_since = self.lost_since();
        let oldest = lost_since.into_iter().chain(self.lagging_since.load().as_deref().copied()).min();
        let Some(since) = oldest else { return (age_max >= NOTICED_WITHIN).then_some(Freshness::LEADER) };
        let age = since.elapsed() + NOTICED_WITHIN;
        let last_contact_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
        (age <= age_max).then_some(Freshness { known_leader: lost_since.is_none(), last_contact_ms })
    }

    /// Records that a view can't be updated.
    pub(super) fn lag(&self) -> Lag<'_> {
        let mut lags = self.lags.lock().or_abort();
        let since = self.lost_since().unwrap_or_else(Instant::now);
        let position = lags.partition_point(|other| *other <= since);
        lags.insert(position, since);
        self.lagging_since.store(Some(Arc::new(lags[0])));
        Lag { contact: self, since }
    }

    /// Records that a server responded.
    pub(crate) fn regain(&self) {
        if self.lost_since().is_some() {
            self.lost_since.store(None);
            self.regained.notify_waiters();
        }
    }

    /// Resolves when a server responds, or immediately if contact is not lost.
    pub(crate) async fn regained(&self) {
        let regained = self.regained.notified();
        if self.lost_since().is_some() {
            regained.await;
        }
    }

    /// Records that no server responded. Returns true if contact was not already lost.
    pub(crate) fn lose(&self) -> bool {
        let before = self.lost_since.compare_and_swap(&None::<Arc<Instant>>, Some(Arc::new(Instant::now())));
        before.is_none()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn views_age_while_nobody_answers() {
        let contact = Contact::default();
        let stale = |seconds| contact.freshness_within(Consistency::Stale(Some(Duration::from_secs(seconds))));
        assert_eq!((stale(60), stale(1)), (Some(Freshness::LEADER), None), "a second is too short to be certain");
        assert!(contact.lose() && !contact.lose());
        sleep(Duration::from_secs(50)).await;
        assert_eq!(stale(60), Some(Freshness { known_leader: false, last_contact_ms: 55_000 }));
        assert_eq!(stale(40), None);
        assert_eq!(contact.freshness_within(Consistency::Default), None);
        let lag = contact.lag();
        contact.regain();
        assert_eq!(stale(60), Some(Freshness { known_leader: true, last_contact_ms: 55_000 }));
        drop(lag);
        assert_eq!(stale(60), Some(Freshness::LEADER));
    }
}
