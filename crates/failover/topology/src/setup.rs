//! Makes the record with which a recovery, or its rehearsal, begins.

use crate::recovery::{Kind, Recovery, Step};
use crate::{Cluster, Events, InstanceKey, Picture, Policy, Protection, RecoveryError, members};

/// The server that would be promoted if a cluster's primary died now and nothing hindered the recovery.
pub(crate) fn likely_successor(
    cluster: &Cluster,
    picture: &Picture,
    policy: &Policy,
) -> Result<InstanceKey, RecoveryError> {
    new_recovery(Kind::Failover, &cluster.primary, cluster, picture).rehearse(picture, policy)
}

pub(crate) fn new_recovery(kind: Kind, failed: &InstanceKey, cluster: &Cluster, picture: &Picture) -> Recovery {
    let mut members = members::replicas(failed, cluster, picture);
    let mut fenced = Vec::new();
    if matches!(kind, Kind::Failover | Kind::Forced) {
        members::add_orphans(&mut members, failed, picture);
        let tried = members::failed_candidates(cluster, picture);
        fenced.extend(tried.keys().cloned());
        members.extend(tried);
    }
    let feeds = if kind == Kind::Rehome { Vec::new() } else { picture.feeds(failed) };
    let last_seen =
        picture.sightings.get(failed).and_then(|it| Some((it.seen_ms, it.instance.as_ref()?.semi_sync.clone())));
    let acknowledges = |key: &InstanceKey| picture.instance(key).is_some_and(|it| it.semi_sync.is_replica_active);
    Recovery {
        id: 0,
        kind,
        cluster: cluster.id,
        cluster_name: cluster.primary.clone(),
        alias: cluster.alias.clone(),
        domain: cluster.domain.clone(),
        failed: failed.clone(),
        place: picture.registry.server(failed).map(|server| server.place.clone()).unwrap_or_default(),
        // What orchestrator's hooks get for a takeover, too.
        cause: "DeadMaster".to_owned(),
        description: "An operator has asked for a new primary".to_owned(),
        requested_by: None,
        designated: None,
        runs_hooks: true,
        is_detection: false,
        epoch: 0,
        owner: String::new(),
        was_semi_sync: match picture.instance(failed) {
            _ if cluster.awaits_semi_sync || cluster.was_semi_sync || cluster.is_synchronous => true,
            Some(primary) => primary.semi_sync.is_source_enabled,
            None => members.keys().any(acknowledges),
        },
        members,
        successor: None,
        successor_position: None,
        is_promoted: false,
        fenced,
        failure: None,
        lost_transactions: 0,
        faults: feeds
            .iter()
            .filter_map(|it| Some(format!("{}; set it up on the successor", it.as_ref().err()?)))
            .collect(),
        votes: Vec::new(),
        log: Vec::new(),
        started_ms: picture.now_ms,
        ended_ms: None,
        acknowledgement: None,
        step: Step::Done,
        waiting_since_ms: picture.now_ms,
        has_stopped_writes: false,
        is_of_stall: false,
        stalled_at: None,
        first_executed: None,
        events: events_of(failed, picture).filter(|_| kind != Kind::Rehome).unwrap_or_default(),
        feeds: feeds.into_iter().flatten().collect(),
        last_seen,
        is_synchronous: cluster.is_synchronous && kind != Kind::Rehome,
        protection: Protection::Off,
        had_all_acknowledged: false,
        requires_semi_sync: cluster.requires_semi_sync && kind != Kind::Rehome,
        promoted_ms: None,
        promoted_with: None,
    }
}

/// The events that a primary runs: as it was last seen, or else as it was promoted.
fn events_of(primary: &InstanceKey, picture: &Picture) -> Option<Events> {
    let is_just_promoted = picture.sightings.get(primary)?.superseded.is_some();
    let promotion = picture.registry.last_move_of(primary).filter(|_| is_just_promoted);
    // The promotion itself has altered them since they were listed.
    let inherited = promotion.map(|it| Events { listed_s: None, ..it.events.clone() });
    picture.instance(primary).map(|it| it.events.clone()).or(inherited)
}
