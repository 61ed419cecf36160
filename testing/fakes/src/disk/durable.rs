//! What survives a crash of a disk: everything that was synced, and any part of the rest, in any order.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use quorate_base::SplitMix64;
use quorate_base::memory_disk::Pages;
use quorate_base::panics::OrAbort as _;

/// The durable side of a file, shared by all its names.
pub(super) type SharedCopy = Arc<Mutex<DurableCopy>>;

/// The durable content of a file, and what was written since.
#[derive(Default)]
pub(super) struct DurableCopy {
    content: Pages,
    unsynced: Vec<Change>,
}

/// A change of content since the last sync.
pub(super) enum Change {
    Write { offset: u64, bytes: Vec<u8> },
    Length(u64),
}

impl DurableCopy {
    pub(super) fn of(content: Pages) -> SharedCopy {
        Arc::new(Mutex::new(Self { content, unsynced: Vec::new() }))
    }

    pub(super) fn note(&mut self, change: Change) {
        self.unsynced.push(change);
    }

    /// Makes all changes durable, in order.
    pub(super) fn sync(&mut self) {
        for change in std::mem::take(&mut self.unsynced) {
            match change {
                Change::Write { offset, bytes } => self.content.write(&bytes, offset),
                Change::Length(length) => self.content.set_length(length),
            }
        }
    }

    /// Makes any subset of the changes durable, in any order and torn at any byte. The others are lost for good.
    pub(super) fn tear(&mut self, random: &mut SplitMix64) {
        while !self.unsynced.is_empty() {
            let next = random.index(self.unsynced.len());
            match self.unsynced.swap_remove(next) {
                Change::Length(length) if random.index(2) == 0 => self.content.set_length(length),
                Change::Length(_) => {}
                Change::Write { offset, bytes } => {
                    let (from, to) = match random.index(4) {
                        0 => continue,
                        1 => (0, bytes.len()),
                        _ => {
                            let from = random.index(bytes.len() + 1);
                            (from, from + random.index(bytes.len() - from + 1))
                        }
                    };
                    // An empty write must not extend the file.
                    if from < to {
                        self.content.write(&bytes[from..to], offset + from as u64);
                    }
                }
            }
        }
    }

    pub(super) fn forget_unsynced(&mut self) {
        self.unsynced.clear();
    }

    pub(super) fn content(&self) -> Pages {
        self.content.clone()
    }
}

/// The names on a disk that can crash.
#[derive(Default)]
pub(super) struct DurableNames {
    pub(super) names: BTreeMap<PathBuf, SharedCopy>,
    /// Changes since their directories were last synced, in order.
    unsynced: Vec<NameChange>,
}

/// A change of a name. It survives a crash whole or not at all.
pub(super) struct NameChange {
    pub(super) path: PathBuf,
    pub(super) to: Option<SharedCopy>,
    /// The old name, if this is a rename.
    pub(super) from: Option<PathBuf>,
}

impl NameChange {
    fn apply(self, names: &mut BTreeMap<PathBuf, SharedCopy>) {
        match self.to {
            Some(file) => names.insert(self.path, file),
            None => names.remove(&self.path),
        };
        if let Some(from) = self.from {
            names.remove(&from);
        }
    }
}

impl DurableNames {
    pub(super) fn note(&mut self, change: NameChange) {
        self.unsynced.push(change);
    }

    /// Makes the names of a directory durable.
    pub(super) fn sync(&mut self, directory: &Path) {
        let (here, elsewhere): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.unsynced).into_iter().partition(|change| change.path.parent() == Some(directory));
        self.unsynced = elsewhere;
        here.into_iter().for_each(|change| change.apply(&mut self.names));
    }

    /// The names and contents that a crash leaves.
    pub(super) fn crash(&mut self, random: &mut SplitMix64, lies: bool) -> BTreeMap<PathBuf, Pages> {
        for change in std::mem::take(&mut self.unsynced) {
            if !lies && random.index(2) == 0 {
                change.apply(&mut self.names);
            }
        }
        let left = self.names.iter().map(|(path, file)| {
            let mut file = file.lock().or_abort();
            if lies {
                file.forget_unsynced();
            }
            file.tear(random);
            (path.clone(), file.content())
        });
        left.collect()
    }
}
