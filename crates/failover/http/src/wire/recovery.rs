//! orchestrator's `ReplicationAnalysis` and `TopologyRecovery`.

use std::collections::BTreeSet;

use quorate_failover::command_hint;
use quorate_topology::{
    BinlogFormat, Code, Finding, Flavor, Instance, InstanceKey, Kind, Picture, Policy, Recovery, Role, Thread,
    hindrance,
};
use serde_json::{Value, json};

use super::instance::Known;
use super::{cluster, coordinates, key, keys, merged, timestamp};

/// The code of a server without a finding.
pub(crate) const NO_PROBLEM: &str = "NoProblem";

pub(crate) fn analysis(finding: &Finding, picture: &Picture, policy: &Policy) -> Value {
    let Finding { counts, code, role, .. } = finding;
    let verdict = json!({
        "Analysis": code.map_or(NO_PROBLEM, Code::name),
        "Description": code.map_or("", Code::description),
        "StructureAnalysis": finding.warnings.iter().map(|warning| warning.name()).collect::<Vec<_>>(),
        "IsActionableRecovery": finding.remedy.is_some(),
        "Hindrance": hindrance(finding, picture, policy).map(|it| it.to_string()).unwrap_or_default(),
        "ClusterDetails": picture.registry.cluster(finding.cluster).map(|it| cluster(it, picture, policy)),
        "IsMaster": picture.is_primary(&finding.key),
        "IsCoMaster": *role == Role::CoPrimary,
        "IsReplicationGroupMember": *role == Role::GroupMember,
        "CountReplicas": counts.replicas,
        "CountValidReplicas": counts.answering,
        "CountValidReplicatingReplicas": counts.replicating,
        "CountReplicasFailingToConnectToMaster": counts.lost,
        "CountDelayedReplicas": counts.delayed,
        "CountLaggingReplicas": counts.lagging,
    });
    merged([verdict, subject(&finding.key, picture), replicas(&finding.key, picture)])
}

/// What an analysis says of the server itself.
fn subject(name: &InstanceKey, picture: &Picture) -> Value {
    let known = Known::of(name, picture);
    let server = known.server;
    let instance = known.instance;
    let downtime = known.server.downtime.as_ref();
    json!({
        "AnalyzedInstanceKey": key(name),
        "AnalyzedInstanceMasterKey": known.source_key(),
        "AnalyzedInstanceDataCenter": server.place.datacenter,
        "AnalyzedInstanceRegion": server.place.region,
        "AnalyzedInstancePhysicalEnvironment": server.place.environment,
        "AnalyzedInstanceBinlogCoordinates": coordinates(&instance.binlog.clone().unwrap_or_default().position),
        "LastCheckValid": known.is_up(),
        "ReplicationDepth": known.depth(),
        "IsFailingToConnectToMaster": instance.channel().is_some_and(|it| it.receiver == Thread::Connecting),
        "IsDowntimed": downtime.is_some(),
        "SkippableDueToDowntime": downtime.is_some(),
        "DowntimeEndTimestamp": downtime.map(|hold| timestamp(hold.until_ms)).unwrap_or_default(),
        "DowntimeRemainingSeconds": downtime.map_or(0, |hold| hold.until_ms.saturating_sub(picture.now_ms) / 1_000),
        "SemiSyncMasterEnabled": instance.semi_sync.is_source_enabled,
        "SemiSyncMasterStatus": instance.semi_sync.is_source_active,
        "SemiSyncMasterWaitForReplicaCount": instance.semi_sync.wait_count,
        "SemiSyncMasterClients": instance.semi_sync.clients,
        "GTIDMode": instance.gtid_mode,
        "IsReadOnly": instance.is_read_only,
        "IsBinlogServer": false,
    })
}

/// What an analysis says of the server's replicas.
fn replicas(source: &InstanceKey, picture: &Picture) -> Value {
    let names = picture.replicas(source);
    let answering: Vec<&Instance> = names.iter().filter_map(|name| picture.current(name)).collect();
    let logging = || answering.iter().filter(|replica| replica.relays());
    let logging_as = |format| logging().filter(|it| it.binlog.as_ref().is_some_and(|it| it.format == format)).count();
    let uses_gtids =
        |it: &Instance, flavor| it.version.flavor == flavor && it.channel().is_some_and(|it| it.uses_gtids);
    let all_use_gtids = |flavor| !answering.is_empty() && answering.iter().all(|it| uses_gtids(it, flavor));
    let downtimed = names.iter().filter(|name| Known::of(name, picture).server.downtime.is_some()).count();
    let releases: BTreeSet<_> = logging().map(|replica| replica.version.series()).collect();
    let modes = || answering.iter().map(|replica| replica.gtid_mode.as_str());
    json!({
        "Replicas": keys(names),
        "SlaveHosts": keys(names),
        "CountDowntimedReplicas": downtimed,
        "IsReplicasDowntimed": downtimed > 0 && downtimed == names.len(),
        "OracleGTIDImmediateTopology": all_use_gtids(Flavor::Mysql),
        "MariaDBGTIDImmediateTopology": all_use_gtids(Flavor::Mariadb),
        "PseudoGTIDImmediateTopology": false,
        "BinlogServerImmediateTopology": false,
        "CountSemiSyncReplicasEnabled": answering.iter().filter(|it| it.semi_sync.is_replica_enabled).count(),
        "CountLoggingReplicas": logging().count(),
        "CountStatementBasedLoggingReplicas": logging_as(BinlogFormat::Statement),
        "CountMixedBasedLoggingReplicas": logging_as(BinlogFormat::Mixed),
        "CountRowBasedLoggingReplicas": logging_as(BinlogFormat::Row),
        "CountDistinctMajorVersionsLoggingReplicas": releases.len(),
        "MinReplicaGTIDMode": modes().min().unwrap_or_default(),
        "MaxReplicaGTIDMode": modes().max().unwrap_or_default(),
        "MaxReplicaGTIDErrant": names.iter().map(|name| picture.errant(name).to_string()).max().unwrap_or_default(),
    })
}

pub(crate) fn recovery(recovery: &Recovery, picture: &Picture, policy: &Policy) -> Value {
    let successor = recovery.successor.as_ref();
    let acknowledgement = recovery.acknowledgement.as_ref();
    let is_recent = |ended_ms: u64| picture.now_ms.saturating_sub(ended_ms) < policy.block_ms;
    let blocks = recovery.is_successful() && acknowledgement.is_none() && recovery.ended_ms.is_some_and(is_recent);
    json!({
        "Id": recovery.id,
        "UID": recovery.id.to_string(),
        "AnalysisEntry": cause(recovery),
        "Type": if recovery.kind == Kind::Rehome { "IntermediateMasterRecovery" } else { "MasterRecovery" },
        "SuccessorKey": successor.map(key),
        "SuccessorAlias": successor.and_then(|it| picture.instance(it)).map_or("", |it| &it.labels.alias),
        "SuccessorBinlogCoordinates": recovery.successor_position.as_ref().map(coordinates),
        "IsActive": recovery.ended_ms.is_none() || blocks,
        "IsSuccessful": recovery.is_successful() && recovery.faults.is_empty(),
        "LostTransactions": recovery.lost_transactions,
        "LostReplicas": keys(recovery.lost()),
        "ParticipatingInstanceKeys": keys(recovery.members.keys()),
        "AllErrors": recovery.failure.iter().chain(&recovery.faults).collect::<Vec<_>>(),
        "RecoveryStartTimestamp": timestamp(recovery.started_ms),
        "RecoveryEndTimestamp": recovery.ended_ms.map(timestamp).unwrap_or_default(),
        "ProcessingNodeHostname": recovery.owner,
        "ProcessingNodeToken": recovery.epoch.to_string(),
        "Acknowledged": acknowledgement.is_some(),
        "AcknowledgedAt": acknowledgement.map(|it| timestamp(it.at_ms)).unwrap_or_default(),
        "AcknowledgedBy": acknowledgement.map_or("", |it| &it.who),
        "AcknowledgedComment": acknowledgement.map_or("", |it| &it.comment),
        // A recovery and the detection that has started it are one record.
        "LastDetectionId": if recovery.is_detection { recovery.id } else { 0 },
        "RelatedRecoveryId": if recovery.kind == Kind::Detection { 0 } else { recovery.id },
        "RequestedBy": recovery.requested_by.as_deref().unwrap_or_default(),
    })
}

/// The part of the analysis that a recovery keeps.
fn cause(recovery: &Recovery) -> Value {
    let replicas = || recovery.members.keys().filter(|member| **member != recovery.failed);
    json!({
        "AnalyzedInstanceKey": key(&recovery.failed),
        "AnalyzedInstanceDataCenter": recovery.place.datacenter,
        "AnalyzedInstanceRegion": recovery.place.region,
        "AnalyzedInstancePhysicalEnvironment": recovery.place.environment,
        "Analysis": recovery.cause,
        "Description": recovery.description,
        "ClusterDetails": {
            "ClusterId": recovery.cluster,
            "ClusterName": recovery.cluster_name,
            "ClusterAlias": recovery.alias,
            "ClusterDomain": recovery.domain,
        },
        "IsMaster": recovery.failed == recovery.cluster_name,
        "CountReplicas": replicas().count(),
        "Replicas": keys(replicas()),
        "SlaveHosts": keys(replicas()),
        "CommandHint": command_hint(recovery),
    })
}
