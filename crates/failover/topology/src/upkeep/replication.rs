//! Gets the replication of single servers going again.

use super::Chore;
use crate::machine::{demote_semi_sync, unblock};
use crate::picture::{CONNECTION_ERRORS, REFUSALS};
use crate::registry::{Server, Standing, declared_alias};
use crate::sighting::Verdict;
use crate::{
    Action, Channel, Duty, Flavor, Hearing, Instance, InstanceKey, Member, Picture, Policy, Resume, Symptom, Task,
    Thread,
};

/// What a receiver of MySQL fails with after a [`Chore::Reconnect`] to a source that is frozen.
const CONNECTION_LOST: u32 = 2013;

/// What gets a server's replication going.
pub(super) fn resume(
    key: &InstanceKey,
    server: &Server,
    instance: &Instance,
    picture: &Picture,
    policy: &Policy,
) -> Option<(Chore, Vec<Action>)> {
    let old_feeds = instance.channels.iter().filter(|channel| picture.registry.is_handed_over(key, channel));
    let resets: Vec<_> = old_feeds.map(|channel| Action::Reset(channel.name.clone())).collect();
    if !resets.is_empty() {
        return Some((Chore::Rejoin, resets));
    }
    let is_left_out = server.standing != Standing::Member;
    if is_left_out && let Some(actions) = rejoin(key, instance, &server.standing, picture) {
        return Some((Chore::Rejoin, actions));
    }
    match &server.left_stopped {
        Some(channel) if instance.is_stopped(channel) => {
            let start = if server.is_left_paused { Action::StartReceiver } else { Action::Start };
            Some((Chore::Restart, vec![start(channel.clone())]))
        }
        _ if is_recovered(key, picture, policy) && picture.is_stopped_by_harmless(key) => {
            Some((Chore::PassHarmless, vec![Action::PassHarmless(instance.channel()?.name.clone())]))
        }
        _ if let Some(actions) =
            renew_password(key, instance, picture).filter(|_| is_recovered(key, picture, policy)) =>
        {
            Some((Chore::RenewPassword, actions))
        }
        _ if has_become_writable(key, server, instance, picture, policy) => {
            Some((Chore::MakeReadOnly, vec![Action::SetReadOnly { grace_ms: Some(policy.grace_ms) }]))
        }
        _ => {
            let quiet = quiet_channel(key, picture).map(|name| (Chore::Reconnect, name));
            let (chore, name) = quiet.or_else(|| Some((Chore::Retry, waiting_channel(instance, picture)?)))?;
            Some((chore, vec![Action::Reconnect(name)]))
        }
    }
}

/// Points a replica at its source again, which gives it the configured password. That discards the relay log, so the source
/// must be there to send it again.
fn renew_password(key: &InstanceKey, instance: &Instance, picture: &Picture) -> Option<Vec<Action>> {
    let channel = instance.channel().filter(|it| it.is_denied() && it.has_our_account && it.uses_gtids)?;
    let source = picture.registry.canonical(channel.source.as_ref()?);
    let is_safe = channel.applier == Thread::Running
        && channel.delay_s == 0
        && picture.verdict(source) == Verdict::Fine
        && picture.is_member(source)
        && picture.is_whole(source)
        && picture.doubt(key, Duty::Follow).is_none();
    let follow = picture.registry.follow_action(key, &channel.name, source, Resume::Gtids);
    is_safe.then(|| vec![follow, Action::Start(channel.name.clone())])
}

fn is_recovered(key: &InstanceKey, picture: &Picture, policy: &Policy) -> bool {
    picture.registry.cluster_of(key).is_some_and(|cluster| cluster.is_selected(&policy.recover_primaries))
}

/// A replica that was writable all along, or that has an alias of its own, may be the primary of a different cluster.
fn has_become_writable(
    key: &InstanceKey,
    server: &Server,
    instance: &Instance,
    picture: &Picture,
    policy: &Policy,
) -> bool {
    let is_own = |alias: &String| picture.registry.cluster_of(key).is_some_and(|cluster| cluster.alias == *alias);
    // Somebody may have promoted it because the primary has died since its last probe.
    let primary = picture.registry.cluster_of(key).and_then(|cluster| picture.sightings.get(&cluster.primary));
    picture.is_second_writer(key, policy)
        && primary.map(|it| it.seen_ms) >= picture.sightings[key].writable_since_ms
        && server.was_read_only
        && server.downtime.is_none()
        && declared_alias(key, instance, policy).is_none_or(is_own)
}

/// A channel that waits for its next try although its source answers, if we have caused that or writes depend on it.
fn waiting_channel(instance: &Instance, picture: &Picture) -> Option<String> {
    instance.channels.iter().filter(|it| it.receiver == Thread::Connecting).find_map(|channel| {
        let code = channel.receiver_error.as_ref()?.code;
        let key = picture.registry.canonical(channel.source.as_ref()?);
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
fn rejoin(key: &InstanceKey, instance: &Instance, standing: &Standing, picture: &Picture) -> Option<Vec<Action>> {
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
    let is_subset = picture.unknown_to_primary(key, &all)?.is_empty() && picture.doubt(key, Duty::Follow).is_none();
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
        unblock(key, name, picture)
    };
    let start = match channel.and_then(|channel| as_paused(key, channel, picture)) {
        None => Some(Action::Start(name.to_owned())),
        Some(paused) => paused.start().filter(|_| from_primary.is_none() || instance.is_stopped(name)),
    };
    let follow = picture.registry.follow_action(key, name, primary_key, Resume::Gtids);
    (from_primary.is_none() || start.is_some()).then(|| before.into_iter().chain([follow]).chain(start).collect())
}

/// A left-out replica as a member that must apply nothing, if somebody has stopped it on purpose. After a restart that
/// can't be seen, so a delayed one gets the benefit of the doubt.
fn as_paused(key: &InstanceKey, channel: &Channel, picture: &Picture) -> Option<Member> {
    let member = picture.registry.as_member(key).filter(|_| channel.is_paused())?;
    (member.is_paused || channel.delay_s > 0).then(|| Member { is_paused: true, ..member.clone() })
}

/// Has primaries commit the GTIDs of their replicas' harmless transactions. Left errant, they would break the other
/// replicas after a failover, once they are purged.
pub(super) fn adoptions(picture: &Picture, policy: &Policy) -> impl Iterator<Item = (Chore, Task)> {
    picture.sightings.iter().filter_map(|(key, sighting)| {
        let harmless =
            &sighting.current().filter(|it| !it.harmless.is_empty() && it.version.flavor == Flavor::Mysql)?.harmless;
        let cluster = picture.registry.cluster_of(key).filter(|it| it.is_selected(&policy.recover_primaries))?;
        let missing = harmless.without(&picture.current(&cluster.primary).filter(|it| !it.is_read_only)?.executed);
        let task = Task { key: cluster.primary.clone(), actions: vec![Action::InjectEmpty(missing.clone())] };
        (!missing.is_empty() && picture.is_member(key)).then_some((Chore::Adopt, task))
    })
}
