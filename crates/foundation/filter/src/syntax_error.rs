//! Collects what goes wrong while a filter is parsed, for Consul's syntax errors.
//!
//! Consul's grammar tries alternatives and backtracks. If all of them fail, its error names the farthest position that
//! any of them reached, and everything that was expected there. But if some alternative recognised a specific problem,
//! such as an open quotation mark, the error is the list of those and nothing else. They are kept even if
//! their alternative was abandoned, or if the text was parsed successfully in the end.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use crate::error::FilterError;

/// What was found so far. It only grows: backtracking does not undo it.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The farthest position at which something was missing.
    farthest: usize,
    /// What was expected there, as error texts write it.
    expected: BTreeSet<&'static str>,
    /// Whether the end of the text was expected there.
    end_expected: bool,
    /// The recognised errors, in the order in which they were found.
    errors: Vec<RuleError>,
    /// The current nesting depth of parentheses and `not`s.
    pub(crate) depth: usize,
}

/// A specific error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RuleError {
    /// Its position in bytes.
    pub(crate) offset: usize,
    /// The name of the rule that found it, as in error texts.
    pub(crate) rule: &'static str,
    pub(crate) text: &'static str,
}

impl Progress {
    /// `wanted` was expected at `offset` and missing.
    pub(crate) fn missed(&mut self, offset: usize, wanted: &'static str) {
        if self.reaches(offset) {
            self.expected.insert(wanted);
        }
    }

    /// The end of the text was expected at `offset` and missing.
    pub(crate) fn missed_end(&mut self, offset: usize) {
        if self.reaches(offset) {
            self.end_expected = true;
        }
    }

    /// Adds an error, unless it is known already.
    pub(crate) fn add_error(&mut self, error: RuleError) {
        if !self.errors.contains(&error) {
            self.errors.push(error);
        }
    }

    fn reaches(&mut self, offset: usize) -> bool {
        if offset > self.farthest {
            self.farthest = offset;
            self.expected.clear();
            self.end_expected = false;
        }
        offset == self.farthest
    }

    /// One error that lists those of the rules, if there are any.
    pub(crate) fn rule_errors(&self, text: &str) -> Option<FilterError> {
        let first = self.errors.first()?;
        let mut reason = String::new();
        for error in &self.errors {
            let separator = if reason.is_empty() { "" } else { "\n" };
            let at = position(text, error.offset);
            let _ = write!(reason, "{separator}{at}: rule \"{}\": {}", error.rule, error.text);
        }
        Some(FilterError::syntax(first.offset, reason))
    }

    /// The expectations at the farthest position as an error.
    pub(crate) fn expectation(&self, text: &str) -> FilterError {
        let mut expected: Vec<&str> = self.expected.iter().copied().collect();
        if self.end_expected {
            expected.push("EOF");
        }
        let list = match expected.split_last() {
            Some((last, [])) => (*last).to_owned(),
            Some((last, before)) => format!("{} or {last}", before.join(", ")),
            None => String::new(),
        };
        let at = position(text, self.farthest);
        FilterError::syntax(self.farthest, format!("{at}: no match found, expected: {list}"))
    }
}

/// The error for a text that stops being UTF-8 at `offset`.
pub(crate) fn invalid_encoding(text: &[u8], offset: usize) -> FilterError {
    let valid = String::from_utf8_lossy(&text[..=offset]);
    FilterError::syntax(offset, format!("{}: invalid encoding", position(&valid, offset)))
}

/// A position as error texts write it: `line:column (offset)`. Lines and columns count from 1, columns in characters,
/// and the offset counts bytes from 0. A line break counts as column 0 of the line that it starts.
fn position(text: &str, offset: usize) -> String {
    let through = text[offset..].chars().next().map_or(offset, |c| offset + c.len_utf8());
    let seen = &text[..through];
    let line = 1 + seen.matches('\n').count();
    let line_begin = seen.rfind('\n').map_or(0, |at| at + 1);
    let past_end = usize::from(through == offset);
    let column = if line == 1 && offset == 0 { 1 } else { seen[line_begin..].chars().count() + past_end };
    format!("{line}:{column} ({offset})")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_count_lines_characters_and_bytes() {
        let text = "é a\nbc";
        let positions = [(0, "1:1 (0)"), (2, "1:2 (2)"), (4, "2:0 (4)"), (5, "2:1 (5)"), (7, "2:3 (7)")];
        for (offset, expected) in positions {
            assert_eq!(position(text, offset), expected);
        }
        assert_eq!(position("", 0), "1:1 (0)");
    }
}
