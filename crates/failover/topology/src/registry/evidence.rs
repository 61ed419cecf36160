//! Stores what was seen once and must not be forgotten: about a dead primary, and about servers that have lost data. The
//! leader that saw it may die too.

use super::discovery::Sightings;
use super::{Registry, Server, Standing, edit};
use crate::{Gtids, Instance, InstanceKey, Recovery, Sighting, Thread};

impl Registry {
    /// Whether the GTIDs of a left-out server may stand for different transactions than they do elsewhere.
    pub(crate) fn may_have_diverged(&self, key: &InstanceKey, sightings: &Sightings) -> bool {
        let Some((server, sighting)) = self.server(key).zip(sightings.get(key)) else { return false };
        let has_reused_gtids = |recovery: &Recovery| {
            sighting.comeback_after(recovery.started_ms).is_some_and(|it| !it.is_read_only && recovery.is_rewound(it))
        };
        match server.standing {
            Standing::Member => false,
            _ if server.may_have_diverged => true,
            Standing::Deposed => self.replacement_of(key).is_some_and(has_reused_gtids),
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
        Some(!beyond_kept(&instance.executed).is_empty() && !beyond_kept(&primary.executed).is_empty())
    }

    /// What a primary was seen to have, if it has come back with less.
    pub(crate) fn before_rewind(&self, key: &InstanceKey, sightings: &Sightings) -> Option<Gtids> {
        let server = self.server(key).filter(|it| it.maintenance.is_none())?;
        server.before_rewind.clone().or_else(|| {
            let sighting = sightings.get(key).filter(|_| self.cluster_of(key).is_some_and(|it| it.primary == *key))?;
            let instance = sighting.current().filter(|it| it.group.is_none())?;
            let stored = server
                .last_answer
                .as_ref()
                .filter(|(at_ms, it)| *at_ms < sighting.seen_ms && instance.has_less_than(it));
            sighting.before_rewind.as_ref().or(stored).map(|(_, earlier)| earlier.passable())
        })
    }

    /// Whether its primary has transactions with this server's `server_id` that it lacks, and would skip. `None` if that
    /// can't be told.
    pub(crate) fn lacks_own_transactions(&self, key: &InstanceKey, sightings: &Sightings) -> Option<bool> {
        let cluster = self.cluster_of(key).filter(|cluster| cluster.primary != *key)?;
        let (own, theirs) = (sightings.get(key)?, sightings.get(&cluster.primary)?);
        let (instance, primary) = (own.current().filter(|it| it.has_gtids)?, theirs.instance.as_ref()?);
        let may_be_writing = !instance.is_read_only && (own.seen_ms < theirs.seen_ms || !primary.channels.is_empty());
        if may_be_writing || instance.semi_sync.waiting > 0 {
            return None;
        }
        let former = cluster.origins.iter().filter(|(_, id)| **id == instance.server_id).map(|(uuid, _)| uuid);
        let written = former.chain([&instance.uuid]).map(|uuid| primary.executed.written_on(uuid, instance.server_id));
        // What is purged can't be sent, and so can't be skipped.
        let written = written.fold(Gtids::default(), |all, more| all.union(&more)).without(&primary.purged);
        // MariaDB's position passes what is skipped, but the entry for the server itself stays behind.
        let remembered = written.select_entries(|domain, origin, _| instance.executed.has_entry(domain, origin));
        let lacks_some = written.beyond(&instance.executed) > 0 || !remembered.without(&instance.executed).is_empty();
        Some(lacks_some && instance.skips_own_transactions())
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
        if is_rewound != server.is_rewound {
            self.edit_if_known(key, |server| server.is_rewound = is_rewound);
        }
    }

    /// Counts what a deposed primary turns out to have beyond its successor, when it answers again.
    fn note_late_loss(&mut self, key: &InstanceKey, instance: &Instance) {
        let Some(recovery) = self.replacement_of(key).filter(|it| it.ended_ms.is_some()) else { return };
        let count = recovery.promoted_with.as_ref().map_or(0, |kept| instance.own_transactions().beyond(kept));
        let id = recovery.id;
        if let Some(recovery) = self.recoveries.get_mut(&id).filter(|it| count > it.lost_transactions) {
            edit(recovery, |it| it.lost_transactions = count);
        }
    }

    pub(super) fn keep_evidence(&mut self, sightings: &Sightings) {
        for (key, sighting) in sightings {
            self.note_rewinding(key, sightings);
            // In maintenance, somebody may be loading a dump.
            let is_deposed = self.is_deposed(key) && self.servers[key].maintenance.is_none();
            if let Some(instance) = sighting.current().filter(|_| is_deposed) {
                self.note_late_loss(key, instance);
            }
            if self.may_have_diverged(key, sightings) {
                self.edit_if_known(key, |server| server.may_have_diverged = true);
            }
            let before_rewind = self.before_rewind(key, sightings);
            if self.server(key).is_some_and(|server| server.before_rewind != before_rewind) {
                self.edit_if_known(key, |server| server.before_rewind = before_rewind);
            }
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

/// When a source was first seen with something that its replica has not received.
fn first_lacked_ms(replica: &Instance, source: &Sighting) -> Option<u64> {
    let channel = replica.channel()?;
    if replica.has_gtids {
        return source.history.first_beyond(&replica.executed.clone().union(&channel.received));
    }
    (channel.received_position < source.instance.as_ref()?.binlog.as_ref()?.position).then_some(source.seen_ms)
}
