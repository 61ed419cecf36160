//! A data directory in the framing of the first release is read, and is converted whatever fails meanwhile.
//!
//! The files are made here from those of `fixtures/v1`, because real ones have 64 MiB. `crates/quorate/tests/releases`
//! opens real ones.

use super::*;
use crate::codec::{put_log_id, put_membership};
use crate::error::LogError;

const FIRST: &str = "/data/0000000000000000.log";
const LAST: &str = "/data/0000000000000001.log";
const MARK: &str = "/data/durable";
const SNAPSHOT: &str = "/data/0000000000000001-0000000000000001.snapshot";

/// How many different remains of each crash are tried.
const SEEDS: u64 = 8;

fn head(magic: &[u8], fields: &[u8]) -> Vec<u8> {
    let mut head = [magic, &1u32.to_le_bytes(), &[0; 4], fields].concat();
    let checksum = crc32c::crc32c(&head);
    head[12..16].copy_from_slice(&checksum.to_le_bytes());
    head
}

fn log_file(new: &[u8]) -> Vec<u8> {
    let fields = &new[20..44];
    let salt = &new[36..44];
    let mut old = [&head(&new[..8], &[fields, &[0; 24]].concat())[..], &new[64..]].concat();
    let mut at = 64;
    while let Some(body) = u32::from_le_bytes(old[at..at + 4].try_into().unwrap()).checked_sub(24) {
        let end = at + (32 + body as usize).next_multiple_of(8);
        let checksum =
            crc32c::crc32c(&[salt, &(at as u64).to_le_bytes(), &body.to_le_bytes(), &old[at + 8..end]].concat());
        old[at..at + 8].copy_from_slice(&[body.to_le_bytes(), checksum.to_le_bytes()].concat());
        at = end;
    }
    old
}

fn snapshot_file() -> Vec<u8> {
    let mut members = Vec::new();
    put_membership(&mut members, &membership());
    let mut fields = (members.len() as u32).to_le_bytes().to_vec();
    put_log_id(&mut fields, Some(meta().last));
    put_log_id(&mut fields, meta().membership_at);
    fields.resize(48, 0);
    let mut file = head(b"QRSNAP\r\n", &[fields, members].concat());
    for record in records() {
        let length = (record.len() as u32).to_le_bytes();
        let checksum = crc32c::crc32c(&[&length[..], &record].concat());
        file.extend([&length[..], &checksum.to_le_bytes(), &record].concat());
    }
    file.extend([&[0xff; 4][..], &(records().len() as u64).to_le_bytes()].concat());
    file.extend(crc32c::crc32c(&file).to_le_bytes());
    file
}

fn bytes(disk: &FaultyDisk, path: &str) -> Vec<u8> {
    disk.bytes(Path::new(path)).unwrap()
}

fn change(disk: &FaultyDisk, path: &str, how: impl FnOnce(&mut Vec<u8>)) {
    let mut content = bytes(disk, path);
    how(&mut content);
    disk.set_bytes(Path::new(path), content);
}

fn old_disk() -> FaultyDisk {
    let disk = disk_of(1);
    change(&disk, FIRST, |file| *file = log_file(file));
    change(&disk, LAST, |file| *file = log_file(file));
    change(&disk, MARK, |file| *file = head(&file[..8], &file[20..]));
    change(&disk, SNAPSHOT, |file| *file = snapshot_file());
    disk.copy()
}

fn all_files(disk: &FaultyDisk) -> Vec<(PathBuf, Option<Vec<u8>>)> {
    disk.paths("").into_iter().map(|path| (path.clone(), disk.bytes(&path))).collect()
}

/// Opens the directory in the order in which a server does.
fn start(disk: &FaultyDisk) -> Result<Log, StartError> {
    let (store, reader) = SnapshotStore::open(disk.host(), Path::new(DIRECTORY))?;
    store.set_current(reader.expect("there is a snapshot"))?;
    let log = open_log(&disk.host())?;
    store.clean().map_err(|source| StartError::Io { path: DIRECTORY.to_owned(), source })?;
    store.convert();
    Ok(log)
}

/// Starts on the disk, which must then be exactly what today's code would have written.
fn assert_converts(disk: &FaultyDisk, case: &str) {
    let log = start(disk).unwrap_or_else(|error| panic!("{case}: {error}"));
    assert_eq!(log.summary().vote, Some(vote()), "{case}");
    assert_eq!(log.read(0, u64::MAX, usize::MAX).unwrap(), entries(), "{case}");
    let today = disk_of(1);
    assert_eq!(disk.paths(""), today.paths(""), "{case}");
    for path in [FIRST, LAST, SNAPSHOT] {
        assert!(bytes(disk, path) == bytes(&today, path), "{case}: {path}");
    }
}

/// Calls `after` with a disk on which a start lost the power, for each step of that start.
fn at_every_step(before: &FaultyDisk, mut after: impl FnMut(FaultyDisk, u64)) -> u64 {
    for step in 0.. {
        let disk = before.copy();
        disk.cut_power_after(step);
        drop(start(&disk));
        if disk.has_power() {
            return step;
        }
        after(disk, step);
    }
    unreachable!("a start has a last step")
}

#[test]
fn a_crash_at_any_step_leaves_a_directory_that_opens() {
    for seed in 0..SEEDS {
        let steps = at_every_step(&old_disk(), |disk, step| {
            disk.set_seed(seed);
            disk.crash();
            assert_converts(&disk, &format!("step {step}, seed {seed}"));
        });
        assert!(steps > 20, "three files can't be replaced in {steps} steps");
    }
}

#[test]
fn so_does_a_second_crash() {
    at_every_step(&old_disk(), |disk, first| {
        disk.set_seed(first);
        disk.crash();
        at_every_step(&disk, |disk, second| {
            disk.set_seed(second);
            disk.crash();
            assert_converts(&disk, &format!("steps {first} and {second}"));
        });
    });
}

/// A killed process leaves renames that are not durable yet.
#[test]
fn what_is_written_after_a_kill_survives_a_later_crash() {
    let added = command(3, 6, b"acknowledged");
    for seed in 0..SEEDS {
        at_every_step(&old_disk(), |disk, step| {
            disk.mend();
            let log = open_log(&disk.host()).unwrap();
            log.append(vec![added.clone()], Box::new(|done| done.unwrap())).unwrap();
            drop(log);
            disk.set_seed(seed);
            disk.crash();
            let read = start(&disk).unwrap().read(6, u64::MAX, usize::MAX).unwrap();
            assert_eq!(read, std::slice::from_ref(&added), "step {step}, seed {seed}");
        });
    }
}

#[test]
fn a_torn_tail_is_cut_off() {
    let disk = old_disk();
    change(&disk, LAST, |file| {
        let end = without_zeroes(file).len().next_multiple_of(8) + 64;
        file[end..end + 40].fill(7);
    });
    assert_converts(&disk, "torn");
}

#[test]
fn damage_is_refused_and_nothing_is_converted() {
    let snapshot = (0..snapshot_file().len()).map(|byte| (SNAPSHOT, byte));
    for (path, byte) in snapshot.chain((0..300).flat_map(|byte| [(FIRST, byte), (LAST, byte)])) {
        let disk = old_disk();
        change(&disk, path, |file| file[byte] ^= 0x10);
        let before = all_files(&disk);
        let refusal = start(&disk).err().unwrap_or_else(|| panic!("{path}, byte {byte}")).to_string();
        assert!(refusal.contains("is damaged") && !refusal.contains("remove"), "{refusal}");
        assert!(all_files(&disk) == before, "{path}, byte {byte}");
    }
}

#[test]
fn the_mark_vouches_for_the_log() {
    let disk = old_disk();
    change(&disk, LAST, |file| file[64..].fill(0));
    let refusal = start(&disk).err().expect("durable records are missing").to_string();
    assert!(refusal.contains("had been durable up to byte"), "{refusal}");
}

#[test]
fn a_full_disk_is_named_and_room_for_one_file_is_enough() {
    let disk = old_disk();
    let before = all_files(&disk);
    let used = disk.used_bytes();
    disk.set_capacity(used + SEGMENT_BYTES - 1);
    assert!(matches!(start(&disk), Err(StartError::Convert { bytes: SEGMENT_BYTES, .. })));
    assert!(all_files(&disk) == before);
    let disk = old_disk();
    disk.set_capacity(used + SEGMENT_BYTES);
    assert_converts(&disk, "with room for one file");
}

#[test]
fn an_intact_record_of_an_unknown_kind_is_not_called_damage() {
    let disk = disk_of(1);
    change(&disk, FIRST, |file| {
        file[64 + 8] = 99;
        *file = log_file(file);
    });
    assert!(matches!(start(&disk), Err(StartError::Log(LogError::Unknown { offset: 64, .. }))));
}
