//! `snapshot decode`: prints the entries of a snapshot as JSON. It needs no server.

use std::fs::File;
use std::io::{BufRead as _, BufReader};

use quorate_archive::{ArchiveDecoder, Decoded};

use super::output::{Failure, write};
use super::snapshot::{CHUNK_BYTES, cannot_open, file_of};
use crate::flags::SnapshotDecodeFlags;

/// How the snapshots of Quorate's first release start. They don't contain Consul's entries.
const FIRST_FORMAT_MAGIC: &[u8] = b"QUORATE\n";

/// Prints a file as it is read, so a damaged one still shows the entries before the damage.
pub(super) fn decode(flags: SnapshotDecodeFlags) -> Result<(), Failure> {
    let failed = "Error reading snapshot";
    let path = file_of(flags.arguments)?;
    let file = File::open(&path).map_err(|error| cannot_open(&path, &error))?;
    let mut file = BufReader::with_capacity(CHUNK_BYTES, file);
    if file.fill_buf().map_err(Failure::of(failed))?.starts_with(FIRST_FORMAT_MAGIC) {
        let remedy = "restore it into `quorate agent -dev`, and save it again";
        return Err(Failure::new(format!("{failed}: it is in the format of Quorate's first release; {remedy}")));
    }
    let mut decoder = ArchiveDecoder::default();
    let mut lines = Vec::new();
    loop {
        let decoded = decoder.next(&mut lines);
        if decoded != Ok(Decoded::Line) || lines.len() >= CHUNK_BYTES {
            write(&[&lines])?;
            lines.clear();
        }
        match decoded.map_err(Failure::of(failed))? {
            Decoded::Line => {}
            Decoded::Starved => {
                match file.fill_buf().map_err(Failure::of(failed))? {
                    [] => decoder.end_input(),
                    chunk => decoder.feed(chunk),
                }
                file.consume(file.buffer().len());
            }
            Decoded::End => return Ok(()),
        }
    }
}
