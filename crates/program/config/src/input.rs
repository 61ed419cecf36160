//! Text that people and their tools supply in files and environment variables.

use std::io;
use std::path::Path;

use quorate_base::text_file;

/// A value without the white space around it, and without the byte order mark of the file that it was copied from.
pub fn trim(text: &str) -> &str {
    text.trim_matches(|character: char| character.is_whitespace() || character == '\u{feff}')
}

/// The text of a file, in any encoding that [`text_file::decode`] reads.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    text_file::decode(&std::fs::read(path)?).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// An environment variable without the line end that an env file from Windows leaves; `None` if it is missing or blank.
/// Bytes that are not UTF-8 become U+FFFD, so that a damaged token or address fails instead of counting as missing.
pub fn variable(name: &str) -> Option<String> {
    let value = std::env::var_os(name)?;
    let value = value.to_string_lossy();
    (!trim(&value).is_empty()).then(|| value.trim_end_matches(['\r', '\n']).to_owned())
}
