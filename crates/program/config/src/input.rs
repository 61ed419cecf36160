//! Text that people and their tools supply in files and environment variables.

use std::io;
use std::path::Path;

pub use quorate_base::names::trim;
use quorate_base::text_file;

/// The text of a file, in any encoding that [`text_file::decode`] reads.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    Ok(text_file::decode(&std::fs::read(path)?)?)
}

/// An environment variable without the line end that an env file from Windows leaves; `None` if it is missing or blank.
/// Bytes that are not UTF-8 become U+FFFD, so that a damaged token or address fails instead of counting as missing.
pub fn variable(name: &str) -> Option<String> {
    let value = std::env::var_os(name)?;
    let value = value.to_string_lossy();
    (!trim(&value).is_empty()).then(|| value.trim_end_matches(['\r', '\n']).to_owned())
}
