//! `doctor`: prints what an agent finds wrong or risky. The commands that save snapshots report them here, too.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use quorate_api::client::{Answer, Client, Consistency, Query};
use quorate_base::printable;
use serde::Deserialize;
use tokio::time::timeout;

use super::output::{Failure, print_block, print_raw};
use crate::exit;
use crate::flags::DoctorFlags;

const ROUTE: &str = "/v1/operator/doctor";
const FAILED: &str = "Error examining the cluster";
/// An examination takes at most two thirds of this. A monitor must not hang on a frozen agent.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// How long reporting a backup may take. The agent waits two seconds for the servers.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);
/// A server that has not heard from the leader for longer may lack recent writes. An election takes less.
const CONTACT_AGE_MAX: Duration = Duration::from_secs(10);
/// An id that no session has.
const NO_SESSION: &str = "00000000-0000-0000-0000-000000000000";
/// The length at which lines are wrapped.
const LINE_CHARS_MAX: usize = 100;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Diagnosis {
    status: Status,
    datacenter: String,
    examined: Vec<String>,
    #[serde(default)]
    other_agents: usize,
    findings: Vec<Finding>,
    ignored: Vec<Finding>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Status {
    Passing,
    Warning,
    Critical,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Finding {
    code: String,
    severity: String,
    message: String,
    remedy: String,
}

pub(super) async fn doctor(flags: DoctorFlags) -> Result<(), Failure> {
    let silent = |_| Failure::new(format!("{FAILED}: the agent did not answer within {} s", ANSWER_TIMEOUT.as_secs()));
    let json = timeout(ANSWER_TIMEOUT, fetch(&flags)).await.map_err(silent)??;
    let diagnosis: Diagnosis = quorate_json::from_slice(&json).map_err(Failure::of(FAILED))?;
    if flags.format == "json" {
        print_raw(printable_json(String::from_utf8_lossy(&json).trim_end()))?;
    } else {
        print_block(describe(&diagnosis))?;
    }
    match diagnosis.status {
        Status::Passing => Ok(()),
        Status::Warning => Err(Failure::silent(exit::DOCTOR_WARNING)),
        Status::Critical => Err(Failure::silent(exit::DOCTOR_CRITICAL)),
    }
}

async fn fetch(flags: &DoctorFlags) -> Result<Bytes, Failure> {
    let client = flags.http.client().await?;
    let parameters = [("ignore", &*flags.ignore.join(",")), ("pretty", "")];
    let answer = client.raw_get(ROUTE, &parameters, &flags.http.query()).await.map_err(Failure::of(FAILED))?;
    if answer.status == 404 {
        return Err(Failure::new(format!(
            "{FAILED}: this agent has no doctor; ask one that runs Quorate 0.1.3 or later"
        )));
    }
    answer.success().map_err(Failure::of(FAILED))
}

/// Whether a snapshot has the cluster's latest writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Freshness {
    Current,
    /// Its server may have been cut off for any time.
    Unknown,
}

impl Freshness {
    /// The freshness of the state that an answer comes from.
    pub(super) fn of<T>(query: &Query, answer: &Answer<T>) -> Self {
        let is_in_touch = answer.known_leader && answer.last_contact <= CONTACT_AGE_MAX;
        if query.consistency != Consistency::Stale || is_in_touch { Self::Current } else { Self::Unknown }
    }

    /// The freshness of a snapshot that is taken right after this call.
    pub(super) async fn ask(client: &Client, query: &Query) -> Self {
        if query.consistency != Consistency::Stale {
            return Self::Current;
        }
        // Only a server answers this, and any token may ask.
        match timeout(REPORT_TIMEOUT, client.session_info(NO_SESSION, query)).await {
            Ok(Ok(answer)) => Self::of(query, &answer),
            _ => Self::Unknown,
        }
    }
}

/// Why the doctor won't know about a snapshot. The snapshot is good all the same.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unreported {
    #[error("its server was not in touch with a leader, so it may be out of date")]
    Stale,
    #[error("reporting it failed: {0}")]
    Failed(#[from] quorate_api::client::Error),
    #[error("reporting it took more than {} s", REPORT_TIMEOUT.as_secs())]
    TimedOut,
}

/// Reports that a snapshot has been saved and verified. It is no error if the agent has no doctor, as with Consul.
pub(super) async fn report_backup(client: &Client, freshness: Freshness) -> Result<(), Unreported> {
    let route = format!("{ROUTE}/backup");
    let report = async {
        let answer = match freshness {
            Freshness::Current => client.raw_put(&route, &[], Vec::new()).await?,
            // This only shows whether the route exists.
            Freshness::Unknown => client.raw_get(&route, &[], &Query::default()).await?,
        };
        match freshness {
            _ if answer.status == 404 => Ok(()),
            Freshness::Current => Ok(answer.success().map(drop)?),
            Freshness::Unknown => Err(Unreported::Stale),
        }
    };
    timeout(REPORT_TIMEOUT, report).await.unwrap_or(Err(Unreported::TimedOut))
}

fn describe(diagnosis: &Diagnosis) -> String {
    let mut text = String::new();
    for Finding { code, severity, message, remedy } in &diagnosis.findings {
        let heading = format!("{} {code}", severity.to_uppercase());
        text += &format!("{}\n{}\n{}\n\n", printable::line(&heading), wrap(message), wrap(&format!("Fix: {remedy}")));
    }
    text + &printable::line(&summary(diagnosis))
}

fn summary(Diagnosis { datacenter, examined, other_agents, findings, ignored, .. }: &Diagnosis) -> String {
    let kinds = [("critical", "critical problem"), ("warning", "warning"), ("note", "note")];
    let counts = kinds.into_iter().filter_map(|(severity, noun)| {
        let count = findings.iter().filter(|finding| finding.severity == severity).count();
        (count > 0).then(|| format!("{count} {noun}{}", if count == 1 { "" } else { "s" }))
    });
    let found = if findings.is_empty() { "no problems".to_owned() } else { Vec::from_iter(counts).join(", ") };
    let mut text = format!("Found {found} in {datacenter}.");
    if !examined.is_empty() {
        let others = match other_agents {
            0 => String::new(),
            1 => " and 1 client agent".to_owned(),
            count => format!(" and {count} client agents"),
        };
        text += &format!(" Examined: {}{others}.", examined.join(", "));
    }
    if !ignored.is_empty() {
        let codes: BTreeSet<&str> = ignored.iter().map(|finding| &*finding.code).collect();
        text += &format!(" Ignored: {}.", Vec::from_iter(codes).join(", "));
    }
    text
}

/// Escapes and indents a text, and breaks it into lines. What is in backticks stays on one line, to be copied.
fn wrap(text: &str) -> String {
    const INDENT: &str = "  ";
    let text = printable::line(text);
    let mut is_quoted = false;
    let words = text.split(|character| {
        is_quoted ^= character == '`';
        character == ' ' && !is_quoted
    });
    let mut lines: Vec<String> = Vec::new();
    for word in words {
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.chars().count() < LINE_CHARS_MAX => *line += &format!(" {word}"),
            _ => lines.push(format!("{INDENT}{word}")),
        }
    }
    lines.join("\n")
}

/// JSON may contain characters that control a terminal. They occur only in strings, where they can be escaped.
fn printable_json(json: &str) -> String {
    let escape = |character: char| match character != '\n' && printable::needs_escape(character) {
        true => format!("\\u{:04x}", u32::from(character)),
        false => character.to_string(),
    };
    json.chars().map(escape).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(message: &str, remedy: &str) -> Finding {
        Finding { code: "no-backup".into(), severity: "warning".into(), message: message.into(), remedy: remedy.into() }
    }

    #[test]
    fn text_from_other_nodes_can_neither_control_a_terminal_nor_pass_for_a_finding() {
        let diagnosis = Diagnosis {
            status: Status::Warning,
            datacenter: "dc1".into(),
            examined: vec!["a\nb".into()],
            other_agents: 2,
            findings: vec![finding("a\nCRITICAL \u{1b}[2J", "Wait.")],
            ignored: vec![finding("", "")],
        };
        let expected = "WARNING no-backup\n  a\\nCRITICAL \\u{1b}[2J\n  Fix: Wait.\n\n\
            Found 1 warning in dc1. Examined: a\\nb and 2 client agents. Ignored: no-backup.";
        assert_eq!(describe(&diagnosis), expected);
        assert_eq!(printable_json("[\n\"\u{9b}\u{202e}é\"]"), "[\n\"\\u009b\\u202eé\"]");
    }

    #[test]
    fn a_command_is_not_broken_into_lines() {
        let start = "word ".repeat(18);
        assert_eq!(
            wrap(&format!("{start}`quorate snapshot save`.")),
            format!("  {}\n  `quorate snapshot save`.", start.trim())
        );
    }
}
