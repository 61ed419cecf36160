//! A file system in memory that fails on demand.
//!
//! It has a capacity, so that tests can fill it: a file counts with its whole length, reserved or written, while it has
//! a name or is open.
//!
//! A [simulated](FaultyDisk::simulated) disk keeps exactly what [`quorate_base::disk`] promises and breaks everything else:
//! after a [crash](FaultyDisk::crash) any part of the unsynced changes survives, in any order, as its seed decides. Its
//! power can be cut, its syncs can fail or lie, and a [hook](FaultyDisk::set_hook) sees each operation before it
//! happens.

mod durable;
mod faults;
mod file;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use quorate_base::Host;
use quorate_base::SplitMix64;
use quorate_base::disk::{Disk, File, OpenMode, Usage};
use quorate_base::memory_disk::Pages;
use quorate_base::panics::OrAbort as _;

use self::durable::{DurableCopy, DurableNames, NameChange};
pub use self::faults::{Gate, Hook, Operation};
use self::file::{MemoryFile, OpenFile};

/// A disk that fails on demand. Clones share it; a simulated one outlives its host's crashes.
#[derive(Clone)]
pub struct FaultyDisk(Arc<Inner>);

struct Inner {
    tree: Mutex<Tree>,
    hook: Mutex<Option<Hook>>,
}

struct Tree {
    files: BTreeMap<PathBuf, Arc<MemoryFile>>,
    space: Arc<Space>,
    locked: BTreeSet<PathBuf>,
    /// How often the host crashed. Files opened and locks taken in an earlier life are dead.
    life: u64,
    /// What each file gives as its birth time.
    birth_ns: NonZeroU64,
    /// Only on a disk that can crash.
    durable: Option<DurableNames>,
    random: SplitMix64,
    /// How many more changes the disk makes before the power fails.
    power_left: Option<u64>,
    /// Set to false when the power fails.
    powered: Arc<AtomicBool>,
    sync_fails_next: bool,
    lies: bool,
}

/// The disk's capacity, and how much of it is used.
struct Space {
    capacity: AtomicU64,
    used: Mutex<u64>,
}

impl Space {
    fn take(&self, bytes: u64) -> io::Result<()> {
        let mut used = self.used.lock().or_abort();
        // Existing bytes can be overwritten even if the disk holds more than its capacity.
        if bytes > 0 && used.saturating_add(bytes) > self.capacity.load(Ordering::Relaxed) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        *used += bytes;
        Ok(())
    }

    /// Takes space even if there is none left: the bytes are on the disk already.
    fn take_always(&self, bytes: u64) {
        *self.used.lock().or_abort() += bytes;
    }

    fn give_back(&self, bytes: u64) {
        *self.used.lock().or_abort() -= bytes;
    }
}

impl FaultyDisk {
    /// An empty disk that can hold `capacity_bytes`. Everything written to it is durable immediately.
    pub fn new(capacity_bytes: u64) -> Self {
        Self::with(capacity_bytes, 0, None)
    }

    /// An empty disk without a size limit, on which nothing is durable until it is synced.
    pub fn simulated(seed: u64) -> Self {
        Self::with(u64::MAX, seed, Some(DurableNames::default()))
    }

    fn with(capacity_bytes: u64, seed: u64, durable: Option<DurableNames>) -> Self {
        let tree = Tree {
            files: BTreeMap::new(),
            space: Space::new(capacity_bytes),
            locked: BTreeSet::new(),
            life: 0,
            birth_ns: NonZeroU64::MIN,
            durable,
            random: SplitMix64::new(seed),
            power_left: None,
            powered: Arc::new(AtomicBool::new(true)),
            sync_fails_next: false,
            lies: false,
        };
        Self(Arc::new(Inner { tree: Mutex::new(tree), hook: Mutex::default() }))
    }

    /// The real machine, with this disk in place of its own.
    pub fn host(&self) -> Host {
        Host { disk: Arc::new(self.clone()), ..Host::real() }
    }

    /// Changes the capacity. If the disk holds more than that already, nothing more can be written.
    pub fn set_capacity(&self, capacity_bytes: u64) {
        self.tree().space.capacity.store(capacity_bytes, Ordering::Relaxed);
    }

    /// The space in use: the lengths of all files that have a name or are open.
    pub fn used_bytes(&self) -> u64 {
        let space = self.tree().space.clone();
        *space.used.lock().or_abort()
    }

    fn tree(&self) -> MutexGuard<'_, Tree> {
        self.0.tree.lock().or_abort()
    }

    /// Begins an operation: calls the hook, locks the tree and, for a change, checks that there is power.
    fn begin(&self, operation: Operation, path: &Path) -> io::Result<MutexGuard<'_, Tree>> {
        let hook = self.0.hook.lock().or_abort().clone();
        if let Some(hook) = hook {
            hook(operation, path)?;
        }
        let mut tree = self.tree();
        if operation.is_change() {
            tree.use_power()?;
        }
        Ok(tree)
    }
}

/// Faults on purpose.
impl FaultyDisk {
    /// The seed decides what the next crash leaves.
    pub fn set_seed(&self, seed: u64) {
        self.tree().random = SplitMix64::new(seed);
    }

    /// Calls `hook` before each operation.
    pub fn set_hook(&self, hook: impl Fn(Operation, &Path) -> io::Result<()> + Send + Sync + 'static) {
        *self.0.hook.lock().or_abort() = Some(Arc::new(hook));
    }

    /// Ends all faults: removes the hook, lets syncs succeed and keeps the power on.
    pub fn mend(&self) {
        *self.0.hook.lock().or_abort() = None;
        let mut tree = self.tree();
        tree.power_left = None;
        tree.sync_fails_next = false;
    }

    /// Starts a host on this disk, with power and without earlier faults. The returned flag turns false when the power
    /// fails.
    pub fn switch_on(&self) -> Arc<AtomicBool> {
        self.mend();
        let powered = Arc::new(AtomicBool::new(true));
        self.tree().powered = powered.clone();
        powered
    }

    /// Cuts the power after this many more changes. All later ones fail and change nothing.
    pub fn cut_power_after(&self, changes: u64) {
        self.tree().power_left = Some(changes);
    }

    /// Whether the disk could make another change.
    pub fn has_power(&self) -> bool {
        self.tree().power_left != Some(0)
    }

    /// Makes the next sync of a file fail; part of what it should have synced is lost.
    pub fn fail_next_sync(&self) {
        self.tree().sync_fails_next = true;
    }

    /// From now on syncs succeed without doing anything, and a crash loses everything. Tests use such a broken disk to
    /// prove that they would notice.
    pub fn ignore_syncs(&self) {
        self.tree().lies = true;
    }

    /// Crashes the host. A simulated disk keeps what was synced and any part of the rest. Files opened before are dead.
    pub fn crash(&self) {
        let mut tree = self.tree();
        let tree = &mut *tree;
        tree.locked.clear();
        tree.life += 1;
        tree.power_left = None;
        tree.sync_fails_next = false;
        let Some(durable) = &mut tree.durable else { return };
        let left = durable.crash(&mut tree.random, tree.lies);
        durable.names.clear();
        tree.files.clear();
        // Dead files no longer take space on the disk.
        tree.space = Space::new(tree.space.capacity.load(Ordering::Relaxed));
        left.into_iter().for_each(|(path, content)| tree.put(path, content));
    }
}

/// For tests that look at the disk's content, or change it unnoticed.
impl FaultyDisk {
    /// A simulated disk with the same content, all of it durable, like the snapshot of a volume.
    pub fn copy(&self) -> Self {
        let copy = Self::simulated(0);
        copy.tree().birth_ns = self.tree().birth_ns;
        for (path, file) in &self.tree().files {
            copy.tree().put(path.clone(), file.content());
        }
        copy
    }

    /// Like [`Self::copy`], but file by file, so that each has a new birth time.
    pub fn copy_files(&self) -> Self {
        let copy = self.copy();
        copy.tree().birth_ns = self.tree().birth_ns.saturating_add(1);
        copy
    }

    /// The paths that end like this.
    pub fn paths(&self, ending: &str) -> Vec<PathBuf> {
        let tree = self.tree();
        tree.files.keys().filter(|path| path.to_string_lossy().ends_with(ending)).cloned().collect()
    }

    /// The content of a file, if it exists.
    pub fn bytes(&self, path: &Path) -> Option<Vec<u8>> {
        Some(self.tree().files.get(path)?.content().to_vec())
    }

    /// Replaces the content of a file, durably, creating the file if needed.
    pub fn set_bytes(&self, path: &Path, bytes: impl AsRef<[u8]>) {
        self.tree().put(path.to_owned(), bytes.as_ref().into());
    }

    /// Loses a file for good, if it exists.
    pub fn lose(&self, path: &Path) {
        let mut tree = self.tree();
        tree.files.remove(path);
        if let Some(durable) = &mut tree.durable {
            durable.names.remove(path);
        }
    }
}

impl Tree {
    fn use_power(&mut self) -> io::Result<()> {
        match &mut self.power_left {
            None => Ok(()),
            Some(0) => {
                self.powered.store(false, Ordering::Release);
                Err(io::Error::other("the power is off"))
            }
            Some(left) => {
                *left -= 1;
                Ok(())
            }
        }
    }

    /// A file with this content, durable.
    fn file(&self, content: Pages) -> Arc<MemoryFile> {
        let durable = self.durable.as_ref().map(|_| DurableCopy::of(content.clone()));
        Arc::new(MemoryFile::new(self.space.clone(), content, durable))
    }

    fn create(&mut self, path: &Path) -> Arc<MemoryFile> {
        let file = self.file(Pages::default());
        self.note(NameChange { path: path.to_owned(), to: file.durable_copy(), from: None });
        self.files.insert(path.to_owned(), file.clone());
        file
    }

    /// Puts a durable file at `path`.
    fn put(&mut self, path: PathBuf, content: Pages) {
        if let Some(file) = self.files.get(&path) {
            return file.replace(content);
        }
        let file = self.file(content);
        if let (Some(durable), Some(copy)) = (&mut self.durable, file.durable_copy()) {
            durable.names.insert(path.clone(), copy);
        }
        self.files.insert(path, file);
    }

    fn note(&mut self, change: NameChange) {
        if let Some(durable) = &mut self.durable {
            durable.note(change);
        }
    }
}

impl Space {
    fn new(capacity_bytes: u64) -> Arc<Self> {
        Arc::new(Self { capacity: AtomicU64::new(capacity_bytes), used: Mutex::new(0) })
    }
}

impl Default for FaultyDisk {
    /// A disk without a size limit, on which everything is durable immediately.
    fn default() -> Self {
        Self::new(u64::MAX)
    }
}

impl Disk for FaultyDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let operation = match mode {
            OpenMode::Read | OpenMode::Edit => Operation::Open,
            OpenMode::CreateNew | OpenMode::Replace => Operation::Create,
        };
        let mut tree = self.begin(operation, path)?;
        let file = match (tree.files.get(path).cloned(), mode) {
            (Some(_), OpenMode::CreateNew) => return Err(io::ErrorKind::AlreadyExists.into()),
            (Some(file), OpenMode::Replace) => {
                file.set_length(0)?;
                file
            }
            (Some(file), OpenMode::Read | OpenMode::Edit) => file,
            (None, OpenMode::Read | OpenMode::Edit) => return Err(io::ErrorKind::NotFound.into()),
            (None, OpenMode::CreateNew | OpenMode::Replace) => tree.create(path),
        };
        Ok(Arc::new(OpenFile { disk: self.clone(), file, path: path.to_owned(), life: tree.life }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut tree = self.begin(Operation::Rename, from)?;
        let file = tree.files.remove(from).ok_or(io::ErrorKind::NotFound)?;
        tree.note(NameChange { path: to.to_owned(), to: file.durable_copy(), from: Some(from.to_owned()) });
        tree.files.insert(to.to_owned(), file);
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut tree = self.begin(Operation::Remove, path)?;
        tree.files.remove(path).ok_or(io::ErrorKind::NotFound)?;
        tree.note(NameChange { path: path.to_owned(), to: None, from: None });
        Ok(())
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        let tree = self.begin(Operation::List, directory)?;
        let inside = tree.files.keys().filter(|path| path.parent() == Some(directory));
        Ok(inside.filter_map(|path| Some(path.file_name()?.to_string_lossy().into_owned())).collect())
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        self.begin(Operation::CreateDirectory, directory).map(drop)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        let mut tree = self.begin(Operation::SyncDirectory, directory)?;
        let lies = tree.lies;
        if let Some(durable) = tree.durable.as_mut().filter(|_| !lies) {
            durable.sync(directory);
        }
        Ok(())
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>> {
        let mut tree = self.begin(Operation::Lock, path)?;
        if !tree.locked.insert(path.to_owned()) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        Ok(Box::new(Held { disk: self.clone(), path: path.to_owned(), life: tree.life }))
    }

    fn usage(&self, _: &Path) -> io::Result<Usage> {
        let space = self.tree().space.clone();
        let total_bytes = space.capacity.load(Ordering::Relaxed);
        let used_bytes = *space.used.lock().or_abort();
        Ok(Usage { free_bytes: total_bytes.saturating_sub(used_bytes), total_bytes, free_inodes: None })
    }
}

/// A lock, released when dropped.
struct Held {
    disk: FaultyDisk,
    path: PathBuf,
    life: u64,
}

impl Drop for Held {
    fn drop(&mut self) {
        let mut tree = self.disk.tree();
        // A lock from an earlier life releases nothing.
        if tree.life == self.life {
            tree.locked.remove(&self.path);
        }
    }
}
