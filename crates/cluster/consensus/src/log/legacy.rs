//! The first framing of version 1, which the first release wrote. It is only read, and converted at startup.
//! `docs/internals/framing.md` draws it.
//!
//! Headers and records have the same lengths in both framings. So a converted file keeps its salt, and every record its
//! offset: the mark and the neighbouring files stay valid, and the files of one log may be of either framing.

use crate::codec::Reader;
use crate::log::record::{self, Decoded, FIELDS_BYTES, HEADER_BYTES as RECORD_HEADER_BYTES, Invalid, RecordPosition};
use crate::log::segment::{self, HEADER_BYTES, Header};

/// The only version that was written in this framing.
const VERSION: u32 = 1;

/// The length of the mark.
const MARK_BYTES: usize = 40;

/// The fields of a head with this magic, if it is intact. Its checksum covers all of it, with zeroes in its own place.
pub(crate) fn head_fields(head: &[u8], magic: [u8; 8]) -> Option<&[u8]> {
    let mut reader = Reader::new(head);
    let found = reader.take(magic.len())?;
    let version = reader.u32()?;
    let checksum = reader.u32()?;
    let computed = crc32c::crc32c_append(crc32c::crc32c_append(crc32c::crc32c(&head[..12]), &[0; 4]), reader.rest());
    (found == magic && version == VERSION && checksum == computed).then_some(reader.rest())
}

/// Reads the header of a log file. Never panics, whatever the bytes.
pub fn decode_header(bytes: &[u8]) -> Option<Header> {
    Header::from_fields(head_fields(bytes.get(..HEADER_BYTES as usize)?, segment::MAGIC)?)
}

/// The fields of the mark, if it is intact.
pub(crate) fn mark_fields(bytes: &[u8], magic: [u8; 8]) -> Option<&[u8]> {
    head_fields(bytes.get(..MARK_BYTES)?, magic)
}

/// Like [`record::length_of`]. Here the length at the front is that of the body alone.
pub(crate) fn length_of(header: &[u8; RECORD_HEADER_BYTES]) -> Result<u64, Invalid> {
    let [a, b, c, d, ..] = *header;
    let payload = u32::from_le_bytes([a, b, c, d]).saturating_add(FIELDS_BYTES as u32);
    let mut header = *header;
    header[..4].copy_from_slice(&payload.to_le_bytes());
    record::length_of(&header)
}

/// Like [`record::decode`].
pub fn decode(bytes: &[u8], place: RecordPosition) -> Result<Decoded, Invalid> {
    let header: &[u8; RECORD_HEADER_BYTES] = bytes.first_chunk().ok_or(Invalid::Short)?;
    if header.iter().all(|byte| *byte == 0) {
        return Err(Invalid::Empty);
    }
    let whole = bytes.get(..length_of(header)? as usize).ok_or(Invalid::Short)?;
    let [a, b, c, d, e, f, g, h, ..] = *header;
    let length = [a, b, c, d];
    let rest = &whole[8..];
    let covered = [&place.salt.to_le_bytes()[..], &place.offset.to_le_bytes(), &length, rest];
    if covered.into_iter().fold(0, crc32c::crc32c_append) != u32::from_le_bytes([e, f, g, h]) {
        return Err(Invalid::Checksum);
    }
    record::decode_payload(&rest[..FIELDS_BYTES + u32::from_le_bytes(length) as usize], whole.len())
}
