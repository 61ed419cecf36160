//! Stores what tells the next leader whether replicas still have all that they have acknowledged.

use super::Registry;
use super::discovery::Sightings;
use crate::{Gtids, InstanceKey, Thread};

/// By how much two estimates of a server's start may differ: uptimes are whole seconds, and probes take time.
const START_TOLERANCE_MS: u64 = 5_000;

impl Registry {
    /// What a replica had received before it discarded its relay log, if it still lacks some of that.
    pub(crate) fn discarded<'a>(&'a self, key: &InstanceKey, sightings: &'a Sightings) -> Option<&'a Gtids> {
        let server = self.server(key)?;
        let sighting = sightings.get(key)?;
        let instance = sighting.instance.as_ref()?;
        let has_same_source = instance.upstream().map(|source| self.canonical(source)) == server.source.as_ref();
        let stored = server.discarded.as_ref().filter(|it| has_same_source && it.beyond(&instance.received()) > 0);
        sighting.discarded.as_ref().or(stored)
    }

    pub(super) fn note_relay_log(&mut self, key: &InstanceKey, sightings: &Sightings) {
        let sighting = &sightings[key];
        let Some((server, instance)) = self.server(key).zip(sighting.current()) else { return };
        let is_durable = self.cluster_of(key).is_some_and(|cluster| cluster.durable_wait_count.is_some());
        let noted_ms = server.caught_up_ms.unwrap_or(0).saturating_sub(START_TOLERANCE_MS);
        let last_caught_up_ms = || {
            let channel = instance.channel().filter(|channel| channel.receiver == Thread::Running)?;
            let source = sightings.get(self.canonical(channel.source.as_ref()?)).filter(|it| it.is_up)?;
            match source.history.around(&instance.received()) {
                (Some(_), None) => Some(source.seen_ms),
                (covered_ms, _) => covered_ms,
            }
        };
        let is_outdated = is_durable && sighting.may_have_started_after(noted_ms);
        let caught_up_ms = is_outdated.then(last_caught_up_ms).flatten().or(server.caught_up_ms);
        let discarded = self.discarded(key, sightings).cloned();
        if (&discarded, caught_up_ms) != (&server.discarded, server.caught_up_ms) {
            self.edit_if_known(key, |server| (server.discarded, server.caught_up_ms) = (discarded, caught_up_ms));
        }
    }
}
