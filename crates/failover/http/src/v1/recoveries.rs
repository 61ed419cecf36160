//! The JSON of recoveries and of operations.

use std::error::Error;

use quorate_api::acl::Time;
use quorate_failover::Progress;
use quorate_topology::{InstanceKey, Kind, Opinion, RecordedVote, Recovery, RecoveryError, Registry};
use serde_json::{Value, json};

/// What the id of a takeover starts with, before that of its recovery.
const TAKEOVER: &str = "takeover-";

pub(super) fn recovery(recovery: &Recovery, registry: &Registry) -> Value {
    let kind = match recovery.kind {
        Kind::Detection => "detection",
        Kind::Failover => "failover",
        Kind::Forced => "forced",
        Kind::Takeover => "takeover",
        Kind::Rehome => "rehome",
    };
    let acknowledgement = recovery.acknowledgement.as_ref();
    let outcome = outcome(recovery);
    json!({
        "ID": recovery.id,
        "Kind": kind,
        "Cluster": registry.cluster(recovery.cluster).map_or(&recovery.alias, |cluster| &cluster.alias),
        "Description": recovery.description,
        "Failed": recovery.failed,
        "Successor": recovery.successor,
        "State": state(outcome.as_ref()),
        "Error": outcome.and_then(Result::err).map(|error| error.to_string()),
        "RequestedBy": recovery.requested_by,
        "Started": time(recovery.started_ms),
        "Ended": recovery.ended_ms.map(time),
        "LostTransactions": recovery.lost_transactions,
        "LostReplicas": recovery.lost().collect::<Vec<_>>(),
        "Steps": steps(&recovery.log),
        "Votes": recovery.votes.iter().map(vote).collect::<Value>(),
        "NeedsAcknowledgement": needs_acknowledgement(recovery),
        "Acknowledgement": acknowledgement.map(|it| json!({ "By": it.who, "Comment": it.comment, "Time": time(it.at_ms) })),
    })
}

/// Only these can block a later recovery.
pub(super) fn needs_acknowledgement(recovery: &Recovery) -> bool {
    matches!(recovery.kind, Kind::Failover | Kind::Rehome)
        && recovery.is_successful()
        && recovery.acknowledgement.is_none()
}

fn vote(vote: &RecordedVote) -> Value {
    let opinion = match vote.opinion {
        Opinion::Up => "up",
        Opinion::Down => "down",
        Opinion::Unsure => "unsure",
        Opinion::Absent => "none",
    };
    json!({ "Observer": vote.observer, "Vote": opinion, "Text": vote.reason })
}

/// `None` while it runs.
fn outcome(recovery: &Recovery) -> Option<Result<(), RecoveryError>> {
    recovery.ended_ms.map(|_| match (&recovery.failure, &recovery.successor) {
        (Some(failure), _) => Err(failure.clone().into()),
        (None, Some(successor)) if !recovery.faults.is_empty() => {
            Err(format!("{successor} has taken over, but {}", recovery.faults.join("; ")).into())
        }
        (None, _) => Ok(()),
    })
}

fn state<E>(outcome: Option<&Result<(), E>>) -> &'static str {
    match outcome {
        None => "running",
        Some(Ok(())) => "succeeded",
        Some(Err(_)) => "failed",
    }
}

pub(super) fn move_name(key: &InstanceKey, below: &InstanceKey) -> String {
    format!("Move {key} below {below}")
}

pub(super) fn takeover_name(alias: &str, successor: Option<&InstanceKey>) -> String {
    successor
        .map_or_else(|| format!("Change the primary of {alias}"), |key| format!("Make {key} the primary of {alias}"))
}

pub(super) fn takeover_id(recovery: u64) -> String {
    format!("{TAKEOVER}{recovery}")
}

pub(super) fn of_move(Progress { id, server, below, steps, outcome }: &Progress) -> Value {
    operation(id, &move_name(server, below), steps, outcome.clone(), None)
}

pub(super) fn of_takeover(id: &str, registry: &Registry) -> Option<Value> {
    let recovery =
        registry.recovery(id.strip_prefix(TAKEOVER)?.parse().ok()?).filter(|it| it.kind == Kind::Takeover)?;
    let name = takeover_name(&recovery.alias, recovery.designated.as_ref());
    Some(operation(id, &name, &recovery.log, outcome(recovery), Some(recovery.id)))
}

fn operation(
    id: &str,
    name: &str,
    log: &[(u64, String)],
    outcome: Option<Result<(), impl Error>>,
    recovery: Option<u64>,
) -> Value {
    json!({
        "ID": id,
        "Name": name,
        "State": state(outcome.as_ref()),
        "Steps": steps(log),
        "Error": outcome.and_then(Result::err).map(|error| error.to_string()),
        "Recovery": recovery,
    })
}

fn steps(log: &[(u64, String)]) -> Value {
    log.iter().map(|(at_ms, text)| json!({ "Time": time(*at_ms), "Text": text })).collect()
}

pub(super) fn time(ms: u64) -> Time {
    Time::from_ns(i64::try_from(ms).unwrap_or(i64::MAX).saturating_mul(1_000_000))
}
