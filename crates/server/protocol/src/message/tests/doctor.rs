//! What format 14 has added: the doctor's requests and replies. The values of `requests` and `replies` never change.

use std::time::Duration;

use quorate_doctor::{
    Certificate, Condition, Conflict, Diagnosis, DiskSpace, Exposure, Finding, NodeReport, Path, PortError, Rollout,
    ServerReport, Severity, Stranger, SyncProblem, Tokenless, UdpProbe, Urgency,
};
use uuid::Uuid;

use crate::{Body, DoctorReply, DoctorRequest, Reply};

pub(super) fn requests() -> Vec<(String, Body)> {
    let all = [
        ("diagnose", DoctorRequest::Diagnose),
        ("describe", DoctorRequest::Describe),
        ("probe", DoctorRequest::Probe(Some("c1".into()))),
        ("announce-backup", DoctorRequest::AnnounceBackup),
        ("record-backup", DoctorRequest::RecordBackup),
    ];
    all.map(|(name, request)| (format!("doctor-{name}"), request.into())).into()
}

pub(super) fn replies() -> Vec<(&'static str, Reply)> {
    let granted = Tokenless::Granted { anonymous: vec!["key:read".into()], default: vec!["node:write".into()] };
    let all = [
        ("doctor-diagnosis", diagnosis()),
        ("doctor-paths", paths()),
        ("doctor-client", DoctorReply::Report(Box::default())),
        ("doctor-unreadable", client(SyncProblem::Unreadable("why".into()), Rollout::NotStarted)),
        ("doctor-denied", client(SyncProblem::Denied, Rollout::Prepared)),
        ("doctor-refused", client(SyncProblem::Refused, Rollout::Outgoing)),
        ("doctor-not-restored", client(SyncProblem::NotRestored, Rollout::Enforced)),
        ("doctor-ready", report(Condition::Ready, Tokenless::Denied)),
        ("doctor-no-vote", report(Condition::NoVote(Duration::from_micros(7)), Tokenless::AclsOff)),
        ("doctor-behind", report(Condition::Behind, Tokenless::AllowedByDefault)),
        ("doctor-out-of-touch", report(Condition::OutOfTouch, granted)),
        ("doctor-disk-full", report(Condition::DiskFull, Tokenless::Denied)),
        ("doctor-stalled", report(Condition::Stalled("why".into()), Tokenless::Unknown)),
        ("doctor-stopped", report(Condition::Stopped, Tokenless::Denied)),
    ];
    all.map(|(name, reply)| (name, reply.into())).into()
}

/// What format 23 has added.
pub(super) fn unready_databases() -> DoctorReply {
    let mut reply = report(Condition::Ready, Tokenless::Denied);
    if let DoctorReply::Report(node) = &mut reply {
        node.server.as_mut().unwrap().unready_databases = vec!["shop: why".into()];
    }
    reply
}

fn diagnosis() -> DoctorReply {
    let finding = |severity| Finding {
        code: "code".into(),
        severity,
        nodes: vec!["s2".into()],
        message: "message".into(),
        remedy: "remedy".into(),
        since_ms: None,
    };
    let diagnosis = Diagnosis {
        agent: "c1".into(),
        datacenter: "dc1".into(),
        examined_at_ms: 1,
        examined: vec!["s1".into()],
        other_agents: 0,
        findings: [Severity::Critical, Severity::Warning, Severity::Note].map(finding).into(),
    };
    DoctorReply::Diagnosis(diagnosis.into())
}

fn paths() -> DoctorReply {
    let path =
        |server_port, gossip_tcp, gossip_udp| Path { to: Uuid::from_u128(1), server_port, gossip_tcp, gossip_udp };
    DoctorReply::Paths(vec![
        path(Some(Ok(())), Err(PortError::Unreachable("gossip".into())), UdpProbe::Answered),
        path(Some(Err(PortError::Refused("server".into()))), Ok(()), UdpProbe::OnlyHeard),
        path(None, Ok(()), UdpProbe::Silent),
    ])
}

fn client(problem: SyncProblem, gossip: Rollout) -> DoctorReply {
    let exposure = Exposure { gossip, ..Exposure::default() };
    DoctorReply::Report(NodeReport { exposure, sync_problem: Some(problem), ..NodeReport::default() }.into())
}

fn report(condition: Condition, tokenless: Tokenless) -> DoctorReply {
    let certificate = |urgency| Certificate {
        usage: "https".into(),
        subject: "CN=a".into(),
        not_after: 2,
        urgency,
        remedy: "remedy".into(),
    };
    let exposure = Exposure {
        api_address: Some("0.0.0.0:8500".into()),
        accepts_remote_writes: true,
        tokenless,
        allows_when_down: true,
        has_remote_scripts: false,
        has_remote_exec: true,
        gossip: Rollout::NotStarted,
        tls: Rollout::Outgoing,
    };
    let stranger = |conflict| Stranger { name: "s4".into(), address: "10.0.0.4:8300".into(), conflict };
    let server = ServerReport {
        condition,
        is_in_memory: true,
        deleted_files: vec!["node-id".into()],
        space: Some(DiskSpace { free_bytes: 3, total_bytes: 4, free_inodes: Some(8) }),
        sync_time: Some(Duration::from_micros(5)),
        backup_age: Some(Duration::from_micros(6)),
        strangers: [Conflict::DifferentCluster, Conflict::SameId("10.0.0.1:8300".into())].map(stranger).into(),
        replication_problem: Some("lag".into()),
        unready_databases: Vec::new(),
    };
    let certificates = [Urgency::Soon, Urgency::Imminent, Urgency::Expired].map(certificate).into();
    DoctorReply::Report(
        NodeReport {
            clock_ms: 1,
            exposure,
            certificates,
            unsaved_tokens: vec!["dns".into()],
            sync_problem: None,
            server: Some(server),
            ..NodeReport::default()
        }
        .into(),
    )
}
