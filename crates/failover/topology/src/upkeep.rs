//! What is done outside of recoveries, whenever the picture calls for it: fencing, rejoining, and small repairs.
//!
//! Nothing here is remembered. A chore is asked for until the picture shows that it is done.

use crate::analysis::{Code, Finding};
use crate::machine::{demote_semi_sync, fence, follow_by_gtids, unblock};
use crate::observations::Verdict;
use crate::registry::{Server, Standing};
use crate::{Action, Hearing, Instance, InstanceKey, Kind, Picture, Policy, Symptom, Task, Thread};

/// The reason for a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Chore {
    /// A deposed primary is writable. This alone is done even during a recovery or a refactoring.
    Fence,
    /// A replica is connected to a source that no observer reaches, and hears nothing. A new connection tells whether
    /// the source is idle or gone, long before the replica's own time-out would.
    Reconnect,
    /// A server that a recovery has left out can follow the primary.
    Rejoin,
    /// A recovery or a refactoring that has failed could not start a replica again.
    Restart,
    /// The primary is read-only.
    MakeWritable,
    /// The primary has too few or too many semi-synchronous replicas.
    SemiSync,
}

impl Chore {
    /// Its name in the audit.
    pub fn name(self) -> &'static str {
        match self {
            Self::Fence => "fence",
            Self::Reconnect => "reconnect",
            Self::Rejoin => "rejoin",
            Self::Restart => "restart",
            Self::MakeWritable => "make-writable",
            Self::SemiSync => "adjust-semi-sync",
        }
    }

    /// How long after a try there is no other for the same server.
    pub fn pause_ms(self) -> u64 {
        match self {
            Self::Fence => 100,
            Self::Restart => 2_000,
            Self::Reconnect => 30_000,
            Self::Rejoin | Self::MakeWritable | Self::SemiSync => 10_000,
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
        let Some(instance) = picture.current(key) else { continue };
        let mut add = |chore, actions| chores.push((chore, Task { key: key.clone(), actions }));
        let is_open = !instance.is_read_only || instance.is_super_read_only == Some(false);
        if is_open && (server.standing == Standing::Deposed || being_fenced.contains(&key)) {
            if !is_successor(key, instance, picture) {
                add(Chore::Fence, fence(0));
            }
        } else if let Some((chore, actions)) = resume(key, server, instance, picture, policy).filter(|_| is_free(key)) {
            add(chore, actions);
        }
    }
    let is_in_service = |it: &&Finding| registry.server(&it.key).is_some_and(|server| server.downtime.is_none());
    for finding in findings.iter().filter(is_in_service) {
        chores.extend(repair(finding, picture, policy).filter(|_| is_free(&finding.key)));
    }
    chores
}

/// Whether a fenced name leads to the server that is to take writes. The name may have been moved there, or the server
/// is a failed candidate that gets another try.
fn is_successor(key: &InstanceKey, instance: &Instance, picture: &Picture) -> bool {
    let Some(cluster) = picture.registry.cluster_of(key) else { return false };
    let appointed = picture
        .registry
        .active_recovery(cluster.id)
        .filter(|it| it.kind != Kind::Rehome)
        .and_then(|it| it.successor.as_ref());
    picture.instance(appointed.unwrap_or(&cluster.primary)).is_some_and(|it| it.identity == instance.identity)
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
        _ => Some((Chore::Reconnect, vec![Action::Reconnect(quiet_channel(key, picture)?)])),
    }
}

fn quiet_channel(key: &InstanceKey, picture: &Picture) -> Option<String> {
    let is_down =
        |source: &&InstanceKey| matches!(picture.verdict(source), Verdict::Down(Symptom::Gone | Symptom::Silent, _));
    let mut down = picture.sources(key).into_iter().filter(is_down);
    let channel = picture.channel(key, down.find(|source| picture.hearing(key, source) == Hearing::Quiet)?)?;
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
    let name = if let Standing::Stray(channel) = standing { channel } else { from_primary.unwrap_or_default() };
    let channel = instance.channel_named(name);
    let all = channel.iter().fold(instance.executed.clone(), |all, channel| all.union(&channel.received));
    let is_subset = picture.unknown_to_primary(key, &all)?.is_empty();
    // An operator has to say what becomes of one that is detached, or whose channel was removed.
    let is_detached = channel.map_or(*standing != Standing::Deposed, |channel| channel.detached_from.is_some());
    if !is_subset || is_detached || key == primary_key || instance.obstacle_to_following(primary).is_some() {
        return None;
    }
    let before = if *standing == Standing::Deposed {
        [vec![Action::KillClients], demote_semi_sync(instance)].concat()
    } else {
        unblock(key, name, picture, policy)
    };
    Some([before, follow_by_gtids(name, primary_key, picture)].concat())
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
            // If another server takes writes, somebody is moving the primary by hand.
            let is_alone = !picture.registry.servers_of(finding.cluster).any(|(key, _)| is_writable(key));
            let mut tried = picture.registry.failed_candidates(cluster).into_keys();
            let is_alone = is_alone && tried.all(|key| picture.instance(key).is_none_or(|last| last.is_read_only));
            (is_alone && cluster.is_confirmed).then(|| (Chore::MakeWritable, task(&finding.key, Action::SetWritable)))
        }
        Code::SemiSyncLocked if policy.recovers_semi_sync || policy.enforces_semi_sync_count => {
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
