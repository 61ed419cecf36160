//! Keeps a cluster semi-synchronous while it has replicas. An asynchronous one keeps what was set up by hand.

use std::cmp::Reverse;

use super::Chore;
use super::roster::{Roster, replicas};
use crate::history::History;
use crate::machine::release_applier;
use crate::{
    Action, Cluster, Instance, InstanceKey, Picture, Policy, Protection, Recovery, Standing, Task, Thread, Verdict,
};

/// For how long a replica that is down is disconnected from its primary. One that keeps returning is only cut off from us.
const DISCONNECT_MS: u64 = 30_000;

fn task(key: &InstanceKey, action: Action) -> Task {
    Task { key: key.clone(), actions: vec![action] }
}

/// Better replicas come first.
fn rank(key: &InstanceKey, instance: &Instance, picture: &Picture) -> impl Ord + use<> {
    (Reverse(instance.labels.semi_sync_priority), picture.rule(key))
}

/// What a cluster needs for its commits to wait for a replica.
pub(super) fn keep(cluster: &Cluster, picture: &Picture, policy: &Policy) -> Vec<(Chore, Task)> {
    if !cluster.is_synchronous {
        return Vec::from_iter(restore(cluster, picture).map(|task| (Chore::SemiSync, task)));
    }
    let mut chores = require(cluster, picture, policy).unwrap_or_default();
    for (key, _) in picture.registry.servers_of(cluster.id) {
        let stop = is_feeding_deposed(key, picture).then_some(Action::SetSemiSyncReplica(false));
        let action = stop.or_else(|| release_applier(key, picture).filter(|_| picture.is_member(key)));
        let action = action.filter(|_| picture.current(key).is_some());
        chores.extend(action.map(|action| (Chore::SemiSync, task(key, action))));
    }
    chores
}

/// Whether a replica that has missed a failover would let the old primary acknowledge commits.
fn is_feeding_deposed(key: &InstanceKey, picture: &Picture) -> bool {
    let is_deposed = |key| picture.registry.server(key).is_some_and(|it| it.standing == Standing::Deposed);
    let is_connected = |source| picture.channel(key, source).is_some_and(|it| it.receiver != Thread::Stopped);
    picture.instance(key).is_some_and(|it| it.semi_sync.is_replica_enabled)
        && picture.sources(key).into_iter().any(|source| is_deposed(source) && is_connected(source))
}

/// Lets a primary go on without replicas, once the registry says that none may be promoted.
pub(super) fn commit_alone(cluster: &Cluster, picture: &Picture) -> Option<(Chore, Task)> {
    let is_held = || picture.registry.active_recovery(cluster.id).is_some_and(Recovery::holds_protection);
    let waits = || picture.current(&cluster.primary).is_some_and(|it| it.semi_sync.is_source_enabled);
    let is_due = cluster.protection == Protection::Ending && waits() && !is_held();
    is_due.then(|| (Chore::CommitAlone, task(&cluster.primary, Action::SetSemiSyncSource(false))))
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

/// Makes the right replicas acknowledge, and the primary wait for them. It begins to wait only once they keep up, so that
/// this stops no writes.
fn require(cluster: &Cluster, picture: &Picture, policy: &Policy) -> Option<Vec<(Chore, Task)>> {
    let primary = picture.current(&cluster.primary).filter(|it| it.semi_sync.is_available)?;
    let roster = Roster::of(&cluster.primary, primary, picture, policy);
    let starts = roster.to_start(cluster, policy).map(|key| task(key, Action::SetSemiSyncReplica(true)));
    let stops = roster.to_stop(cluster).map(|key| task(key, Action::SetSemiSyncReplica(false)));
    let mut chores: Vec<_> = starts.chain(stops).map(|task| (Chore::SemiSync, task)).collect();
    let ready = roster.active().filter(|key| keeps_up(key, &cluster.primary, picture, policy));
    let may_wait = cluster.has_met_requirement || ready.count() >= roster.needed;
    if may_wait && !primary.semi_sync.is_required() && cluster.protection != Protection::Ending {
        chores.push((Chore::RequireSemiSync, task(&cluster.primary, Action::RequireSemiSync)));
    }
    Some(chores)
}

/// Whether a replica has lately received what its primary had. One that is cut off from it still says that it replicates.
fn keeps_up(key: &InstanceKey, primary_key: &InstanceKey, picture: &Picture, policy: &Policy) -> bool {
    let Some((replica, primary)) = picture.current(key).zip(picture.current(primary_key)) else { return false };
    let Some((channel, stream)) = picture.stream(key, primary_key) else { return false };
    let seen_ms = picture.sightings[key].seen_ms;
    // The two are probed at different times, and the primary's transactions are only sampled.
    let span_ms = 2 * policy.probe_interval_ms.max(History::SPACING_MS);
    let received = replica.received();
    let (has_all, caught_up_ms) = if primary.has_gtids {
        (primary.passable().beyond(&received) == 0, picture.sightings[primary_key].history.around(&received).0)
    } else {
        (primary.binlog.as_ref().is_some_and(|it| channel.received_position >= it.position), stream.moved_ms)
    };
    let is_recent = |at_ms: Option<u64>| at_ms.is_some_and(|at_ms| seen_ms <= at_ms + span_ms);
    picture.verdict(key) == Verdict::Fine
        && picture.now_ms <= seen_ms + span_ms
        && (has_all || (is_recent(caught_up_ms) && is_recent(stream.moved_ms)))
}

/// What a read-only primary needs before it takes writes. If a restart has turned its semi-synchronous replication off, that
/// is undone, whether or not the registry has noted the restart and the replicas are back.
pub(super) fn before_writes(cluster: &Cluster, picture: &Picture) -> Option<Action> {
    let sync = &picture.current(&cluster.primary)?.semi_sync;
    if cluster.is_synchronous {
        return cluster
            .must_wait()
            .then_some(Action::RequireSemiSync)
            .filter(|_| sync.is_available || cluster.requires_semi_sync);
    }
    (cluster.was_semi_sync && sync.is_available && !sync.is_source_enabled).then_some(Action::SetSemiSyncSource(true))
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
