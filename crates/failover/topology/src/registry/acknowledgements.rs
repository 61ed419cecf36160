//! Records which of a primary's commits each replica may have acknowledged, and so may have the only copy of.
//!
//! While a replica acknowledges, that is any of them. Once it has stopped, or its primary has lost it, the primary's next
//! answer sets a watermark: it has acknowledged nothing beyond that. A failover needs either the replica or all up to there.
//!
//! **Invariants**
//! - The record is committed before a replica is told to acknowledge.
//! - Answers that are newer than the record can only add to it, until they are committed too.

use super::discovery::Sightings;
use super::{Registry, Server};
use crate::protection::Watermark;
use crate::{Instance, InstanceKey, Sighting};

/// In place of the time at which a replica has ceased to acknowledge.
pub(super) const ONGOING: u64 = u64::MAX;
/// For how long a replica counts as acknowledging after it was to be told to, whatever older probes say.
const ORDER_VALID_MS: u64 = 60_000;

impl Registry {
    /// Notes that a replica is about to be told to acknowledge. The next leader may never see that it does.
    pub fn expect_acknowledgements(&mut self, key: &InstanceKey, now_ms: u64) {
        self.edit_if_known(key, |server| server.acknowledged_until_ms = Some(now_ms + ORDER_VALID_MS));
    }

    /// Notes that a replica has been told to stop acknowledging, which ends an earlier order to begin.
    pub fn expect_no_acknowledgements(&mut self, key: &InstanceKey, now_ms: u64) {
        self.edit_if_known(key, |server| {
            // If it was seen to acknowledge, only a probe shows that it has stopped.
            if let Some(until_ms) = server.acknowledged_until_ms.as_mut().filter(|it| **it != ONGOING) {
                *until_ms = now_ms.min(*until_ms);
            }
        });
    }

    /// Whether a replica may have acknowledged a commit of its source that some server lacks. `has` says whether that server
    /// has all up to a watermark.
    pub(crate) fn may_have_acknowledged_more(
        &self,
        key: &InstanceKey,
        sightings: &Sightings,
        has: impl FnOnce(&Watermark) -> bool,
    ) -> bool {
        let Some(until_ms) = self.last_acknowledgement_ms(key, sightings) else { return false };
        let watermark = self.server(key).and_then(|server| server.watermark.as_ref());
        watermark.is_none_or(|(at_ms, watermark)| *at_ms <= until_ms || !has(watermark))
    }

    /// Whether a primary lists a replica that doesn't answer us, or counts more than the others explain.
    pub(crate) fn is_still_connected(&self, key: &InstanceKey, primary: &InstanceKey, sightings: &Sightings) -> bool {
        let Some(Sighting { instance: Some(answer), seen_ms, .. }) = sightings.get(primary) else { return false };
        let was_lost = self.server(key).is_some_and(|server| server.watermark.is_some());
        let is_counted = |other: &InstanceKey, server: &Server| {
            let until_ms = self.enabled_until_ms(other, sightings);
            let was_up = server.silent_since_ms.is_none_or(|since_ms| since_ms > *seen_ms);
            match was_lost {
                // A replica that has stopped or fallen silent later explains the count better.
                true => until_ms >= Some(*seen_ms) && (was_up || server.watermark.is_none()),
                false => until_ms == Some(ONGOING) && was_up,
            }
        };
        let others = self.servers().filter(|(other, server)| {
            *other != key && server.source.as_ref() == Some(primary) && is_counted(other, server)
        });
        answer.replicas.iter().any(|name| self.canonical(name) == key)
            || others.count() < answer.semi_sync.clients as usize
    }

    /// Until when a replica was set to acknowledge, by the record and by any later answer. `None` if it never was.
    pub(crate) fn enabled_until_ms(&self, key: &InstanceKey, sightings: &Sightings) -> Option<u64> {
        let server = self.server(key)?;
        // If it has fallen silent during an order, it may have carried that out.
        let may_have_begun = server.silent_since_ms.is_some_and(|it| Some(it) < server.acknowledged_until_ms);
        let recorded = if may_have_begun { Some(ONGOING) } else { server.acknowledged_until_ms };
        let Some(Sighting { instance: Some(answer), seen_ms, is_up, .. }) = sightings.get(key) else { return recorded };
        match answer.semi_sync.may_acknowledge() {
            true if *is_up || Some(*seen_ms) > recorded => Some(ONGOING),
            false if *is_up && recorded == Some(ONGOING) => Some(*seen_ms),
            _ => recorded,
        }
    }

    /// The latest time at which it may have acknowledged a commit. Its silence is no proof that it has stopped, since it may
    /// only be cut off from us: its source must have lost it too.
    fn last_acknowledgement_ms(&self, key: &InstanceKey, sightings: &Sightings) -> Option<u64> {
        let until_ms = self.enabled_until_ms(key, sightings)?;
        let lost_ms = || {
            let server = self.server(key).filter(|_| sightings.get(key).is_none_or(|it| !it.is_up))?;
            let silent_ms = server.silent_since_ms?.max(sightings.get(key).map_or(0, |it| it.seen_ms));
            let source = server.source.as_ref()?;
            // A new leader may have only an answer that the record has overtaken.
            let is_news = sightings.get(source).map(|it| it.seen_ms) > server.watermark.as_ref().map(|it| it.0);
            (!(is_news && self.is_still_connected(key, source, sightings))).then_some(silent_ms)
        };
        Some(if until_ms == ONGOING { lost_ms().unwrap_or(ONGOING) } else { until_ms })
    }

    /// A replica's watermark, with the time of its source's answer.
    fn next_watermark(&self, key: &InstanceKey, sightings: &Sightings) -> Option<(u64, Watermark)> {
        let until_ms = self.last_acknowledgement_ms(key, sightings).filter(|until_ms| *until_ms != ONGOING)?;
        let server = self.server(key)?;
        let recorded = server.watermark.as_ref().filter(|(at_ms, _)| *at_ms > until_ms);
        let source = server.source.as_ref()?;
        let answer = sightings.get(source).and_then(|it| Some((it.seen_ms, it.instance.as_deref()?)));
        // A source that has restarted may have lost what the replica has, until that is checked or somebody reopens it.
        let checked_s = self.server(source).filter(|it| it.witnesses.is_empty()).and_then(|it| it.started_s);
        let is_checked = |it: &Instance| checked_s.is_some() && it.started_s == checked_s;
        let is_reliable = |(seen_ms, it): &(u64, &Instance)| {
            *seen_ms > recorded.map_or(until_ms, |(at_ms, _)| *at_ms) && (!it.is_read_only || is_checked(it))
        };
        let Some((seen_ms, answer)) = answer.filter(is_reliable) else { return recorded.cloned() };
        // The source may have been replaced by force, or have dropped commits that were still waiting.
        let is_needed = recorded.is_none_or(|(_, watermark)| !watermark.is_within_source(answer));
        let new = (is_needed && self.before_rewind(source, sightings).is_none()).then(|| Watermark::of(answer));
        new.flatten().map(|watermark| (seen_ms, watermark)).or_else(|| recorded.cloned())
    }

    pub(super) fn note_acknowledgements(&mut self, key: &InstanceKey, sightings: &Sightings) {
        let Some(server) = self.server(key) else { return };
        let until_ms = self.enabled_until_ms(key, sightings);
        let watermark = self.next_watermark(key, sightings);
        let count = sightings[key].current().map_or(server.acknowledger_count, |it| it.semi_sync.clients);
        if (until_ms, &watermark, count) != (server.acknowledged_until_ms, &server.watermark, server.acknowledger_count)
        {
            self.edit_if_known(key, |server| {
                (server.acknowledged_until_ms, server.watermark) = (until_ms, watermark);
                server.acknowledger_count = count;
            });
        }
    }
}
