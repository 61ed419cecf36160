//! Stores what was seen once and must not be forgotten: about a dead primary, and about servers that have lost data. The
//! leader that saw it may die too.

use super::discovery::Sightings;
use super::{Cluster, Registry, Server, Standing, edit};
use crate::{Flavor, Gtids, Instance, InstanceKey, Sighting, Thread};

/// The most commits that a semi-synchronous primary of MariaDB drops in a crash, and fetches again as a replica. A server
/// that lacks more was restored.
const IN_FLIGHT_MAX: u64 = 100;

impl Registry {
    /// Whether the GTIDs of a left-out server may stand for different transactions than they do elsewhere.
    pub(crate) fn may_have_diverged(&self, key: &InstanceKey, sightings: &Sightings) -> bool {
        let Some(server) = self.server(key).filter(|_| sightings.contains_key(key)) else { return false };
        match server.standing {
            Standing::Member => false,
            _ if server.may_have_diverged => true,
            Standing::Deposed => self.has_returned_writable_with_less(key, sightings),
            Standing::Stray(_) => self.hides_lost_transactions(key, server, sightings) == Some(true),
        }
    }

    /// Whether a replica of MariaDB has more from a replaced primary than its successor had, and that server has written
    /// again since. Its newer GTIDs then seem to cover the lost ones. Only strict mode would notice.
    fn hides_lost_transactions(&self, key: &InstanceKey, server: &Server, sightings: &Sightings) -> Option<bool> {
        let (origin, kept) = server.left_at.as_ref().filter(|_| server.maintenance.is_none())?;
        let instance = sightings.get(key)?.current().filter(|it| !(it.is_gtid_strict && it.is_replicating()))?;
        let primary = sightings.get(&self.cluster_of(key)?.primary)?.instance.as_ref()?;
        let beyond_kept =
            |all: &Gtids| all.select_entries(|domain, it, last| it == *origin && last > kept.last_in(domain));
        // As the primary, it may have written since its last probe.
        let has_written = primary.server_id == *origin || !beyond_kept(&primary.executed).is_empty();
        Some(has_written && !beyond_kept(&instance.executed).is_empty())
    }

    /// Those of a left-out server's transactions that a replaced primary wrote, and its successor never got.
    pub(crate) fn lost_in_failover(&self, key: &InstanceKey, transactions: &Gtids, primary: &Instance) -> Gtids {
        // After a failback, a server that follows it may be ahead of its last answer.
        let left_at = self.server(key).and_then(|it| it.left_at.as_ref()).filter(|it| it.0 != primary.server_id);
        let Some((origin, kept)) = left_at else { return Gtids::default() };
        let unknown = transactions.without(&primary.executed);
        unknown.select_entries(|domain, it, last| it == *origin && last > kept.last_in(domain))
    }

    /// Whether a left-out server has transactions that were lost in a failover. That it replicates says nothing then.
    pub(super) fn has_lost_transactions(&self, key: &InstanceKey, instance: &Instance, primary: &Instance) -> bool {
        let kept = self.replacement_of(key).filter(|_| self.is_deposed(key)).and_then(|it| it.promoted_with.as_ref());
        kept.is_some_and(|kept| instance.own_transactions().without(&primary.executed).beyond(kept) > 0)
            || !self.lost_in_failover(key, &instance.executed, primary).is_empty()
    }

    /// Those of a replica's errant transactions that change no data.
    pub(crate) fn harmless(&self, key: &InstanceKey, instance: &Instance) -> Gtids {
        let Some((server, cluster)) = self.server(key).zip(self.cluster_of(key)) else { return Gtids::default() };
        let hides_nothing = instance.before_harmless.without(&cluster.history).without(&server.harmless).is_empty();
        if hides_nothing { server.harmless.clone().union(&instance.harmless) } else { server.harmless.clone() }
    }

    /// Those of the transactions that were first committed on a primary, which need not answer.
    pub(crate) fn written_on(&self, key: &InstanceKey, transactions: &Gtids) -> Gtids {
        let Some((server, cluster)) = self.server(key).zip(self.cluster_of(key)) else { return Gtids::default() };
        cluster.written_by(server.server_id, "", transactions)
    }

    /// Whether its primary has transactions with this server's `server_id` that it lacks, and would skip. `None` if that
    /// can't be told.
    pub(crate) fn lacks_own_transactions(&self, key: &InstanceKey, sightings: &Sightings) -> Option<bool> {
        let cluster = self.cluster_of(key).filter(|cluster| cluster.primary != *key)?;
        let own = sightings.get(key)?;
        let theirs = sightings.get(&cluster.primary)?;
        let instance = own.current().filter(|it| it.has_gtids)?;
        let primary = theirs.instance.as_ref()?;
        let may_be_writing = !instance.is_read_only && (own.seen_ms < theirs.seen_ms || !primary.channels.is_empty());
        if may_be_writing || instance.semi_sync.waiting > 0 {
            return None;
        }
        // What is purged can't be sent, and so can't be skipped.
        let written =
            cluster.written_by(instance.server_id, &instance.uuid, &primary.executed).without(&primary.purged);
        // MariaDB's position passes what is skipped, but the entry for the server itself stays behind. One that was loaded
        // from a copy has no such entry, and had all that the primary had then.
        let remembered = match &self.server(key)?.own_on_primary {
            Some(had) => written.select_entries(|_, _, _| true).without(had),
            None => written.select_entries(|domain, origin, _| instance.executed.has_entry(domain, origin)),
        };
        let missing = written.beyond(&instance.executed);
        Some(match missing {
            0 => !remembered.without(&instance.executed).is_empty(),
            1..=IN_FLIGHT_MAX => instance.skips_own_transactions(),
            _ => true,
        })
    }

    fn note_rewinding(&mut self, key: &InstanceKey, sightings: &Sightings) {
        let Some(lacks_some) = self.lacks_own_transactions(key, sightings) else { return };
        let (Some(server), Some(cluster)) = (self.server(key), self.cluster_of(key)) else { return };
        // The mark stays, so it must not rest on probes that a write may have come between.
        let is_certain = || {
            sightings[key].seen_ms >= sightings[&cluster.primary].seen_ms
                && sightings[key].current().is_some_and(|it| it.is_read_only)
                && !self.ancestors(&cluster.primary).contains(key)
        };
        let is_rewound = match lacks_some {
            true => server.is_rewound || is_certain(),
            false => server.is_rewound && server.maintenance.is_none(),
        };
        let own_on_primary = match (sightings[key].current(), &sightings[&cluster.primary].instance) {
            _ if server.maintenance.is_some() => None,
            (Some(instance), Some(primary)) if !lacks_some && instance.version.flavor == Flavor::Mariadb => {
                let written = cluster.written_by(instance.server_id, &instance.uuid, &primary.executed);
                // It may still be fetching some.
                (written.beyond(&instance.executed) == 0).then_some(written)
            }
            _ => server.own_on_primary.clone(),
        };
        if (is_rewound, &own_on_primary) != (server.is_rewound, &server.own_on_primary) {
            self.edit_if_known(key, |server| (server.is_rewound, server.own_on_primary) = (is_rewound, own_on_primary));
        }
    }

    /// Counts what a deposed primary turns out to have beyond its successor, when it answers again.
    fn note_late_loss(&mut self, key: &InstanceKey, instance: &Instance, sightings: &Sightings) {
        let Some(recovery) = self.replacement_of(key).filter(|it| it.ended_ms.is_some()) else { return };
        let has_restarted = recovery.last_seen.as_ref().is_some_and(|it| sightings[key].may_have_started_after(it.0));
        // Until it restarted, its commits waited for replicas. No client was told of those that none has.
        let waited = instance.executed_at_start.as_ref().filter(|_| has_restarted).unwrap_or(&instance.executed);
        let waited = recovery.had_all_acknowledged.then_some(waited);
        // Somebody has ended their wait, unless that was a fence.
        let first = recovery.comeback(&sightings[key]).filter(|it| !it.is_read_only && !has_restarted);
        let released = first
            .zip(recovery.last_seen.as_ref())
            .map_or(0, |(first, (_, before))| first.semi_sync.unacknowledged.saturating_sub(before.unacknowledged));
        let count = recovery.promoted_with.as_ref().map_or(0, |kept| {
            let lost = instance.own_transactions().beyond(&waited.into_iter().fold(kept.clone(), Gtids::union));
            let released = released.min(instance.own_transactions().beyond(kept));
            lost.max(released).max(self.reused_gtids(key, kept, sightings).unwrap_or(0))
        });
        let id = recovery.id;
        if let Some(recovery) = self.recoveries.get_mut(&id).filter(|it| count > it.lost_transactions) {
            edit(recovery, |it| it.lost_transactions = count);
        }
    }

    /// Notes that a server's rows may be wrong although its GTIDs look right, and so may those of its replicas.
    pub fn note_hidden_differences(&mut self, key: &InstanceKey) {
        for other in self.subtree(key) {
            self.edit_if_known(&other, |server| server.has_hidden_differences = true);
        }
    }

    /// A server and those that replicate from it, without its cluster's primary.
    fn subtree(&self, key: &InstanceKey) -> Vec<InstanceKey> {
        let Some(cluster) = self.cluster_of(key) else { return Vec::new() };
        let replicas = self.servers_of(cluster.id).map(|(other, _)| other).filter(|other| **other != cluster.primary);
        replicas.filter(|other| self.ancestors(other).contains(key)).cloned().collect()
    }

    /// A replica skips what has its own `server_id`. Only its own source would refuse it for that.
    pub(crate) fn shares_server_id(&self, key: &InstanceKey, instance: &Instance) -> bool {
        let Some(source) = instance.channel().filter(|it| it.receiver == Thread::Running).and(instance.upstream())
        else {
            return false;
        };
        let above = self.ancestors(self.canonical(source));
        let mut others = above.iter().skip(1).filter(|it| *it != key).filter_map(|it| self.server(it));
        others.any(|server| server.server_id == instance.server_id)
    }

    /// Notes that a replica, and those below it, miss what the primary doesn't. That outlasts the filter.
    fn note_filters(&mut self, key: &InstanceKey, sightings: &Sightings) {
        let Some([channel]) = sightings[key].current().map(|it| &it.channels[..]) else { return };
        let Some(cluster) = self.cluster_of(key).filter(|it| it.primary != *key && !channel.filters.is_empty()) else {
            return;
        };
        let primary = sightings.get(&cluster.primary).and_then(Sighting::current);
        let differs = primary.and_then(|it| it.filters.as_ref()).is_some_and(|filters| *filters != channel.filters);
        if !differs && !cluster.forbids_filters {
            return;
        }
        for other in self.subtree(key) {
            self.edit_if_known(&other, |server| {
                let first = server.filtered_by.get_or_insert_with(|| channel.filters.clone());
                server.has_hidden_differences |= *first != channel.filters;
            });
        }
    }

    pub(super) fn keep_evidence(&mut self, sightings: &Sightings) {
        for (key, sighting) in sightings {
            self.note_rewinding(key, sightings);
            self.note_relay_log(key, sightings);
            self.note_acknowledgements(key, sightings);
            self.note_filters(key, sightings);
            let is_noted = self.server(key).is_none_or(|it| it.has_hidden_differences || it.same_as.is_some());
            if !is_noted && sighting.current().is_some_and(|it| self.shares_server_id(key, it)) {
                self.note_hidden_differences(key);
            }
            // In maintenance, somebody may be loading a dump.
            let is_deposed = self.is_deposed(key) && self.servers[key].maintenance.is_none();
            if let Some(instance) = sighting.current().filter(|_| is_deposed) {
                self.note_late_loss(key, instance, sightings);
            }
            if self.may_have_diverged(key, sightings) {
                self.edit_if_known(key, |server| server.may_have_diverged = true);
            }
            if let Some(instance) = sighting.current().filter(|it| it.version.flavor == Flavor::Mariadb) {
                // Observers forget these when they restart. On MySQL, the primary adopts them.
                let harmless = self.harmless(key, instance);
                let harmless = harmless.select_entries(|domain, origin, _| instance.executed.has_entry(domain, origin));
                if self.server(key).is_some_and(|server| server.harmless != harmless) {
                    self.edit_if_known(key, |server| server.harmless = harmless);
                }
            }
            self.note_rewind_of_primary(key, sightings);
            let Some((server, instance)) = self.server(key).zip(sighting.instance.as_ref()) else { continue };
            let is_missed = !sighting.is_up && self.cluster_of(key).is_some_and(|cluster| cluster.primary == *key);
            let last_answer = is_missed.then(|| (sighting.seen_ms, instance.clone()));
            let lagging_since_ms = instance.channel().filter(|it| it.receiver != Thread::Running).and_then(|channel| {
                let source = channel.source.as_ref().and_then(|source| sightings.get(self.canonical(source)));
                server.lagging_since_ms.or_else(|| first_lacked_ms(instance, source?))
            });
            if (&last_answer, lagging_since_ms) != (&server.last_answer, server.lagging_since_ms) {
                self.edit_if_known(key, |it| (it.last_answer, it.lagging_since_ms) = (last_answer, lagging_since_ms));
            }
        }
    }
}

impl Cluster {
    /// Those of the transactions that a server has written, under this UUID or under one that it had as the primary.
    fn written_by(&self, server_id: u32, uuid: &str, transactions: &Gtids) -> Gtids {
        let former = self.origins.iter().filter(|(_, id)| **id == server_id).map(|(uuid, _)| uuid.as_str());
        former.chain([uuid]).fold(Gtids::default(), |all, uuid| all.union(&transactions.written_on(uuid, server_id)))
    }
}

/// When a source was first seen with something that its replica has not received.
fn first_lacked_ms(replica: &Instance, source: &Sighting) -> Option<u64> {
    let channel = replica.channel()?;
    if replica.has_gtids {
        return source.history.first_beyond(&replica.executed.clone().union(&channel.received));
    }
    (channel.received_position < source.instance.as_ref()?.binlog.as_ref()?.position).then_some(source.seen_ms)
}
