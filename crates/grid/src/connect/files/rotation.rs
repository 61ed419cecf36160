//! Finds the files that a log has been rotated to, and their order.

use std::cmp::Reverse;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use super::cursor::{Modified, modified};

/// A rotation is a few renames, so it hardly disturbs two listings in a row.
const ATTEMPTS_MAX: usize = 100;
/// A suffix below this counts rotations, so a higher one is older. Any other is a date.
const COUNT_MAX: u32 = 1_000;

/// The log, or a file that it once was. They sort from old to new.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Generation {
    pub(super) is_live: bool,
    pub(super) modified: Modified,
    count: Reverse<Option<u32>>,
    pub(super) path: PathBuf,
    pub(super) inode: u64,
    pub(super) len: u64,
    pub(super) is_compressed: bool,
}

impl Generation {
    pub(super) fn open(&self) -> io::Result<File> {
        let file = File::open(&self.path)?;
        if file.metadata()?.ino() == self.inode { Ok(file) } else { Err(ErrorKind::NotFound.into()) }
    }
}

/// Lets `choose` pick from the generations of a log, and again if they were renamed meanwhile.
pub(super) fn with_generations<T>(log: &Path, choose: impl Fn(&[Generation]) -> io::Result<T>) -> io::Result<T> {
    let names = |all: Vec<Generation>| all.into_iter().map(|it| (it.path, it.inode));
    for _ in 0..ATTEMPTS_MAX {
        let before = generations(log)?;
        let chosen = choose(&before);
        if names(before).eq(names(generations(log)?)) {
            return chosen;
        }
    }
    Err(io::Error::other("its rotated files keep changing"))
}

pub(super) fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn generations(log: &Path) -> io::Result<Vec<Generation>> {
    let (name, mut all) = (log.file_name().unwrap_or_default().to_string_lossy(), Vec::new());
    for entry in fs::read_dir(directory_of(log))? {
        let entry = entry?;
        let found = entry.file_name().to_string_lossy().into_owned();
        let Some(suffix) = found.strip_prefix(&*name) else { continue };
        let unpacked = [".gz", ".bz2", ".xz", ".zst"].into_iter().find_map(|ending| suffix.strip_suffix(ending));
        let stamp = unpacked.unwrap_or(suffix).strip_prefix(['.', '-', '_']).unwrap_or_default();
        let is_rotated = !stamp.is_empty() && stamp.chars().all(|it| it.is_ascii_digit() || ".-_T:".contains(it));
        if !(is_rotated || suffix.is_empty()) {
            continue;
        }
        let metadata = match fs::metadata(entry.path()) {
            Ok(metadata) if metadata.is_file() => metadata,
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => continue,
        };
        all.push(Generation {
            is_live: !is_rotated,
            modified: modified(&metadata),
            count: Reverse(stamp.parse().ok().filter(|count| *count < COUNT_MAX)),
            path: entry.path(),
            inode: metadata.ino(),
            len: metadata.len(),
            is_compressed: unpacked.is_some(),
        });
    }
    // While a file is being compressed, it is there twice.
    all.retain(|it| !(it.is_compressed && it.path.with_extension("").exists()));
    all.sort();
    Ok(all)
}
