//! The JSON of clusters and their servers.

use quorate_failover::may_move;
use quorate_topology::{
    Channel, Cluster, Hold, InstanceKey, Onsets, Picture, Policy, Server, Standing, Thread, Verdict, forecast,
};
use serde_json::{Value, json};

use super::findings::{Health, Problem, Status, survey};
use super::recoveries::time;
use crate::wire::merged;

/// The largest cluster for which the targets of moves are listed. Their number grows with the square of its size.
const SERVERS_WITH_TARGETS_MAX: usize = 100;

/// The list of clusters on a server without failover.
pub(super) fn not_enabled() -> Value {
    json!({ "Enabled": false, "RecoveriesDisabled": false, "Clusters": [] })
}

pub(super) fn list(picture: &Picture, policy: &Policy, onsets: &Onsets) -> Value {
    let health = survey(picture, policy, onsets);
    let mut clusters: Vec<_> = picture.registry.clusters().map(|cluster| (cluster, &health[&cluster.id])).collect();
    clusters
        .sort_by_key(|(cluster, health)| (status(&cluster.primary, health.problems.first(), picture), &cluster.alias));
    json!({
        "Enabled": true,
        "RecoveriesDisabled": picture.registry.are_recoveries_disabled(),
        "Clusters": clusters.iter().map(|(cluster, health)| summary(cluster, health, picture)).collect::<Value>(),
    })
}

pub(super) fn one(cluster: &Cluster, picture: &Picture, policy: &Policy, onsets: &Onsets) -> Value {
    let health = &survey(picture, policy, onsets)[&cluster.id];
    let successor = forecast(cluster, picture, policy);
    let all: Vec<_> = picture.registry.servers_of(cluster.id).collect();
    let servers = all.iter().map(|&(key, record)| {
        let targets = all.iter().map(|(below, _)| below).filter(|below| may_move(picture, key, below));
        let targets = (all.len() <= SERVERS_WITH_TARGETS_MAX).then(|| targets.collect::<Vec<_>>());
        merged([server(key, record, health, picture), last_answer(key, picture), json!({ "MoveTargets": targets })])
    });
    let details = json!({
        "Successor": successor.as_ref().ok(),
        "NoSuccessorReason": successor.as_ref().err().map(ToString::to_string),
        "Servers": servers.collect::<Value>(),
    });
    merged([summary(cluster, health, picture), details])
}

fn summary(cluster: &Cluster, health: &Health, picture: &Picture) -> Value {
    json!({
        "Alias": cluster.alias,
        "Primary": cluster.primary,
        "ServerCount": health.servers,
        "Status": status(&cluster.primary, health.problems.first(), picture),
        "Findings": health.problems,
        "ActiveRecovery": picture.registry.active_recovery(cluster.id).map(|recovery| recovery.id),
        "Unacknowledged": health.unacknowledged,
    })
}

/// A server that is not analysed has no findings, but does not pass unless it answers.
fn status(key: &InstanceKey, worst: Option<&Problem>, picture: &Picture) -> Status {
    let otherwise = if picture.current(key).is_some() { Status::Passing } else { Status::Unknown };
    worst.map_or(otherwise, |problem| problem.severity)
}

fn server(key: &InstanceKey, record: &Server, health: &Health, picture: &Picture) -> Value {
    let problems: Vec<_> = health.problems.iter().filter(|problem| problem.server == *key).collect();
    let source = picture.instance(key).map_or(record.source.as_ref(), |instance| instance.upstream());
    let reachability = match picture.verdict(key) {
        Verdict::Unknown => "unknown",
        Verdict::Fine => "up",
        Verdict::Suspected(..) => "suspected",
        Verdict::Down(..) => "down",
    };
    let hold = |it: &Hold| json!({ "Owner": it.owner, "Reason": it.reason, "Until": time(it.until_ms) });
    json!({
        "Name": key,
        "Source": source.map(|name| picture.registry.canonical(name)),
        "Role": role(key, record, picture),
        "Status": status(key, problems.first().copied(), picture),
        "Reachability": reachability,
        "Error": picture.sightings.get(key).and_then(|it| it.error.as_ref()).map(|error| &error.message),
        "ErrantGTIDs": picture.errant(key).to_string(),
        "PromotionRule": picture.rule(key).name(),
        "Datacenter": record.place.datacenter,
        "Downtime": record.downtime.as_ref().map(hold),
        "Maintenance": record.maintenance.as_ref().map(hold),
        "Findings": problems,
    })
}

fn role(key: &InstanceKey, record: &Server, picture: &Picture) -> &'static str {
    match record.standing {
        _ if picture.is_primary(key) => "primary",
        Standing::Deposed => "deposed",
        Standing::Stray(_) => "stray",
        Standing::Member if picture.instance(key).is_some_and(|it| it.group.is_some()) => "group-member",
        Standing::Member if picture.co_primary(key).is_some() => "co-primary",
        Standing::Member => "replica",
    }
}

fn last_answer(key: &InstanceKey, picture: &Picture) -> Value {
    let instance = picture.instance(key);
    let is_semi_sync = instance.map(|it| match picture.is_primary(key) {
        true => it.semi_sync.is_source_active,
        false => it.semi_sync.is_replica_active,
    });
    json!({
        "LastSeen": instance.and(picture.sightings.get(key)).map(|sighting| time(sighting.seen_ms)),
        "Version": instance.map(|it| &it.version.text),
        "ReadOnly": instance.map(|it| it.is_read_only),
        "LagSeconds": instance.and_then(|it| it.lag_s()),
        "SemiSync": is_semi_sync,
        "Channels": instance.iter().flat_map(|it| &it.channels).map(|it| channel(it, picture)).collect::<Value>(),
        "ExecutedGTIDs": instance.map(|it| it.executed.to_string()),
    })
}

fn channel(channel: &Channel, picture: &Picture) -> Value {
    let thread = |thread| match thread {
        Thread::Stopped => "stopped",
        Thread::Connecting => "connecting",
        Thread::Running => "running",
    };
    json!({
        "Name": channel.name,
        "Source": channel.source.as_ref().map(|name| picture.registry.canonical(name)),
        "Receiver": thread(channel.receiver),
        "Applier": thread(channel.applier),
        "ReceiverError": channel.receiver_error.as_ref().map(|error| &error.text),
        "ApplierError": channel.applier_error.as_ref().map(|error| &error.text),
        "DelaySeconds": channel.delay_s,
    })
}
