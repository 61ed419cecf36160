//! What format 17 has added: since when something is wrong, and when a snapshot was restored. The values here never change.

use quorate_doctor::{Diagnosis, Finding, Severity};
use quorate_state::history::Horizon;

use crate::history::{HistoryReply, Timeline};
use crate::{DoctorReply, FederationReply, Freshness, LinkState, LinkStatus, Reply};

pub(super) fn replies() -> Vec<(&'static str, Reply)> {
    let link = LinkStatus {
        datacenter: "west".into(),
        state: LinkState::Down("cut".into()),
        servers: 3,
        round_trip: None,
        down_since_ms: Some(300),
    };
    let finding = Finding {
        code: "code".into(),
        severity: Severity::Warning,
        nodes: Vec::new(),
        message: "message".into(),
        remedy: "remedy".into(),
        since_ms: Some(300),
    };
    let diagnosis = Diagnosis {
        agent: "c1".into(),
        datacenter: "dc1".into(),
        other_agents: 0,
        examined_at_ms: 400,
        examined: Vec::new(),
        findings: vec![finding],
    };
    let restored = Some(Horizon { index: 7, time_ms: 300 });
    let timeline =
        Timeline { lines: Vec::new(), next: None, horizon: Horizon::default(), restored, authors: [].into() };
    vec![
        ("timeline-with-restore", Reply::History(Ok(HistoryReply::Timeline(timeline)).into(), Freshness::LEADER)),
        ("overview-with-time", FederationReply::Overview(None, vec![link]).into()),
        ("diagnosis-with-time", DoctorReply::Diagnosis(diagnosis.into()).into()),
    ]
}
