//! Keeps former primaries closed, and opens them as far as a replica needs.

use super::Chore;
use crate::machine::fence;
use crate::registry::{Server, Standing};
use crate::{Action, Channel, Fate, Instance, InstanceKey, Kind, Picture, Symptom, Task};

/// For how long an old primary refuses privileged writes as a replica. By then its clients have found the new one.
/// It can't stay so: readers could not create temporary tables, and an applier that is started by hand would fail.
const PRIVILEGED_WRITES_PAUSE_MS: u64 = 30_000;
/// What the applier fails with then.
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
        None => fence(),
    };
    actions.extend(last.map_or(is_deposed, writes_events).then_some(Action::StopEvents));
    Some((Chore::Fence, actions))
}

/// Disconnects the clients of the primaries that have just been replaced.
pub(super) fn evictions(picture: &Picture) -> impl Iterator<Item = (Chore, Task)> {
    let is_due = |key: &&InstanceKey| picture.current(key).is_some_and(|it| !picture.is_successor(key, it));
    let task = |key: &InstanceKey| Task { key: key.clone(), actions: vec![Action::KillRemoteClients] };
    picture.evicting.iter().filter(is_due).map(move |key| (Chore::Evict, task(key)))
}

/// What ends the refusal of privileged writes on a server that we have fenced, if that is due.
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
    let ended_ms = match recoveries.find(|it| it.failed == *key && !matches!(it.kind, Kind::Detection | Kind::Rehome)) {
        Some(recovery) => recovery.ended_ms?,
        None => (server.was_deposed || has_lock).then_some(0)?,
    };
    let since_ms = picture.sightings.get(key)?.streams.iter().map(|it| it.state_since_ms).fold(ended_ms, u64::max);
    let is_hurt = |it: &&Channel| it.applier_error.as_ref().is_some_and(|error| error.code == READ_ONLY_TRANSACTION);
    let starts: Vec<_> = instance.channels.iter().filter(is_hurt).map(|it| Action::Start(it.name.clone())).collect();
    // A read-only primary may be without its lease, and stays fenced.
    let is_replica = !instance.channels.is_empty() && !picture.is_primary(key);
    let has_waited = has_lock || picture.now_ms >= since_ms + PRIVILEGED_WRITES_PAUSE_MS;
    let is_due =
        (is_replica && has_waited) || server.maintenance.is_some() || !instance.is_read_only || !starts.is_empty();
    is_due.then(|| (Chore::AllowPrivilegedWrites, [vec![Action::AllowPrivilegedWrites], starts].concat()))
}
