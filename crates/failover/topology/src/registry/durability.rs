//! Notes how the commits of each primary wait for replicas, and moves its [`Protection`] along.

use super::discovery::Sightings;
use super::{Cluster, ClusterId, Registry};
use crate::protection::Watermark;
use crate::{Gtids, Instance, InstanceKey, Policy, Protection, Sighting};

impl Cluster {
    /// Whether the policy makes it semi-synchronous.
    pub(crate) fn is_meant_to_wait(&self, policy: &Policy) -> bool {
        self.is_selected(&policy.require_semi_sync)
            || (self.is_selected(&policy.recover_primaries) && !self.is_selected(&policy.asynchronous))
    }

    /// Whether its primary's commits must wait from the moment that it is made writable.
    pub fn must_wait(&self) -> bool {
        self.requires_semi_sync || self.protection.is_on()
    }

    /// Whether its primary commits alone when no replica can acknowledge.
    pub fn may_go_alone(&self) -> bool {
        self.is_synchronous && !self.requires_semi_sync
    }

    /// Whether its commits wait for a replica, by the record and by any later answer of its primary. A new leader may get
    /// only an earlier one.
    pub(crate) fn is_protected(&self, answer: Option<&Instance>) -> bool {
        let is_earlier = |it: &Instance| {
            self.waits_since_s
                .is_some_and(|(started_s, uptime_s)| it.started_s == Some(started_s) && it.uptime_s <= uptime_s)
        };
        self.protection.is_on() && answer.is_none_or(|it| is_earlier(it) || !it.may_have_committed_alone())
    }
}

impl Registry {
    pub(super) fn note_durability(&mut self, id: ClusterId, sightings: &Sightings, policy: &Policy) {
        let Some(key) = self.cluster(id).map(|cluster| cluster.primary.clone()) else { return };
        let is_grouped = self.server(&key).is_some_and(|server| server.group_kind.is_some());
        self.edit_cluster(id, |cluster| {
            cluster.requires_semi_sync = cluster.is_selected(&policy.require_semi_sync);
            cluster.is_synchronous = cluster.is_meant_to_wait(policy) && !is_grouped;
            cluster.forbids_filters = cluster.is_synchronous && !cluster.is_selected(&policy.allow_filters);
        });
        let Some((sighting, primary)) = sightings.get(&key).and_then(|it| Some((it, it.current()?))) else { return };
        let Some(cluster) = self.cluster(id) else { return };
        let protection = self.next_protection(cluster, sighting, primary, sightings, policy);
        let is_released = cluster.protection == Protection::Ending;
        let sync = &primary.semi_sync;
        self.edit_cluster(id, |cluster| {
            let is_same_process = |(started_s, _): &(u64, u64)| primary.started_s == Some(*started_s);
            let earlier = cluster.waits_since_s.filter(|since| cluster.protection.is_on() && is_same_process(since));
            let now = primary.started_s.filter(|_| sync.is_in_force()).map(|started_s| (started_s, primary.uptime_s));
            cluster.waits_since_s = earlier.or(now).filter(|_| protection.is_on());
            cluster.protection = protection;
            cluster.has_met_requirement =
                cluster.requires_semi_sync && (cluster.has_met_requirement || sync.is_required());
            if !primary.is_read_only {
                cluster.durable_wait_count = (sync.is_source_active && sync.waits_long()).then_some(sync.wait_count);
            }
            // A restart undoes what was set by hand. That matters if we make the primary writable again.
            let is_to_restore = cluster.awaits_semi_sync || cluster.is_due_to_reopen(primary, policy);
            cluster.was_semi_sync = sync.is_source_enabled
                || (cluster.was_semi_sync && !is_released && (primary.is_read_only || cluster.awaits_semi_sync));
            cluster.awaits_semi_sync =
                !sync.is_source_enabled && !cluster.is_synchronous && cluster.was_semi_sync && is_to_restore;
        });
    }

    fn next_protection(
        &self,
        cluster: &Cluster,
        sighting: &Sighting,
        primary: &Instance,
        sightings: &Sightings,
        policy: &Policy,
    ) -> Protection {
        let acknowledgers = || self.acknowledgers_of(&cluster.primary, sightings);
        let is_received =
            |gtids: &Gtids| acknowledgers().filter_map(Sighting::current).any(|it| gtids.beyond(&it.received()) == 0);
        let released = sighting.released.as_ref().filter(|it| it.beyond(&primary.executed) == 0 && !is_received(it));
        match &cluster.protection {
            Protection::Ending if primary.semi_sync.is_source_enabled => Protection::Ending,
            Protection::Ending => Protection::Off,
            Protection::Off if !cluster.is_synchronous => Protection::Off,
            // Nobody would end the waiting any more.
            _ if !cluster.is_synchronous => Protection::Ending,
            _ if cluster.may_go_alone() && is_abandoned(sighting, primary, acknowledgers(), policy) => {
                Protection::Ending
            }
            Protection::Off => Protection::begun_on(primary),
            _ if primary.may_have_committed_alone() => Protection::Off,
            Protection::Full => released.cloned().map(Watermark::Gtids).map_or(Protection::Full, Protection::Begun),
            // It has reset its binary log, so no replica will ever get that.
            Protection::Begun(backlog) if !backlog.is_within_source(primary) => Protection::Off,
            Protection::Begun(Watermark::Gtids(backlog)) if let Some(released) = released => {
                Protection::Begun(Watermark::Gtids(backlog.clone().union(released)))
            }
            begun @ Protection::Begun(backlog) => {
                let is_full = acknowledgers().filter_map(Sighting::current).any(|it| backlog.is_received_by(it));
                if is_full { Protection::Full } else { begun.clone() }
            }
        }
    }

    /// The replicas of a primary that answer, and acknowledge what they receive.
    fn acknowledgers_of<'a>(
        &'a self,
        primary: &'a InstanceKey,
        sightings: &'a Sightings,
    ) -> impl Iterator<Item = &'a Sighting> {
        let replicas = self.servers().filter(move |(_, server)| server.source.as_ref() == Some(primary));
        let sightings = replicas.filter_map(|(key, _)| sightings.get(key));
        sightings.filter(|it| it.current().is_some_and(|it| it.semi_sync.is_replica_active))
    }
}

/// Whether a primary's commits wait for replicas that are gone. That takes two answers, so that a primary that shuts down
/// can still be replaced.
fn is_abandoned<'a>(
    sighting: &Sighting,
    primary: &Instance,
    acknowledgers: impl Iterator<Item = &'a Sighting>,
    policy: &Policy,
) -> bool {
    let Some(since_ms) = sighting.unacknowledged_since_ms.filter(|_| !primary.is_read_only) else { return false };
    let waited_ms = sighting.seen_ms.saturating_sub(since_ms);
    if primary.semi_sync.clients < primary.semi_sync.wait_count {
        return waited_ms >= policy.probe_interval_ms;
    }
    // A large transaction takes its time.
    let moved_ms = acknowledgers.flat_map(|it| it.streams.iter()).filter_map(|stream| stream.moved_ms).max();
    let still_ms = sighting.seen_ms.saturating_sub(since_ms.max(moved_ms.unwrap_or(0)));
    still_ms >= policy.probe_timeout_ms || waited_ms >= policy.stall_ms
}
