//! Keeps semi-synchronous replication as it was before a failover or a restart, or as the policy requires it.

use std::cmp::Reverse;

use super::Chore;
use crate::{Action, Cluster, Instance, InstanceKey, Picture, Policy, Task, Thread, Verdict};

/// For how long a replica that is down is disconnected from its primary. One that keeps returning is only cut off from us.
const DISCONNECT_MS: u64 = 30_000;

fn task(key: &InstanceKey, action: Action) -> Task {
    Task { key: key.clone(), actions: vec![action] }
}

/// The replicas of a primary that answer.
fn replicas<'a>(
    key: &InstanceKey,
    picture: &'a Picture,
) -> impl Iterator<Item = (&'a InstanceKey, &'a Instance)> + use<'a> {
    picture.replicas(key).iter().filter_map(|key| Some((key, picture.current(key)?)))
}

/// Better replicas come first.
fn rank(key: &InstanceKey, instance: &Instance, picture: &Picture) -> impl Ord + use<> {
    (Reverse(instance.labels.semi_sync_priority), picture.rule(key))
}

/// What a cluster needs for its commits to wait for a replica.
pub(super) fn keep(cluster: &Cluster, picture: &Picture, policy: &Policy) -> Vec<Task> {
    match cluster.requires_semi_sync {
        true => require(cluster, picture, policy).unwrap_or_default(),
        false => Vec::from_iter(restore(cluster, picture)),
    }
}

/// Lets the commits of a new primary wait for a replica, as those of the old one did, once it has such a replica.
fn restore(cluster: &Cluster, picture: &Picture) -> Option<Task> {
    let key = cluster.awaits_semi_sync.then_some(&cluster.primary)?;
    let sync = &picture.current(key).filter(|it| !it.semi_sync.is_source_enabled)?.semi_sync;
    let receives =
        |it: &Instance| it.channel().is_some_and(|it| it.receiver != Thread::Stopped && it.receiver_error.is_none());
    let count = replicas(key, picture).filter(|(_, it)| it.semi_sync.is_replica_enabled && receives(it)).count();
    (count >= sync.wait_count.max(1) as usize).then(|| task(key, Action::SetSemiSyncSource(true)))
}

/// Makes the right replicas acknowledge, and the primary wait for them. A primary that has never waited only begins to once
/// it has them, so that declaring the policy stops no writes.
fn require(cluster: &Cluster, picture: &Picture, policy: &Policy) -> Option<Vec<Task>> {
    let sync = &picture.current(&cluster.primary).filter(|it| it.group.is_none())?.semi_sync;
    let working = replicas(&cluster.primary, picture).filter(|(_, it)| it.is_replicating());
    let (fit, unfit): (Vec<_>, Vec<_>) = working.partition(|(key, _)| picture.may_acknowledge(key));
    let has_enough =
        fit.iter().filter(|(_, it)| it.semi_sync.is_replica_active).count() >= sync.wait_count.max(1) as usize;
    let is_due = has_enough || cluster.has_met_requirement;
    let wants_more = !(has_enough && policy.enforces_semi_sync_count);
    let (spare, unfit): (Vec<_>, Vec<_>) =
        unfit.into_iter().partition(|(key, _)| !has_enough && picture.is_last_resort(key));
    let needs_spares = is_due && fit.len() < sync.wait_count.max(1) as usize;
    let wanted = fit.iter().chain(spare.iter().filter(|_| needs_spares));
    let idle = wanted.filter(|(_, it)| !it.semi_sync.is_replica_active && wants_more);
    let worthless = unfit.iter().filter(|(_, it)| it.semi_sync.is_replica_enabled && is_due);
    let mut tasks: Vec<_> = idle.map(|(key, _)| task(key, Action::SetSemiSyncReplica(true))).collect();
    tasks.extend(worthless.map(|(key, _)| task(key, Action::SetSemiSyncReplica(false))));
    if sync.is_available && !sync.is_required() && is_due {
        tasks.push(task(&cluster.primary, Action::RequireSemiSync));
    }
    Some(tasks)
}

/// What a read-only primary needs before it takes writes. If a restart has turned its semi-synchronous replication off, that
/// is undone, whether or not the registry has noted the restart and the replicas are back.
pub(super) fn before_writes(cluster: &Cluster, picture: &Picture, policy: &Policy) -> Option<Action> {
    let sync = &picture.current(&cluster.primary)?.semi_sync;
    if cluster.requires_semi_sync {
        return Some(Action::RequireSemiSync);
    }
    let was_reset = policy.recovers_read_only && cluster.was_semi_sync && sync.is_available && !sync.is_source_enabled;
    (was_reset || restore(cluster, picture).is_some()).then_some(Action::SetSemiSyncSource(true))
}

/// Ends the wait of a primary's commits, if enough semi-synchronous replicas have them.
pub(super) fn release(key: &InstanceKey, picture: &Picture) -> Option<(Chore, Task)> {
    let primary = picture.current(key)?;
    let end = primary.binlog.as_ref().map(|binlog| &binlog.position);
    // A replica acknowledges nothing that it had received before it began to, and later commits wait in line.
    let has_all = |(replica, it): &(&InstanceKey, &Instance)| {
        let channel = picture.channel(replica, key).filter(|channel| channel.receiver == Thread::Running);
        it.semi_sync.is_replica_active
            && channel.is_some_and(|channel| {
                Some(&channel.received_position) >= end
                    && primary.executed.beyond(&it.executed.clone().union(&channel.received)) == 0
            })
    };
    let are_safe = replicas(key, picture).filter(has_all).count() >= primary.semi_sync.wait_count.max(1) as usize;
    are_safe.then(|| (Chore::ReleaseCommits, task(key, Action::ReleaseCommits)))
}

/// Makes the best of a primary's other replicas acknowledge.
pub(super) fn add_replica(key: &InstanceKey, picture: &Picture) -> Option<(Chore, Task)> {
    let spare = replicas(key, picture)
        .filter(|(key, it)| it.is_replicating() && picture.may_acknowledge(key) && !it.semi_sync.is_replica_active);
    let (best, _) = spare.min_by_key(|(key, it)| rank(key, it, picture))?;
    Some((Chore::SemiSync, task(best, Action::SetSemiSyncReplica(true))))
}

/// Stops the acknowledgements of the worst replica that the primary does not need.
pub(super) fn drop_surplus(key: &InstanceKey, picture: &Picture) -> Option<(Chore, Task)> {
    // The primary's count may be older than what its replicas say.
    let active: Vec<_> =
        replicas(key, picture).filter(|(_, it)| it.semi_sync.is_replica_active && it.is_replicating()).collect();
    let has_surplus = active.len() > picture.current(key)?.semi_sync.wait_count as usize;
    let (worst, _) = active.into_iter().max_by_key(|(key, it)| rank(key, it, picture)).filter(|_| has_surplus)?;
    Some((Chore::SemiSync, task(worst, Action::SetSemiSyncReplica(false))))
}

/// Has a primary drop the replicas that are down, so that a failover need not wait for them. One that lives reconnects.
pub(super) fn disconnect_dead(cluster: &Cluster, picture: &Picture) -> Option<Task> {
    let hosts_of = |key: &InstanceKey| {
        let last = picture.registry.server(key).and_then(|server| server.address.as_ref());
        let addresses = last.iter().flat_map(|last| &last.addresses).map(ToString::to_string);
        addresses.chain([key.host().to_owned()]).collect::<Vec<_>>()
    };
    let has_just_died = |key: &&InstanceKey| matches!(picture.verdict(key), Verdict::Down(_, since_ms) if picture.now_ms < since_ms + DISCONNECT_MS);
    let mut hosts: Vec<_> = picture.silent_acknowledgers(cluster).filter(has_just_died).flat_map(hosts_of).collect();
    // The process list doesn't tell replicas on one host apart.
    hosts.retain(|host| replicas(&cluster.primary, picture).all(|(key, _)| !hosts_of(key).contains(host)));
    let is_due = !hosts.is_empty() && picture.acknowledgers(&cluster.primary).next().is_some();
    is_due.then(|| task(&cluster.primary, Action::DisconnectReplicas(hosts)))
}
