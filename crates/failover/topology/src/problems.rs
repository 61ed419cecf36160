//! All that is wrong with each cluster, as sentences with a severity, and since when.

use std::collections::BTreeMap;

use crate::{
    Cluster, ClusterId, Code, Finding, Hindrance, InstanceKey, Picture, Policy, Standing, Thread, Verdict, forecast,
    hindrance, outage,
};

/// How bad a problem is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// It needs somebody now.
    Critical,
    /// It can wait.
    Warning,
}

/// One thing that is wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// How bad it is.
    pub severity: Severity,
    pub code: &'static str,
    /// The server that it is about.
    pub server: InstanceKey,
    /// The recovery that is in the way.
    pub recovery: Option<u64>,
    /// A sentence for people.
    pub text: String,
}

impl Problem {
    /// The code for a cluster whose primary works, and would not be replaced if it died.
    pub const NO_FAILOVER: &str = "NoFailover";
    /// The code for a cluster that takes no writes.
    pub const NO_WRITES: &str = "NoWrites";

    fn new(severity: Severity, code: &'static str, server: &InstanceKey, text: impl Into<String>) -> Self {
        Self { severity, code, server: server.clone(), recovery: None, text: text.into() }
    }
}

/// When each current problem was first seen, in milliseconds since the Unix epoch.
#[derive(Debug, Default)]
pub struct Onsets(BTreeMap<(InstanceKey, &'static str), u64>);

impl Onsets {
    /// The onsets after a new look has found these problems.
    #[must_use]
    pub fn after(&self, problems: impl Iterator<Item = Problem>, now_ms: u64) -> Self {
        let keys = problems.map(|problem| (problem.server, problem.code));
        Self(keys.map(|key| (key.clone(), self.0.get(&key).copied().unwrap_or(now_ms))).collect())
    }

    /// When a problem was first seen; `None` if it is newer than the last look.
    pub fn of(&self, problem: &Problem) -> Option<u64> {
        self.0.get(&(problem.server.clone(), problem.code)).copied()
    }
}

/// The problems of all clusters, given what the analysis has found.
pub fn problems<'a>(
    findings: &'a [Finding],
    picture: &'a Picture,
    policy: &'a Policy,
) -> impl Iterator<Item = (ClusterId, Problem)> + 'a {
    let outages = picture.registry.clusters().filter_map(|cluster| {
        let text = format!("The cluster takes no writes: {}", outage(cluster, picture, policy)?);
        Some((cluster.id, Problem::new(Severity::Critical, Problem::NO_WRITES, &cluster.primary, text)))
    });
    let analysed = findings.iter().flat_map(|finding| {
        let problems = of_analysis(finding, picture).chain(blocked(finding, picture, policy));
        problems.map(|problem| (finding.cluster, problem))
    });
    let watched = picture.registry.servers().filter(|(_, server)| server.maintenance.is_none());
    let of_replicas = watched.filter_map(|(key, server)| Some((server.cluster?, of_replica(key, picture, policy)?)));
    let unready = picture.registry.clusters().filter_map(|it| Some((it.id, unready(it, picture, policy)?)));
    outages.chain(analysed).chain(of_replicas).chain(unready)
}

fn unready(cluster: &Cluster, picture: &Picture, policy: &Policy) -> Option<Problem> {
    let key = &cluster.primary;
    let is_ours = cluster.is_selected(&policy.recover_primaries) && picture.group_kind(key).is_none();
    if !is_ours || picture.registry.active_recovery(cluster.id).is_some() {
        return None;
    }
    let text = match picture.sightings.get(key)?.error.as_ref().filter(|_| picture.current(key).is_none()) {
        // The analysis reports a primary that is down.
        Some(_) if matches!(picture.verdict(key), Verdict::Down(..)) => return None,
        Some(error) => format!("The primary can't be probed, so it may not be replaced if it dies: {error}"),
        None => match forecast(cluster, picture, policy) {
            Ok(_) => format!("A failover may fail or lose commits: {}", picture.obstacles.get(&cluster.id)?),
            Err(reason) => format!("If the primary died now, it would not be replaced: {reason}"),
        },
    };
    Some(Problem::new(Severity::Warning, Problem::NO_FAILOVER, key, text))
}

fn of_analysis(finding: &Finding, picture: &Picture) -> impl Iterator<Item = Problem> {
    use Code::{
        DeadPrimaryAndReplicas, DeadPrimaryWithoutReplicas, FullPrimary, HungPrimary, SemiSyncLocked, Unfenced,
    };
    let severity = match finding.code {
        Some(
            DeadPrimaryAndReplicas | DeadPrimaryWithoutReplicas | HungPrimary | FullPrimary | SemiSyncLocked | Unfenced,
        ) => Severity::Critical,
        _ if finding.remedy.is_some() => Severity::Critical,
        _ => Severity::Warning,
    };
    let text = |code: Code| match (code, picture.registry.server(&finding.key).map(|it| &it.standing)) {
        (Code::DeadReplica, Some(Standing::Deposed)) => "A former primary is down",
        _ => code.description(),
    };
    let main = finding.code.map(|code| Problem::new(severity, code.name(), &finding.key, text(code)));
    let warnings = finding.warnings.iter().filter(|it| finding.code.map(Code::name) != Some(it.name()));
    main.into_iter()
        .chain(warnings.map(|it| Problem::new(Severity::Warning, it.name(), &finding.key, it.description())))
}

fn blocked(finding: &Finding, picture: &Picture, policy: &Policy) -> Option<Problem> {
    let hindrance = hindrance(finding, picture, policy)?;
    let recovery = match hindrance {
        Hindrance::Busy(_) => return None,
        Hindrance::Blocked(id) | Hindrance::Failed(id) => Some(id),
        Hindrance::Disabled | Hindrance::NotSelected | Hindrance::Downtime | Hindrance::Rival(_) => None,
        Hindrance::Unseen | Hindrance::Unprotected | Hindrance::Delayed(_) => None,
    };
    let text = format!("Recovery is blocked: {hindrance}");
    Some(Problem { recovery, ..Problem::new(Severity::Critical, "RecoveryBlocked", &finding.key, text) })
}

/// The analysis looks for what calls for a failover, and so ignores a single replica that is behind.
fn of_replica(key: &InstanceKey, picture: &Picture, policy: &Policy) -> Option<Problem> {
    let instance = picture.current(key)?;
    if picture.is_second_writer(key, policy) {
        return Some(Problem::new(Severity::Critical, "WritableReplica", key, "The replica takes writes"));
    }
    let Some(broken) = instance.channels.iter().find(|it| [it.receiver, it.applier] != [Thread::Running; 2]) else {
        let limit_s = policy.lag_max_s.saturating_add(instance.channel()?.delay_s);
        let lag_s = instance.lag_s().filter(|lag_s| *lag_s > limit_s)?;
        return Some(Problem::new(Severity::Warning, "Lagging", key, format!("The replica is {lag_s} s behind")));
    };
    let text = match broken.applier_error.as_ref().or(broken.receiver_error.as_ref()) {
        Some(error) => format!("Replication has failed: {}", error.text),
        None if broken.receiver == Thread::Connecting => "The replica is not connected to its source".to_owned(),
        None => "Replication is stopped".to_owned(),
    };
    Some(Problem::new(Severity::Warning, "NotReplicating", key, text))
}
