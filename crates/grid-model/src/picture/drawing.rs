//! What a picture shows, in no particular format. Its JSON is the picture's JSON.

use serde::Serialize;

use super::counters::{ContactCounters, Counters, SystemCounters};

/// The position of the group of the drawn system.
pub(super) const TOP: usize = 0;

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Drawing {
    pub(super) groups: Vec<Group>,
    pub(super) nodes: Vec<Node>,
    pub(super) edges: Vec<Edge>,
}

/// A system whose inside is shown.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Group {
    pub(super) path: String,
    pub(super) name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) parent: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) counters: Option<SystemCounters>,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct Node {
    pub(super) kind: NodeKind,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) path: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) name: String,
    /// `None` outside the drawn system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) group: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) type_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) signals: Option<ContactCounters>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) counters: Option<SystemCounters>,
    /// The paths of the systems in a closed one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) hides: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum NodeKind {
    Input,
    Output,
    Contact,
    Errors,
    State,
    /// A system whose inside is not shown.
    System,
    /// Where a link leads that has neither a target nor a state.
    End,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Edge {
    pub(super) kind: EdgeKind,
    pub(super) from: usize,
    pub(super) to: usize,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) label: String,
    /// The name of the contact, if that end is a closed system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) from_port: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) to_port: Option<String>,
}

/// In the order in which they shape the layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum EdgeKind {
    Link,
    Error,
    Delay,
    Stop,
    State,
}

impl Drawing {
    pub(super) fn count(&mut self, counters: &Counters) {
        self.groups.iter_mut().for_each(|group| group.counters = counters.systems.get(&group.path).cloned());
        for node in &mut self.nodes {
            match node.kind {
                NodeKind::State | NodeKind::End => {}
                NodeKind::System => {
                    let hidden = node.hides.iter().filter_map(|path| counters.systems.get(path));
                    let with_hidden = |own: &SystemCounters| SystemCounters {
                        errors: hidden.fold(own.errors, |sum, it| sum.saturating_add(it.errors)),
                        ..own.clone()
                    };
                    node.counters = counters.systems.get(&node.path).map(with_hidden);
                }
                _ => node.signals = counters.contacts.get(&node.path).copied(),
            }
        }
    }

    pub(super) fn nodes_in(&self, group: Option<usize>) -> impl Iterator<Item = (usize, &Node)> {
        self.nodes.iter().enumerate().filter(move |(_, node)| node.group == group)
    }

    pub(super) fn groups_in(&self, group: usize) -> impl Iterator<Item = usize> {
        (0..self.groups.len()).filter(move |it| self.groups[*it].parent == Some(group))
    }
}

impl Group {
    /// Its name and its counters, on one line.
    pub(super) fn caption(&self, name: &str) -> String {
        let counters = self.counters.iter().flat_map(SystemCounters::summary);
        printable(&Vec::from_iter([name.to_owned()].into_iter().chain(counters)).join(", "))
    }
}

impl Node {
    /// Its name, its type and its counters.
    pub(super) fn lines(&self, name: &str) -> Vec<String> {
        let lines = [Some(name.to_owned()), self.type_name.clone(), self.signals.map(|it| it.summary())];
        let lines = lines.into_iter().flatten().chain(self.counters.iter().flat_map(SystemCounters::summary));
        lines.map(|line| printable(&line)).collect()
    }
}

impl NodeKind {
    /// Light colours, so that black text can be read on each.
    pub(super) fn fill(self) -> &'static str {
        match self {
            Self::Input => "#d3f0d3",
            Self::Output => "#d3e4fa",
            Self::Contact => "#ffffff",
            Self::Errors => "#fad7d3",
            Self::State => "#fcf0c0",
            Self::System => "#e4e4e4",
            Self::End => "#555555",
        }
    }
}

impl Edge {
    /// Its label between its ports.
    pub(super) fn caption(&self) -> String {
        let parts = [self.from_port.as_deref(), Some(&self.label), self.to_port.as_deref()];
        printable(&Vec::from_iter(parts.into_iter().flatten().filter(|it| !it.is_empty())).join(" → "))
    }

    pub(super) fn is_dashed(&self) -> bool {
        self.kind != EdgeKind::Link
    }
}

/// Replaces the characters that XML can't hold even when they are escaped, and those that would command a terminal.
fn printable(text: &str) -> String {
    text.replace(|it: char| it.is_control() || matches!(it, '\u{fffe}' | '\u{ffff}'), "\u{fffd}")
}
