//! Which replicas acknowledge a primary's commits, and which should.

use std::collections::BTreeSet;

use crate::{Cluster, Doubt, Duty, InstanceKey, Picture};

impl Picture {
    /// The replicas that answer, and are set to acknowledge.
    pub(crate) fn acknowledgers(&self, primary: &InstanceKey) -> impl Iterator<Item = &InstanceKey> {
        self.replicas(primary).iter().filter(|key| self.current(key).is_some_and(|it| it.semi_sync.is_replica_enabled))
    }

    /// The replicas that don't answer, and may be acknowledging commits that must not be lost. A failover would wait for them.
    pub(crate) fn silent_acknowledgers<'a>(&'a self, cluster: &'a Cluster) -> impl Iterator<Item = &'a InstanceKey> {
        let waits = self.current(&cluster.primary).is_some() && cluster.durable_wait_count.is_some();
        self.replicas(&cluster.primary).iter().filter(move |key| {
            waits
                && self.current(key).is_none()
                && self.instance(key).is_none_or(|it| it.semi_sync.is_replica_enabled)
                && self.registry.is_still_connected(key, &cluster.primary, &self.sightings)
        })
    }

    /// How many of the `count` replicas that acknowledge a primary's commits can't be named, or have removed their channel.
    /// `receives` says whether one of its replicas was connected, for a primary that doesn't list it by its name.
    pub(crate) fn unknown_acknowledgers(
        &self,
        primary: &InstanceKey,
        count: u32,
        receives: impl Fn(&InstanceKey) -> bool,
    ) -> usize {
        let sighting = self.sightings.get(primary);
        let answer = sighting.and_then(|it| it.instance.as_ref().or(it.superseded.as_ref()));
        let listed = answer.iter().flat_map(|it| &it.replicas).map(|name| self.registry.canonical(name));
        // A primary still lists a replica for a while after that was given a different source.
        let listed = listed.filter(|key| !self.sources(key).is_empty());
        let connected = self.replicas(primary).iter().filter(|key| receives(key));
        let acknowledges = |key: &&InstanceKey| {
            let until_ms = self.registry.enabled_until_ms(key, &self.sightings);
            until_ms.is_some_and(|until_ms| sighting.is_none_or(|it| until_ms >= it.seen_ms))
        };
        let known: BTreeSet<_> = listed.chain(connected).filter(acknowledges).collect();
        (count as usize).saturating_sub(known.len())
    }

    /// How many replicas of a primary that answers acknowledge its commits, and are not known.
    pub(crate) fn undiscovered_acknowledgers(&self, primary: &InstanceKey) -> usize {
        let receives = |replica: &InstanceKey| self.channel(replica, primary).is_some_and(|it| !it.is_unused());
        self.current(primary).map_or(0, |it| self.unknown_acknowledgers(primary, it.semi_sync.clients, receives))
    }

    /// Whether a commit may have been acknowledged only by replicas that a failover could not ask.
    pub(crate) fn has_unreachable_acknowledgers(&self, cluster: &Cluster) -> bool {
        cluster.durable_wait_count.is_some_and(|needed| {
            let count = self.silent_acknowledgers(cluster).count() + self.undiscovered_acknowledgers(&cluster.primary);
            count >= needed.max(1) as usize
        })
    }

    /// Whether a replica's acknowledgement is worth anything: a failover must be able to get the commit from there.
    pub fn may_acknowledge(&self, key: &InstanceKey) -> bool {
        self.offers_acknowledgements(key) && self.doubt(key, Duty::Lend).is_none()
    }

    /// Whether a replica gets every commit, but only force would promote it. Its acknowledgements are better than no writes.
    pub(crate) fn is_last_resort(&self, key: &InstanceKey) -> bool {
        self.offers_acknowledgements(key)
            && matches!(self.doubt(key, Duty::Lend), Some(Doubt::FilteredBinlog | Doubt::Errant))
    }

    fn offers_acknowledgements(&self, key: &InstanceKey) -> bool {
        self.current(key).is_some_and(|it| it.semi_sync.is_available && it.labels.semi_sync_priority != Some(0))
    }
}
