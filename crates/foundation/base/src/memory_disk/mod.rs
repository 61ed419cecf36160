//! A file system in memory, for a development server and for tests. It forgets everything with the process.
//!
//! A file counts against the capacity with its whole length, reserved or written, while it has a name or is open. Only
//! pages that were ever written with something other than zeroes take memory, so a preallocated log costs nothing until
//! it is used.

mod pages;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

pub use self::pages::Pages;
use crate::disk::{Disk, File, OpenMode, Usage};
use crate::panics::OrAbort as _;

/// A file system in memory. Everything written to it is durable immediately.
pub struct MemoryDisk {
    files: Mutex<BTreeMap<PathBuf, Arc<MemoryFile>>>,
    locked: Arc<Mutex<BTreeSet<PathBuf>>>,
    capacity_bytes: u64,
    free_bytes: Arc<Mutex<u64>>,
}

impl MemoryDisk {
    pub fn new(capacity_bytes: u64) -> Self {
        let free_bytes = Arc::new(Mutex::new(capacity_bytes));
        Self { files: Mutex::default(), locked: Arc::default(), capacity_bytes, free_bytes }
    }
}

impl Default for MemoryDisk {
    /// A disk without a size limit.
    fn default() -> Self {
        Self::new(u64::MAX)
    }
}

impl Disk for MemoryDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let mut files = self.files.lock().or_abort();
        match (files.get(path).cloned(), mode) {
            (Some(_), OpenMode::CreateNew) => Err(io::ErrorKind::AlreadyExists.into()),
            (Some(file), OpenMode::Replace) => file.set_length(0).map(|()| file as _),
            (Some(file), OpenMode::Read | OpenMode::Edit) => Ok(file),
            (None, OpenMode::Read | OpenMode::Edit) => Err(io::ErrorKind::NotFound.into()),
            (None, OpenMode::CreateNew | OpenMode::Replace) => {
                let file = Arc::new(MemoryFile { content: Mutex::default(), free_bytes: self.free_bytes.clone() });
                files.insert(path.to_owned(), file.clone());
                Ok(file)
            }
        }
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut files = self.files.lock().or_abort();
        let file = files.remove(from).ok_or(io::ErrorKind::NotFound)?;
        files.insert(to.to_owned(), file);
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.files.lock().or_abort().remove(path).ok_or(io::ErrorKind::NotFound)?;
        Ok(())
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        let files = self.files.lock().or_abort();
        let inside = files.keys().filter(|path| path.parent() == Some(directory));
        Ok(inside.filter_map(|path| Some(path.file_name()?.to_string_lossy().into_owned())).collect())
    }

    fn create_directory(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn sync_directory(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>> {
        if !self.locked.lock().or_abort().insert(path.to_owned()) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        Ok(Box::new(Lock { locked: self.locked.clone(), path: path.to_owned() }))
    }

    fn usage(&self, _: &Path) -> io::Result<Usage> {
        let free_bytes = *self.free_bytes.lock().or_abort();
        Ok(Usage { free_bytes, total_bytes: self.capacity_bytes, free_inodes: None })
    }
}

struct Lock {
    locked: Arc<Mutex<BTreeSet<PathBuf>>>,
    path: PathBuf,
}

impl Drop for Lock {
    fn drop(&mut self) {
        self.locked.lock().or_abort().remove(&self.path);
    }
}

struct MemoryFile {
    content: Mutex<Pages>,
    /// The free space of its disk.
    free_bytes: Arc<Mutex<u64>>,
}

impl MemoryFile {
    fn resize(&self, content: &mut Pages, length: u64) -> io::Result<()> {
        let mut free_bytes = self.free_bytes.lock().or_abort();
        *free_bytes = (*free_bytes + content.length()).checked_sub(length).ok_or(io::ErrorKind::StorageFull)?;
        content.set_length(length);
        Ok(())
    }

    fn grow(&self, content: &mut Pages, length: u64) -> io::Result<()> {
        if length > content.length() { self.resize(content, length) } else { Ok(()) }
    }
}

impl File for MemoryFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        Ok(self.content.lock().or_abort().read(buffer, offset))
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut content = self.content.lock().or_abort();
        self.grow(&mut content, offset + bytes.len() as u64)?;
        content.write(bytes, offset);
        Ok(())
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.resize(&mut self.content.lock().or_abort(), length)
    }

    fn reserve(&self, length: u64) -> io::Result<()> {
        self.grow(&mut self.content.lock().or_abort(), length)
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.content.lock().or_abort().length())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for MemoryFile {
    fn drop(&mut self) {
        *self.free_bytes.lock().or_abort() += self.content.lock().or_abort().length();
    }
}
