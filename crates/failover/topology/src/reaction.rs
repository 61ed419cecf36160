//! Decides whether a recovery begins, and sets it up.

use crate::analysis::{Code, Counts, Finding, Remedy, Role, analyse};
use crate::recovery::{Fate, HookKind, Kind, Recovery};
use crate::registry::{Cluster, Refused};
use crate::setup::{likely_successor, new_recovery};
use crate::{Duty, GroupKind, Instance, InstanceKey, Picture, Policy, RecoveryError, Resume, Thread, Verdict};

/// The pause after a recovery has failed. It doubles with each further failure.
const RETRY_MS: u64 = 2_000;
/// The longest such pause. Each try runs the hooks again.
const RETRY_MS_MAX: u64 = 64_000;

/// Why a failure is not recovered automatically.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Hindrance {
    /// The recovery with this id is changing the cluster.
    #[error("recovery {0} is under way")]
    Busy(u64),
    /// An operator has turned recoveries off.
    #[error("automatic recoveries are disabled")]
    Disabled,
    /// The policy does not select the cluster.
    #[error("the configuration does not select this cluster for automatic recovery")]
    NotSelected,
    /// The server is in downtime.
    #[error("the server is in downtime")]
    Downtime,
    /// Somebody has promoted this server by hand, or writes to it. Another promotion would make two primaries.
    #[error("{0} is writable, and has transactions of its own or no source; promote it, or make it read-only")]
    Rival(InstanceKey),
    /// Nothing is known about it. It may be one node of a group that still takes writes.
    #[error("the primary has never answered; force-master-failover replaces it all the same")]
    Unseen,
    /// The primary may have acknowledged commits that no replica has.
    #[error(
        "no replica acknowledges the primary's commits, so a failover could lose some; force-master-failover accepts that"
    )]
    Unprotected,
    /// The policy's delay has this many seconds left.
    #[error("the failover is delayed for another {0} s")]
    Delayed(u64),
    /// The recovery with this id was recent, and has not been acknowledged.
    #[error("recovery {0} was recent; acknowledge it to allow another")]
    Blocked(u64),
    /// The recovery with this id has just failed.
    #[error("recovery {0} has failed, and will be tried again shortly")]
    Failed(u64),
}

/// An operator's wish for a recovery. No [`Hindrance`] applies, except `Busy`, `Rival` and, without force, `Unprotected`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// [`Kind::Failover`] does what the analysis calls for, if anything. The others replace a primary.
    pub kind: Kind,
    /// The failed server, or any server of the cluster.
    pub key: InstanceKey,
    /// The only server that may be promoted.
    pub candidate: Option<InstanceKey>,
    /// Whether hooks run.
    pub runs_hooks: bool,
    pub who: String,
}

/// Why a finding that calls for a recovery gets none.
pub fn hindrance(finding: &Finding, picture: &Picture, policy: &Policy) -> Option<Hindrance> {
    let registry = &picture.registry;
    let cluster = picture.registry.cluster(finding.cluster)?;
    let (kind, filters) = match finding.remedy? {
        Remedy::Promote => (Kind::Failover, &policy.recover_primaries),
        Remedy::Rehome if finding.role == Role::CoPrimary && cluster.is_selected(&policy.recover_primaries) => {
            (Kind::Rehome, &policy.recover_primaries)
        }
        Remedy::Rehome => (Kind::Rehome, &policy.recover_intermediates),
    };
    let since_end_ms = |it: &Recovery| picture.now_ms.saturating_sub(it.ended_ms.unwrap_or(picture.now_ms));
    let earlier = || registry.recoveries().rev().filter(|it| it.cluster == cluster.id && it.kind == kind);
    let blocks =
        |it: &&Recovery| it.is_successful() && it.acknowledgement.is_none() && since_end_ms(it) < policy.block_ms;
    let failures: Vec<_> =
        earlier().take_while(|it| it.failure.is_some() && since_end_ms(it) < 10 * RETRY_MS_MAX).collect();
    let pause_ms = (RETRY_MS << failures.len().saturating_sub(1).min(16)).min(RETRY_MS_MAX);
    let delay_ms = match picture.verdict(&finding.key) {
        Verdict::Down(_, since_ms) => since_ms.saturating_add(policy.delay_ms).saturating_sub(picture.now_ms),
        _ => 0,
    };
    let is_failover = kind == Kind::Failover;
    if let Some(active) = registry.active_recovery(cluster.id) {
        Some(Hindrance::Busy(active.id))
    } else if registry.are_recoveries_disabled() {
        Some(Hindrance::Disabled)
    } else if !cluster.is_selected(filters) {
        Some(Hindrance::NotSelected)
    } else if registry.server(&finding.key)?.downtime.is_some() {
        Some(Hindrance::Downtime)
    } else if let Some(rival) = picture.rivals(cluster.id, &finding.key, policy).next().filter(|_| is_failover) {
        Some(Hindrance::Rival(rival.clone()))
    } else if is_failover && registry.server(&finding.key)?.server_id == 0 && picture.instance(&finding.key).is_none() {
        Some(Hindrance::Unseen)
    } else if is_failover && is_unprotected(finding, cluster, picture, policy) {
        Some(Hindrance::Unprotected)
    } else if let Some(recent) = earlier().find(blocks) {
        Some(Hindrance::Blocked(recent.id))
    } else if is_failover && delay_ms > 0 {
        Some(Hindrance::Delayed(delay_ms.div_ceil(1_000)))
    } else {
        failures.first().filter(|last| since_end_ms(last) < pause_ms).map(|last| Hindrance::Failed(last.id))
    }
}

/// Whether nobody can tell what a failover of a semi-synchronous cluster would lose. A primary that has come back with less
/// shows what it has.
fn is_unprotected(finding: &Finding, cluster: &Cluster, picture: &Picture, policy: &Policy) -> bool {
    let is_protected = cluster.is_protected(picture.instance(&cluster.primary));
    cluster.is_meant_to_wait(policy) && !is_protected && finding.code != Some(Code::RewoundPrimary)
}

/// The server that would be promoted if a cluster's primary died now, or why none would.
pub fn forecast(cluster: &Cluster, picture: &Picture, policy: &Policy) -> Result<InstanceKey, RecoveryError> {
    let key = cluster.primary.clone();
    let code = Some(Code::DeadPrimary);
    let remedy = Some(Remedy::Promote);
    check_ungrouped(&key, picture)?;
    let server = picture.registry.server(&key);
    if server.is_some_and(|it| it.maintenance.is_some()) || crate::policy::is_listed(&policy.never_recovered, &key) {
        return Err("the primary is in maintenance, or never_recover lists it".into());
    }
    let finding = Finding {
        key,
        cluster: cluster.id,
        role: Role::Primary,
        code,
        remedy,
        warnings: Vec::new(),
        counts: Counts::default(),
    };
    let is_witness = |key| {
        let channel = picture.current(key).and(picture.channel(key, &cluster.primary));
        channel.is_some_and(|it| it.receiver != Thread::Stopped)
    };
    let successor = likely_successor(cluster, picture, policy).and_then(|successor| {
        if picture.has_unreachable_acknowledgers(cluster) && (cluster.is_synchronous || policy.loss_max == 0) {
            return Err("a replica that is silent or not discovered may have the only copy of a commit".into());
        }
        let has_witness = picture.replicas(&cluster.primary).iter().any(is_witness);
        has_witness.then_some(successor).ok_or("no receiver runs, so no replica would notice its death".into())
    });
    match (hindrance(&finding, picture, policy), successor) {
        (None, successor) => successor,
        (Some(Hindrance::Failed(id)), _)
            if let Some(failure) = picture.registry.recovery(id).and_then(|it| it.failure.as_ref()) =>
        {
            Err(format!("{}: {failure}", Hindrance::Failed(id)).into())
        }
        (Some(hindrance), Ok(_)) => Err(hindrance.to_string().into()),
        (Some(hindrance), Err(reason)) => Err(format!("{hindrance}; also, {reason}").into()),
    }
}

/// Refuses if a group decides who writes.
fn check_ungrouped(primary: &InstanceKey, picture: &Picture) -> Result<(), RecoveryError> {
    let reason = match picture.group_kind(primary) {
        None => return Ok(()),
        Some(GroupKind::Replication) => {
            "a replication group chooses its own primary; use group_replication_set_as_primary()"
        }
        Some(GroupKind::Galera) => "it is a node of a Galera cluster, which is only watched",
    };
    Err(reason.into())
}

/// The recovery that a finding starts. If it is hindered: one that only announces the failure, once.
pub fn react(finding: &Finding, picture: &Picture, policy: &Policy) -> Option<Recovery> {
    let remedy = finding.remedy?;
    let cluster = picture.registry.cluster(finding.cluster)?;
    let seen_ms = picture.sightings.get(&finding.key)?.seen_ms;
    // A server that has answered meanwhile has failed anew, unless it fails while answering.
    let since_ms = if picture.current(&finding.key).is_some() { 0 } else { seen_ms };
    let since_ms = since_ms.max(picture.now_ms.saturating_sub(policy.block_ms));
    // A hook for detection that has failed must be asked again.
    let has_announced =
        |it: &Recovery| it.is_detection && (it.kind == Kind::Detection || !it.is_vetoed_by(HookKind::Detection));
    let is_new = !picture
        .registry
        .recoveries()
        .any(|it| it.failed == finding.key && it.started_ms >= since_ms && has_announced(it));
    let kind = match hindrance(finding, picture, policy) {
        None if remedy == Remedy::Promote => Kind::Failover,
        None => Kind::Rehome,
        Some(Hindrance::Busy(_) | Hindrance::Failed(_) | Hindrance::Downtime) => return None,
        Some(_) => is_new.then_some(Kind::Detection)?,
    };
    let mut recovery = Recovery { is_detection: is_new, ..of_finding(kind, finding, cluster, picture) };
    if kind == Kind::Rehome {
        plan_rehoming(&mut recovery, picture, policy);
    }
    recovery.start(picture, policy);
    Some(recovery)
}

/// The recovery that an operator asks for.
pub fn requested(request: &Request, picture: &Picture, policy: &Policy) -> Result<Recovery, Refused> {
    let key = picture.registry.canonical(&request.key);
    let cluster = picture.registry.cluster_of(key).ok_or_else(|| Refused::unknown(key))?;
    let mut recovery = match request.kind {
        Kind::Forced | Kind::Takeover => {
            check_ungrouped(&cluster.primary, picture)?;
            new_recovery(request.kind, &cluster.primary, cluster, picture)
        }
        Kind::Failover | Kind::Rehome | Kind::Detection => {
            let finding = analyse(picture, policy).into_iter().find(|it| it.key == *key && it.remedy.is_some());
            let finding =
                finding.ok_or_else(|| Refused(format!("Recovery not attempted: {key} is not found to have failed")))?;
            let kind = if finding.remedy == Some(Remedy::Promote) { Kind::Failover } else { Kind::Rehome };
            if kind == Kind::Failover && is_unprotected(&finding, cluster, picture, policy) {
                return Err(Refused(Hindrance::Unprotected.to_string()));
            }
            of_finding(kind, &finding, cluster, picture)
        }
    };
    recovery.designated = request.candidate.as_ref().map(|key| picture.registry.canonical(key).clone());
    // Force may finish what somebody has begun by hand.
    let chosen =
        recovery.designated.as_ref().filter(|key| recovery.kind == Kind::Forced && recovery.members.contains_key(key));
    let rival = picture.rivals(cluster.id, &recovery.failed, policy).find(|rival| chosen != Some(rival));
    if let Some(rival) = rival.filter(|_| recovery.kind != Kind::Rehome) {
        return Err(Refused(Hindrance::Rival(rival.clone()).to_string()));
    }
    match &recovery.designated {
        _ if recovery.kind == Kind::Rehome => plan_rehoming(&mut recovery, picture, policy),
        Some(key) if !recovery.members.contains_key(key) => {
            return Err(Refused(format!(
                "{key} must be directly replicating from the master {}; relocate it first",
                recovery.failed
            )));
        }
        _ if recovery.members.is_empty() => return Err(Refused(format!("{} has no replicas", recovery.failed))),
        _ => {}
    }
    (recovery.requested_by, recovery.runs_hooks) = (Some(request.who.clone()), request.runs_hooks);
    recovery.start(picture, policy);
    Ok(recovery)
}

fn of_finding(kind: Kind, finding: &Finding, cluster: &Cluster, picture: &Picture) -> Recovery {
    let mut recovery = new_recovery(kind, &finding.key, cluster, picture);
    if let Some(code) = finding.code {
        (recovery.cause, recovery.description) = (code.name().to_owned(), code.description().to_owned());
        recovery.is_of_stall = matches!(code, Code::HungPrimary | Code::FullPrimary);
        recovery.stalled_at =
            picture.instance(&finding.key).filter(|_| recovery.is_of_stall).map(|it| it.executed.clone());
        recovery.say(picture.now_ms, format!("{}: {}", finding.key, code.description()));
    }
    recovery
}

/// Finds the new source for the replicas of a failed replica: a sibling of it, preferably in its datacenter, or else the
/// nearest server above it. That has all that came from above.
fn plan_rehoming(recovery: &mut Recovery, picture: &Picture, policy: &Policy) {
    let failed = recovery.failed.clone();
    let is_usable = |key: &InstanceKey| *key != failed && picture.is_member(key) && picture.current(key).is_some();
    let group = picture.instance(&failed).and_then(|instance| instance.group.as_ref());
    let peers = group.iter().flat_map(|group| &group.members).map(|name| picture.registry.canonical(name));
    let is_online = |key: &&InstanceKey| {
        picture.current(key).and_then(|it| it.group.as_ref()).is_some_and(|it| it.state == "ONLINE")
    };
    let above = peers.filter(is_online).chain(picture.ancestors(&failed)).find(|key| is_usable(key));
    let is_near = |key: &InstanceKey| {
        picture.registry.server(key).is_some_and(|it| it.place.datacenter == recovery.place.datacenter)
    };
    let is_fit = |key: &&InstanceKey| {
        let is_sound = [Duty::Lend, Duty::Feed].into_iter().all(|duty| picture.doubt(key, duty).is_none());
        let Some(sibling) = picture.current(key).filter(|_| is_usable(key) && is_sound) else {
            return false;
        };
        let serves = |it: &Instance| it.obstacle_to_following(sibling).is_none() && !needs_purged(it, sibling);
        sibling.is_replicating()
            && sibling.lag_s().is_some_and(|lag_s| lag_s <= policy.lag_max_s)
            && recovery.members.keys().filter_map(|key| picture.current(key)).all(serves)
    };
    // The replicas of a co-primary or of a group's member stay on the first tier, unless that is far away.
    let is_top = group.is_some() || picture.co_primary(&failed).is_some();
    let siblings = above.filter(|above| !is_top || !is_near(above)).map_or(&[][..], |above| picture.replicas(above));
    let sibling = siblings.iter().filter(is_fit).filter(|key| !is_top || is_near(key)).min_by_key(|key| !is_near(key));
    recovery.successor = recovery.designated.as_ref().or(sibling).or(above).filter(|key| is_usable(key)).cloned();
    let successor =
        recovery.successor.as_ref().filter(|key| !picture.ancestors(key).contains(&&failed) || picture.is_primary(key));
    let source = successor.and_then(|key| picture.current(key));
    let mut lines = Vec::new();
    for (key, member) in &mut recovery.members {
        let Some(instance) = picture.current(key) else { continue };
        let obstacle = match source {
            None => Some("no server can take the failed one's place"),
            Some(source) if !(source.has_gtids && instance.has_gtids) => Some("that needs GTIDs"),
            Some(source) if holds_last_copy(instance, &member.channel, &failed, source, picture) => Some(
                "its relay log has transactions that were written on the failed server, and have not reached the new source",
            ),
            Some(source) if needs_purged(instance, source) => Some("the source has purged binary logs that it needs"),
            Some(source) => instance.obstacle_to_following(source),
        };
        member.fate = if obstacle.is_none() { Fate::Moves(Resume::Gtids) } else { Fate::Stray };
        lines.extend(obstacle.map(|obstacle| format!("{key} can't be moved: {obstacle}")));
    }
    lines.iter().for_each(|line| recovery.say(picture.now_ms, line));
}

/// Whether a replica lacks transactions that `source` can no longer send. Its relay log counts if it is being applied.
fn needs_purged(replica: &Instance, source: &Instance) -> bool {
    let is_applying = replica.channels.iter().all(|it| it.applier == Thread::Running && it.delay_s == 0);
    if is_applying { source.purged.beyond(&replica.received()) > 0 } else { replica.needs_purged_logs_of(source) }
}

/// Whether a replica has yet to apply something that was written on `failed`, and that `source` could not send again.
fn holds_last_copy(
    replica: &Instance,
    channel: &str,
    failed: &InstanceKey,
    source: &Instance,
    picture: &Picture,
) -> bool {
    let (Some(channel), Some(server)) = (replica.channel_named(channel), picture.registry.server(failed)) else {
        return false;
    };
    let only_here = channel.received.without(&replica.executed).without(&source.executed);
    let uuid = picture.instance(failed).map_or("", |failed| &failed.uuid);
    !only_here.written_on(uuid, server.server_id).is_empty()
}
