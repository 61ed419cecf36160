//! orchestrator's `ClusterInfo`, and the replicas that stand for a cluster's lag.

use std::cmp::Reverse;

use quorate_topology::{Cluster, ClusterFilter, InstanceKey, Picture, Policy};
use serde_json::{Value, json};

/// How many replicas of each kind stand for a cluster.
const CONTROLS_PER_KIND: usize = 2;

pub(crate) fn cluster(cluster: &Cluster, picture: &Picture, policy: &Policy) -> Value {
    let name = cluster.primary.to_string();
    let selects = |filters: &[ClusterFilter]| filters.iter().any(|filter| filter.matches(&name, &cluster.alias));
    json!({
        "ClusterId": cluster.id,
        "ClusterName": name,
        "ClusterAlias": cluster.alias,
        "ClusterDomain": cluster.domain,
        "CountInstances": picture.registry.servers_of(cluster.id).count(),
        "HeuristicLag": largest_lag_s(control_replicas(cluster, picture), picture).unwrap_or(0),
        "HasAutomatedMasterRecovery": selects(&policy.recover_primaries),
        "HasAutomatedIntermediateMasterRecovery": selects(&policy.recover_intermediates),
    })
}

/// A few replicas whose lag a schema change should watch: of the first tier some with replicas and some without, and
/// some of each of the next two tiers. Those that are delayed, in downtime or silent are left out.
pub(crate) fn control_replicas<'a>(cluster: &'a Cluster, picture: &'a Picture) -> Vec<&'a InstanceKey> {
    let is_typical = |key: &&InstanceKey| {
        let is_prompt = picture.current(key).and_then(|it| it.channel()).is_some_and(|channel| channel.delay_s == 0);
        is_prompt && **key != cluster.primary && picture.registry.server(key).is_some_and(|it| it.downtime.is_none())
    };
    let below = |sources: &[&InstanceKey]| {
        let mut tier: Vec<_> = sources.iter().flat_map(|source| picture.replicas(source)).filter(is_typical).collect();
        tier.sort_by_key(|key| Reverse(picture.replicas(key).len()));
        tier
    };
    let first = below(&[&cluster.primary]);
    let second = below(&first);
    let third = below(&second);
    let (inner, leaves): (Vec<_>, Vec<_>) = first.into_iter().partition(|key| !picture.replicas(key).is_empty());
    let kinds = [inner, leaves, second, third];
    let mut controls: Vec<_> = kinds.into_iter().flat_map(|kind| kind.into_iter().take(CONTROLS_PER_KIND)).collect();
    // A replica with several sources can be in several tiers.
    controls.sort();
    controls.dedup();
    controls
}

pub(crate) fn largest_lag_s(keys: Vec<&InstanceKey>, picture: &Picture) -> Option<u64> {
    keys.into_iter().filter_map(|key| picture.current(key)?.lag_s()).max()
}
