//! The directory that `debug` fills, and the archive that it becomes. Only their owner may read them.
//!
//! The directory is always a new one, and is removed only when the whole archive is on disk.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::command::output::Failure;

/// The archive's name while it is written, inside the directory.
const UNFINISHED: &str = "unfinished.tar.gz";

/// The files of one recording.
pub(super) struct Bundle {
    directory: PathBuf,
}

impl Bundle {
    /// Creates the directory, and those above it.
    pub(super) fn create(directory: &Path) -> Result<Self, String> {
        // Without a slash at the end, which would put the archive inside.
        let directory: PathBuf = directory.components().collect();
        let above = directory.parent().map_or(Ok(()), fs::create_dir_all);
        match above.and_then(|()| DirBuilder::new().mode(0o700).create(&directory)) {
            Ok(()) => Ok(Self { directory }),
            Err(_) if directory.exists() => Err(format!("output directory already exists: {}", directory.display())),
            Err(error) => Err(format!("can't create {}: {error}", directory.display())),
        }
    }

    /// Creates a file.
    pub(super) fn file(&self, name: &str) -> io::Result<File> {
        OpenOptions::new().write(true).create_new(true).mode(0o600).open(self.directory.join(name))
    }

    /// Creates a file with this content.
    pub(super) fn write(&self, name: &str, content: &[u8]) -> io::Result<()> {
        self.file(name)?.write_all(content)
    }

    /// Where [`Self::pack`] puts the archive.
    pub(super) fn archive_path(&self) -> PathBuf {
        let mut path = self.directory.clone().into_os_string();
        path.push(".tar.gz");
        path.into()
    }

    /// Replaces the directory with an archive of it.
    pub(super) fn pack(self) -> Result<(), Failure> {
        let directory = self.directory.display();
        if let Err(error) = self.write_archive() {
            // Best effort: the original failure is the one to report.
            let _ = fs::remove_file(self.directory.join(UNFINISHED));
            return Err(Failure::new(format!("==> Error writing the archive: {error}; the files are in {directory}")));
        }
        fs::remove_dir_all(&self.directory).map_err(Failure::of(&format!("==> Error removing {directory}")))
    }

    fn write_archive(&self) -> io::Result<()> {
        let mut files = fs::read_dir(&self.directory)?.collect::<io::Result<Vec<_>>>()?;
        files.sort_by_key(fs::DirEntry::file_name);
        let top = Path::new(self.directory.file_name().unwrap_or_default());
        let mut archive = tar::Builder::new(GzEncoder::new(self.file(UNFINISHED)?, Compression::default()));
        archive.append_dir(top, &self.directory)?;
        for file in files {
            archive.append_path_with_name(file.path(), top.join(file.file_name()))?;
        }
        archive.into_inner()?.finish()?.sync_all()?;
        fs::rename(self.directory.join(UNFINISHED), self.archive_path())?;
        File::open(self.directory.join(".."))?.sync_all()
    }
}
