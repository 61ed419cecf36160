//! Shares the probing among observers, by rendezvous hashing: when an observer comes or goes, only its own share moves.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::collect::by_insertion;
use crate::observations::ObserverId;
use crate::sighting::Verdict;
use crate::{GroupKind, Heartbeat, InstanceKey, LastAddress, Picture, Policy, Recovery, Standing};

/// How many observers probe a server that is not suspected. One of them may die with it.
const OBSERVERS: usize = 2;
/// How often a server is probed while trouble with it, its source or its primary is new.
const URGENT_INTERVAL_MS: u64 = 200;
/// How long trouble counts as new. That is enough to confirm any failure with the default settings.
const URGENT_MS: u64 = 15_000;
/// The longest pause between the probes of a dead server.
const BACKOFF_MS_MAX: u64 = 32_000;

/// An order to probe a server again and again.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Target {
    pub key: InstanceKey,
    /// The time from the start of one probe to the next.
    pub interval_ms: u64,
    /// Whether the probes also write.
    pub heartbeat: Heartbeat,
    /// Where to look if its name does not resolve.
    #[serde(default)]
    pub address: Option<LastAddress>,
    /// Whether it must not be sent our password.
    #[serde(default)]
    pub is_untrusted: bool,
}

/// What each observer is to probe.
pub fn assign(
    picture: &Picture,
    observers: &[ObserverId],
    leader: ObserverId,
    policy: &Policy,
) -> BTreeMap<ObserverId, Vec<Target>> {
    let mut targets: BTreeMap<ObserverId, Vec<Target>> = by_insertion(observers.iter().map(|id| (*id, Vec::new())));
    let mut ranked = observers.to_vec();
    for (key, server) in picture.registry.names() {
        let primary = picture.registry.cluster_of(key).map(|cluster| &cluster.primary);
        let concerned = picture.sources(key).into_iter().chain([key]).chain(primary);
        let troubled_since_ms = concerned.filter_map(|key| troubled_since_ms(picture, key)).max();
        let is_urgent = troubled_since_ms.is_some_and(|since_ms| picture.now_ms < since_ms + URGENT_MS);
        let interval_ms = if is_urgent {
            URGENT_INTERVAL_MS.min(policy.probe_interval_ms)
        } else {
            backoff_ms(picture, key).max(policy.probe_interval_ms)
        };
        let (count, writers) = if troubled_since_ms.is_some() { (usize::MAX, usize::MAX) } else { (OBSERVERS, 1) };
        let writers = if takes_heartbeats(picture, key, policy) { writers } else { 0 };
        // Commits that wait can use up all connections, and the leader needs one to release them.
        let needs_leader = picture.registry.cluster_of(key).is_some_and(|it| it.primary == *key && it.is_synchronous);
        ranked.sort_by_key(|observer| (!(needs_leader && *observer == leader), weight(key, *observer)));
        for (rank, observer) in ranked.iter().take(count).enumerate() {
            let heartbeat = if rank < writers { Heartbeat::Write } else { Heartbeat::Skip };
            let address = server.address.clone();
            let target =
                Target { key: key.clone(), interval_ms, heartbeat, address, is_untrusted: server.is_untrusted };
            targets.entry(*observer).or_default().push(target);
        }
    }
    targets
}

fn troubled_since_ms(picture: &Picture, key: &InstanceKey) -> Option<u64> {
    match picture.verdict(key) {
        Verdict::Suspected(_, since_ms) | Verdict::Down(_, since_ms) => Some(since_ms),
        Verdict::Unknown | Verdict::Fine => None,
    }
}

/// A tenth of the time for which a server has been dead, in steps, so that orders seldom change. One that could take
/// writes when it returns gets no rest, and neither does one with replicas.
fn backoff_ms(picture: &Picture, key: &InstanceKey) -> u64 {
    let is_deposed = picture.registry.server(key).is_some_and(|server| server.standing == Standing::Deposed);
    let matters = is_deposed || picture.is_primary(key) || !picture.replicas(key).is_empty();
    match troubled_since_ms(picture, key) {
        Some(since_ms) if !matters && picture.current(key).is_none() => {
            let tenth_s = picture.now_ms.saturating_sub(since_ms) / 10_000;
            (tenth_s.next_power_of_two() / 2 * 1_000).min(BACKOFF_MS_MAX)
        }
        _ => 0,
    }
}

/// A cluster that is only watched gets no writes. A primary that hangs gets them until it is fenced, since only they
/// show whether it still does.
fn takes_heartbeats(picture: &Picture, key: &InstanceKey, policy: &Policy) -> bool {
    let cluster = picture.registry.cluster_of(key).filter(|cluster| cluster.primary == *key && cluster.is_confirmed);
    // Galera passes even an unlogged write to its other nodes, which log it for replicas that lack the table.
    let cluster = cluster.filter(|_| picture.group_kind(key) != Some(GroupKind::Galera));
    let cluster = cluster.filter(|cluster| policy.writes_everywhere || cluster.is_selected(&policy.recover_primaries));
    let allows =
        |recovery: &Recovery| recovery.is_of_stall && recovery.failed == *key && !recovery.fenced.contains(key);
    cluster.is_some_and(|cluster| picture.registry.active_recovery(cluster.id).is_none_or(allows))
}

/// FNV-1a, with the finish of SplitMix64 so that similar names are spread evenly.
fn weight(key: &InstanceKey, observer: ObserverId) -> u64 {
    let bytes = key.host().bytes().chain(key.port().to_le_bytes()).chain(observer.to_le_bytes());
    let hash =
        bytes.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3));
    let hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    hash ^ (hash >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Registry;

    #[test]
    fn each_server_has_two_observers_and_only_the_share_of_one_that_leaves_moves() {
        let mut registry = Registry::default();
        (0..1_000).for_each(|number| registry.add(&format!("db{number}").parse().unwrap(), 0).unwrap());
        let picture = Picture::new(registry.into(), BTreeMap::new(), 0);
        let five = assign(&picture, &[1, 2, 3, 4, 5], 1, &Policy::default());
        assert_eq!(five.values().map(Vec::len).sum::<usize>(), 2_000);
        assert!(five.values().all(|share| (340..460).contains(&share.len())), "the shares are about equal");
        for (observer, share) in assign(&picture, &[1, 2, 3, 4], 1, &Policy::default()) {
            assert!(five[&observer].iter().all(|target| share.contains(target)));
        }
    }
}
