//! Certificates and CAs that are near their end or past it, and those whose files have changed.

use super::grouped;
use crate::code::Code;
use crate::evidence::{Evidence, Node, signed};
use crate::finding::Finding;
use crate::report::{CertificateFiles, Urgency};
use crate::text::{names, reason, span};

/// How many certificates of one node are reported. An agent has fewer uses for them.
const CERTIFICATES_MAX: usize = 32;

pub(super) fn findings(evidence: &Evidence) -> Vec<Finding> {
    let files = evidence.reports().flat_map(|(node, report)| {
        report.certificate_files.iter().take(CERTIFICATES_MAX).map(move |files| (files, node))
    });
    let files = grouped(files).into_iter().map(|(files, nodes)| not_loaded(files, &nodes));
    expiring(evidence).into_iter().chain(files).collect()
}

fn not_loaded(files: &CertificateFiles, nodes: &[&Node]) -> Finding {
    let who = names(nodes);
    let changed =
        |usage| format!("The {usage} certificate files of {who} have changed, but the old ones are still in use.");
    let (code, message, remedy) = match files {
        CertificateFiles::AwaitReload(usage) => (
            Code::CertificateNotLoaded,
            changed(usage),
            "Run `quorate reload` there, and after each renewal. If it refuses, it says why.",
        ),
        CertificateFiles::AwaitRestart(usage) => (
            Code::CertificateNotLoaded,
            changed(usage),
            "Restart one agent at a time. A reload doesn't read these files.",
        ),
        CertificateFiles::Unusable { usage, reason: why } => (
            Code::CertificateNotLoaded,
            format!(
                "The {usage} certificate files of {who} can't be loaded, so a restart would fail: {}.",
                reason(why)
            ),
            "Repair the files before you restart that agent.",
        ),
        CertificateFiles::NotRead => (
            Code::NotExamined,
            format!("Could not read the certificate files of {who} in time."),
            "Check whether their file system hangs.",
        ),
    };
    Finding::new(code, nodes, message, remedy)
}

fn expiring(evidence: &Evidence) -> Vec<Finding> {
    let all = evidence.reports().flat_map(|(node, report)| {
        let certificates = report.certificates.iter().take(CERTIFICATES_MAX);
        certificates.map(move |it| ((it.not_after, it.urgency, &it.usage, &it.subject, &it.remedy), node))
    });
    let groups = grouped(all).into_iter();
    groups
        .map(|((not_after, urgency, usage, subject, remedy), nodes)| {
            let distance = span(distance_ms(nodes[0], not_after));
            let (code, when) = match urgency {
                Urgency::Soon => (Code::CertificateExpiring, format!("expires in {distance}")),
                Urgency::Imminent => (Code::CertificateNearlyExpired, format!("expires in {distance}")),
                Urgency::Expired => (Code::CertificateExpired, format!("expired {distance} ago")),
            };
            let message = format!("The {usage} certificate of {} ({}) {when}.", names(&nodes), reason(subject));
            Finding::new(code, &nodes, message, sentence(remedy))
        })
        .collect()
}

/// How far a time is from now, by the clock that the node judges its certificates by.
fn distance_ms(node: &Node, seconds: i64) -> u64 {
    let now_ms = node.report().map_or(0, |report| report.clock_ms);
    seconds.saturating_mul(1_000).abs_diff(signed(now_ms))
}

/// Nodes word their remedies for the middle of a log line.
fn sentence(clause: &str) -> String {
    let mut characters = clause.chars();
    let first = characters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(characters).chain(['.']).collect()
}
