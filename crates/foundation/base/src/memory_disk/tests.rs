use super::pages::PAGE_BYTES;
use super::*;

fn path(name: &str) -> PathBuf {
    PathBuf::from("/data").join(name)
}

#[test]
fn bytes_are_read_back_across_pages_and_gaps_read_as_zeroes() {
    let disk = MemoryDisk::default();
    let file = disk.open(&path("a"), OpenMode::CreateNew).unwrap();
    let offset = PAGE_BYTES as u64 - 3;
    file.write_at(b"seven..", offset).unwrap();
    let mut read = [9; 10];
    assert_eq!(file.read_at(&mut read, offset - 2).unwrap(), 9);
    assert_eq!(&read, b"\0\0seven..\x09");
    assert_eq!(file.length().unwrap(), offset + 7);
}

#[test]
fn a_truncated_file_forgets_the_bytes_past_its_end() {
    let disk = MemoryDisk::default();
    let file = disk.open(&path("a"), OpenMode::CreateNew).unwrap();
    file.write_at(&[1; 3 * PAGE_BYTES], 0).unwrap();
    file.set_length(5).unwrap();
    file.set_length(3 * PAGE_BYTES as u64).unwrap();
    let mut read = vec![9; 3 * PAGE_BYTES];
    assert_eq!(file.read_at(&mut read, 0).unwrap(), 3 * PAGE_BYTES);
    assert_eq!(read.iter().map(|byte| *byte as usize).sum::<usize>(), 5);
}

#[test]
fn a_full_disk_refuses_writes_until_there_is_room() {
    let disk = MemoryDisk::new(100);
    let a = disk.open(&path("a"), OpenMode::CreateNew).unwrap();
    a.reserve(60).unwrap();
    let b = disk.open(&path("b"), OpenMode::CreateNew).unwrap();
    assert_eq!(b.write_at(&[1; 41], 0).unwrap_err().kind(), io::ErrorKind::StorageFull);
    b.write_at(&[1; 40], 0).unwrap();
    a.write_at(&[1; 60], 0).unwrap();
    drop(a);
    disk.remove(&path("a")).unwrap();
    assert_eq!(disk.usage(Path::new("/data")).unwrap().free_bytes, 60);
    b.reserve(100).unwrap();
}

#[test]
fn files_are_renamed_and_locks_are_exclusive() {
    let disk = MemoryDisk::default();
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
