//! Counts the files that are created for a log while it is followed, so that one which no listing has shown is noticed.
//!
//! It uses inotify, so it needs Linux, and a writer on the same machine. Elsewhere, and beyond the system's limits on watches,
//! the count stays 0, and only the times of files tell.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};

use self::system::Directories;
use super::listing::{directory_of, name_of};
use super::names::{is_rotation, unpacked};
use crate::lock;

/// The counts of all logs of a source. They share one inotify instance, because a user may have only 128.
#[derive(Debug, Default)]
pub(super) struct Births(Mutex<Watched>);

#[derive(Debug, Default)]
struct Watched {
    directories: Directories,
    /// By the watch of their directory, the names and the counts of logs.
    logs: BTreeMap<i32, Vec<NamedCount>>,
}

type NamedCount = (String, Weak<Mutex<usize>>);

/// The count of one log.
#[derive(Debug)]
pub(super) struct Counter {
    pub(super) log: PathBuf,
    count: Arc<Mutex<usize>>,
}

impl Births {
    /// Starts counting. `None` if the log's directory can't be watched.
    pub(super) fn watch(&self, log: &Path) -> Option<Counter> {
        let watched = &mut *lock(&self.0);
        watched.catch_up();
        watched.logs.retain(|watch, logs| {
            logs.retain(|(_, count)| count.strong_count() > 0);
            if logs.is_empty() {
                watched.directories.remove(*watch);
            }
            !logs.is_empty()
        });
        let watch = watched.directories.add(directory_of(log))?;
        let count = Arc::default();
        watched.logs.entry(watch).or_default().push((name_of(log).into_owned(), Arc::downgrade(&count)));
        Some(Counter { log: log.to_owned(), count })
    }

    /// How many files the log has got since it is watched. Archives don't count, because they have no new lines.
    pub(super) fn count(&self, counter: &Counter) -> usize {
        lock(&self.0).catch_up();
        *lock(&counter.count)
    }
}

impl Watched {
    fn catch_up(&mut self) {
        let has_overflowed = self.directories.drain(|watch, name, is_moved| {
            for (log, count) in self.logs.get(&watch).into_iter().flatten() {
                let is_new = name == log || !is_moved && unpacked(name) == name && is_rotation(log, name);
                count.upgrade().into_iter().for_each(|count| *lock(&count) += usize::from(is_new));
            }
        });
        if has_overflowed {
            // Any number of births may be missing. Two are enough to show that a file can have come and gone.
            self.logs.values().flatten().filter_map(|(_, count)| count.upgrade()).for_each(|count| *lock(&count) += 2);
        }
    }
}

#[cfg(target_os = "linux")]
mod system {
    use std::mem::MaybeUninit;
    use std::os::fd::OwnedFd;
    use std::path::Path;

    use rustix::fs::inotify::{self, CreateFlags, ReadFlags, Reader, WatchFlags};

    /// As many as the kernel queues by default. So a busy directory can't keep a read from ending.
    const EVENTS_MAX: usize = 16_384;

    #[derive(Debug, Default)]
    pub(super) struct Directories(Option<OwnedFd>);

    impl Directories {
        /// A directory that is added twice has the same watch.
        pub(super) fn add(&mut self, directory: &Path) -> Option<i32> {
            if self.0.is_none() {
                self.0 = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok();
            }
            inotify::add_watch(
                self.0.as_ref()?,
                directory,
                WatchFlags::CREATE | WatchFlags::MOVED_TO | WatchFlags::DELETE | WatchFlags::MOVED_FROM,
            )
            .ok()
        }

        pub(super) fn remove(&self, watch: i32) {
            // The kernel has removed the watch of a deleted directory already.
            self.0.iter().for_each(|instance| _ = inotify::remove_watch(instance, watch));
        }

        /// Reports the watch and the name of each new file, and whether that has come by a rename. Returns
        /// whether the kernel has dropped events.
        pub(super) fn drain(&self, mut report: impl FnMut(i32, &str, bool)) -> bool {
            let Some(instance) = &self.0 else { return false };
            let mut has_overflowed = false;
            let mut buffer = [MaybeUninit::uninit(); 4_096];
            let mut reader = Reader::new(instance, &mut buffer);
            for _ in 0..EVENTS_MAX {
                let Ok(event) = reader.next() else { break };
                has_overflowed |= event.events().contains(ReadFlags::QUEUE_OVERFLOW);
                // Deletions are watched only because the kernel would join equal events in a row.
                let is_new = event.events().intersects(ReadFlags::CREATE | ReadFlags::MOVED_TO);
                if let Some(name) = event.file_name().filter(|_| is_new) {
                    report(event.wd(), &name.to_string_lossy(), event.events().contains(ReadFlags::MOVED_TO));
                }
            }
            has_overflowed
        }
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    #[derive(Debug, Default)]
    pub(super) struct Directories {}

    impl Directories {
        pub(super) fn add(&mut self, _: &std::path::Path) -> Option<i32> {
            None
        }

        pub(super) fn remove(&self, _: i32) {}

        pub(super) fn drain(&self, _: impl FnMut(i32, &str, bool)) -> bool {
            false
        }
    }
}
