//! What the keys of a deployment add up to. Anyone with a token may have written them, so nothing here trusts them.

use std::collections::BTreeMap;

use super::builds::BuildId;
use super::descriptor::Descriptor;
use super::fit::check;
use super::layout::Layout;
use super::status::{Phase, Report, Status};
use super::trouble::{Trouble, TroubleKind};
use crate::picture::{Counters, Gauges};
use crate::schema::Schema;

/// A deployment as the key/value store shows it. This is what `quorate grid` prints.
///
/// Its texts come from the store. Escape them before they reach a terminal.
///
/// ```
/// # use quorate_grid::deployment::Overview;
/// let text = br#"version = 1  place "/" { host = "a" on_death = "wait" }"#;
/// let status = br#"{"name": "a", "version": 1, "subsystems": {"/": "running"}}"#;
/// let overview = Overview::new(Some((7, text)), [&status[..]]);
/// assert_eq!(overview.current_descriptor().map(|it| it.version), Some(1));
/// assert_eq!(overview.hosts[0].name, "a");
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Overview {
    /// The `ModifyIndex` of the descriptor's key; 0 if there is no such key.
    pub index: u64,
    /// What that key has, or why it is no descriptor.
    pub stored: Option<Result<Descriptor, String>>,
    /// Those that are alive, by name.
    pub hosts: Vec<Status>,
    /// For each status that can't be read, why not.
    pub unreadable: Vec<String>,
    /// What those hosts report about their subsystems. Those that are stuck come first.
    pub troubles: Vec<Trouble>,
    /// The watermarks and the source lags that those hosts report.
    pub gauges: Gauges,
    /// Since when the same hosts have reported the same, apart from figures, in milliseconds since the Unix epoch. What
    /// is [pending](Self::pending) is at least that old. `None` if there is no host, or one doesn't say.
    pub steady_since_ms: Option<u64>,
}

impl Overview {
    /// Reads the index and the value of the descriptor's [key](super::Keys), and the values of the statuses that a
    /// session holds. Of two statuses from one node, the later counts.
    pub fn new<'a>(descriptor: Option<(u64, &[u8])>, statuses: impl IntoIterator<Item = &'a [u8]>) -> Self {
        let mut by_node = BTreeMap::new();
        let mut unreadable = Vec::new();
        for status in statuses {
            match quorate_json::from_slice::<Report<Status>>(status) {
                Ok(report) => drop(by_node.insert(report.status.node.clone(), report)),
                Err(error) => unreadable.push(error.to_string()),
            }
        }
        let mut troubles = Vec::from_iter(by_node.values_mut().flat_map(|report| report.troubles.drain(..)));
        troubles.sort_by_key(|it| (!it.is_stuck, it.kind));
        let mut gauges = Gauges::default();
        by_node.values_mut().for_each(|report| gauges.join(std::mem::take(&mut report.gauges)));
        // The store may learn before the hosts that one of them has gone.
        let since_ms = |report: &Report<_>| report.steady.filter(|it| it.hosts == by_node.len()).map(|it| it.since_ms);
        let all_since_ms: Option<Vec<u64>> = by_node.values().map(since_ms).collect();
        let steady_since_ms = all_since_ms.filter(|_| unreadable.is_empty()).into_iter().flatten().max();
        let mut hosts = Vec::from_iter(by_node.into_values().map(|report| report.status));
        hosts.sort_by(|one, other| one.name.cmp(&other.name));
        let parse = |text| {
            let text = str::from_utf8(text).map_err(|_| "it is not UTF-8")?;
            Descriptor::parse(text).map_err(|error| error.to_string())
        };
        let (index, text) = descriptor.unzip();
        let stored = text.map(parse);
        Self { index: index.unwrap_or(0), stored, hosts, unreadable, troubles, gauges, steady_since_ms }
    }

    /// Whether the store has neither a descriptor nor a status.
    pub fn is_empty(&self) -> bool {
        self.stored.is_none() && self.hosts.is_empty() && self.unreadable.is_empty()
    }

    /// The descriptor that the hosts have or are about to get. That is the key's, unless they have refused it.
    pub fn current_descriptor(&self) -> Option<Descriptor> {
        let is_taken = |written: &Descriptor| {
            self.refusals().next().is_none()
                || self.hosts.iter().any(|host| host.version == Some(written.version) && host.descriptor.is_none())
        };
        let written = self.stored.clone().and_then(Result::ok).filter(is_taken);
        let kept = self.hosts.iter().filter_map(|host| Descriptor::parse(host.descriptor.as_ref()?).ok());
        written.into_iter().chain(kept).max_by_key(|it| it.version)
    }

    /// The names of the hosts that have refused what the key has now, with their reasons.
    pub fn refusals(&self) -> impl Iterator<Item = (&str, &str)> {
        let all = self.hosts.iter().filter_map(|host| Some((host.name.as_str(), host.refusal.as_ref()?)));
        all.filter(|(_, refusal)| refusal.index == self.index).map(|(name, refusal)| (name, refusal.reason.as_str()))
    }

    /// The build that runs the outermost system, or else that of any host.
    pub fn build(&self) -> Option<BuildId> {
        let outermost = self.hosts.iter().find(|host| host.subsystems.contains_key("/"));
        outermost.or(self.hosts.first()).map(|host| host.build)
    }

    /// The counters of all hosts, [joined](Counters::join).
    pub fn counters(&self) -> Counters {
        Counters::join(self.hosts.iter().map(|host| &host.counters))
    }

    /// Whether signals wait until an operator intervenes.
    pub fn is_stuck(&self) -> bool {
        self.troubles.iter().any(|it| it.is_stuck)
    }

    /// A line for each trouble that holds nothing up, and so is not [pending](Self::pending).
    pub fn notices(&self) -> Vec<String> {
        self.troubles.iter().filter(|it| it.kind == TroubleKind::SetAside).map(Trouble::to_string).collect()
    }

    /// A line for each way in which the hosts differ from the key. There is none when all have its descriptor, and each
    /// subsystem of this schema runs in its place and nowhere else, without trouble. Signals that were set aside don't
    /// count.
    pub fn pending(&self, schema: Option<&Schema>) -> Vec<String> {
        let mut lines = Vec::from_iter(self.unreadable.iter().map(|why| format!("a status can't be read: {why}")));
        lines.extend(self.troubles.iter().filter(|it| it.kind != TroubleKind::SetAside).map(Trouble::to_string));
        lines.extend(self.gauges.sources.iter().filter(|(_, lag)| lag.stalled_seconds.is_some()).map(|(name, _)| {
            format!("pipeline {name} has stood still for over a minute; check its source, its sinks and the journal")
        }));
        let dead = self.gauges.dead_pipelines();
        lines.extend(dead.map(|name| format!("pipeline {name} has not ended, but no host runs it; run it again")));
        match &self.stored {
            None => lines.push("there is no descriptor in the store".into()),
            Some(Err(why)) => lines.push(format!("the descriptor in the store is invalid: {why}")),
            Some(Ok(_)) => lines.extend(self.refusals().flat_map(|(host, reason)| {
                reason.split('\n').map(move |line| format!("host {host} has refused the descriptor: {line}"))
            })),
        }
        match (self.current_descriptor(), schema) {
            _ if self.hosts.is_empty() => lines.push("no host is running".into()),
            (None, _) => {}
            (Some(_), None) => lines.push("the schema of the hosts is not in the store".into()),
            (Some(descriptor), Some(schema)) => {
                let outdated = self.hosts.iter().filter(|host| host.version != Some(descriptor.version));
                lines.extend(
                    outdated.map(|it| format!("host {} does not have version {}", it.name, descriptor.version)),
                );
                lines.extend(self.misplaced(schema, &descriptor));
            }
        }
        lines
    }

    fn misplaced(&self, schema: &Schema, descriptor: &Descriptor) -> Vec<String> {
        let layout = Layout::new(schema);
        if let Err(reasons) = check(&layout, descriptor) {
            return reasons.lines().map(|reason| format!("the descriptor does not fit: {reason}")).collect();
        }
        let instances = layout.paths().flat_map(|path| descriptor.instances_of(path));
        instances.filter_map(|(name, host)| self.not_at(&name, host)).collect()
    }

    fn not_at(&self, path: &str, place: &str) -> Option<String> {
        let holders = self.hosts.iter().filter_map(|host| Some((host.name.as_str(), *host.subsystems.get(path)?)));
        let now = match &Vec::from_iter(holders)[..] {
            [(host, Phase::Running)] if *host == place => return None,
            [] => "does not run".to_owned(),
            [(host, Phase::Running)] => format!("runs on {host}"),
            [(host, Phase::Starting)] => format!("is starting on {host}"),
            _ => "is moving".to_owned(),
        };
        let missing = if self.hosts.iter().any(|host| host.name == place) { "" } else { ", which is not running" };
        Some(format!("subsystem {path} {now}; its place is host {place}{missing}"))
    }
}
