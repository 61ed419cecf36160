//! Appends lines to a file, exactly once.
//!
//! ```text
//! NAME.checkpoint    {"checkpoint":{"pipeline":7,"delivery":3},"offset":120,"inode":9}\n    the lines that belong at the offset
//! ```
//!
//! A commit replaces that file atomically, appends the lines to `NAME`, and then cuts them off the checkpoint. After a
//! crash in between, the append is completed. So `NAME` only grows, and its readers never see a line that is taken back.

use std::fmt;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::listing::directory_of;
use super::raw::read_at;
use crate::Value;
use crate::connect::{Checkpoint, ConnectError, Sink};

/// Appends a line for each item to a file, which it creates if need be. It keeps `NAME.checkpoint` and `NAME.lock` beside it.
///
/// Nothing else may write to the file. To rotate it, rename it: the next commit starts a new one.
pub struct FileSink<T> {
    path: PathBuf,
    line: Box<dyn Fn(T) -> String + Send>,
    lock: Option<File>,
}

#[derive(Serialize, Deserialize)]
struct Header {
    checkpoint: Option<Checkpoint>,
    offset: u64,
    inode: Option<u64>,
}

impl<T> FileSink<T> {
    /// `line` makes the text of an item, without an ending. A line break in it is an error; JSON and `{:?}` escape them.
    pub fn new(path: impl Into<PathBuf>, line: impl Fn(T) -> String + Send + 'static) -> Self {
        Self { path: path.into(), line: Box::new(line), lock: None }
    }

    fn lock(&mut self) -> io::Result<()> {
        let lock = File::create(self.path.with_added_extension("lock"))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => io::Error::other("a different sink is writing to it"),
            TryLockError::Error(error) => error,
        })?;
        self.lock = Some(lock);
        Ok(())
    }

    fn recover(&self) -> io::Result<Option<Checkpoint>> {
        let file = self.file()?;
        let stored = match fs::read(self.checkpoint()) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            stored => stored?,
        };
        let (header, lines) = stored.split_at(stored.iter().position(|byte| *byte == b'\n').map_or(0, |end| end + 1));
        let Header { checkpoint, offset, inode } = quorate_json::from_slice(header)
            .map_err(|error| io::Error::other(format!("its checkpoint is damaged: {error}")))?;
        if !lines.is_empty() {
            let len = file.metadata()?.len();
            let written = read_at(&file, offset, lines.len() as u64)?;
            // Only its inode tells an empty file from one that has replaced it.
            let is_same = len >= offset && (len > 0 || inode == Some(file.metadata()?.ino()));
            let missing = lines.strip_prefix(&written[..]).filter(|_| is_same).ok_or_else(|| {
                io::Error::other(format!("it was changed or moved after a crash at byte {offset}; put it back"))
            })?;
            self.complete(&file, missing, header.len())?;
        }
        Ok(checkpoint)
    }

    fn append(&self, items: Vec<T>, checkpoint: Option<Checkpoint>) -> io::Result<()> {
        self.lock.as_ref().ok_or_else(|| io::Error::other("it is not open"))?;
        let file = self.file()?;
        let (offset, inode) = file.metadata().map(|it| (it.len(), Some(it.ino())))?;
        let mut stored = serde_json::to_string(&Header { checkpoint, offset, inode })? + "\n";
        let header_len = stored.len();
        if offset > 0 && read_at(&file, offset - 1, 1)? != b"\n" {
            stored.push('\n');
        }
        for line in items.into_iter().map(&self.line) {
            if let Some((start, _)) = line.split_once('\n') {
                let start = String::from_iter(start.chars().take(80));
                return Err(io::Error::other(format!("the line that starts with {start:?} contains a line break")));
            }
            stored.extend([&line, "\n"]);
        }
        let draft = self.checkpoint().with_added_extension("new");
        let mut new = File::create(&draft)?;
        // It holds the same lines, so it must not have more readers.
        new.set_permissions(file.metadata()?.permissions())?;
        new.write_all(stored.as_bytes())?;
        new.sync_data()?;
        fs::rename(draft, self.checkpoint())?;
        self.complete(&file, &stored.as_bytes()[header_len..], header_len)
    }

    fn complete(&self, mut file: &File, missing: &[u8], header_len: usize) -> io::Result<()> {
        File::open(directory_of(&self.path))?.sync_all()?;
        file.write_all(missing)?;
        file.sync_data()?;
        let checkpoint = File::options().write(true).open(self.checkpoint())?;
        checkpoint.set_len(header_len as u64)?;
        checkpoint.sync_data()
    }

    fn file(&self) -> io::Result<File> {
        File::options().read(true).append(true).create(true).open(&self.path)
    }

    fn checkpoint(&self) -> PathBuf {
        self.path.with_added_extension("checkpoint")
    }
}

impl<T: Value> Sink for FileSink<T> {
    type Item = T;

    fn open(&mut self) -> Result<Option<Checkpoint>, ConnectError> {
        if fs::metadata(&self.path).is_ok_and(|metadata| !metadata.is_file()) {
            return Err(ConnectError::new(self.path.display(), "it is not a regular file"));
        }
        self.lock().and_then(|()| self.recover()).map_err(|error| ConnectError::new(self.path.display(), error))
    }

    fn commit(&mut self, items: Vec<T>, checkpoint: Option<Checkpoint>) -> Result<(), ConnectError> {
        self.append(items, checkpoint).map_err(|error| ConnectError::new(self.path.display(), error))
    }
}

impl<T> fmt::Debug for FileSink<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("FileSink").field(&self.path).finish()
    }
}
