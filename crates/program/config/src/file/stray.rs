//! Files in a configuration directory that are named neither `.hcl` nor `.json`.
//!
//! Most are certificates, scripts or backups, and are skipped. One that holds configuration is refused: skipping it
//! might leave the agent open, and reading it might bring back settings that somebody has put aside.

use std::path::{Path, PathBuf};

use quorate_base::text_file;

use crate::findings::{Finding, Findings};
use crate::layer;

/// Larger files are not looked at. Configuration takes a few kilobytes.
const BYTES_MAX: u64 = 1 << 20;

/// Words in a last extension that mark a backup, a template, or the input of a different program.
const SET_ASIDE: &str = "apk back backup bak bck bk bkp chef copy ctmpl default disable disabled dist dpkg env erb \
                         example ignore in j md new off old orig original pacnew pacsave prev previous puppet py \
                         rpmnew rpmorig rpmsave sample save saved sh swo swp template tftpl tmp tmpl tpl ucf unused";

/// Extensions that people give to configuration, perhaps in a language that the agent doesn't read.
const CONFIGURATION: [&str; 9] = ["cfg", "conf", "config", "ini", "json5", "jsonc", "toml", "yaml", "yml"];

/// How the keys begin that protect an agent.
const PROTECTIONS: [&str; 4] = ["acl", "encrypt", "tls", "verify_"];

/// Refuses the file, or warns that it is skipped.
pub(super) fn report(path: &Path, findings: &mut Findings) {
    let name = path.display();
    if !is_set_aside(path) && is_configuration(path) {
        let problem = format!(
            "{name}: it looks like configuration, but only .hcl and .json files are read from a directory; rename it \
             to one of those, or add .bak to its name to set it aside"
        );
        findings.add_unreadable(Finding::of_file(path, 0, problem));
    } else {
        findings
            .warnings
            .push(Finding::new(format!("{name}: skipped, because its name ends in neither .hcl nor .json")));
    }
}

/// Warns of each subdirectory with files that would be read one level up. Kubernetes mounts files from hidden ones.
pub(super) fn report_subdirectories(directory: &Path, findings: &mut Findings) {
    let list = |path: &Path| std::fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path());
    let would_be_read =
        |file: PathBuf| matches!(extension(&file).as_deref(), Some("hcl" | "json")) && is_configuration(&file);
    for inner in list(directory).filter(|inner| !is_set_aside(inner) && list(inner).any(would_be_read)) {
        findings.warnings.push(Finding::new(format!("{}: skipped, because it is a subdirectory", inner.display())));
    }
}

fn extension(path: &Path) -> Option<String> {
    Some(path.extension()?.to_string_lossy().to_ascii_lowercase())
}

fn is_versioned_language(extension: &str) -> bool {
    matches!(extension, "hcl1" | "hcl2" | "json5")
}

fn is_set_aside(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_mark = |extension: String| {
        let mut words = extension.split(|letter: char| !letter.is_ascii_alphabetic());
        // A date or a serial number: `acl.hcl.2`, `acl.hcl-20240101`.
        let is_numbered = extension.ends_with(|last: char| last.is_ascii_digit()) && !is_versioned_language(&extension);
        is_numbered || words.any(|word| SET_ASIDE.split_whitespace().any(|mark| mark == word))
    };
    name.starts_with(['.', '#']) || name.ends_with('~') || extension(path).is_some_and(is_mark)
}

fn is_configuration(path: &Path) -> bool {
    // Opening a pipe would block.
    if !path.metadata().is_ok_and(|found| found.is_file() && found.len() <= BYTES_MAX) {
        return false;
    }
    let Ok(bytes) = std::fs::read(path) else { return false };
    // A comment in an older encoding must not hide the rest.
    let text = text_file::decode_foreign(&bytes);
    let layer = quorate_hcl::parse_hcl(&text).map(|values| layer::of(path, values)).unwrap_or_default();
    // The rules of an ACL policy have keys such as `service` and `acl` too, but give neither of these.
    let has_settings = layer.entries.iter().any(|entry| !entry.value.is_null()) || !layer.definitions.is_empty();
    let is_named_so = extension(path).is_some_and(|extension| CONFIGURATION.contains(&&*extension));
    has_settings || (is_named_so && text.lines().any(starts_with_protection))
}

fn starts_with_protection(line: &str) -> bool {
    let line = line.trim_start_matches([' ', '\t', '{', '[', '"']);
    PROTECTIONS.iter().any(|key| line.starts_with(key))
}
