//! What is done outside of recoveries, whenever the picture calls for it: fencing, rejoining, and small repairs.
//!
//! Nothing here is remembered. A chore is asked for until the picture shows that it is done.

use crate::analysis::{Code, Finding};
use crate::machine::{demote_semi_sync, fence, follow_by_gtids, is_closed, unblock};
use crate::observations::Verdict;
use crate::picture::{CONNECTION_ERRORS, REFUSALS};
use crate::registry::{Cluster, Server, Standing};
use crate::{
    Action, Channel, Flavor, Hearing, Instance, InstanceKey, Kind, Picture, Policy, Sighting, Symptom, Task, Thread,
};

/// For how long an old primary refuses privileged writes as a replica. By then its clients have found the new one.
/// It can't stay so: readers could not create temporary tables, and an applier that is started by hand would fail.
const PRIVILEGED_WRITES_PAUSE_MS: u64 = 30_000;
/// What the applier fails with then.
const READ_ONLY_TRANSACTION: u32 = 1792;
/// What a receiver of MySQL fails with after a [`Chore::Reconnect`] to a source that is frozen.
const CONNECTION_LOST: u32 = 2013;

/// The reason for a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Chore {
    /// A deposed primary is writable. This alone is done even during a recovery or a refactoring.
    Fence,
    /// A replica is connected to a source that no observer reaches, and hears nothing. A new connection tells whether
    /// the source is idle or gone, long before the replica's own time-out would.
    Reconnect,
    /// That source answers again, and the replica would not try it for a minute.
    Retry,
    /// A former primary has refused privileged writes for long enough.
    AllowPrivilegedWrites,
    /// A replica is writable.
    MakeReadOnly,
    /// A server that a recovery has left out can follow the primary.
    Rejoin,
    /// A recovery or a refactoring that has failed could not start a replica again.
    Restart,
    /// The primary is read-only.
    MakeWritable,
    /// The primary has too few or too many semi-synchronous replicas.
    SemiSync,
    /// Enough of them have received the commits that wait.
    ReleaseCommits,
}

impl Chore {
    /// Its name in the audit.
    pub fn name(self) -> &'static str {
        match self {
            Self::Fence => "fence",
            Self::Reconnect => "reconnect",
            Self::Retry => "retry",
            Self::AllowPrivilegedWrites => "allow-privileged-writes",
            Self::MakeReadOnly => "make-read-only",
            Self::Rejoin => "rejoin",
            Self::Restart => "restart",
            Self::MakeWritable => "make-writable",
            Self::SemiSync => "adjust-semi-sync",
            Self::ReleaseCommits => "release-commits",
        }
    }

    /// How long after a try there is no other for the same server.
    pub fn pause_ms(self) -> u64 {
        match self {
            Self::Fence => 100,
            Self::Restart | Self::AllowPrivilegedWrites | Self::MakeReadOnly => 2_000,
            Self::Reconnect | Self::Retry => 30_000,
            Self::Rejoin | Self::MakeWritable | Self::SemiSync | Self::ReleaseCommits => 10_000,
        }
    }
}

/// What should be done now.
pub fn upkeep(picture: &Picture, findings: &[Finding], policy: &Policy) -> Vec<(Chore, Task)> {
    let registry = &picture.registry;
    let being_fenced: Vec<_> = registry.active_recoveries().flat_map(|it| &it.fenced).collect();
    let is_free = |key: &InstanceKey| {
        registry.server(key).is_some_and(|server| {
            !registry.are_recoveries_disabled()
                && server.maintenance.is_none()
                && server.cluster.is_some_and(|cluster| registry.active_recovery(cluster).is_none())
        })
    };
    let mut chores = Vec::new();
    for (key, server) in registry.servers() {
        let mut add = |chore, actions| chores.push((chore, Task { key: key.clone(), actions }));
        let is_deposed = server.standing == Standing::Deposed;
        if (is_deposed || being_fenced.contains(&key)) && needs_fence(key, server, picture) {
            let mut actions = fence();
            if is_deposed && picture.instance(key).is_none_or(Instance::runs_events_when_read_only) {
                actions.insert(1, Action::StopEvents);
            }
            if is_locked(server) && picture.instance(key).is_none_or(|it| it.version.flavor == Flavor::Mariadb) {
                actions.insert(1, Action::StopPrivilegedWrites);
            }
            add(Chore::Fence, actions);
            continue;
        }
        let Some(instance) = picture.current(key) else { continue };
        if let Some(actions) = allow_privileged_writes(key, server, instance, picture) {
            add(Chore::AllowPrivilegedWrites, actions);
        } else if let Some((chore, actions)) = resume(key, server, instance, picture, policy).filter(|_| is_free(key)) {
            add(chore, actions);
        }
    }
    let is_in_service = |it: &&Finding| registry.server(&it.key).is_some_and(|server| server.downtime.is_none());
    for finding in findings.iter().filter(is_in_service) {
        chores.extend(repair(finding, picture, policy).filter(|_| is_free(&finding.key)));
    }
    chores.extend(registry.clusters().filter_map(|it| restore_semi_sync(it, picture).filter(|_| is_free(&it.primary))));
    chores
}

/// Whether even privileged clients must not write to it. In maintenance, an operator may be loading a dump.
fn is_locked(server: &Server) -> bool {
    server.standing == Standing::Deposed && server.maintenance.is_none()
}

/// Lets the commits of a new primary wait for a replica, as those of the old one did, once it has such a replica.
fn restore_semi_sync(cluster: &Cluster, picture: &Picture) -> Option<(Chore, Task)> {
    let key = Some(&cluster.primary).filter(|_| cluster.awaits_semi_sync)?;
    let sync = &picture.current(key).filter(|it| !it.semi_sync.is_source_enabled)?.semi_sync;
    let replicas = picture.replicas(key).iter().filter_map(|replica| picture.current(replica));
    let count = replicas
        .filter(|it| {
            it.semi_sync.is_replica_enabled
                && it.channel().is_some_and(|it| it.receiver != Thread::Stopped && it.receiver_error.is_none())
        })
        .count();
    let task = Task { key: key.clone(), actions: vec![Action::SetSemiSyncSource(true)] };
    (count >= sync.wait_count.max(1) as usize).then_some((Chore::SemiSync, task))
}

/// Makes a read-only primary writable. If a restart has turned its semi-synchronous replication off, that is undone first,
/// whether or not the registry has noted the restart and the replicas are back.
fn reopen(cluster: &Cluster, picture: &Picture, policy: &Policy) -> Task {
    let is_off = |it: &Instance| it.semi_sync.is_available && !it.semi_sync.is_source_enabled;
    let was_reset =
        policy.recovers_read_only && cluster.was_semi_sync && picture.current(&cluster.primary).is_some_and(is_off);
    let first = (was_reset || restore_semi_sync(cluster, picture).is_some()).then_some(Action::SetSemiSyncSource(true));
    Task { key: cluster.primary.clone(), actions: first.into_iter().chain([Action::SetWritable]).collect() }
}

/// Whether a server that must take no writes may do so, and can be told to stop. It need not answer a whole probe.
fn needs_fence(key: &InstanceKey, server: &Server, picture: &Picture) -> bool {
    let is_open = |it: &Instance| {
        let writes_events = server.standing == Standing::Deposed && it.runs_events_when_read_only();
        let takes_privileged_writes = match it.version.flavor {
            Flavor::Mysql => it.is_super_read_only == Some(false) && server.maintenance.is_none(),
            // Observers of earlier releases report neither.
            Flavor::Mariadb => is_locked(server) && it.has_details && !it.is_transaction_read_only,
        };
        !it.is_read_only || takes_privileged_writes || writes_events
    };
    let error = picture.sightings.get(key).and_then(|it| it.error.as_ref());
    let lets_in = error.is_some_and(|error| matches!(error.symptom, Symptom::Hung | Symptom::DiskFull));
    (lets_in || picture.current(key).is_some())
        && picture.instance(key).is_none_or(|last| is_open(last) && !is_successor(key, last, picture))
}

/// What ends the refusal of privileged writes on a former primary, if that is due.
fn allow_privileged_writes(
    key: &InstanceKey,
    server: &Server,
    instance: &Instance,
    picture: &Picture,
) -> Option<Vec<Action>> {
    if !instance.is_transaction_read_only || is_locked(server) {
        return None;
    }
    let mut recoveries = picture.registry.recoveries().rev();
    let ended_ms = match recoveries.find(|it| it.failed == *key && matches!(it.kind, Kind::Takeover | Kind::Forced)) {
        Some(recovery) => recovery.ended_ms?,
        None => server.was_deposed.then_some(0)?,
    };
    let since_ms = picture.sightings.get(key)?.streams.iter().map(|it| it.state_since_ms).fold(ended_ms, u64::max);
    let is_hurt = |it: &&Channel| it.applier_error.as_ref().is_some_and(|error| error.code == READ_ONLY_TRANSACTION);
    let starts: Vec<_> = instance.channels.iter().filter(is_hurt).map(|it| Action::Start(it.name.clone())).collect();
    let is_due = picture.now_ms >= since_ms + PRIVILEGED_WRITES_PAUSE_MS
        || server.maintenance.is_some()
        || !instance.is_read_only
        || !starts.is_empty();
    is_due.then(|| [vec![Action::AllowPrivilegedWrites], starts].concat())
}

/// Whether a fenced name leads to the server that is to take writes. The name may have been moved there, or the server
/// is a failed candidate that gets another try, or an operator has failed back to it.
fn is_successor(key: &InstanceKey, instance: &Instance, picture: &Picture) -> bool {
    let Some(cluster) = picture.registry.cluster_of(key) else { return false };
    let appointed = picture
        .registry
        .active_recovery(cluster.id)
        .filter(|it| it.kind != Kind::Rehome)
        .and_then(|it| it.successor.as_ref());
    let is_idle = picture.registry.active_recovery(cluster.id).is_none();
    picture.instance(appointed.unwrap_or(&cluster.primary)).is_some_and(|it| {
        it.identity == instance.identity || (is_idle && picture.registry.is_reinstated(key, instance, it))
    })
}

/// What gets a server's replication going.
fn resume(
    key: &InstanceKey,
    server: &Server,
    instance: &Instance,
    picture: &Picture,
    policy: &Policy,
) -> Option<(Chore, Vec<Action>)> {
    let is_left_out = server.standing != Standing::Member;
    if is_left_out
        && policy.rejoins
        && let Some(actions) = rejoin(key, instance, &server.standing, picture, policy)
    {
        return Some((Chore::Rejoin, actions));
    }
    match &server.left_stopped {
        Some(channel) if instance.is_stopped(channel) => Some((Chore::Restart, vec![Action::Start(channel.clone())])),
        _ if policy.enforces_read_only && is_writable_replica(key, server, instance, picture) => {
            Some((Chore::MakeReadOnly, vec![Action::SetReadOnly { grace_ms: Some(policy.grace_ms) }]))
        }
        _ => {
            let quiet = quiet_channel(key, picture).map(|name| (Chore::Reconnect, name));
            let (chore, name) = quiet.or_else(|| Some((Chore::Retry, waiting_channel(instance, picture)?)))?;
            Some((chore, vec![Action::Reconnect(name)]))
        }
    }
}

/// While the primary takes no writes, somebody may be promoting this replica by hand.
fn is_writable_replica(key: &InstanceKey, server: &Server, instance: &Instance, picture: &Picture) -> bool {
    let primary = picture.registry.cluster_of(key).map(|cluster| &cluster.primary).filter(|primary| *primary != key);
    !instance.is_read_only
        && !instance.channels.is_empty()
        && instance.group.is_none()
        && server.downtime.is_none()
        && picture.co_primary(key).is_none()
        && primary.and_then(|primary| picture.current(primary)).is_some_and(|primary| !primary.is_read_only)
}

/// A channel that waits for its next try although its source answers, if we have caused that or writes depend on it.
fn waiting_channel(instance: &Instance, picture: &Picture) -> Option<String> {
    instance.channels.iter().filter(|it| it.receiver == Thread::Connecting).find_map(|channel| {
        let (code, key) = (channel.receiver_error.as_ref()?.code, picture.registry.canonical(channel.source.as_ref()?));
        let sighting = picture.sightings.get(key).filter(|it| it.verdict == Verdict::Fine)?;
        let is_ours = instance.version.flavor == Flavor::Mysql && code == CONNECTION_LOST;
        let is_needed =
            picture.is_primary(key) && (sighting.current()?.is_read_only || sighting.unacknowledged_since_ms.is_some());
        (is_ours || (is_needed && CONNECTION_ERRORS.contains(&code))).then(|| channel.name.clone())
    })
}

fn quiet_channel(key: &InstanceKey, picture: &Picture) -> Option<String> {
    let is_down =
        |source: &&InstanceKey| matches!(picture.verdict(source), Verdict::Down(Symptom::Gone | Symptom::Silent, _));
    let mut down = picture.sources(key).into_iter().filter(is_down);
    // One that was refused shows that error until its next try.
    let was_refused = |it: &Channel| {
        it.receiver == Thread::Connecting && it.receiver_error.as_ref().is_some_and(|it| REFUSALS.contains(&it.code))
    };
    let channel = down.find_map(|source| {
        picture.channel(key, source).filter(|it| was_refused(it) || picture.hearing(key, source) == Hearing::Quiet)
    })?;
    (channel.applier == Thread::Running).then(|| channel.name.clone())
}

/// What makes a left-out server a replica of the primary, if the primary has all that it has.
fn rejoin(
    key: &InstanceKey,
    instance: &Instance,
    standing: &Standing,
    picture: &Picture,
    policy: &Policy,
) -> Option<Vec<Action>> {
    let primary_key = &picture.registry.cluster_of(key)?.primary;
    let primary = picture.current(primary_key).filter(|primary| primary.has_gtids && instance.has_gtids)?;
    let from_primary = picture.channel(key, primary_key).map(|channel| channel.name.as_str());
    // A new channel is named like the one that its successor had.
    let replacement = picture.registry.replacement_of(key).filter(|_| instance.channels.is_empty());
    let usual = replacement.and_then(|it| Some(it.members.get(it.successor.as_ref()?)?.channel.as_str()));
    let name =
        if let Standing::Stray(channel) = standing { channel } else { from_primary.or(usual).unwrap_or_default() };
    let channel = instance.channel_named(name);
    let all = channel.iter().fold(instance.executed.clone(), |all, channel| all.union(&channel.received));
    let is_subset = picture.unknown_to_primary(key, &all)?.is_empty()
        && !picture.registry.may_have_diverged(key, picture.sightings.get(key)?);
    // An operator has to say what becomes of one that is detached, or whose channel was removed.
    let is_detached = channel.map_or(*standing != Standing::Deposed, |channel| channel.detached_from.is_some());
    let can_follow = instance.obstacle_to_following(primary).is_none() && !instance.needs_purged_logs_of(primary);
    let makes_new_ring = channel.is_none()
        && picture.ancestors(primary_key).contains(&key)
        && !picture.registry.is_failed_co_primary(key);
    if !is_subset || is_detached || makes_new_ring || key == primary_key || !can_follow {
        return None;
    }
    let before = if *standing == Standing::Deposed {
        [vec![Action::KillClients], demote_semi_sync(instance)].concat()
    } else {
        unblock(key, name, picture, policy)
    };
    Some([before, follow_by_gtids(key, name, primary_key, picture)].concat())
}

/// Older answers can't show that a replica is ahead of a restarted primary, or that somebody has promoted it.
fn are_replicas_probed_since_read_only(key: &InstanceKey, picture: &Picture) -> bool {
    let Some(since_ms) = picture.sightings.get(key).and_then(|it| it.read_only_since_ms) else { return false };
    let is_fresh = |it: &Sighting| it.verdict != Verdict::Unknown && (!it.is_up || it.seen_ms >= since_ms);
    picture.replicas(key).iter().all(|replica| picture.sightings.get(replica).is_some_and(is_fresh))
}

fn repair(finding: &Finding, picture: &Picture, policy: &Policy) -> Option<(Chore, Task)> {
    let task = |key: &InstanceKey, action| Task { key: key.clone(), actions: vec![action] };
    let is_writable = |key| picture.current(key).is_some_and(|instance| !instance.is_read_only);
    let replicas = picture.replicas(&finding.key).iter().filter_map(|key| Some((key, picture.current(key)?)));
    let rank =
        |(key, it): &(&InstanceKey, &Instance)| (std::cmp::Reverse(it.labels.semi_sync_priority), picture.rule(key));
    let cluster = picture.registry.cluster(finding.cluster)?;
    match finding.code? {
        Code::ReadOnlyPrimary if policy.recovers_read_only || cluster.is_left_read_only => {
            // If another server takes writes or has become its source, somebody is moving the primary by hand.
            let is_alone = !picture.registry.servers_of(finding.cluster).any(|(key, _)| is_writable(key));
            let is_top = |key| picture.current(key).is_some_and(|it| picture.registry.is_cut_loose_by_hand(key, it));
            let is_alone = is_alone && !picture.ancestors(&finding.key).into_iter().any(is_top);
            let mut tried = picture.registry.failed_candidates(cluster).into_iter();
            let is_alone = is_alone && tried.all(|(key, member)| is_closed(key, member, picture));
            let is_informed = cluster.is_left_read_only || are_replicas_probed_since_read_only(&finding.key, picture);
            (is_alone && is_informed && cluster.is_confirmed && picture.replica_ahead_of(&finding.key).is_none())
                .then(|| (Chore::MakeWritable, reopen(cluster, picture, policy)))
        }
        Code::SemiSyncLocked if policy.recovers_semi_sync || policy.enforces_semi_sync_count => {
            let primary = picture.current(&finding.key)?;
            let end = primary.binlog.as_ref().map(|binlog| &binlog.position);
            // A replica acknowledges nothing that it had received before it began to, and later commits wait in line.
            let has_all = |(key, it): &(&InstanceKey, &Instance)| {
                let channel = picture.channel(key, &finding.key).filter(|channel| channel.receiver == Thread::Running);
                it.semi_sync.is_replica_active
                    && channel.is_some_and(|channel| {
                        Some(&channel.received_position) >= end
                            && primary.executed.beyond(&it.executed.clone().union(&channel.received)) == 0
                    })
            };
            if replicas.clone().filter(has_all).count() >= primary.semi_sync.wait_count.max(1) as usize {
                return Some((Chore::ReleaseCommits, task(&finding.key, Action::ReleaseCommits)));
            }
            let may_acknowledge = |it: &Instance| it.semi_sync.is_available && it.labels.semi_sync_priority != Some(0);
            let spare = replicas
                .filter(|(_, it)| it.is_replicating() && may_acknowledge(it) && !it.semi_sync.is_replica_active);
            Some((Chore::SemiSync, task(spare.min_by_key(rank)?.0, Action::SetSemiSyncReplica(true))))
        }
        Code::TooManySemiSyncReplicas => {
            // The primary's count may be older than what its replicas say.
            let active: Vec<_> =
                replicas.filter(|(_, it)| it.semi_sync.is_replica_active && it.is_replicating()).collect();
            let has_surplus = active.len() > picture.current(&finding.key)?.semi_sync.wait_count as usize;
            let (worst, _) = active.into_iter().max_by_key(rank).filter(|_| has_surplus)?;
            Some((Chore::SemiSync, task(worst, Action::SetSemiSyncReplica(false))))
        }
        _ => None,
    }
}
