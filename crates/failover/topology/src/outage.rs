//! Says whether a cluster takes writes, whatever the cause and whatever may be done about it.

use crate::sighting::Verdict;
use crate::{Channel, Cluster, Hearing, Picture, Policy, Symptom, Thread};

/// For how long a heartbeat write that waits for a lock counts. Reports of it come once in each probe interval.
const BLOCKED_VALID_INTERVALS: u64 = 3;

/// Why a cluster takes no writes. `None` if it does, or if nothing says that it doesn't.
pub fn outage(cluster: &Cluster, picture: &Picture, policy: &Policy) -> Option<String> {
    let key = &cluster.primary;
    let sighting = picture.sightings.get(key).filter(|it| it.verdict != Verdict::Unknown)?;
    let is_recent = |at_ms: u64, span_ms: u64| picture.now_ms < at_ms.saturating_add(span_ms);
    let replicas = || picture.replicas(key).iter();
    let reason = match (sighting.verdict, sighting.current()) {
        (Verdict::Down(Symptom::DiskFull, _), _) => "has a full disk",
        (Verdict::Down(Symptom::Hung, _), _) => "commits nothing",
        (_, Some(_)) if picture.before_rewind(key).is_some() => "has lost transactions",
        (_, Some(primary)) if primary.is_read_only || primary.is_transaction_read_only => "is read-only",
        (_, Some(primary)) if primary.is_offline => "is in offline_mode",
        (_, Some(primary)) if primary.is_crowded => "has no connection left",
        (_, Some(_)) if sighting.unacknowledged_since_ms.is_some_and(|it| !is_recent(it, policy.probe_timeout_ms)) => {
            "waits for a semi-synchronous replica"
        }
        (_, Some(_)) => {
            let span_ms = BLOCKED_VALID_INTERVALS * policy.probe_interval_ms + policy.probe_timeout_ms;
            sighting.blocked_ms.filter(|at_ms| is_recent(*at_ms, span_ms)).map(|_| "is locked against writes")?
        }
        (_, None) => {
            let moved_ms = replicas().filter_map(|it| picture.stream(it, key)?.1.moved_ms).max();
            // A receiver that was just started has heard nothing yet, and one that is refused gets no commits.
            let receives = |it: &Channel| it.receiver == Thread::Running;
            let mut witnesses = replicas().filter(|it| picture.channel(it, key).is_some_and(receives));
            let is_heard = witnesses.any(|it| matches!(picture.hearing(it, key), Hearing::Hears | Hearing::Quiet));
            match sighting.verdict {
                _ if is_heard && moved_ms.is_some_and(|at_ms| is_recent(at_ms, policy.stall_ms)) => return None,
                Verdict::Suspected(Symptom::TooManyConnections, _) => "has no connection left",
                // It may be idle, and refuse only us.
                _ if is_heard => return None,
                // Our password may have changed on all servers.
                Verdict::Suspected(Symptom::Refusing, _) if replicas().all(|it| picture.current(it).is_none()) => {
                    return None;
                }
                Verdict::Suspected(Symptom::Refusing, _) => "refuses Quorate, and has no replica connected",
                _ => "does not answer",
            }
        }
    };
    Some(format!("the primary {key} {reason}"))
}
