//! Finds the key of a service or check that a message of the agent is about: the agent knows neither files nor lines.

use std::path::PathBuf;
use std::sync::Arc;

use quorate_agent::AgentError;
use quorate_hcl::{Kind as Tree, Member, Object, Value};
use serde_json::json;

use super::{Definition, DefinitionKind, Finding, service_of};

/// Prefixes of the agent's error messages, and the key that each refers to.
const ABOUT: &[(&str, &str)] = &[
    ("Bad check status", "status"),
    ("FailuresBeforeWarning", "failures_before_warning"),
    ("Interval and TTL", "ttl"),
    ("Interval cannot", "interval"),
    ("Interval must", "interval"),
    ("Invalid Service Meta", "meta"),
    ("Invalid Weights: Passing", "weights.passing"),
    ("Invalid Weights: Warning", "weights.warning"),
    ("Invalid Weights", "weights"),
    ("Invalid service address", "address"),
    ("MaxOutputMaxSize", "output_max_size"),
    ("Port or SocketPath", "port"),
    ("Ports.", "ports"),
    ("Proxy.DestinationServiceName", "proxy.destination_service_name"),
    ("Proxy.Upstreams", "proxy.upstreams"),
    ("Service tagged address", "tagged_addresses"),
    ("Status for checks", "status"),
    ("TTL must", "ttl"),
    ("one of the Ports", "ports"),
    ("only one port", "ports"),
];

/// A block of a file and its place there.
pub(super) struct Block<'a> {
    file: &'a Arc<PathBuf>,
    path: String,
    line: usize,
    values: &'a Object,
}

impl Block<'_> {
    /// A finding at the line of a key, which may be a dotted path into a nested block. If the key is missing, the
    /// finding points to the block that should contain it. A finding about the whole block names the block.
    pub(super) fn finding(&self, key: &str, problem: impl std::fmt::Display) -> Finding {
        let path = &self.path;
        let around = key.rsplit_once('.').map_or("", |(around, _)| around);
        for key in [key, around] {
            if let Some(line) = line(self.values, key) {
                let path = format!("{path}.{key}");
                return Finding::at(self.file, line, format_args!("{path:?}: {problem}"));
            }
        }
        let name = ["id", "name"].into_iter().find_map(|key| text(self.values, key)).filter(|name| !name.is_empty());
        let name = name.map(|name| format!(" of {name:?}")).unwrap_or_default();
        Finding::at(self.file, self.line, format_args!("{path:?}{name}: {problem}"))
    }

    /// Attaches an error message from the agent to the key that it refers to.
    fn blame(&self, problem: &str) -> Finding {
        let problem = problem.strip_prefix("Invalid check: ").unwrap_or(problem);
        // A list of problems: one line has the first.
        let problem = problem.split_once("\n\t* ").map_or(problem, |(_, first)| first);
        let problem = problem.lines().next().unwrap_or_default();
        let about = ABOUT.iter().find(|(beginning, _)| problem.starts_with(beginning));
        self.finding(about.map_or("", |(_, key)| key), problem)
    }
}

impl Definition {
    pub(super) fn block(&self) -> Block<'_> {
        Block { file: &self.file, path: self.path.clone(), line: self.line, values: &self.values }
    }

    /// The finding for a definition that the agent could not convert, with the agent's message.
    pub(crate) fn blame(&self, problem: &str) -> Finding {
        // The culprit is the first check that fails to convert on its own, in a minimal service.
        let culprit = self.checks().find(|check| {
            let check = quorate_mesh::from_hcl(&Tree::Object(check.values.clone()));
            service_of(&json!({"name": "any", "checks": [check]})).is_err()
        });
        culprit.unwrap_or_else(|| self.block()).blame(problem)
    }

    /// The finding for a definition that the agent would refuse, with the agent's message.
    pub fn refused(&self, error: &AgentError) -> Finding {
        let whole = self.block();
        match error {
            AgentError::Scripts | AgentError::RemoteScripts => {
                let script = self.checks().find(|check| asks(check.values, "args"));
                script.unwrap_or(whole).finding("args", error)
            }
            AgentError::NoService(_) => whole.finding("service_id", error),
            AgentError::Protected(id) => {
                let named =
                    |block: &Block<'_>| ["id", "name"].into_iter().find(|key| text(block.values, key) == Some(id));
                let culprit = std::iter::once(whole).chain(self.checks()).find_map(|block| {
                    let key = named(&block)?;
                    Some(block.finding(key, error))
                });
                culprit.unwrap_or_else(|| self.finding("", error))
            }
            _ => whole.finding("", error),
        }
    }

    /// The finding for a service's check with a different token than the service's, which is the one that counts.
    pub(crate) fn own_token_of_check(&self) -> Option<Finding> {
        let differs =
            |check: &Block<'_>| asks(check.values, "token") && text(check.values, "token") != self.text("token");
        let check = self.checks().find(differs)?;
        Some(check.finding("token", "a service's checks are registered with the service's token; set it there"))
    }

    /// The checks of a service.
    fn checks(&self) -> impl Iterator<Item = Block<'_>> {
        let members = self.values.members.iter().filter(|_| self.kind == DefinitionKind::Service);
        members.flat_map(move |Member { key, value, .. }| {
            let list: Vec<(String, &Value)> = match (key.as_str(), &value.kind) {
                ("check", Tree::Object(_)) => vec![(format!("{}.check", self.path), value)],
                ("checks", Tree::List(list)) => {
                    let path = |position| format!("{}.checks[{position}]", self.path);
                    list.iter().enumerate().map(|(position, check)| (path(position), check)).collect()
                }
                _ => Vec::new(),
            };
            list.into_iter().filter_map(move |(path, value)| match &value.kind {
                Tree::Object(values) => Some(Block { file: &self.file, path, line: value.line, values }),
                _ => None,
            })
        })
    }
}

/// The member at a dotted path; `null` counts as missing.
fn member<'a>(values: &'a Object, path: &str) -> Option<&'a Member> {
    let (key, rest) = path.split_once('.').map_or((path, None), |(key, rest)| (key, Some(rest)));
    let found = values.get(key).filter(|member| !matches!(member.value.kind, Tree::Null))?;
    match (rest, &found.value.kind) {
        (None, _) => Some(found),
        (Some(rest), Tree::Object(within)) => member(within, rest),
        _ => None,
    }
}

/// The line of a key.
pub(super) fn line(values: &Object, path: &str) -> Option<usize> {
    member(values, path).map(|member| member.line)
}

/// The text of a key, if it has one.
pub(super) fn text<'a>(values: &'a Object, key: &str) -> Option<&'a str> {
    match &member(values, key)?.value.kind {
        Tree::Text(text) => Some(text),
        _ => None,
    }
}

/// Whether a key has a value that is not empty.
pub(super) fn asks(values: &Object, key: &str) -> bool {
    match member(values, key).map(|member| &member.value.kind) {
        None | Some(Tree::Null | Tree::Integer(0)) => false,
        Some(Tree::Text(text)) => !text.is_empty(),
        Some(Tree::List(list)) => !list.is_empty(),
        Some(_) => true,
    }
}
