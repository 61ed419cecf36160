//! The problems of each cluster, as the API shows them.

use std::collections::BTreeMap;

use quorate_api::acl::Time;
use quorate_topology::{ClusterId, InstanceKey, Onsets, Picture, Policy, Recovery, Severity, analyse, problems};
use serde::Serialize;

use super::recoveries::{needs_acknowledgement, time};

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
    since: Time,
}

impl Problem {
    fn of(problem: quorate_topology::Problem, since_ms: u64) -> Self {
        let quorate_topology::Problem { severity, code, server, recovery, text } = problem;
        let severity = match severity {
            Severity::Critical => Status::Critical,
            Severity::Warning => Status::Warning,
        };
        Self { severity, code, server, recovery, text, since: time(since_ms) }
    }

    fn unacknowledged(recovery: &Recovery) -> Self {
        Self {
            severity: Status::Warning,
            code: "Unacknowledged",
            server: recovery.failed.clone(),
            recovery: Some(recovery.id),
            text: format!("Recovery {} replaced {}, and has not been acknowledged", recovery.id, recovery.failed),
            since: time(recovery.ended_ms.unwrap_or(recovery.started_ms)),
        }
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
pub(super) fn survey(picture: &Picture, policy: &Policy, onsets: &Onsets) -> BTreeMap<ClusterId, Health> {
    let mut all = BTreeMap::from_iter(picture.registry.clusters().map(|cluster| (cluster.id, Health::default())));
    for (cluster, problem) in problems(&analyse(picture, policy), picture, policy) {
        let Some(health) = all.get_mut(&cluster) else { continue };
        let since_ms = onsets.of(&problem).unwrap_or(picture.now_ms);
        health.problems.push(Problem::of(problem, since_ms));
    }
    for (_, server) in picture.registry.servers() {
        let Some(health) = server.cluster.and_then(|id| all.get_mut(&id)) else { continue };
        health.servers += 1;
    }
    for recovery in picture.registry.recoveries().rev().filter(|it| needs_acknowledgement(it)) {
        let Some(health) = all.get_mut(&recovery.cluster) else { continue };
        if health.unacknowledged.is_empty() {
            health.problems.push(Problem::unacknowledged(recovery));
        }
        health.unacknowledged.push(recovery.id);
    }
    all.values_mut().for_each(|health| health.problems.sort_by_key(|problem| problem.severity));
    all
}
