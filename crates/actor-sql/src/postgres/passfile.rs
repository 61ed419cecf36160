//! The password file of libpq, whose lines are `HOST:PORT:DATABASE:USER:PASSWORD`.

use std::fs;
use std::path::Path;

/// The password of the first line that matches the host, the port, the database and the user.
pub(super) fn password(path: &Path, wanted: [&str; 4]) -> Option<String> {
    let metadata = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
    #[cfg(unix)]
    if std::os::unix::fs::MetadataExt::mode(&metadata) & 0o077 != 0 {
        tracing::warn!(file = %path.display(), "ignoring a password file that others can access; run chmod 0600 on it");
        return None;
    }
    let bytes = fs::read(path).ok()?;
    String::from_utf8_lossy(&bytes).lines().filter(|line| !line.starts_with('#')).find_map(|mut line| {
        for wanted in wanted {
            let is_wildcard = line.starts_with("*:");
            let (value, rest) = field(line);
            line = rest.filter(|_| is_wildcard || value == wanted)?;
        }
        Some(field(line).0)
    })
}

/// The text up to a colon, and what follows that. A backslash escapes the next character.
fn field(line: &str) -> (String, Option<&str>) {
    let mut characters = line.chars();
    let mut value = String::new();
    loop {
        match characters.next() {
            None => return (value, None),
            Some(':') => return (value, Some(characters.as_str())),
            Some('\\') => value.push(characters.next().unwrap_or('\\')),
            Some(character) => value.push(character),
        }
    }
}
