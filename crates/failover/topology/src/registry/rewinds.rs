//! Finds a primary that has come back with fewer transactions than it had, after a power cut or a restore.
//!
//! Its GTIDs alone can't show that: if it is writable, new transactions get the numbers of the lost ones. So what it had when
//! it started is compared with what it, and its replicas, were seen to have before.

use std::collections::BTreeSet;

use super::acknowledgements::ONGOING;
use super::discovery::Sightings;
use super::{Registry, Server, Standing};
use crate::sighting::Restart;
use crate::{Flavor, Gtids, Instance, InstanceKey, Sighting};

/// A primary whose restart is being checked.
struct Restarted<'a> {
    instance: &'a Instance,
    seen_ms: u64,
    /// `None` if no answer from before is known, as after a power cut of the whole site.
    restart: Option<Restart>,
}

impl Registry {
    /// What a primary was seen to have, if it has come back with less.
    pub(crate) fn before_rewind(&self, key: &InstanceKey, sightings: &Sightings) -> Option<Gtids> {
        self.server(key)?.before_rewind.clone().or_else(|| {
            let primary = self.restarted(key, sightings)?;
            let replicas: Vec<_> = self.replicas_of(key).map(|(key, _)| sightings.get(key)).collect();
            let promised = primary.shown(&replicas).union(&primary.sent(&replicas));
            (promised.beyond(primary.kept()) > 0).then_some(promised)
        })
    }

    /// A silent replica that may have transactions that a restarted primary has lost, if nothing else can tell.
    pub(crate) fn missing_witness(&self, key: &InstanceKey, sightings: &Sightings) -> Option<&InstanceKey> {
        let primary = self.restarted(key, sightings)?;
        match self.witnesses(key, &primary, sightings) {
            Some(witnesses) => witnesses.first().copied(),
            None => {
                let mut replicas = self.replicas_of(key).map(|(it, _)| it);
                replicas.find(|it| primary.restart.is_none() && is_silent(it, sightings))
            }
        }
    }

    /// The silent replicas that may have the last commits of a restarted primary. `None` unless those waited for a replica.
    fn witnesses(&self, key: &InstanceKey, primary: &Restarted, sightings: &Sightings) -> Option<Vec<&InstanceKey>> {
        let Restarted { instance, restart, .. } = primary;
        let recorded = &self.server(key)?.witnesses;
        let has_waited = self.cluster_of(key)?.is_protected(Some(instance))
            || restart.as_ref().is_some_and(|it| it.before.semi_sync.is_in_force());
        // A power cut may have taken commits that no probe has seen, along with the relay logs of the replicas that answer.
        let may_have_lost = match restart {
            Some(restart) => restart.before.binlog.as_ref().is_none_or(|binlog| !binlog.is_synced),
            None => recorded.is_empty(),
        };
        let has_left_before = |replica: &InstanceKey, server: &Server| {
            let before_ms = restart.as_ref().map(|it| it.before_ms);
            let was_silent = server.silent_since_ms.is_some_and(|since_ms| Some(since_ms) < before_ms);
            (was_silent || server.acknowledged_until_ms == Some(ONGOING))
                && !self.may_have_acknowledged_more(replica, sightings, |it| it.is_within_source(instance))
        };
        let witnesses = self.servers().filter(|(replica, server)| {
            server.source.as_ref() == Some(key)
                && server.standing == Standing::Member
                && is_silent(replica, sightings)
                && (recorded.contains(replica) || (may_have_lost && !has_left_before(replica, server)))
        });
        (has_waited || !recorded.is_empty()).then(|| witnesses.map(|(replica, _)| replica).collect())
    }

    /// Records whom a read-only primary waits for, since what shows that does not last. If somebody opens it meanwhile, it
    /// may use GTIDs again that those replicas have.
    fn note_witnesses(&mut self, key: &InstanceKey, sightings: &Sightings) {
        let Some(server) = self.server(key) else { return };
        let is_primary = self.cluster_of(key).is_some_and(|cluster| cluster.primary == *key);
        let primary = self.restarted(key, sightings);
        if is_primary && primary.is_none() {
            return;
        }
        let is_open = primary.as_ref().is_some_and(|it| !it.instance.is_read_only);
        let missing = primary.and_then(|it| self.witnesses(key, &it, sightings)).unwrap_or_default();
        let mut witnesses: BTreeSet<InstanceKey> = missing.into_iter().cloned().collect();
        if is_open && !server.witnesses.is_empty() {
            std::mem::take(&mut witnesses).iter().for_each(|replica| self.set_diverged(replica));
            let started_s = sightings[key].current().and_then(|it| it.started_s);
            self.edit_if_known(key, |server| (server.witnesses, server.started_s) = (witnesses, started_s));
        } else if !is_open && witnesses != server.witnesses {
            self.edit_if_known(key, |server| server.witnesses = witnesses);
        }
    }

    /// How many transactions a successor lacks that a server has committed since it came back with less. Their GTIDs were
    /// used before, so the successor may seem to have them. `None` if there is no such case.
    pub(crate) fn reused_gtids(&self, key: &InstanceKey, of_successor: &Gtids, sightings: &Sightings) -> Option<u64> {
        let instance = sightings.get(key)?.instance.as_ref()?;
        let written = instance.own_transactions().beyond(instance.executed_at_start.as_ref()?);
        let Some(before) = self.before_rewind(key, sightings) else {
            return self.has_returned_writable_with_less(key, sightings).then_some(written);
        };
        // Those after the lost ones can reach a replica.
        let fetched = of_successor.written_on(&instance.uuid, instance.server_id).beyond(&before);
        Some(written.saturating_sub(fetched))
    }

    /// Whether a deposed primary was first found writable, without transactions that it had sent to its replicas.
    pub(super) fn has_returned_writable_with_less(&self, key: &InstanceKey, sightings: &Sightings) -> bool {
        let recovery = self.replacement_of(key).filter(|_| self.is_deposed(key));
        let Some((recovery, sighting)) = recovery.zip(sightings.get(key)) else { return false };
        let Some(first) = recovery.comeback(sighting) else { return false };
        let has_restarted = recovery.last_seen.as_ref().is_some_and(|it| sighting.may_have_started_after(it.0));
        let kept = first.executed_at_start.as_ref().filter(|_| has_restarted).unwrap_or(&first.executed);
        !first.is_read_only && recovery.has_sent_more_than(kept, first)
    }

    /// `None` unless the server is a primary that has just restarted or returned, or whose start is not checked yet.
    fn restarted<'a>(&self, key: &InstanceKey, sightings: &'a Sightings) -> Option<Restarted<'a>> {
        let server = self.server(key).filter(|_| self.cluster_of(key).is_some_and(|it| it.primary == *key))?;
        let sighting = sightings.get(key)?;
        let instance = sighting.current().filter(|it| it.has_gtids && it.group.is_none())?;
        let noticed = sighting.restart.clone().filter(|it| Some(it.found_ms) > server.rewind_accepted_ms);
        let restart = noticed.or_else(|| {
            let (before_ms, before) = server.last_answer.clone().filter(|(at_ms, _)| *at_ms < sighting.seen_ms)?;
            Some(Restart::new(before, before_ms, instance, sighting.seen_ms))
        });
        let is_new_process = server.started_s.zip(instance.started_s).is_some_and(|(noted, now)| noted != now);
        let is_unchecked = is_new_process || !server.witnesses.is_empty();
        (restart.is_some() || is_unchecked).then_some(Restarted { instance, seen_ms: sighting.seen_ms, restart })
    }

    /// The replicas whose data says something about their source. One in maintenance may be being reloaded.
    fn replicas_of(&self, key: &InstanceKey) -> impl Iterator<Item = (&InstanceKey, &Server)> {
        self.servers().filter(move |(_, it)| {
            it.source.as_ref() == Some(key) && it.standing == Standing::Member && it.maintenance.is_none()
        })
    }

    pub(super) fn note_rewind_of_primary(&mut self, key: &InstanceKey, sightings: &Sightings) {
        let before_rewind = self.before_rewind(key, sightings);
        let is_checked = before_rewind.is_some() || self.missing_witness(key, sightings).is_none();
        let started_s = sightings[key].current().and_then(|it| it.started_s).filter(|_| is_checked);
        let Some(server) = self.server(key) else { return };
        let started_s = started_s.or(server.started_s);
        if server.before_rewind != before_rewind || server.started_s != started_s {
            self.edit_if_known(key, |server| {
                server.before_rewind = before_rewind;
                server.started_s = started_s;
            });
        }
        self.note_witnesses(key, sightings);
        if self.is_rewind_accepted(key, &sightings[key]) {
            self.accept_rewind(key, sightings[key].seen_ms);
        }
    }

    /// A maintenance accepts that a server has come back with less. A primary must also take writes: until then, a replica can
    /// replace it without a loss. One that has reset its binary log has lost no data, and needs no consent.
    fn is_rewind_accepted(&self, key: &InstanceKey, sighting: &Sighting) -> bool {
        let Some(server) = self.server(key) else { return false };
        let can_be_replaced = || {
            self.cluster_of(key).is_some_and(|cluster| cluster.primary == *key)
                && sighting.current().is_none_or(|it| it.is_read_only)
        };
        match server.before_rewind {
            Some(_) => server.maintenance.is_some() && !can_be_replaced(),
            None => sighting.reset_ms > server.rewind_accepted_ms,
        }
    }

    /// If the server is still the primary, it will use GTIDs again that its replicas may have.
    fn accept_rewind(&mut self, key: &InstanceKey, now_ms: u64) {
        let led = self.cluster_of(key).filter(|cluster| cluster.primary == *key);
        let others = led.into_iter().flat_map(|cluster| self.servers_of(cluster.id)).filter(|(it, _)| *it != key);
        for other in others.map(|(it, _)| it.clone()).collect::<Vec<_>>() {
            self.set_diverged(&other);
        }
        self.edit_if_known(key, |it| (it.before_rewind, it.rewind_accepted_ms) = (None, Some(now_ms)));
    }

    fn set_diverged(&mut self, key: &InstanceKey) {
        self.edit_if_known(key, |server| {
            server.may_have_diverged = true;
            if server.standing == Standing::Member {
                server.standing = Standing::Stray(String::new());
            }
        });
    }
}

fn is_silent(key: &InstanceKey, sightings: &Sightings) -> bool {
    sightings.get(key).is_none_or(|sighting| !sighting.is_up)
}

impl Restarted<'_> {
    /// The least that it has had since the restart.
    fn kept(&self) -> &Gtids {
        match &self.restart {
            Some(restart) => &restart.kept,
            None => self.instance.executed_at_start.as_ref().unwrap_or(&self.instance.executed),
        }
    }

    /// What its last answer before the restart had. MariaDB also shows the commits that wait for a replica, and may drop
    /// those in a crash. Its replicas tell them apart, if all were seen.
    fn shown(&self, replicas: &[Option<&Sighting>]) -> Gtids {
        let Some(Restart { before, before_ms, kept, .. }) = &self.restart else { return Gtids::default() };
        let shown = before.passable();
        if before.semi_sync.waiting == 0 || before.version.flavor != Flavor::Mariadb || shown.beyond(kept) == 0 {
            return shown;
        }
        let received = replicas.iter().try_fold(Gtids::default(), |all, replica| {
            let replica = (*replica)?;
            let cut_off = replica.cut_off.as_ref().filter(|(at_ms, _)| at_ms > before_ms).map(|(_, answer)| answer);
            Some(all.union(&cut_off.or(replica.instance.as_ref())?.received()))
        });
        received.map_or(shown, |all| all.written_on(&before.uuid, before.server_id).in_domains_of(&before.executed))
    }

    /// Those of its transactions that replicas had received before the restart.
    fn sent(&self, replicas: &[Option<&Sighting>]) -> Gtids {
        let answers = replicas.iter().flatten().filter_map(|replica| replica.cut_off.as_ref());
        let earlier = answers.filter(|(arrived_ms, answer)| self.precedes_start(answer, *arrived_ms));
        let sent = earlier.fold(Gtids::default(), |all, (_, answer)| all.union(&answer.received()));
        let known = self.restart.as_ref().map_or(self.instance, |restart| &restart.before);
        let sent = sent.written_on(&known.uuid, known.server_id);
        let may_have_lost_all = self.restart.is_none() && self.instance.executed.is_empty();
        if may_have_lost_all {
            sent
        } else {
            sent.in_domains_of(&known.executed.clone().union(&self.instance.executed))
        }
    }

    /// Whether a replica's answer can have nothing that the new process has written.
    fn precedes_start(&self, answer: &Instance, arrived_ms: u64) -> bool {
        let Self { instance, seen_ms, restart } = self;
        if restart.as_ref().is_some_and(|restart| arrived_ms <= restart.before_ms) {
            // It may be from before an earlier loss that was accepted, and adds nothing to the primary's own answer.
            return false;
        }
        let files = answer.channel().zip(instance.binlog_at_start.as_ref());
        let has_written_nothing = instance.is_read_only && instance.executed.beyond(self.kept()) == 0;
        files.is_some_and(|(channel, start)| channel.received_position.is_in_file_before(start))
            || restart.as_ref().is_some_and(|restart| arrived_ms <= restart.earliest_ms)
            || (has_written_nothing && arrived_ms <= *seen_ms)
    }
}
