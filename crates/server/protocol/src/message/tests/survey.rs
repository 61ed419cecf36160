//! What format 22 has added for the doctor's surveys. The values of `requests` and `replies` never change.

use quorate_doctor::{
    CertificateFiles, Condition, Conflict, Diagnosis, Group, NodeReport, ServerReport, Stranger, Survey, Symptom,
    SyncProblem, XdsProblem,
};

use crate::{Body, CachedService, CheckIn, DoctorReply, DoctorRequest, EntryDigests, Reply};

pub(super) fn requests() -> Vec<(String, Body)> {
    let check_in = CheckIn {
        survey: 1,
        node: "c1".into(),
        report: report(),
        entries: EntryDigests { services: 2, checks: u64::MAX },
        dns: Some(vec![CachedService { name: "web".into(), index: 3, digest: 4 }]),
    };
    let all = [("survey", DoctorRequest::Survey("c1".into())), ("check-in", DoctorRequest::CheckIn(check_in.into()))];
    all.map(|(name, request)| (format!("doctor-{name}"), request.into())).into()
}

pub(super) fn replies() -> Vec<(&'static str, Reply)> {
    let diagnosis = Diagnosis {
        agent: "c1".into(),
        datacenter: "dc1".into(),
        examined_at_ms: 1,
        examined: vec!["s1".into()],
        other_agents: 300,
        findings: Vec::new(),
    };
    let all = [
        ("doctor-survey", DoctorReply::Survey(Some(survey()))),
        ("doctor-survey-pending", DoctorReply::Survey(None)),
        ("doctor-checked-in", DoctorReply::CheckedIn(true)),
        ("doctor-diagnosis-of-fleet", DoctorReply::Diagnosis(diagnosis.into())),
    ];
    all.map(|(name, reply)| (name, reply.into())).into()
}

/// The conditions that the doctor names beyond those of `replies`.
pub(super) fn conditions() -> Vec<(&'static str, Reply)> {
    let strangers =
        vec![Stranger { name: String::new(), address: "10.0.0.4:8301".into(), conflict: Conflict::Refused }];
    let report = |condition| {
        let server = Some(ServerReport { condition, strangers: strangers.clone(), ..ServerReport::default() });
        let sync_problem = Some(SyncProblem::DiskStalled);
        DoctorReply::Report(NodeReport { server, sync_problem, ..NodeReport::default() }.into())
    };
    let symptoms = [Symptom::NameNotInDns, Symptom::QueryTokenRefused].map(|it| (it, Group::default())).into();
    let all = [
        ("doctor-went-back", report(Condition::WentBack)),
        ("doctor-diverged", report(Condition::Diverged)),
        ("doctor-survey-of-names", DoctorReply::Survey(Some(Survey { symptoms, reports: Vec::new() }))),
    ];
    all.map(|(name, reply)| (name, reply.into())).into()
}

fn survey() -> Survey {
    use Symptom::*;
    let group = Group { servers: ["s1".into()].into(), clients: ["c1".into()].into(), client_count: 300 };
    let symptoms = [
        Failed,
        CutOff("why".into()),
        ServicesDiffer,
        ChecksDiffer,
        DnsTokenRefused,
        DnsHidesInstances,
        DnsOutdated,
        ClockAhead,
        ClockBehind,
        Silent,
        OlderRelease,
        Consul,
        LeftOut,
    ];
    Survey { symptoms: symptoms.map(|symptom| (symptom, Group::default())).into(), reports: vec![(report(), group)] }
}

fn report() -> NodeReport {
    use XdsProblem::*;
    NodeReport {
        certificate_files: vec![
            CertificateFiles::AwaitReload("https".into()),
            CertificateFiles::AwaitRestart("failover_database".into()),
            CertificateFiles::Unusable { usage: "grpc".into(), reason: "why".into() },
            CertificateFiles::NotRead,
        ],
        xds_problems: [EnvoyRejects, EnvoyLacks, EnvoyHangs, ProgramRejects, ProgramLacks].into(),
        ..NodeReport::default()
    }
}
