//! Whether servers answer, and since when they don't.
//!
//! A view is current as long as its question waits at a server that is in contact with the leader. If that ends, the question fails, here or
//! there, and the agent asks all servers in turn until one of them answers.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use tokio::time::Instant;

use crate::freshness::{Consistency, Freshness};

/// How long it may take until the agent notices that a server is gone, or has lost the leader. Who wants an answer that is certainly younger
/// gets it from a server.
const NOTICED_WITHIN: Duration = Duration::from_secs(5);

/// See the module's description. Since when nobody has answered, if that is so.
#[derive(Default)]
pub(crate) struct Contact(ArcSwapOption<Instant>);

impl Contact {
    /// Since when nobody has answered. Takes no lock, because DNS asks for each question.
    pub(crate) fn lost_since(&self) -> Option<Instant> {
        self.0.load().as_deref().copied()
    }

    /// How fresh the views are, if that is enough.
    pub(crate) fn freshness_within(&self, consistency: Consistency) -> Option<Freshness> {
        let Consistency::Stale(age_max) = consistency else { return None };
        let age_max = age_max.unwrap_or(Duration::MAX);
        let Some(since) = self.lost_since() else { return (age_max >= NOTICED_WITHIN).then_some(Freshness::LEADER) };
        let age = since.elapsed() + NOTICED_WITHIN;
        let last_contact_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
        (age <= age_max).then_some(Freshness { known_leader: false, last_contact_ms })
    }

    /// A server has answered.
    pub(crate) fn regain(&self) {
        if self.lost_since().is_some() {
            self.0.store(None);
        }
    }

    /// Nobody has answered. Returns whether that is news.
    pub(crate) fn lose(&self) -> bool {
        let before = self.0.compare_and_swap(&None::<Arc<Instant>>, Some(Arc::new(Instant::now())));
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
        contact.regain();
        assert_eq!(stale(60), Some(Freshness::LEADER));
    }
}
