//! The faults of a disk, and what a crash leaves on it.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_base::{Disk, File, OpenMode};
use quorate_fakes::{FaultyDisk, Gate, Operation};

fn path(name: &str) -> PathBuf {
    PathBuf::from("/data").join(name)
}

#[test]
fn a_full_disk_refuses_writes_until_there_is_room() {
    let disk = FaultyDisk::new(100);
    let a = disk.open(&path("a"), OpenMode::CreateNew).unwrap();
    a.reserve(60).unwrap();
    let b = disk.open(&path("b"), OpenMode::CreateNew).unwrap();
    assert_eq!(b.write_at(&[1; 41], 0).unwrap_err().kind(), io::ErrorKind::StorageFull);
    b.write_at(&[1; 40], 0).unwrap();
    a.write_at(&[1; 60], 0).unwrap();
    drop(a);
    disk.remove(&path("a")).unwrap();
    assert_eq!(disk.used_bytes(), 40);
    b.reserve(100).unwrap();
}

#[test]
fn files_are_renamed_and_locks_are_exclusive() {
    let disk = FaultyDisk::default();
    disk.open(&path("a"), OpenMode::CreateNew).unwrap().write_at(b"x", 0).unwrap();
    disk.open(&path("b"), OpenMode::CreateNew).unwrap();
    disk.rename(&path("a"), &path("b")).unwrap();
    assert_eq!(disk.list(Path::new("/data")).unwrap(), ["b"]);
    assert_eq!(disk.open(&path("b"), OpenMode::Read).unwrap().length().unwrap(), 1);
    let held = disk.lock(&path("lock")).unwrap();
    assert_eq!(disk.lock(&path("lock")).err().unwrap().kind(), io::ErrorKind::WouldBlock);
    drop(held);
    disk.lock(&path("lock")).unwrap();
}

/// A simulated disk with a file that holds `kept`, durably.
fn simulated(seed: u64) -> (FaultyDisk, Arc<dyn File>) {
    let disk = FaultyDisk::simulated(seed);
    let file = disk.open(&path("a"), OpenMode::CreateNew).unwrap();
    file.write_at(b"kept", 0).unwrap();
    file.sync().unwrap();
    disk.sync_directory(Path::new("/data")).unwrap();
    (disk, file)
}

/// What crashes with these many seeds leave of the file.
fn left(seeds: u64, change: impl Fn(&FaultyDisk, &dyn File)) -> BTreeSet<Option<Vec<u8>>> {
    let crashed = (0..seeds).map(|seed| {
        let (disk, file) = simulated(seed);
        change(&disk, &*file);
        disk.crash();
        disk.bytes(&path("a"))
    });
    crashed.collect()
}

#[test]
fn synced_bytes_survive_and_so_may_any_part_of_the_others() {
    assert_eq!(left(50, |_, _| ()), [Some(b"kept".to_vec())].into());
    let torn = left(300, |_, file| file.write_at(b"GONE", 0).unwrap());
    for expected in [&b"kept"[..], b"GONE", b"GOpt", b"keNE", b"kONt"] {
        assert!(torn.contains(&Some(expected.to_vec())), "{torn:?}");
    }
    let reordered = left(300, |_, file| {
        file.write_at(b"first", 0).unwrap();
        file.write_at(b"LATER", 0).unwrap();
    });
    assert!(reordered.contains(&Some(b"first".to_vec())) && reordered.contains(&Some(b"LATER".to_vec())));
    assert_eq!(left(50, |_, file| file.write_at(b"GONE", 0).and_then(|()| file.sync()).unwrap()).len(), 1);
}

#[test]
fn unsynced_names_may_be_lost_and_a_rename_is_atomic() {
    let removed = left(50, |disk, _| disk.remove(&path("a")).unwrap());
    assert_eq!(removed, [None, Some(b"kept".to_vec())].into());
    for seed in 0..50 {
        let (disk, _) = simulated(seed);
        disk.rename(&path("a"), &path("b")).unwrap();
        disk.crash();
        assert_eq!(disk.paths("").len(), 1);
    }
    let synced = left(50, |disk, _| {
        disk.remove(&path("a")).unwrap();
        disk.sync_directory(Path::new("/data")).unwrap();
    });
    assert_eq!(synced, [None].into());
}

#[test]
fn files_and_locks_from_before_a_crash_are_dead() {
    let (disk, file) = simulated(1);
    let held = disk.lock(&path("lock")).unwrap();
    disk.crash();
    assert!(file.read_at(&mut [0], 0).is_err() && file.sync().is_err());
    assert_eq!(disk.used_bytes(), 4);
    let again = disk.lock(&path("lock")).unwrap();
    drop(held);
    assert!(disk.lock(&path("lock")).is_err());
    drop(again);
    disk.lock(&path("lock")).unwrap();
}

#[test]
fn a_disk_without_power_changes_nothing_and_tells_its_host() {
    let (disk, file) = simulated(1);
    let powered = disk.switch_on();
    disk.cut_power_after(1);
    file.write_at(b"more", 0).unwrap();
    assert!(powered.load(Ordering::Acquire) && !disk.has_power());
    assert!(file.write_at(b"none", 0).is_err() && disk.remove(&path("a")).is_err());
    assert!(!powered.load(Ordering::Acquire));
    assert_eq!(disk.bytes(&path("a")).unwrap(), b"more");
}

#[test]
fn what_a_failed_sync_loses_the_next_one_does_not_report() {
    let lost = left(50, |disk, file| {
        file.write_at(b"GONE", 0).unwrap();
        disk.fail_next_sync();
        file.sync().unwrap_err();
        file.sync().unwrap();
    });
    assert!(lost.contains(&Some(b"kept".to_vec())));
    let lied = left(50, |disk, file| {
        disk.ignore_syncs();
        file.write_at(b"GONE", 0).unwrap();
        file.sync().unwrap();
    });
    assert_eq!(lied, [Some(b"kept".to_vec())].into());
}

#[test]
fn a_hook_can_count_fail_and_delay_operations() {
    let (disk, file) = simulated(1);
    let gate = Arc::new(Gate::default());
    let synced = Arc::new(AtomicU64::new(0));
    let held = gate.clone();
    let counted = synced.clone();
    disk.set_hook(move |operation, path| match operation {
        Operation::Sync => {
            held.pass();
            counted.fetch_add(1, Ordering::SeqCst);
            Ok(())
        }
        Operation::Write => Err(io::Error::other(format!("{} is broken", path.display()))),
        _ => Ok(()),
    });
    assert_eq!(file.write_at(b"x", 0).unwrap_err().to_string(), "/data/a is broken");
    gate.close();
    let syncing = std::thread::spawn(move || file.sync());
    gate.await_held();
    assert_eq!((synced.load(Ordering::SeqCst), disk.used_bytes()), (0, 4));
    gate.open();
    syncing.join().unwrap().unwrap();
    assert_eq!(synced.load(Ordering::SeqCst), 1);
    disk.mend();
}
