//! Configuration files in HCL and JSON, and directories of them.
//!
//! Both languages are read to one tree of values with lines; after that nothing tells them apart ([`layer`]).
//! A file that is named is always read. Directories are read one level deep, by file name. There, a file whose name
//! ends in neither `.json` nor `.hcl` is skipped or [refused](stray), unless `-config-format` says what it is.

mod repeats;
mod stray;

use std::path::{Path, PathBuf};

use quorate_base::text_file::{self, EncodingError};

use super::findings::{Finding, Findings};
use super::layer::{self, Layer};

/// What files are, whatever their names say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// What their names say.
    ByName,
    Json,
    Hcl,
}

impl Format {
    /// What `-config-format` says.
    pub(super) fn from_flag(flag: Option<&str>, findings: &mut Findings) -> Self {
        match flag {
            None | Some("") => Self::ByName,
            Some("json") => Self::Json,
            Some("hcl") => Self::Hcl,
            Some(other) => {
                findings.errors.push(Finding::new(format!("-config-format={other}: it must be hcl or json")));
                Self::ByName
            }
        }
    }

    /// The format of a file in a directory; `None` if it can't be determined.
    fn of(self, path: &Path) -> Option<Self> {
        let has_extension = |wanted| path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case(wanted));
        match self {
            Self::ByName if has_extension("json") => Some(Self::Json),
            Self::ByName if has_extension("hcl") => Some(Self::Hcl),
            Self::ByName => None,
            given => Some(given),
        }
    }
}

/// Reads a file, or all files in a directory: one layer for each file that can be read.
pub(super) fn read_path(path: &Path, format: Format, findings: &mut Findings) -> Vec<Layer> {
    read_values(path, format, findings).into_iter().map(|(file, values)| layer::of(&file, values)).collect()
}

/// Reads a file, or all files in a directory, and returns the raw values of each file that can be read.
pub(super) fn read_values(path: &Path, format: Format, findings: &mut Findings) -> Vec<(PathBuf, quorate_hcl::Object)> {
    let files = match files_of(path, format) {
        Ok(files) => files,
        Err(error) => {
            findings.add_unreadable(unreadable(path, &error));
            return Vec::new();
        }
    };
    stray::report_subdirectories(path, findings);
    let mut read = Vec::new();
    for (file, format) in files {
        match format {
            Some(format) => read.extend(read_file(&file, format, findings).map(|values| (file, values))),
            None => stray::report(&file, findings),
        }
    }
    read
}

/// The path itself, or the files of the directory that it is. Those that are read have a format.
pub(super) fn files_of(path: &Path, format: Format) -> std::io::Result<Vec<(PathBuf, Option<Format>)>> {
    if !std::fs::metadata(path)?.is_dir() {
        // HCL includes JSON.
        return Ok(vec![(path.to_owned(), format.of(path).or(Some(Format::Hcl)))]);
    }
    let mut files = std::fs::read_dir(path)?.map(|file| Ok(file?.path())).collect::<std::io::Result<Vec<_>>>()?;
    files.sort();
    Ok(files.iter().filter(|file| !file.is_dir()).map(|file| (file.clone(), format.of(file))).collect())
}

fn unreadable(path: &Path, error: &std::io::Error) -> Finding {
    Finding::of_file(path, 0, format!("{}: {error}", path.display()))
}

/// What a file says; nothing if it is empty or can't be read.
fn read_file(path: &Path, format: Format, findings: &mut Findings) -> Option<quorate_hcl::Object> {
    let text = text(path).map_err(|error| findings.add_unreadable(error)).ok()?;
    if format == Format::Json && text.trim().is_empty() {
        // A template with nothing to say leaves such a file, but so does a full disk.
        findings.warnings.push(Finding::new(format!("{}: it is empty", path.display())));
        return None;
    }
    values(path, format, &text, findings)
}

/// The values of a JSON file that is not in our own terms.
pub(super) fn read_json(path: &Path, findings: &mut Findings) -> Option<quorate_hcl::Object> {
    let text = text(path).map_err(|error| findings.add_unreadable(error)).ok()?;
    values(path, Format::Json, &text, findings)
}

fn malformed(path: &Path, error: &quorate_hcl::Error) -> Finding {
    Finding::of_file(path, error.line, format!("{}:{error}", path.display()))
}

fn text(path: &Path) -> Result<String, Finding> {
    let bytes = std::fs::read(path).map_err(|error| unreadable(path, &error))?;
    text_file::decode(&bytes).map_err(|EncodingError { line }| {
        Finding::of_file(
            path,
            line,
            format!("{}:{line}: the text is not UTF-8 there; save it as UTF-8", path.display()),
        )
    })
}

/// What a text in HCL or JSON says. Messages call it `path`.
pub(super) fn parse(path: &Path, text: &str, findings: &mut Findings) -> Option<Layer> {
    Some(layer::of(path, values(path, Format::Hcl, text, findings)?))
}

fn values(path: &Path, format: Format, text: &str, findings: &mut Findings) -> Option<quorate_hcl::Object> {
    let values = match format {
        Format::Json => quorate_hcl::parse_json(text),
        Format::Hcl | Format::ByName => quorate_hcl::parse_hcl(text),
    };
    let values = values.map_err(|error| findings.add_unreadable(malformed(path, &error))).ok()?;
    repeats::report(path, text, findings);
    Some(values)
}
