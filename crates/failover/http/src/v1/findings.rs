//! All that is wrong with each cluster, as sentences with a severity.

use std::collections::BTreeMap;

use quorate_topology::{
    ClusterId, Code, Finding, Hindrance, InstanceKey, Picture, Policy, Standing, Thread, analyse, hindrance, outage,
};
use serde::Serialize;

use super::recoveries::needs_acknowledgement;

/// Worse ones come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Status {
    Critical,
    Warning,
    Unknown,
    Passing,
}

/// One thing that is wrong.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Problem {
    pub(super) severity: Status,
    code: &'static str,
    pub(super) server: InstanceKey,
    recovery: Option<u64>,
    text: String,
}

impl Problem {
    fn new(severity: Status, code: &'static str, server: &InstanceKey, text: impl Into<String>) -> Self {
        Self { severity, code, server: server.clone(), recovery: None, text: text.into() }
    }
}

/// The state of a cluster.
#[derive(Default)]
pub(super) struct Health {
    pub(super) servers: usize,
    /// Worst first.
    pub(super) problems: Vec<Problem>,
    /// The ids of recoveries, newest first.
    pub(super) unacknowledged: Vec<u64>,
}

/// The state of every cluster.
pub(super) fn survey(picture: &Picture, policy: &Policy) -> BTreeMap<ClusterId, Health> {
    let mut all: BTreeMap<ClusterId, Health> = BTreeMap::new();
    for cluster in picture.registry.clusters() {
        let text = outage(cluster, picture, policy).map(|reason| format!("The cluster takes no writes: {reason}"));
        let problem = text.map(|text| Problem::new(Status::Critical, "NoWrites", &cluster.primary, text));
        all.entry(cluster.id).or_default().problems.extend(problem);
    }
    for finding in analyse(picture, policy) {
        let problems = &mut all.entry(finding.cluster).or_default().problems;
        problems.extend(of_analysis(&finding, picture).chain(blocked(&finding, picture, policy)));
    }
    for (key, server) in picture.registry.servers() {
        let Some(health) = server.cluster.and_then(|id| all.get_mut(&id)) else { continue };
        health.servers += 1;
        health.problems.extend(of_replica(key, picture, policy).filter(|_| server.maintenance.is_none()));
    }
    for recovery in picture.registry.recoveries().rev().filter(|it| needs_acknowledgement(it)) {
        let Some(health) = all.get_mut(&recovery.cluster) else { continue };
        if health.unacknowledged.is_empty() {
            let text = format!("Recovery {} replaced {}, and has not been acknowledged", recovery.id, recovery.failed);
            let problem = Problem::new(Status::Warning, "Unacknowledged", &recovery.failed, text);
            health.problems.push(Problem { recovery: Some(recovery.id), ..problem });
        }
        health.unacknowledged.push(recovery.id);
    }
    all.values_mut().for_each(|health| health.problems.sort_by_key(|problem| problem.severity));
    all
}

fn of_analysis(finding: &Finding, picture: &Picture) -> impl Iterator<Item = Problem> {
    use Code::{
        DeadPrimaryAndReplicas, DeadPrimaryWithoutReplicas, FullPrimary, HungPrimary, SemiSyncLocked, Unfenced,
    };
    let severity = match finding.code {
        Some(
            DeadPrimaryAndReplicas | DeadPrimaryWithoutReplicas | HungPrimary | FullPrimary | SemiSyncLocked | Unfenced,
        ) => Status::Critical,
        _ if finding.remedy.is_some() => Status::Critical,
        _ => Status::Warning,
    };
    let text = |code: Code| match (code, picture.registry.server(&finding.key).map(|it| &it.standing)) {
        (Code::DeadReplica, Some(Standing::Deposed)) => "A former primary is down",
        _ => code.description(),
    };
    let main = finding.code.map(|code| Problem::new(severity, code.name(), &finding.key, text(code)));
    let warnings = finding.warnings.iter().filter(|it| finding.code.map(Code::name) != Some(it.name()));
    main.into_iter().chain(warnings.map(|it| Problem::new(Status::Warning, it.name(), &finding.key, it.description())))
}

fn blocked(finding: &Finding, picture: &Picture, policy: &Policy) -> Option<Problem> {
    let hindrance = hindrance(finding, picture, policy)?;
    let recovery = match hindrance {
        Hindrance::Busy(_) => return None,
        Hindrance::Blocked(id) | Hindrance::Failed(id) => Some(id),
        Hindrance::Disabled | Hindrance::NotSelected | Hindrance::Downtime | Hindrance::Rival(_) => None,
        Hindrance::Unseen | Hindrance::Delayed(_) => None,
    };
    let text = format!("Recovery is blocked: {hindrance}");
    Some(Problem { recovery, ..Problem::new(Status::Critical, "RecoveryBlocked", &finding.key, text) })
}

/// The analysis looks for what calls for a failover, and so ignores a single replica that is behind.
fn of_replica(key: &InstanceKey, picture: &Picture, policy: &Policy) -> Option<Problem> {
    let instance = picture.current(key)?;
    let Some(broken) = instance.channels.iter().find(|it| [it.receiver, it.applier] != [Thread::Running; 2]) else {
        let limit_s = policy.lag_max_s.saturating_add(instance.channel()?.delay_s);
        let lag_s = instance.lag_s().filter(|lag_s| *lag_s > limit_s)?;
        return Some(Problem::new(Status::Warning, "Lagging", key, format!("The replica is {lag_s} s behind")));
    };
    let text = match broken.applier_error.as_ref().or(broken.receiver_error.as_ref()) {
        Some(error) => format!("Replication has failed: {}", error.text),
        None if broken.receiver == Thread::Connecting => "The replica is not connected to its source".to_owned(),
        None => "Replication is stopped".to_owned(),
    };
    Some(Problem::new(Status::Warning, "NotReplicating", key, text))
}
