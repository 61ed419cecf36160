//! Where the audit log goes.

use std::fmt::Display;
use std::path::PathBuf;
use std::time::Duration;

use quorate_base::duration::GoDuration;
use serde_json::Value;

use super::Resolver;

const SINKS: &str = "audit.sink";
/// Events name clients and keys, so only the owner may read them by default.
const MODE_DEFAULT: u32 = 0o600;
/// The keys of a sink that have only one possible value.
const FIXED: [(&str, &str); 3] = [("type", "file"), ("format", "json"), ("delivery_guarantee", "best-effort")];

/// A file for audit events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditFile {
    /// The file. With rotation, its creation time is inserted before the extension.
    pub path: PathBuf,
    /// The permissions of new files.
    pub mode: u32,
    /// The size at which it is rotated; 0 for none.
    pub bytes_max: u64,
    /// The age at which it is rotated.
    pub age_max: Option<Duration>,
    /// How many rotated files are kept; 0 keeps all.
    pub files_max: i64,
}

impl Resolver<'_> {
    pub(super) fn audit_files(&self) -> Vec<AuditFile> {
        let sinks = self.entry(SINKS).and_then(|entry| entry.value.as_object());
        if !self.is_on("audit.enabled") {
            return Vec::new();
        }
        let mut files: Vec<AuditFile> = Vec::new();
        for (name, sink) in sinks.into_iter().flatten() {
            match self.audit_file(name, sink) {
                None => self.refuse_sink(name, "it has no path"),
                Some(file) if files.iter().any(|other| other.path == file.path) => {
                    self.refuse_sink(name, "another sink has the same path");
                }
                Some(file) => files.push(file),
            }
        }
        if sinks.is_none_or(|sinks| sinks.is_empty()) && self.is_read(SINKS) {
            self.report("audit.enabled", "nothing is audited without an audit.sink");
        } else if !self.has_acls() {
            self.warn("audit.enabled", "events name no tokens without acl.enabled");
        }
        files
    }

    fn audit_file(&self, name: &str, sink: &Value) -> Option<AuditFile> {
        let text = |key: &str| sink[key].as_str().map(str::trim).filter(|text| !text.is_empty());
        let path = text("path")?;
        for (key, only) in FIXED {
            if let Some(other) = text(key).filter(|given| !given.eq_ignore_ascii_case(only)) {
                self.refuse_sink(name, format_args!("{key} {other:?} is not supported; use {only:?}"));
            }
        }
        let mode = text("mode").map_or(Some(MODE_DEFAULT), |mode| u32::from_str_radix(mode, 8).ok());
        let mode = mode.filter(|mode| *mode <= 0o777).unwrap_or_else(|| {
            self.refuse_sink(name, "mode must be octal digits up to 0777");
            MODE_DEFAULT
        });
        let age_max = text("rotate_duration").map(|age| {
            GoDuration::parse(age).unwrap_or_else(|problem| {
                self.refuse_sink(name, format_args!("rotate_duration: {problem}"));
                super::resolver::DAY
            })
        });
        let file = AuditFile {
            path: if path.ends_with('/') { format!("{path}audit.json").into() } else { path.into() },
            mode,
            bytes_max: sink["rotate_bytes"].as_u64().unwrap_or(0),
            age_max: age_max.filter(|age| age.0 > 0).map(GoDuration::to_std),
            files_max: sink["rotate_max_files"].as_i64().unwrap_or(0).max(0),
        };
        if file.files_max > 0 && file.bytes_max == 0 && file.age_max.is_none() {
            self.warn(SINKS, format_args!("{name:?}: rotate_max_files needs rotate_bytes or rotate_duration"));
        }
        Some(file)
    }

    fn refuse_sink(&self, name: &str, problem: impl Display) {
        self.report(SINKS, format_args!("{name:?}: {problem}"));
    }
}
