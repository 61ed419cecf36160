//! Reads about findings, recoveries and the audit. Lists of events have the newest first.

use std::collections::BTreeMap;

use quorate_topology::{
    ClusterFilter, ClusterId, Code, Finding, Hindrance, InstanceKey, Kind, Recovery, Refused, Registry, analyse,
    hindrance,
};
use serde_json::json;

use super::Scene;
use crate::answer::{Answer, Outcome};
use crate::arguments::Arguments;
use crate::wire;

/// What a path selects recoveries or findings by.
pub(crate) enum Selection {
    All,
    /// The id of a recovery, which is also its UID.
    One(u64),
    Cluster(ClusterId),
    /// The server that has failed. It may be forgotten by now.
    Server(InstanceKey),
}

impl Selection {
    pub(crate) fn of(arguments: &Arguments, registry: &Registry) -> Result<Self, Refused> {
        Ok(match (&arguments.server, arguments.cluster_if_any(registry)?) {
            (Some(name), _) => Self::Server(registry.canonical(name).clone()),
            (None, Some(cluster)) => Self::Cluster(cluster.id),
            (None, None) if arguments.get("recovery").is_some() => Self::One(arguments.number("recovery")?),
            (None, None) => Self::All,
        })
    }

    pub(crate) fn has(&self, recovery: &Recovery) -> bool {
        matches!(self, Self::One(id) if *id == recovery.id) || self.covers(recovery.cluster, &recovery.failed)
    }

    fn covers(&self, cluster: ClusterId, key: &InstanceKey) -> bool {
        match self {
            Self::All => true,
            Self::One(_) => false,
            Self::Cluster(id) => *id == cluster,
            Self::Server(server) => server == key,
        }
    }
}

fn findings(scene: &Scene, arguments: &Arguments) -> Result<Vec<Finding>, Refused> {
    let selection = Selection::of(arguments, scene.registry())?;
    Ok(analyse(scene.picture, scene.policy).into_iter().filter(|it| selection.covers(it.cluster, &it.key)).collect())
}

pub(crate) fn analyses(scene: &Scene, arguments: &Arguments) -> Outcome {
    let findings = findings(scene, arguments)?;
    let analyses = findings.iter().map(|finding| wire::analysis(finding, scene.picture, scene.policy));
    Ok(Answer::ok("Analysis", analyses.collect::<Vec<_>>()))
}

pub(crate) fn blocked(scene: &Scene, arguments: &Arguments) -> Outcome {
    let blocked = findings(scene, arguments)?.into_iter().filter_map(|finding| {
        let Hindrance::Blocked(blocker) = hindrance(&finding, scene.picture, scene.policy)? else { return None };
        Some(json!({
            "FailedInstanceKey": wire::key(&finding.key),
            "ClusterName": scene.registry().cluster(finding.cluster)?.primary,
            "Analysis": finding.code?.name(),
            "LastBlockedTimestamp": wire::timestamp(scene.picture.now_ms),
            "BlockingRecoveryId": blocker,
        }))
    });
    Ok(Answer::bare(blocked.collect::<Vec<_>>()))
}

pub(crate) fn changelog(scene: &Scene, _: &Arguments) -> Outcome {
    let mut logs: BTreeMap<&InstanceKey, Vec<String>> = BTreeMap::new();
    for (at_ms, key, code) in scene.changelog {
        let line = format!("{};{},", wire::timestamp(*at_ms), code.map_or(wire::NO_PROBLEM, Code::name));
        logs.entry(key).or_default().push(line);
    }
    let logs = logs.into_iter().map(|(key, log)| json!({ "AnalyzedInstanceKey": wire::key(key), "Changelog": log }));
    Ok(Answer::bare(logs.collect::<Vec<_>>()))
}

pub(crate) fn filters(scene: &Scene, _: &Arguments) -> Outcome {
    let texts = |filters: &[ClusterFilter]| filters.iter().map(|it| it.text().to_owned()).collect::<Vec<_>>();
    let ignored: Vec<_> = scene.policy.never_recovered.iter().map(|pattern| pattern.as_str()).collect();
    let details = json!({
        "RecoverMasterClusterFilters": texts(&scene.policy.recover_primaries),
        "RecoverIntermediateMasterClusterFilters": texts(&scene.policy.recover_intermediates),
        "RecoveryIgnoreHostnameFilters": ignored,
    });
    Ok(Answer::ok("Automated recovery configuration details", details))
}

pub(crate) fn global_switch(scene: &Scene, _: &Arguments) -> Outcome {
    let state = if scene.registry().are_recoveries_disabled() { "disabled" } else { "enabled" };
    Ok(Answer::ok(format!("Global recoveries {state}"), state))
}

/// A page of the recoveries that the path selects and that are wanted.
fn listed(scene: &Scene, arguments: &Arguments, is_wanted: impl Fn(&Recovery) -> bool) -> Outcome {
    let selection = Selection::of(arguments, scene.registry())?;
    let page = arguments.page(scene.registry().recoveries().rev().filter(|it| selection.has(it) && is_wanted(it)))?;
    Ok(Answer::bare(page.into_iter().map(|it| wire::recovery(it, scene.picture, scene.policy)).collect::<Vec<_>>()))
}

pub(crate) fn history(scene: &Scene, arguments: &Arguments) -> Outcome {
    let hides_acknowledged = arguments.switch("unacknowledged")?;
    listed(scene, arguments, |it| it.kind != Kind::Detection && !(hides_acknowledged && it.acknowledgement.is_some()))
}

pub(crate) fn detections(scene: &Scene, arguments: &Arguments) -> Outcome {
    listed(scene, arguments, |recovery| recovery.is_detection)
}

pub(crate) fn active(scene: &Scene, arguments: &Arguments) -> Outcome {
    listed(scene, arguments, |recovery| recovery.kind != Kind::Detection && recovery.ended_ms.is_none())
}

pub(crate) fn recent(scene: &Scene, arguments: &Arguments) -> Outcome {
    /// What orchestrator calls recent.
    const RECENT_MS: u64 = 300_000;
    let is_recent = |ended_ms: u64| scene.picture.now_ms.saturating_sub(ended_ms) < RECENT_MS;
    listed(scene, arguments, |recovery| recovery.kind != Kind::Detection && recovery.ended_ms.is_some_and(is_recent))
}

/// Oldest first, like a story.
pub(crate) fn steps(scene: &Scene, arguments: &Arguments) -> Outcome {
    let id = arguments.number("recovery")?;
    let lines = scene.registry().recovery(id).into_iter().flat_map(|recovery| &recovery.log);
    let steps = lines.zip(1..).map(|((at_ms, line), number)| {
        json!({ "Id": number, "RecoveryUID": id.to_string(), "AuditAt": wire::timestamp(*at_ms), "Message": line })
    });
    Ok(Answer::bare(steps.collect::<Vec<_>>()))
}

pub(crate) fn audit(scene: &Scene, arguments: &Arguments) -> Outcome {
    let wanted = arguments.server.as_ref().map(|name| scene.registry().canonical(name));
    let entries = scene.registry().audit().rev().filter(|(_, entry)| wanted.is_none() || entry.key.as_ref() == wanted);
    let entries = arguments.page(entries)?.into_iter().map(|(number, entry)| {
        json!({
            "AuditId": number,
            "AuditTimestamp": wire::timestamp(entry.at_ms),
            "AuditType": entry.operation,
            "AuditInstanceKey": wire::key_or_none(entry.key.as_ref()),
            "Message": entry.message,
            "User": entry.who,
        })
    });
    Ok(Answer::bare(entries.collect::<Vec<_>>()))
}
