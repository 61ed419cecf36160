//! Decides which servers clients are sent to.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Cluster, Duty, Instance, InstanceKey, Picture, Policy, Symptom, Verdict};

/// How much older than `lag_max` the proof may be that a replica is fresh, in probe intervals. Both servers are probed at
/// their own times, and the primary's transactions are only sampled.
const PROOF_INTERVALS: u64 = 3;

/// The names of its cluster under which a server is published.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    pub is_primary: bool,
    pub is_replica: bool,
}

/// The servers that are to be published. `before` says how one is published now: it stays so while that can't be judged. A
/// primary stands in for its replicas while none is fresh.
pub fn listings<'a>(
    picture: &'a Picture,
    policy: &Policy,
    before: impl Fn(&InstanceKey, &Cluster) -> Listing,
) -> BTreeMap<&'a InstanceKey, Listing> {
    let mut listings = BTreeMap::new();
    let mut with_replicas = BTreeSet::new();
    let mut refusing = Vec::new();
    for (key, _) in picture.registry.servers() {
        let Some(cluster) = picture.registry.cluster_of(key).filter(|it| it.primary != *key) else { continue };
        if serves_reads(key, cluster, picture, policy).unwrap_or_else(|| before(key, cluster).is_replica) {
            listings.insert(key, Listing { is_primary: false, is_replica: true });
            with_replicas.insert(cluster.id);
        } else if refuses_us(key, picture) && is_in_service(key, picture) && before(key, cluster).is_replica {
            refusing.push((key, cluster.id));
        }
    }
    // When our password changes, the replicas still serve applications. They can't be judged, so fresh ones come first.
    let refusing: Vec<_> = refusing.into_iter().filter(|(_, cluster)| !with_replicas.contains(cluster)).collect();
    for (key, cluster) in refusing {
        listings.insert(key, Listing { is_primary: false, is_replica: true });
        with_replicas.insert(cluster);
    }
    for cluster in picture.registry.clusters().filter(|it| it.is_confirmed || before(&it.primary, it).is_primary) {
        let is_replica = !with_replicas.contains(&cluster.id);
        listings.insert(&cluster.primary, Listing { is_primary: true, is_replica });
    }
    listings
}

fn refuses_us(key: &InstanceKey, picture: &Picture) -> bool {
    picture.current(key).is_none() && matches!(picture.verdict(key), Verdict::Suspected(Symptom::Refusing, _))
}

fn is_in_service(key: &InstanceKey, picture: &Picture) -> bool {
    picture.is_member(key)
        && picture.registry.server(key).is_some_and(|it| it.downtime.is_none() && it.maintenance.is_none())
}

/// Whether a replica is fit and fresh; `None` if that can't be told now.
fn serves_reads(key: &InstanceKey, cluster: &Cluster, picture: &Picture, policy: &Policy) -> Option<bool> {
    // If our password has changed, the other replicas will refuse it at their next probe.
    let has_just_refused = matches!(picture.verdict(key), Verdict::Suspected(Symptom::Refusing, since_ms)
        if picture.now_ms < since_ms + PROOF_INTERVALS * policy.probe_interval_ms);
    if picture.verdict(key) == Verdict::Unknown || (has_just_refused && picture.current(key).is_none()) {
        return (!is_in_service(key, picture)).then_some(false);
    }
    let Some(instance) = picture.current(key).filter(|_| picture.doubt(key, Duty::Read).is_none()) else {
        return Some(false);
    };
    // One that must never be promoted may be meant to have tables of its own.
    if picture.has_errant_data(key) && !picture.is_ruled_out(key, policy) {
        return Some(false);
    }
    let is_secondary = instance.group.as_ref().is_some_and(|it| it.state == "ONLINE" && !it.is_primary);
    if is_secondary || lag_s(instance).is_some_and(|lag_s| lag_s <= policy.lag_max_s) {
        return is_fresh(key, instance, cluster, picture, policy);
    }
    // While its primary takes no writes it falls behind by nothing, and readers need it most.
    let is_in_trouble = picture.registry.active_recovery(cluster.id).is_some()
        || matches!(picture.verdict(&cluster.primary), Verdict::Down(..) | Verdict::Suspected(..));
    (!is_in_trouble || picture.current(&cluster.primary).is_some()).then_some(false)
}

/// How far a replica says that it is behind its own source, if it replicates.
fn lag_s(instance: &Instance) -> Option<u64> {
    instance.lag_s().filter(|_| instance.is_replicating())
}

/// Whether it has all that the primary had `lag_max` ago. Its own figure doesn't tell: its source may be behind, or its
/// receiver may hear nothing.
fn is_fresh(
    key: &InstanceKey,
    instance: &Instance,
    cluster: &Cluster,
    picture: &Picture,
    policy: &Policy,
) -> Option<bool> {
    let lag_max_ms = policy.lag_max_s.saturating_mul(1_000);
    let seen_ms = picture.sightings.get(key)?.seen_ms;
    let history = picture.sightings.get(&cluster.primary).filter(|_| instance.has_gtids).map(|it| &it.history);
    match history.map(|history| history.around(&instance.executed)).unwrap_or_default() {
        (Some(_), None) => Some(true),
        (_, Some(lacks_since_ms)) if seen_ms.saturating_sub(lacks_since_ms) > lag_max_ms => Some(false),
        (covered_ms, Some(_)) => {
            let proof_ms = lag_max_ms.saturating_add(PROOF_INTERVALS * policy.probe_interval_ms);
            (seen_ms.saturating_sub(covered_ms?) <= proof_ms).then_some(true)
        }
        (None, None) => {
            let above = picture.ancestors(key).into_iter().take_while(|it| **it != cluster.primary);
            let lags: Option<Vec<u64>> = above.chain([key]).map(|it| lag_s(picture.current(it)?)).collect();
            let total_s = lags.map(|lags| lags.into_iter().fold(0, u64::saturating_add));
            // A secondary has no figure of its own.
            instance.group.is_none().then(|| total_s.is_some_and(|total_s| total_s <= policy.lag_max_s))
        }
    }
}
