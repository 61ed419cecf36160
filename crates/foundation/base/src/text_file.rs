//! Small text files. They are read in the encodings that editors and shells use, and replaced as a whole: a crash
//! leaves the old text or the new one.

use std::io;
use std::path::Path;

use encoding_rs::UTF_8;

use crate::disk::{Disk, OpenMode};

/// Bytes that are in none of the encodings that [`decode`] reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not UTF-8; save the text as UTF-8")]
pub struct EncodingError {
    /// The first line that can't be read, counted from 1.
    pub line: usize,
}

impl From<EncodingError> for io::Error {
    fn from(error: EncodingError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Decodes UTF-8, or what a byte order mark announces, as the web does. Older encodings such as Windows-1252 are
/// refused: they can't be told apart, and a wrong guess would change the text.
pub fn decode(bytes: &[u8]) -> Result<String, EncodingError> {
    match UTF_8.decode(bytes) {
        (text, _, false) => Ok(text.into_owned()),
        (text, _, true) => {
            let valid = text.chars().take_while(|it| *it != char::REPLACEMENT_CHARACTER);
            Err(EncodingError { line: 1 + valid.filter(|it| *it == '\n').count() })
        }
    }
}

/// Decodes the file of a different program, which allows any bytes in comments. Those become U+FFFD.
pub fn decode_foreign(bytes: &[u8]) -> String {
    UTF_8.decode(bytes).0.into_owned()
}

/// Reads a file, up to `bytes_max`; `None` if there is none.
pub fn read_bytes(disk: &dyn Disk, path: &Path, bytes_max: usize) -> io::Result<Option<Vec<u8>>> {
    let file = match disk.open(path, OpenMode::Read) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file?,
    };
    let length = usize::try_from(file.length()?).unwrap_or(usize::MAX).min(bytes_max);
    let mut bytes = vec![0; length];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(Some(bytes))
}

/// Reads and [decodes](decode) a file, up to `bytes_max`; `None` if there is none.
pub fn read(disk: &dyn Disk, path: &Path, bytes_max: usize) -> io::Result<Option<String>> {
    Ok(read_bytes(disk, path, bytes_max)?.as_deref().map(decode).transpose()?)
}

/// Replaces a file in `directory`, which is created if it is missing. After `Ok`, the new text survives a crash.
pub fn replace(disk: &dyn Disk, directory: &Path, name: &str, text: &str) -> io::Result<()> {
    disk.create_directory(directory)?;
    replace_in_existing(disk, directory, name, text)
}

/// Like [`replace`], but leaves the permissions of the directory and its other files alone. Others may be using it.
pub fn replace_in_existing(disk: &dyn Disk, directory: &Path, name: &str, text: &str) -> io::Result<()> {
    let unfinished = directory.join(format!("{name}.new"));
    let file = disk.open(&unfinished, OpenMode::Replace)?;
    file.write_at(text.as_bytes(), 0)?;
    file.sync()?;
    disk.rename(&unfinished, &directory.join(name))?;
    disk.sync_directory(directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf8_is_read_and_whatever_has_a_byte_order_mark() {
        for text in ["", "a", "a\r\né😀"] {
            let marked = format!("\u{feff}{text}");
            let utf16 = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect::<Vec<_>>();
            for bytes in [text.as_bytes(), marked.as_bytes(), &utf16(u16::to_le_bytes), &utf16(u16::to_be_bytes)] {
                assert_eq!(decode(bytes).as_deref(), Ok(text), "{bytes:?}");
            }
        }
    }

    #[test]
    fn a_damaged_file_is_an_error_and_no_different_text() {
        let disk = crate::MemoryDisk::default();
        replace(&disk, Path::new("/data"), "token", "").unwrap();
        disk.open(Path::new("/data/token"), OpenMode::Replace).unwrap().write_at(b"s\xe9cret", 0).unwrap();
        assert_eq!(read(&disk, Path::new("/data/token"), 64).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }

    #[test]
    fn other_bytes_are_refused_with_their_line() {
        for bytes in [&b"a\ncaf\xe9\n"[..], b"\xff\xfe\n\0\0\xd8a\0", b"\xff\xfe\n\0a"] {
            assert_eq!(decode(bytes), Err(EncodingError { line: 2 }), "{bytes:?}");
        }
    }
}
