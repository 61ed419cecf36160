//! What the doctor says.

use crate::code::{Code, Severity};
use crate::evidence::Node;
use crate::text::shortened;

/// The longest message or remedy, in characters. Parts of them come from other nodes.
const TEXT_CHARS_MAX: usize = 2_000;

/// After a longer pause between two examinations, a finding may well have gone and come back.
const PAUSE_MS_MAX: u64 = 10 * 60_000;

/// One thing that is wrong or risky.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The name of its [`Code`]. A different datacenter may run a later release, and send one that is unknown here.
    pub code: String,
    /// How serious it is.
    pub severity: Severity,
    /// The names of the nodes concerned; none if it concerns the whole cluster. Client agents may be left out.
    pub nodes: Vec<String>,
    /// What was found, with the measured value.
    pub message: String,
    /// What to do about it. Commands and settings are in backticks.
    pub remedy: String,
    /// Since when every examination by this agent has found it, in milliseconds since the Unix epoch.
    pub since_ms: Option<u64>,
}

impl Finding {
    pub(crate) fn new(code: Code, nodes: &[&Node], message: impl AsRef<str>, remedy: impl AsRef<str>) -> Self {
        Self {
            code: code.name().to_owned(),
            severity: code.severity(),
            nodes: nodes.iter().filter(|node| node.unnamed == 0).map(|node| node.name.clone()).collect(),
            message: shortened(message.as_ref(), TEXT_CHARS_MAX),
            remedy: shortened(remedy.as_ref(), TEXT_CHARS_MAX),
            since_ms: None,
        }
    }

    /// Its place in a list that has the worst first.
    pub(crate) fn rank(&self) -> Option<usize> {
        Code::ALL.iter().position(|code| self.is(*code))
    }

    /// Whether it has this code.
    pub fn is(&self, code: Code) -> bool {
        self.code == code.name()
    }
}

/// The result of examining a datacenter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnosis {
    /// The name of the agent that examined it; empty if no server could check the caller's token.
    pub agent: String,
    pub datacenter: String,
    /// When the examination ended, in milliseconds since the Unix epoch.
    pub examined_at_ms: u64,
    /// The names of the servers that were examined, and that of the agent.
    pub examined: Vec<String>,
    /// How many other client agents were examined.
    pub other_agents: usize,
    /// What was found, worst first.
    pub findings: Vec<Finding>,
}

impl Diagnosis {
    /// Adds findings, each in its place.
    pub fn add(&mut self, findings: Vec<Finding>) {
        self.findings.extend(findings);
        self.findings.sort_by_key(Finding::rank);
    }

    /// Says since when each finding exists, given the agent's previous examination.
    pub fn date_findings(&mut self, previous: Option<&Self>) {
        let recent = previous.filter(|it| self.examined_at_ms.abs_diff(it.examined_at_ms) <= PAUSE_MS_MAX);
        let previous = recent.map_or(&[][..], |it| &it.findings);
        for finding in &mut self.findings {
            let same = previous.iter().find(|it| it.code == finding.code && it.nodes == finding.nodes);
            finding.since_ms = same.and_then(|it| it.since_ms).or(Some(self.examined_at_ms));
        }
    }
}
