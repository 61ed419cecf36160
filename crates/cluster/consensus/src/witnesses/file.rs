//! The file `witnesses`, which is replaced as a whole. It is one [head](quorate_base::framing::head) with these fields:
//!
//! ```text
//! 8 bytes    the birth time of this file, or 0 if the file system has none; not in version 1
//! 1 byte     1 if the server went back in time and has not caught up, else 0
//! 32 bytes   for each witness: its id, the generation for it, and the generation heard from it
//! ```
//! A missing file is an empty one. If any witness remembers more, the server counts as having gone back.

use std::io;
use std::num::NonZeroU64;
use std::path::Path;

use quorate_base::framing::head::FileKind;
use quorate_base::{Disk, OpenMode, text_file};

use super::{Record, WITNESSES_MAX};
use crate::codec::{Reader, put_u64};
use crate::error::StartError;
use crate::protocol::Generations;

const NAME: &str = "witnesses";
const UNFINISHED_NAME: &str = "witnesses.next";
const VERSION: u32 = 2;

/// The bytes of one witness.
const ROW_BYTES: usize = 32;

/// It has room for the members, and for as many former ones.
const KIND: FileKind =
    FileKind { magic: *b"QRSEEN\r\n", newest_version: VERSION, fields_bytes_max: 9 + 2 * WITNESSES_MAX * ROW_BYTES };

/// The content of the file.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Stored {
    pub(super) record: Record,
    /// Whether it was born at a different time than the file that the server wrote.
    pub(super) is_copy: bool,
}

pub(super) fn read(disk: &dyn Disk, directory: &Path) -> Result<Stored, StartError> {
    let path = directory.join(NAME);
    let file = path.display().to_string();
    let bytes = text_file::read_bytes(disk, &path, FileKind::head_bytes(KIND.fields_bytes_max));
    let at_file = |source| StartError::Io { path: file.clone(), source };
    let Some(bytes) = bytes.map_err(at_file)? else { return Ok(Stored::default()) };
    let birth_ns = disk.open(&path, OpenMode::Read).and_then(|file| file.birth_ns()).map_err(at_file)?;
    let unreadable = |reason: String| StartError::Witnesses { file: file.clone(), reason };
    let head = KIND.read_head(&bytes).map_err(|error| unreadable(error.to_string()))?;
    let decoded = decode(Reader::new(head.fields), head.version, birth_ns);
    decoded.ok_or_else(|| unreadable("its content is malformed".to_owned()))
}

fn decode(mut from: Reader<'_>, version: u32, birth_ns: Option<NonZeroU64>) -> Option<Stored> {
    let stored_birth_ns = if version > 1 { NonZeroU64::new(from.u64()?) } else { None };
    let mut record = Record { went_back: from.u8()? != 0, ..Record::default() };
    while from.end().is_none() {
        record.generations.insert(from.node()?, Generations { own: from.u64()?, heard: from.u64()? });
    }
    Some(Stored { record, is_copy: stored_birth_ns.is_some_and(|stored| Some(stored) != birth_ns) })
}

pub(super) fn write(disk: &dyn Disk, directory: &Path, record: &Record) -> io::Result<()> {
    let unfinished = directory.join(UNFINISHED_NAME);
    let file = disk.open(&unfinished, OpenMode::Replace)?;
    let mut fields = Vec::new();
    put_u64(&mut fields, file.birth_ns()?.map_or(0, NonZeroU64::get));
    fields.push(record.went_back.into());
    for (witness, Generations { own, heard }) in &record.generations {
        fields.extend_from_slice(witness.as_bytes());
        put_u64(&mut fields, *own);
        put_u64(&mut fields, *heard);
    }
    if fields.len() > KIND.fields_bytes_max {
        return Err(io::Error::other("the cluster has too many servers"));
    }
    let mut bytes = Vec::new();
    KIND.put_head(VERSION, &fields, &mut bytes);
    file.write_at(&bytes, 0)?;
    file.sync()?;
    disk.rename(&unfinished, &directory.join(NAME))?;
    disk.sync_directory(directory)
}

#[cfg(test)]
mod tests {
    use quorate_fakes::FaultyDisk;
    use quorate_transcript::frozen;

    use super::*;
    use crate::protocol::NodeId;

    #[test]
    fn the_file_is_written_as_before_and_damage_is_refused() {
        let generations = [(7, 1, 0), (9, 300, u64::MAX)];
        let generations = generations.map(|(id, own, heard)| (NodeId::from_u128(id), Generations { own, heard }));
        let record = Record { went_back: true, generations: generations.into() };
        let disk = FaultyDisk::default();
        let directory = Path::new("/data");
        assert_eq!(read(&disk, directory).unwrap(), Stored::default());
        write(&disk, directory, &record).unwrap();
        let stored = Stored { record, is_copy: false };
        assert_eq!(read(&disk, directory).unwrap(), stored);
        assert!(read(&disk.copy_files(), directory).unwrap().is_copy);
        let bytes = disk.bytes(&directory.join(NAME)).unwrap();
        let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/witnesses");
        frozen(&fixtures.join("v2"), &bytes);
        disk.set_bytes(&directory.join(NAME), std::fs::read(fixtures.join("v1")).unwrap());
        assert_eq!(read(&disk, directory).unwrap(), stored);
        for position in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[position] ^= 0x10;
            for damaged in [&changed[..], &bytes[..position]] {
                disk.set_bytes(&directory.join(NAME), damaged);
                assert!(matches!(read(&disk, directory), Err(StartError::Witnesses { .. })), "byte {position}");
            }
        }
    }
}
