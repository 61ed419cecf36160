//! Configuration files in HCL and JSON, and directories of them.
//!
//! Both languages are read to one tree of values with lines; after that nothing tells them apart ([`layer`]).
//! Directories are read one level deep, by file name. A file whose name ends in neither `.json` nor `.hcl` is skipped
//! with a warning, unless `-config-format` says what it is.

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

    /// The format of a file; `None` if it can't be determined.
    pub(super) fn of(self, path: &Path) -> Option<Self> {
        match (self, path.extension().and_then(|extension| extension.to_str())) {
            (Self::ByName, Some("json")) => Some(Self::Json),
            (Self::ByName, Some("hcl")) => Some(Self::Hcl),
            (Self::ByName, _) => None,
            (given, _) => Some(given),
        }
    }
}

/// Reads a file, or all files in a directory: one layer for each file that can be read.
pub(super) fn read_path(path: &Path, format: Format, findings: &mut Findings) -> Vec<Layer> {
    read_values(path, format, findings).into_iter().map(|(file, values)| layer::of(&file, values)).collect()
}

/// Reads a file, or all files in a directory, and returns the raw values of each file that can be read.
pub(super) fn read_values(path: &Path, format: Format, findings: &mut Findings) -> Vec<(PathBuf, quorate_hcl::Object)> {
    let files = match files_of(path) {
        Ok(files) => files,
        Err(error) => {
            findings.add_unreadable(unreadable(path, &error));
            return Vec::new();
        }
    };
    files.into_iter().filter_map(|file| read_file(&file, format, findings).map(|values| (file, values))).collect()
}

/// The path itself, or the files of the directory that it is.
pub(super) fn files_of(path: &Path) -> std::io::Result<Vec<PathBuf>> {
    if !std::fs::metadata(path)?.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = std::fs::read_dir(path)?.map(|file| Ok(file?.path())).collect::<std::io::Result<Vec<_>>>()?;
    files.sort();
    files.retain(|file| !file.is_dir());
    Ok(files)
}

fn unreadable(path: &Path, error: &std::io::Error) -> Finding {
    Finding::of_file(path, 0, format!("{}: {error}", path.display()))
}

/// What a file says; nothing if it is skipped or can't be read.
fn read_file(path: &Path, format: Format, findings: &mut Findings) -> Option<quorate_hcl::Object> {
    let Some(format) = format.of(path) else {
        let text = format!("{}: skipped, because its name ends in neither .hcl nor .json", path.display());
        findings.warnings.push(Finding::new(text));
        return None;
    };
    let text = text(path).map_err(|error| findings.add_unreadable(error)).ok()?;
    if format == Format::Json && text.trim().is_empty() {
        // A template with nothing to say leaves such a file, but so does a full disk.
        findings.warnings.push(Finding::new(format!("{}: skipped, because it is empty", path.display())));
        return None;
    }
    values(path, format, &text).map_err(|error| findings.add_unreadable(error)).ok()
}

/// The values of a JSON file that is not in our own terms.
pub(super) fn read_json(path: &Path) -> Result<quorate_hcl::Object, Finding> {
    quorate_hcl::parse_json(&text(path)?).map_err(|error| malformed(path, &error))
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

/// What a text of a file says.
pub(super) fn parse(path: &Path, format: Format, text: &str) -> Result<Layer, Finding> {
    Ok(layer::of(path, values(path, format, text)?))
}

fn values(path: &Path, format: Format, text: &str) -> Result<quorate_hcl::Object, Finding> {
    let values = match format {
        Format::Json => quorate_hcl::parse_json(text),
        Format::Hcl | Format::ByName => quorate_hcl::parse_hcl(text),
    };
    values.map_err(|error| malformed(path, &error))
}
