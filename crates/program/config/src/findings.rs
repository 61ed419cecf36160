//! What is found in a configuration: errors, which keep an agent from starting, and warnings.
//!
//! Each finding is one line that begins with its location. All of them are reported together, so that a configuration
//! can be repaired without starting the agent once per error.
//!
//! A setting does what it says, or is an error. A warning is only for what changes neither safety nor results.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use super::{Entry, Origin};

/// Something to say about the configuration: one line, and where it comes from.
#[derive(Clone, Debug, PartialEq)]
pub struct Finding {
    origin: Option<Origin>,
    text: String,
}

impl Finding {
    /// A finding without a place.
    pub(super) fn new(text: impl Into<String>) -> Self {
        Self { origin: None, text: text.into() }
    }

    pub(super) fn at(file: &Arc<PathBuf>, line: usize, problem: impl std::fmt::Display) -> Self {
        let text = format!("{}:{line}: {problem}", file.display());
        Self { origin: Some(Origin::File(file.clone(), line, "")), text }
    }

    /// A finding about a whole file, or about a place in it that the text names.
    pub(super) fn of_file(file: &std::path::Path, line: usize, text: String) -> Self {
        Self { origin: Some(Origin::File(Arc::new(file.to_owned()), line, "")), text }
    }

    /// A finding about an entry, or about a part of one.
    pub(super) fn about(origin: &Origin, problem: impl std::fmt::Display) -> Self {
        Self { origin: Some(origin.clone()), text: format!("{origin}: {problem}") }
    }

    /// A finding about an entry.
    pub(super) fn of(entry: &Entry, problem: impl std::fmt::Display) -> Self {
        Self::about(&entry.origin, problem)
    }

    /// Their lines: those without a location first, then by file and line, those about flags last.
    fn lines(mut findings: Vec<Self>) -> Vec<String> {
        findings.sort_by_key(|finding| match &finding.origin {
            None => (0, PathBuf::new(), 0),
            Some(Origin::File(path, line, _)) => (1, path.to_path_buf(), *line),
            Some(Origin::Flag(_) | Origin::Named(_)) => (2, PathBuf::new(), 0),
        });
        findings.into_iter().map(|finding| finding.text).collect()
    }
}

/// All that was found so far.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(super) errors: Vec<Finding>,
    pub(super) warnings: Vec<Finding>,
    /// Keys whose values can't be read. Follow-on errors caused by their defaults are not reported.
    pub(super) unread: BTreeSet<&'static str>,
}

/// Stands for all keys among those that can't be read.
const ANY_KEY: &str = "";

impl Findings {
    pub(super) fn append(&mut self, mut other: Self) {
        self.errors.append(&mut other.errors);
        self.warnings.append(&mut other.warnings);
        self.unread.append(&mut other.unread);
    }

    /// Notes why a whole file or group can't be read: any key may be in it.
    pub(super) fn add_unreadable(&mut self, error: Finding) {
        self.errors.push(error);
        self.unread.insert(ANY_KEY);
    }

    /// Whether a key's value, or its absence, is known for certain.
    pub(super) fn is_read(&self, path: &str) -> bool {
        !self.unread.contains(ANY_KEY) && !self.unread.contains(path)
    }

    /// The warnings, or all errors if there are any.
    pub(super) fn into_warnings(self) -> Result<Vec<String>, ConfigError> {
        if self.errors.is_empty() { Ok(Finding::lines(self.warnings)) } else { Err(self.into_error()) }
    }

    /// All errors.
    pub(super) fn into_error(self) -> ConfigError {
        ConfigError::of(self.errors)
    }
}

/// Why a configuration is refused: every error on a line of its own, file and line first.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.join("\n"))]
pub struct ConfigError(pub Vec<String>);

impl ConfigError {
    pub(super) fn of(errors: Vec<Finding>) -> Self {
        Self(Finding::lines(errors))
    }
}
