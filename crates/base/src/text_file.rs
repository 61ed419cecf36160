//! Small text files that are replaced as a whole: a crash leaves the old text or the new one.

use std::io;
use std::path::Path;

use crate::disk::{Disk, OpenMode};

/// Reads a file, up to `bytes_max`; `None` if there is none. Invalid UTF-8 becomes U+FFFD.
pub fn read(disk: &dyn Disk, path: &Path, bytes_max: usize) -> io::Result<Option<String>> {
    let file = match disk.open(path, OpenMode::Read) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file?,
    };
    let length = usize::try_from(file.length()?).unwrap_or(usize::MAX).min(bytes_max);
    let mut text = vec![0; length];
    file.read_exact_at(&mut text, 0)?;
    Ok(Some(String::from_utf8_lossy(&text).into_owned()))
}

/// Replaces a file in `directory`, which is created if it is missing. After `Ok`, the new text survives a crash.
pub fn replace(disk: &dyn Disk, directory: &Path, name: &str, text: &str) -> io::Result<()> {
    disk.create_directory(directory)?;
    let unfinished = directory.join(format!("{name}.new"));
    let file = disk.open(&unfinished, OpenMode::Replace)?;
    file.write_at(text.as_bytes(), 0)?;
    file.sync()?;
    disk.rename(&unfinished, &directory.join(name))?;
    disk.sync_directory(directory)
}
