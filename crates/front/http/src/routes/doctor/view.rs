//! The JSON of a diagnosis.

use quorate_doctor::{Diagnosis, Finding, Severity};
use serde::Serialize;

use crate::date;

/// The result of examining a datacenter.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Diagnosis"))]
pub(crate) struct DiagnosisView<'a> {
    /// `critical` or `warning` if one of the findings is, otherwise `passing`.
    status: &'static str,
    /// The datacenter that was examined.
    datacenter: &'a str,
    /// The agent that examined it; empty if no server could check the token.
    agent: &'a str,
    /// When the examination ended.
    examined_at: String,
    /// The servers that were examined, and that agent.
    examined: &'a [String],
    /// How many other client agents were examined.
    other_agents: usize,
    /// What was found, worst first.
    findings: Vec<FindingView<'a>>,
    /// The findings that `ignore` names.
    ignored: Vec<FindingView<'a>>,
}

/// One thing that is wrong or risky.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "DoctorFinding"))]
struct FindingView<'a> {
    /// Its kind. Match on this, because the wording of messages may change.
    code: &'a str,
    /// `critical`, `warning` or `note`.
    severity: &'static str,
    /// The nodes concerned; none if it concerns the whole cluster. For `port-blocked`, the last is the one that can't
    /// be reached. Other client agents are named only to a token that may read all nodes, and only the first few.
    nodes: &'a [String],
    /// What was found, with the measured value.
    message: &'a str,
    /// What to do about it. Commands and settings are in backticks.
    remedy: &'a str,
    /// Since when every examination by this agent has found it, at most ten minutes apart; `null` if that is not known.
    since: Option<String>,
}

impl<'a> DiagnosisView<'a> {
    pub(super) fn of(diagnosis: &'a Diagnosis, ignored_codes: &[&str]) -> Self {
        let (ignored, findings): (Vec<_>, Vec<_>) =
            diagnosis.findings.iter().partition(|finding| ignored_codes.contains(&&*finding.code));
        let worst = findings.iter().map(|finding| finding.severity).max().filter(|worst| *worst > Severity::Note);
        Self {
            status: worst.map_or("passing", Severity::word),
            datacenter: &diagnosis.datacenter,
            agent: &diagnosis.agent,
            examined_at: date::json_text(diagnosis.examined_at_ms),
            examined: &diagnosis.examined,
            other_agents: diagnosis.other_agents,
            findings: findings.into_iter().map(FindingView::of).collect(),
            ignored: ignored.into_iter().map(FindingView::of).collect(),
        }
    }
}

impl<'a> FindingView<'a> {
    fn of(Finding { code, severity, nodes, message, remedy, since_ms }: &'a Finding) -> Self {
        Self { code, severity: severity.word(), nodes, message, remedy, since: since_ms.map(date::json_text) }
    }
}
