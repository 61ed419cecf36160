//! The seam for files: what the log, the vote and the snapshots need of a file system, and nothing more.
//!
//! The contract is what POSIX file systems guarantee across a crash, spelt out so that the simulated disk can break
//! everything else:
//! - written bytes are durable once [`File::sync`] returns `Ok`, and not before; until then any subset of them, in any
//!   order and torn at any byte, may survive a crash;
//! - a created, renamed or removed name is durable once [`Disk::sync_directory`] on its directory returns `Ok`;
//! - after a failed `sync` nobody can know what became of the unsynced bytes: the caller must stop, never retry.

use std::io;
use std::num::NonZeroU64;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

/// How to open a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// An existing file, for reading only.
    Read,
    /// An existing file, for reading and writing.
    Edit,
    /// A new, empty file, for reading and writing; an error if the name exists.
    CreateNew,
    /// For reading and writing; created if absent, emptied if present.
    Replace,
}

/// The space on a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    /// What this process can still use.
    pub free_bytes: u64,
    /// The disk's size.
    pub total_bytes: u64,
    /// How many more files this process can create; `None` if the file system has no such limit.
    pub free_inodes: Option<u64>,
}

/// A directory tree.
pub trait Disk: Send + Sync + 'static {
    /// Opens the file at `path`.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>>;
    /// Renames `from` to `to` in one step, replacing whatever `to` named.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file's name.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// The names in a directory, sorted.
    fn list(&self, directory: &Path) -> io::Result<Vec<String>>;
    /// Creates a directory and its parents; no error if it exists. Only the owner of the process may read the directory and
    /// the files that are created in it.
    fn create_directory(&self, directory: &Path) -> io::Result<()>;
    /// Makes the names in a directory durable.
    fn sync_directory(&self, directory: &Path) -> io::Result<()>;
    /// Takes the exclusive lock on `path`, creating the file if needed; `WouldBlock` if somebody else holds it. The
    /// lock is held until the returned value is dropped or the process ends.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>>;
    /// The space on the disk that holds a directory.
    fn usage(&self, directory: &Path) -> io::Result<Usage>;
}

/// An open file. Offsets and lengths are in bytes.
pub trait File: Send + Sync {
    /// Reads up to `buffer.len()` bytes at `offset`; 0 at the end of the file.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize>;
    /// Writes all of `bytes` at `offset`, growing the file if needed.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Truncates the file, or extends it with zeroes.
    fn set_length(&self, length: u64) -> io::Result<()>;
    /// Reserves space so that later writes below `length` need none; the new bytes read as zeroes. `StorageFull` if the
    /// disk has no room.
    fn reserve(&self, length: u64) -> io::Result<()>;
    fn length(&self) -> io::Result<u64>;
    /// Makes all bytes written so far, and the length, durable.
    fn sync(&self) -> io::Result<()>;
    /// When the file was created, in nanoseconds since the Unix epoch, if the file system records that. A rename keeps
    /// it. A copy has its own, unless it is part of a copy of the whole volume.
    fn birth_ns(&self) -> io::Result<Option<NonZeroU64>> {
        Ok(None)
    }
}

impl dyn File {
    /// Fills `buffer` from `offset`, or fails with `UnexpectedEof`.
    pub fn read_exact_at(&self, mut buffer: &mut [u8], mut offset: u64) -> io::Result<()> {
        while !buffer.is_empty() {
            match self.read_at(buffer, offset)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                n => {
                    buffer = &mut buffer[n..];
                    offset += n as u64;
                }
            }
        }
        Ok(())
    }
}

/// Whether an operation failed for lack of something that may free up by itself: space on the disk or in a quota, or
/// file descriptors. The operation did nothing and can be tried again later.
pub fn is_shortage(error: &io::Error) -> bool {
    is_file_shortage(error) || matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Whether an operation failed because this process, or the machine, has too many files open.
pub fn is_file_shortage(error: &io::Error) -> bool {
    let errno = rustix::io::Errno::from_io_error(error);
    errno.is_some_and(|errno| matches!(errno, rustix::io::Errno::MFILE | rustix::io::Errno::NFILE))
}

/// The permissions of files: they hold keys and tokens, so other users have none, whatever the umask is.
const FILE_MODE: u32 = 0o600;
/// The permissions of directories.
const DIRECTORY_MODE: u32 = 0o700;
/// The permissions of everybody but the owner.
const OTHERS: u32 = 0o077;

/// Takes the permissions of other users away from files and directories, which earlier releases left open. The one warning about
/// them names the directory that they are in.
pub fn make_private(directory: &Path, paths: impl IntoIterator<Item = PathBuf>) {
    let mut were_open = false;
    let mut failure = None;
    for path in paths {
        match close_to_others(&path) {
            Ok(was_open) => were_open |= was_open,
            Err(error) => failure = Some(error),
        }
    }
    let directory = directory.display();
    if let Some(error) = failure {
        tracing::warn!("{directory}: other users may be able to read what is there: {error}");
    } else if were_open {
        tracing::warn!("{directory}: other users could read what is there; now only its owner can");
    }
}

/// Whether other users had any permissions.
fn close_to_others(path: &Path) -> io::Result<bool> {
    let mode = std::fs::metadata(path)?.permissions().mode();
    if mode & OTHERS == 0 {
        return Ok(false);
    }
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode & !OTHERS))?;
    Ok(true)
}

/// The files in a directory, without those in deeper ones.
fn files_in(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(directory)?.collect::<io::Result<Vec<_>>>()?;
    Ok(entries.into_iter().map(|entry| entry.path()).filter(|path| !path.is_symlink() && path.is_file()).collect())
}

/// The machine's own file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealDisk;

impl Disk for RealDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let mut options = std::fs::OpenOptions::new();
        options.mode(FILE_MODE);
        match mode {
            OpenMode::Read => options.read(true),
            OpenMode::Edit => options.read(true).write(true),
            OpenMode::CreateNew => options.read(true).write(true).create_new(true),
            OpenMode::Replace => options.read(true).write(true).create(true).truncate(true),
        };
        Ok(Arc::new(RealFile(options.open(path)?)))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        std::fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(directory)? {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.sort();
        Ok(names)
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        if directory.is_dir() {
            make_private(directory, files_in(directory)?.into_iter().chain([directory.to_owned()]));
            return Ok(());
        }
        std::fs::DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(directory)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        std::fs::File::open(directory)?.sync_all()
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>> {
        let mut options = std::fs::OpenOptions::new();
        let file = options.create(true).write(true).truncate(false).mode(FILE_MODE).open(path)?;
        match file.try_lock() {
            Ok(()) => Ok(Box::new(file)),
            Err(std::fs::TryLockError::WouldBlock) => Err(io::ErrorKind::WouldBlock.into()),
            Err(std::fs::TryLockError::Error(error)) => Err(error),
        }
    }

    fn usage(&self, directory: &Path) -> io::Result<Usage> {
        let disk = rustix::fs::statvfs(directory)?;
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        let free_inodes = (disk.f_files > 0).then_some(disk.f_favail);
        Ok(Usage { free_bytes: bytes(disk.f_bavail), total_bytes: bytes(disk.f_blocks), free_inodes })
    }
}

struct RealFile(std::fs::File);

/// Zeroes are written in chunks of this size. A larger buffer would stay resident in an idle server after it is freed.
const ZERO_BYTES: usize = 64 << 10;

/// Writes zeroes over `[start, end)`.
pub fn write_zeroes(file: &dyn File, start: u64, end: u64) -> io::Result<()> {
    let zeroes = vec![0; ZERO_BYTES.min(end.saturating_sub(start) as usize)];
    let mut at = start;
    while at < end {
        let length = zeroes.len().min((end - at) as usize);
        file.write_at(&zeroes[..length], at)?;
        at += length as u64;
    }
    Ok(())
}

impl File for RealFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        std::os::unix::fs::FileExt::read_at(&self.0, buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        std::os::unix::fs::FileExt::write_all_at(&self.0, bytes, offset)
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.0.set_len(length)
    }

    fn reserve(&self, length: u64) -> io::Result<()> {
        let present = self.0.metadata()?.len();
        if length <= present {
            return Ok(());
        }
        match rustix::fs::fallocate(&self.0, rustix::fs::FallocateFlags::empty(), present, length - present) {
            // Some file systems (NFS, ZFS) reserve only what is written.
            Err(rustix::io::Errno::OPNOTSUPP) => write_zeroes(self, present, length),
            reserved => Ok(reserved?),
        }
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn birth_ns(&self) -> io::Result<Option<NonZeroU64>> {
        let birth = self.0.metadata()?.created().ok().and_then(|birth| birth.duration_since(UNIX_EPOCH).ok());
        Ok(birth.and_then(|birth| NonZeroU64::new(birth.as_nanos() as u64)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        std::fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn files_and_directories_are_private_and_open_ones_are_closed() {
        let root = std::env::temp_dir().join(format!("quorate-private-{}", std::process::id()));
        let directory = root.join("data/raft");
        RealDisk.create_directory(&directory).unwrap();
        assert_eq!([mode(&root), mode(&directory)], [0o700; 2]);
        let made = directory.join("a");
        let replaced = directory.join("b");
        let lock = directory.join("lock");
        RealDisk.open(&made, OpenMode::CreateNew).unwrap();
        RealDisk.open(&replaced, OpenMode::Replace).unwrap();
        RealDisk.lock(&lock).unwrap();
        assert_eq!([mode(&made), mode(&replaced), mode(&lock)], [0o600; 3]);
        // As an earlier release left them.
        std::fs::set_permissions(&directory, std::fs::Permissions::from_mode(0o755)).unwrap();
        std::fs::set_permissions(&made, std::fs::Permissions::from_mode(0o644)).unwrap();
        RealDisk.create_directory(&directory).unwrap();
        assert_eq!((mode(&directory), mode(&made)), (0o700, 0o600));
        // One that can't be closed does not keep the others open.
        std::fs::set_permissions(&made, std::fs::Permissions::from_mode(0o644)).unwrap();
        make_private(&directory, [root.join("missing"), made.clone()]);
        assert_eq!(mode(&made), 0o600);
        std::fs::remove_dir_all(&root).unwrap();
    }
}
