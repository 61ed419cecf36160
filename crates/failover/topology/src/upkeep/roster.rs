//! Sorts the replicas of a semi-synchronous primary by whether they should acknowledge its commits.

use crate::{Cluster, Instance, InstanceKey, Picture, Policy, Reach, Verdict};

type Replica<'a> = (&'a InstanceKey, &'a Instance);

/// The replicas of a primary that answer.
pub(super) fn replicas<'a>(
    key: &InstanceKey,
    picture: &'a Picture,
) -> impl Iterator<Item = (&'a InstanceKey, &'a Instance)> + use<'a> {
    picture.replicas(key).iter().filter_map(|key| Some((key, picture.current(key)?)))
}

/// A primary's replicas, by how much their acknowledgements are worth.
pub(super) struct Roster<'a> {
    /// How many acknowledgements a commit waits for.
    pub(super) needed: usize,
    /// Those from which a failover could get a commit.
    fit: Vec<Replica<'a>>,
    /// While too few of those acknowledge: the ones that only force would promote.
    spare: Vec<Replica<'a>>,
    unfit: Vec<Replica<'a>>,
}

impl<'a> Roster<'a> {
    pub(super) fn of(key: &InstanceKey, primary: &Instance, picture: &'a Picture, policy: &Policy) -> Self {
        let needed = primary.semi_sync.wait_count.max(1) as usize;
        let working = replicas(key, picture).filter(|(_, it)| it.is_replicating());
        let (mut fit, mut unfit): (Vec<_>, Vec<_>) = working.partition(|(key, _)| picture.may_acknowledge(key));

        // A commit that only the primary's own site has would keep the other sites from taking over.
        let is_remote =
            |it: &Instance| it.labels.datacenter != primary.labels.datacenter && !it.labels.datacenter.is_empty();
        let is_reliable =
            |(key, it): &&Replica| it.semi_sync.is_replica_active && picture.verdict(key) == Verdict::Fine;
        let remote = fit.iter().filter(|(_, it)| is_remote(it)).filter(is_reliable);
        if policy.reach == Reach::Anywhere && remote.count() >= needed {
            unfit.extend(fit.extract_if(.., |(_, it)| !is_remote(it)));
            unfit.sort_by_key(|(key, _)| *key);
        }

        let mut roster = Self { needed, fit, spare: Vec::new(), unfit };
        if roster.has_enough() {
            // What only these had acknowledged would be stuck behind the transaction that has failed.
            let is_broken = |(key, it): &Replica| {
                it.channel().is_some_and(|it| it.applier_error.is_some()) && !picture.is_stopped_by_harmless(key)
            };
            roster.unfit.extend(replicas(key, picture).filter(|it| !it.1.is_replicating()).filter(is_broken));
        } else {
            roster.spare = roster.unfit.extract_if(.., |(key, _)| picture.is_last_resort(key)).collect();
        }
        roster
    }

    /// The fit ones that acknowledge.
    pub(super) fn active(&self) -> impl Iterator<Item = &InstanceKey> {
        self.fit.iter().filter(|(_, it)| it.semi_sync.is_replica_active).map(|(key, _)| *key)
    }

    fn has_enough(&self) -> bool {
        self.active().count() >= self.needed
    }

    /// Those that should begin to acknowledge. Spare ones do only for a primary that never commits alone.
    pub(super) fn to_start(&self, cluster: &Cluster, policy: &Policy) -> impl Iterator<Item = &InstanceKey> {
        let wants_more = !(policy.enforces_semi_sync_count && self.has_enough());
        let needs_spares = cluster.has_met_requirement && self.fit.len() < self.needed;
        let wanted = self.fit.iter().chain(self.spare.iter().filter(move |_| needs_spares));
        wanted.filter(move |(_, it)| wants_more && !it.semi_sync.is_replica_active).map(|(key, _)| *key)
    }

    /// Those that should cease to. What was set up by hand stays until Quorate has something to put in its place.
    pub(super) fn to_stop(&self, cluster: &Cluster) -> impl Iterator<Item = &InstanceKey> {
        let is_ours = self.has_enough() || cluster.has_met_requirement || cluster.protection.is_on();
        self.unfit.iter().filter(move |(_, it)| is_ours && it.semi_sync.is_replica_enabled).map(|(key, _)| *key)
    }
}
