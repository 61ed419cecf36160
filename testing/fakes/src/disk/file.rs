//! A file on the disk, and an open handle to one.

use std::io;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

use quorate_base::disk::File;
use quorate_base::memory_disk::Pages;
use quorate_base::panics::OrAbort as _;

use super::durable::{Change, SharedCopy};
use super::faults::Operation;
use super::{FaultyDisk, Space, Tree};

/// The content of a file, as everybody reads it.
pub(super) struct MemoryFile {
    space: Arc<Space>,
    content: Mutex<Pages>,
    /// The part that survives a crash, on a disk that can crash.
    durable: Option<SharedCopy>,
}

impl MemoryFile {
    pub(super) fn new(space: Arc<Space>, content: Pages, durable: Option<SharedCopy>) -> Self {
        space.take_always(content.length());
        Self { space, content: Mutex::new(content), durable }
    }

    pub(super) fn durable_copy(&self) -> Option<SharedCopy> {
        self.durable.clone()
    }

    pub(super) fn content(&self) -> Pages {
        self.content.lock().or_abort().clone()
    }

    /// Replaces the content, durably.
    pub(super) fn replace(&self, content: Pages) {
        let mut present = self.content.lock().or_abort();
        self.space.give_back(present.length());
        self.space.take_always(content.length());
        if let Some(durable) = &self.durable {
            let mut durable = durable.lock().or_abort();
            durable.forget_unsynced();
            durable.note(Change::Length(0));
            durable.note(Change::Write { offset: 0, bytes: content.to_vec() });
            durable.sync();
        }
        *present = content;
    }

    pub(super) fn set_length(&self, length: u64) -> io::Result<()> {
        let mut content = self.content.lock().or_abort();
        self.space.take(length.saturating_sub(content.length()))?;
        self.space.give_back(content.length().saturating_sub(length));
        content.set_length(length);
        self.note(|| Change::Length(length));
        Ok(())
    }

    fn write(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut content = self.content.lock().or_abort();
        self.space.take((offset + bytes.len() as u64).saturating_sub(content.length()))?;
        content.write(bytes, offset);
        self.note(|| Change::Write { offset, bytes: bytes.to_vec() });
        Ok(())
    }

    fn length(&self) -> u64 {
        self.content.lock().or_abort().length()
    }

    fn note(&self, change: impl FnOnce() -> Change) {
        if let Some(durable) = &self.durable {
            durable.lock().or_abort().note(change());
        }
    }
}

impl Drop for MemoryFile {
    fn drop(&mut self) {
        self.space.give_back(self.length());
    }
}

pub(super) struct OpenFile {
    pub(super) disk: FaultyDisk,
    pub(super) file: Arc<MemoryFile>,
    /// The name by which it was opened.
    pub(super) path: PathBuf,
    /// The life of the host in which it was opened; each crash begins a new one.
    pub(super) life: u64,
}

impl OpenFile {
    fn begin(&self, operation: Operation) -> io::Result<MutexGuard<'_, Tree>> {
        let tree = self.disk.begin(operation, &self.path)?;
        if tree.life == self.life { Ok(tree) } else { Err(io::Error::other("opened before the crash")) }
    }
}

impl File for OpenFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let _tree = self.begin(Operation::Read)?;
        Ok(self.file.content.lock().or_abort().read(buffer, offset))
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let _tree = self.begin(Operation::Write)?;
        self.file.write(bytes, offset)
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        let _tree = self.begin(Operation::SetLength)?;
        self.file.set_length(length)
    }

    fn reserve(&self, length: u64) -> io::Result<()> {
        let _tree = self.begin(Operation::Reserve)?;
        if length <= self.file.length() { Ok(()) } else { self.file.set_length(length) }
    }

    fn length(&self) -> io::Result<u64> {
        let _tree = self.begin(Operation::Length)?;
        Ok(self.file.length())
    }

    fn birth_ns(&self) -> io::Result<Option<NonZeroU64>> {
        Ok(Some(self.disk.tree().birth_ns))
    }

    fn sync(&self) -> io::Result<()> {
        let mut tree = self.begin(Operation::Sync)?;
        let tree = &mut *tree;
        let Some(durable) = self.file.durable.as_ref().filter(|_| !tree.lies) else { return Ok(()) };
        if std::mem::take(&mut tree.sync_fails_next) {
            // Like a kernel that drops its dirty pages: the next sync won't report that they are lost.
            durable.lock().or_abort().tear(&mut tree.random);
            return Err(io::Error::other("injected: the sync failed"));
        }
        durable.lock().or_abort().sync();
        Ok(())
    }
}
