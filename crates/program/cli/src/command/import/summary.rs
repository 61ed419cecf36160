//! Counts what was copied and what was not, and prints a summary at the end.

use std::fmt::{self, Display, Write as _};

use super::Transfer;
use crate::command::output::columns;
use quorate_base::printable;

/// How many names of a kind the summary lists.
const LISTED_MAX: usize = 10;

/// Counts names, and keeps the first few to list them.
#[derive(Debug, Default)]
pub(super) struct Names {
    count: u64,
    first: Vec<String>,
}

impl Names {
    pub(super) fn add(&mut self, name: impl Into<String>) {
        self.count += 1;
        if self.first.len() < LISTED_MAX {
            self.first.push(name.into());
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }
}

impl Display for Names {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.first.join(", "))?;
        match self.count - self.first.len() as u64 {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}

/// The results for one kind of entry.
#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) copied: u64,
    /// They were already here, with the same content.
    pub(super) equal: u64,
    /// Entries that already existed with different content and were left unchanged.
    pub(super) kept: Names,
    /// Entries that could not be read or written. Each name is followed by the reason.
    pub(super) refused: Names,
}

impl Tally {
    pub(super) fn compared(&self) -> u64 {
        self.copied + self.equal + self.kept.count + self.refused.count
    }
}

/// The results for everything.
#[derive(Debug, Default)]
pub(super) struct Summary {
    pub(super) keys: Tally,
    pub(super) nodes: Tally,
    pub(super) services: Tally,
    pub(super) checks: Tally,
    /// Keys that were locked in the old cluster.
    pub(super) locked_keys: u64,
    /// The services of the old and the new agent, which only these agents may write.
    pub(super) own_services: Names,
    /// Nodes that had failed in the old cluster.
    pub(super) failed_nodes: Names,
    /// Nodes whose health the old cluster watched by gossip.
    pub(super) gossiping_nodes: Names,
    /// Everything else that can't be copied, by kind.
    pub(super) leftovers: Vec<(&'static str, Names)>,
    /// Whether ACLs are among them.
    pub(super) has_acls: bool,
    /// The kinds of entries that this token may not list.
    pub(super) hidden: Vec<&'static str>,
}

impl Summary {
    fn tallies(&self) -> [(&'static str, &Tally); 4] {
        [("keys", &self.keys), ("nodes", &self.nodes), ("services", &self.services), ("checks", &self.checks)]
    }

    /// Whether everything that can be copied is here now.
    pub(super) fn is_complete(&self) -> bool {
        self.tallies().iter().all(|(_, tally)| tally.kept.count == 0 && tally.refused.count == 0)
    }

    pub(super) fn text(&self, transfer: &Transfer) -> String {
        let (verb, copied) = if transfer.is_dry_run { ("Would copy", "to copy") } else { ("Copied", "copied") };
        let mut text = format!("{verb} from {} to {}:\n", transfer.old.address(), transfer.new.address());
        let mut rows = vec![["", copied, "already here", "different, kept", "refused"].map(str::to_owned).to_vec()];
        rows.extend(self.tallies().map(|(kind, tally)| {
            let counts = [tally.copied, tally.equal, tally.kept.count, tally.refused.count];
            std::iter::once(kind.to_owned()).chain(counts.map(|count| count.to_string())).collect()
        }));
        text.push_str(&columns(&rows, "  ", 2));
        let kept = self.tallies().map(|(kind, tally)| line(kind, &tally.kept));
        section(&mut text, "Kept, because they differ here; -overwrite replaces them", kept);
        let refused = self.tallies().map(|(kind, tally)| line(kind, &tally.refused));
        section(&mut text, "Refused", refused);
        let locks =
            (self.locked_keys > 0).then(|| format!("locks: {} (their keys are copied unlocked)", self.locked_keys));
        let not_copied = [
            line("services of the two agents themselves, which must be registered again", &self.own_services),
            line("nodes that have failed", &self.failed_nodes),
            locks,
        ];
        let leftovers = self.leftovers.iter().map(|(kind, names)| line(kind, names));
        section(&mut text, "Not copied", not_copied.into_iter().chain(leftovers));
        if self.has_acls {
            text.push_str("\n  The ACLs that protect this data move only with `snapshot save` and `snapshot restore`.");
        }
        let nodes = line("nodes", &self.gossiping_nodes);
        section(&mut text, "Without an agent here; their checks keep this status until you update them", [nodes]);
        let hidden = self.hidden.iter().map(|kind| Some((*kind).to_owned()));
        section(&mut text, "Not visible with this token", hidden);
        text
    }
}

/// Some names of a kind with their number, if there are any.
fn line(kind: &str, names: &Names) -> Option<String> {
    (!names.is_empty()).then(|| format!("{kind}: {} ({names})", names.count))
}

/// Adds a heading with its lines, if there are any.
fn section(text: &mut String, heading: &str, lines: impl IntoIterator<Item = Option<String>>) {
    let mut lines = lines.into_iter().flatten().peekable();
    if lines.peek().is_some() {
        // Writing to a string can't fail.
        let _ = write!(text, "\n\n{heading}:");
    }
    for line in lines {
        let _ = write!(text, "\n  {}", printable::line(&line));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_names_are_counted_and_the_first_listed() {
        let mut names = Names::default();
        ["a", "b"].into_iter().for_each(|name| names.add(name));
        assert_eq!(names.to_string(), "a, b");
        (0..10).for_each(|number| names.add(number.to_string()));
        assert_eq!(names.to_string(), "a, b, 0, 1, 2, 3, 4, 5, 6, 7 and 2 more");
    }
}
