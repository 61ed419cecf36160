//! Finds a primary that has come back with fewer transactions than it had, after a power cut or a restore.
//!
//! Its GTIDs alone can't show that: if it is writable, new transactions get the numbers of the lost ones. So what it had when
//! it started is compared with what it, and its replicas, were seen to have before.

use super::discovery::Sightings;
use super::{Registry, Standing};
use crate::sighting::Restart;
use crate::{Flavor, Gtids, InstanceKey, Sighting};

impl Registry {
    /// What a primary was seen to have, if it has come back with less.
    pub(crate) fn before_rewind(&self, key: &InstanceKey, sightings: &Sightings) -> Option<Gtids> {
        let server = self.server(key)?;
        server.before_rewind.clone().or_else(|| {
            let sighting = sightings.get(key).filter(|_| self.cluster_of(key).is_some_and(|it| it.primary == *key))?;
            let instance = sighting.current().filter(|it| it.has_gtids && it.group.is_none())?;
            let noticed = sighting.restart.clone().filter(|it| Some(it.found_ms) > server.rewind_accepted_ms);
            let restart = noticed.or_else(|| {
                let (before_ms, before) = server.last_answer.clone().filter(|(at_ms, _)| *at_ms < sighting.seen_ms)?;
                Some(Restart::new(before, before_ms, instance, sighting.seen_ms))
            })?;
            Some(self.promised(key, &restart, sightings)).filter(|promised| promised.beyond(&restart.kept) > 0)
        })
    }

    /// What clients may have been promised before a primary's restart.
    fn promised(&self, key: &InstanceKey, restart: &Restart, sightings: &Sightings) -> Gtids {
        let Restart { before, before_ms, earliest_ms, kept, .. } = restart;
        let replicas = || {
            let keys =
                self.servers().filter(|(_, it)| it.source.as_ref() == Some(key) && it.standing == Standing::Member);
            keys.map(|(key, _)| sightings.get(key))
        };
        let cut_off = |replica: &Sighting| replica.cut_off.clone().filter(|(at_ms, _)| at_ms > before_ms);
        let own = |all: Gtids| all.written_on(&before.uuid, before.server_id);
        let sent = replicas().flatten().filter_map(cut_off).filter(|(at_ms, _)| at_ms <= earliest_ms);
        let sent = own(sent.fold(Gtids::default(), |all, (_, received)| all.union(&received)));

        // MariaDB also shows the commits that wait for a replica, and may drop those in a crash. Its replicas tell them
        // apart, if all were seen.
        let shown = before.passable();
        if before.semi_sync.waiting == 0 || before.version.flavor != Flavor::Mariadb || shown.beyond(kept) == 0 {
            return shown.union(&sent);
        }
        let received = replicas().try_fold(Gtids::default(), |all, replica| match cut_off(replica?) {
            Some((_, received)) => Some(all.union(&received)),
            None => Some(all.union(&replica?.instance.as_ref()?.received())),
        });
        received.map_or(shown, own).union(&sent)
    }

    pub(super) fn note_rewind_of_primary(&mut self, key: &InstanceKey, sightings: &Sightings) {
        let before_rewind = self.before_rewind(key, sightings);
        if self.server(key).is_some_and(|server| server.before_rewind != before_rewind) {
            self.edit_if_known(key, |server| server.before_rewind = before_rewind);
        }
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
            self.edit_if_known(&other, |server| {
                server.may_have_diverged = true;
                if server.standing == Standing::Member {
                    server.standing = Standing::Stray(String::new());
                }
            });
        }
        self.edit_if_known(key, |it| (it.before_rewind, it.rewind_accepted_ms) = (None, Some(now_ms)));
    }
}
