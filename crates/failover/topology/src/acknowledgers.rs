//! Which replicas acknowledge a primary's commits, and which should.

use crate::{Cluster, Doubt, Duty, InstanceKey, Picture, SemiSync};

impl Picture {
    /// The replicas that answer, and are set to acknowledge.
    pub(crate) fn acknowledgers(&self, primary: &InstanceKey) -> impl Iterator<Item = &InstanceKey> {
        self.replicas(primary).iter().filter(|key| self.current(key).is_some_and(|it| it.semi_sync.is_replica_enabled))
    }

    /// Whether a primary lists a replica that doesn't answer us, or counts more than those that do.
    pub(crate) fn is_still_connected(&self, key: &InstanceKey, primary: &InstanceKey, sync: &SemiSync) -> bool {
        let mut listed = self.instance(primary).into_iter().flat_map(|it| &it.replicas);
        listed.any(|name| self.registry.canonical(name) == key)
            || self.acknowledgers(primary).count() < sync.clients as usize
    }

    /// The replicas that don't answer, and may be acknowledging commits that must not be lost. A failover would wait for them.
    pub(crate) fn silent_acknowledgers<'a>(&'a self, cluster: &'a Cluster) -> impl Iterator<Item = &'a InstanceKey> {
        let primary = self.current(&cluster.primary).filter(|_| cluster.durable_wait_count.is_some());
        self.replicas(&cluster.primary).iter().filter(move |key| {
            self.current(key).is_none()
                && self.instance(key).is_none_or(|it| it.semi_sync.is_replica_enabled)
                && primary.is_some_and(|it| self.is_still_connected(key, &cluster.primary, &it.semi_sync))
        })
    }

    /// How many replicas acknowledge a primary's commits beyond all known ones that ever may have.
    pub(crate) fn unknown_acknowledgers(&self, primary: &InstanceKey, sync: &SemiSync) -> usize {
        let cluster = self.registry.server(primary).and_then(|server| server.cluster);
        // The primary still counts a replica for a while after that was given a different source.
        let known = self.registry.servers().filter(|(key, server)| {
            let is_related = server.cluster == cluster || self.replicas(primary).contains(key);
            let may_have = || {
                server.acknowledged_until_ms.is_some()
                    || self.instance(key).is_none_or(|it| it.semi_sync.is_replica_enabled)
            };
            *key != primary && is_related && may_have()
        });
        (sync.clients as usize).saturating_sub(known.count())
    }

    /// Whether a replica's acknowledgement is worth anything: a failover must be able to get the commit from there.
    pub(crate) fn may_acknowledge(&self, key: &InstanceKey) -> bool {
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
