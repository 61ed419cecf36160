//! Puts names and amounts into words.

use crate::evidence::{Node, Role};
use crate::survey::CLIENT_NAMES_MAX;

/// The longest reason that a message quotes, in characters. Refusals end with advice, and take up to 350.
const REASON_CHARS_MAX: usize = 500;

/// `a`, `a and b`, or `a, b and c`.
pub(crate) fn list<T: AsRef<str>>(items: impl IntoIterator<Item = T>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.as_ref().to_owned()).collect();
    match &items[..] {
        [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        _ => items.concat(),
    }
}

/// The names of some nodes, as a list.
pub(crate) fn names(nodes: &[&Node]) -> String {
    labelled(nodes, |node| node.name.clone())
}

/// Some nodes as a list. Client agents are counted if they have no name, or if there are many.
pub(crate) fn labelled(nodes: &[&Node], label: impl Fn(&Node) -> String) -> String {
    let mut labels = Vec::new();
    let mut named_clients = 0;
    let mut counted = 0;
    for node in nodes {
        let is_client = node.role == Role::Client;
        if node.unnamed > 0 || is_client && named_clients == CLIENT_NAMES_MAX {
            counted += node.agent_count();
        } else {
            named_clients += usize::from(is_client);
            labels.push(label(node));
        }
    }
    let noun = if named_clients > 0 { "more client agent" } else { "client agent" };
    list(labels.into_iter().chain((counted > 0).then(|| count(counted, noun))))
}

pub(crate) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// A length of time, rounded to a unit that suits it.
pub(crate) fn span(ms: u64) -> String {
    const SECOND: u64 = 1_000;
    const MINUTE: u64 = 60 * SECOND;
    const HOUR: u64 = 60 * MINUTE;
    const DAY: u64 = 24 * HOUR;
    let rounded = |unit: u64| ms.saturating_add(unit / 2) / unit;
    match ms {
        _ if ms < SECOND => format!("{ms} ms"),
        _ if ms < 10 * SECOND => format!("{:.1} s", ms as f64 / SECOND as f64),
        _ if ms < 2 * MINUTE => format!("{} s", rounded(SECOND)),
        _ if ms < 2 * HOUR => format!("{} minutes", rounded(MINUTE)),
        _ if ms < 2 * DAY => format!("{} hours", rounded(HOUR)),
        _ => format!("{} days", rounded(DAY)),
    }
}

/// An amount of disk space.
pub(crate) fn size(bytes: u64) -> String {
    const GIB: u64 = 1 << 30;
    if bytes < GIB { format!("{} MiB", bytes >> 20) } else { format!("{:.1} GiB", bytes as f64 / GIB as f64) }
}

/// A node's name for a command that may be pasted into a shell. A name that is not a plain word becomes a placeholder.
pub(crate) fn argument(name: &str) -> &str {
    let is_plain = name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.chars().all(|it| it.is_ascii_alphanumeric() || "-._".contains(it));
    if is_plain { name } else { "NAME" }
}

/// A reason that a different node gave.
pub(crate) fn reason(text: &str) -> String {
    shortened(text, REASON_CHARS_MAX)
}

/// The start of a text, with an ellipsis if there is more.
pub(crate) fn shortened(text: &str, chars_max: usize) -> String {
    match text.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
