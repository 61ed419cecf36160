//! Keeps former primaries closed, and opens them as far as a replica needs.

use super::Chore;
use crate::machine::fence;
use crate::registry::{Server, Standing};
use crate::{Action, Channel, Fate, Instance, InstanceKey, Kind, Picture, Symptom, Task};

/// What an applier fails with if it is started by hand on a server that refuses privileged writes.
const READ_ONLY_TRANSACTION: u32 = 1792;

/// What closes a server that must take no writes, if it may be open and can be told to stop. It need not answer a whole
/// probe.
pub(super) fn close(
    key: &InstanceKey,
    server: &Server,
    is_being_fenced: bool,
    picture: &Picture,
) -> Option<(Chore, Vec<Action>)> {
    let is_deposed = server.standing == Standing::Deposed;
    if !is_deposed && !is_being_fenced {
        return None;
    }
    // An operator may be loading a dump, and a recovery lifts part of the fence to give it a channel.
    let recovery = server.cluster.and_then(|cluster| picture.registry.active_recovery(cluster));
    let is_moving = recovery.and_then(|it| it.members.get(key)).is_some_and(|it| matches!(it.fate, Fate::Moves(_)));
    let is_spared = server.maintenance.is_some() || is_moving;
    let writes_events = |it: &Instance| is_deposed && it.runs_events_when_read_only();
    let is_open = |it: &Instance| writes_events(it) || if is_spared { !it.is_read_only } else { !it.is_fenced() };

    let is_wanted = |it: &Instance| picture.is_successor(key, it) && picture.before_rewind(key).is_none();
    let last = picture.instance(key);
    let error = picture.sightings.get(key)?.error.as_ref();
    let lets_in = picture.current(key).is_some()
        || error.is_some_and(|it| matches!(it.symptom, Symptom::Hung | Symptom::DiskFull));
    if !lets_in || last.is_some_and(|it| !is_open(it) || is_wanted(it)) {
        return None;
    }
    let mut actions = match server.maintenance {
        // A fence would kill the session that is loading it, or break the applier that is being started.
        _ if is_spared && last.is_some_and(|it| it.is_read_only) => Vec::new(),
        Some(_) => vec![Action::SetReadOnly { grace_ms: Some(0) }, Action::KillClients],
        None if is_deposed => [fence(), vec![Action::KillRemoteClients]].concat(),
        None => fence(),
    };
    actions.extend(last.map_or(is_deposed, writes_events).then_some(Action::StopEvents));
    Some((Chore::Fence, actions))
}

/// Disconnects the clients of the primaries that have just been replaced.
pub(super) fn evictions(picture: &Picture) -> impl Iterator<Item = (Chore, Task)> {
    // If a client is killed while it waits for a replica, MariaDB reports success to the others in its group commit.
    // Only a fence kills them all.
    let is_read_only_replica = |it: &Instance| it.is_read_only && !it.channels.is_empty();
    let is_safe = move |it: &Instance| !it.semi_sync.is_source_enabled || it.is_fenced() || is_read_only_replica(it);
    let is_due =
        move |key: &&InstanceKey| picture.current(key).is_some_and(|it| is_safe(it) && !picture.is_successor(key, it));
    let task = |key: &InstanceKey| Task { key: key.clone(), actions: vec![Action::KillRemoteClients] };
    picture.evicting.iter().filter(is_due).map(move |key| (Chore::Evict, task(key)))
}

/// What lifts a fence on MariaDB, as far as that is due. A replica goes on refusing privileged writes: nothing tells when its
/// last client has found the new primary.
pub(super) fn allow_privileged_writes(
    key: &InstanceKey,
    server: &Server,
    instance: &Instance,
    picture: &Picture,
) -> Option<(Chore, Vec<Action>)> {
    if !instance.is_transaction_read_only || (server.standing == Standing::Deposed && server.maintenance.is_none()) {
        return None;
    }
    let has_lock = instance.has_fence_lock == Some(true);
    let mut recoveries = picture.registry.recoveries().rev();
    let is_ours = match recoveries.find(|it| it.failed == *key && !matches!(it.kind, Kind::Detection | Kind::Rehome)) {
        Some(recovery) => recovery.ended_ms.is_some(),
        None => server.was_deposed || has_lock,
    };
    let is_hurt = |it: &&Channel| it.applier_error.as_ref().is_some_and(|error| error.code == READ_ONLY_TRANSACTION);
    let starts = instance.channels.iter().filter(is_hurt).map(|it| Action::Start(it.name.clone()));
    // A read-only primary may be without its lease, and stays fenced.
    let is_replica = !instance.channels.is_empty() && !picture.is_primary(key);
    let lift = match server.maintenance.is_some() || !instance.is_read_only {
        true => Some(Action::AllowPrivilegedWrites),
        false => (is_replica && has_lock).then_some(Action::ReleaseFenceLock),
    };
    let actions: Vec<_> = lift.into_iter().chain(starts).collect();
    (is_ours && !actions.is_empty()).then_some((Chore::AllowPrivilegedWrites, actions))
}
