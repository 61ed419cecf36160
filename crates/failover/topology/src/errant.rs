//! Finds errant transactions: those that a server has and the servers above it lack.
//!
//! MySQL lists all that a server has. MariaDB only lists the last transaction of each origin, and a server that was
//! rebuilt from a dump knows none of the earlier origins. So the cluster remembers what its primaries had.

use crate::{Cluster, Flavor, Gtids, Instance, InstanceKey, Kind, Picture, Standing, Thread};

impl Picture {
    /// The transactions that a server has and its sources lack. For one that a recovery has left out: those that its
    /// cluster's primary lacks.
    pub fn errant(&self, key: &InstanceKey) -> Gtids {
        let Some(instance) = self.instance(key).filter(|instance| instance.group.is_none()) else {
            return Gtids::default();
        };
        if !self.is_member(key) {
            return self.unknown_to_primary(key, &instance.executed).unwrap_or_default();
        }
        let sources = self.sources(key);
        let ancestors = self.ancestors(key);
        if sources.is_empty() || ancestors.contains(&key) || self.is_primary(key) {
            return Gtids::default();
        }
        let (suspect, others) = match ancestors.iter().map(|it| self.instance(it)).collect::<Option<Vec<_>>>() {
            // The ancestors go on writing, and were probed at a different time.
            Some(ancestors) => {
                let without_own = |left: Gtids, it: &&Instance| left.without(&left.written_on(&it.uuid, it.server_id));
                (ancestors.iter().fold(instance.executed.clone(), without_own), ancestors)
            }
            // One of them has never answered this leader. What it had, the servers around this one have too.
            None => {
                let siblings = sources.iter().flat_map(|source| self.replicas(source)).filter(|it| *it != key);
                let around = sources.iter().filter_map(|it| self.instance(it)).collect::<Vec<_>>();
                let around =
                    if around.is_empty() { siblings.filter_map(|it| self.instance(it)).collect() } else { around };
                (if around.is_empty() { Gtids::default() } else { self.not_handed_over(key, instance) }, around)
            }
        };
        let errant = others.iter().fold(suspect, |left, other| left.without(&other.executed));
        match self.registry.cluster_of(key).filter(|_| instance.version.flavor == Flavor::Mariadb) {
            Some(cluster) if !errant.is_empty() => self.unexplained(&errant, &instance.executed, &others, cluster),
            _ => errant,
        }
    }

    /// Those of a replica's errant transactions that change no data.
    pub(crate) fn harmless(&self, key: &InstanceKey) -> Gtids {
        self.instance(key).map(|instance| self.registry.harmless(key, instance)).unwrap_or_default()
    }

    /// Whether it has errant transactions that may have changed data.
    pub fn has_errant_data(&self, key: &InstanceKey) -> bool {
        !self.errant(key).without(&self.harmless(key)).is_empty()
    }

    /// Whether MariaDB's strict mode has stopped its applier only because a harmless transaction has taken the next number.
    pub(crate) fn is_stopped_by_harmless(&self, key: &InstanceKey) -> bool {
        const OUT_OF_ORDER: u32 = 1950;
        let has_stopped = |it: &&Instance| {
            it.channel().and_then(|it| it.applier_error.as_ref()).is_some_and(|error| error.code == OUT_OF_ORDER)
        };
        let Some((instance, cluster)) = self.current(key).filter(has_stopped).zip(self.registry.cluster_of(key)) else {
            return false;
        };
        // It may have got that transaction from its source.
        let others = self.registry.servers_of(cluster.id).map(|(_, server)| &server.harmless);
        let newest = others.fold(self.harmless(key), Gtids::union).select_entries(|domain, origin, last| {
            instance.executed.has_entry(domain, origin) && last == instance.executed.last_in(domain)
        });
        !newest.is_empty() && !self.has_errant_data(key)
    }

    /// What was written on a server, without what its successor in a takeover has got.
    fn not_handed_over(&self, key: &InstanceKey, instance: &Instance) -> Gtids {
        let takeover = self.registry.replacement_of(key).filter(|it| it.kind == Kind::Takeover);
        let handed_over = takeover.and_then(|it| it.members.get(it.successor.as_ref()?)?.received.clone());
        instance.own_transactions().without(&handed_over.unwrap_or_default())
    }

    /// A replica that has stopped receiving, with transactions of this server that the server itself has lost.
    pub fn replica_ahead_of(&self, key: &InstanceKey) -> Option<&InstanceKey> {
        let source = self.current(key)?;
        let seen_ms = self.sightings.get(key)?.seen_ms;
        self.replicas(key).iter().find(|replica| {
            let Some((instance, (channel, stream))) = self.current(replica).zip(self.stream(replica, key)) else {
                return false;
            };
            let sent = instance.executed.clone().union(&channel.received).written_on(&source.uuid, source.server_id);
            let is_comparable = source.is_read_only || stream.silent_since_ms < seen_ms;
            channel.receiver != Thread::Running && is_comparable && sent.beyond(&source.executed) > 0
        })
    }

    /// Those of a left-out server's transactions that its cluster's primary lacks; `None` if that can't be told.
    pub(crate) fn unknown_to_primary(&self, key: &InstanceKey, transactions: &Gtids) -> Option<Gtids> {
        let cluster = self.registry.cluster_of(key)?;
        let primary = self.instance(&cluster.primary)?;
        let mut unknown = transactions.without(&primary.executed);
        if primary.version.flavor == Flavor::Mariadb {
            let is_left_out = |id| {
                self.registry
                    .servers_of(cluster.id)
                    .any(|(_, it)| it.server_id == id && it.standing != Standing::Member)
            };
            let suspect = unknown.select_entries(|_, origin, _| is_left_out(origin));
            let suspect = suspect.union(&self.registry.lost_in_failover(key, transactions, primary));
            unknown = self.unexplained(&suspect, transactions, &[primary], cluster);
        }
        // It may have rejoined a moment ago, and be ahead of what was last seen of the primary.
        let is_fed = self.ancestors(key).contains(&&cluster.primary);
        Some(if is_fed { unknown.without(&unknown.written_on(&primary.uuid, primary.server_id)) } else { unknown })
    }

    /// Those of MariaDB's entries that `others` really lack, and have not merely forgotten. `all` is what their server has.
    fn unexplained(&self, entries: &Gtids, all: &Gtids, others: &[&Instance], cluster: &Cluster) -> Gtids {
        entries.without(&cluster.history).select_entries(|domain, origin, last| {
            let is_ancient = last < all.last_in(domain)
                && cluster.prehistory.as_ref().is_some_and(|before| last <= before.last_in(domain))
                && others.iter().all(|other| !other.executed.has_entry(domain, origin));
            // A domain from a former source, which the others have deleted or never had.
            let is_foreign = others.iter().all(|other| other.executed.last_in(domain) == 0)
                && self.registry.servers_of(cluster.id).all(|(_, server)| server.server_id != origin);
            !is_ancient && !is_foreign
        })
    }
}
