//! How commands and records are encoded in log entries, snapshot files and archives.
//!
//! Numbers are LEB128 varints, texts and byte strings are preceded by their length, lists by their count, and enums
//! begin with a tag byte. Fields have the order given in `layout.rs`. Tags and orders are never reused; every addition
//! needs a new format.
//!
//! A decoder always knows the format. Commands start with theirs, and records have that of the file around them. An
//! archive names it in its head, a snapshot in its first record; a snapshot that doesn't is in [`FORMAT_FIRST`]. All
//! formats up to [`FORMAT_NEWEST`] can be read forever. What is written is the cluster's active format
//! ([`quorate_state::State::format`]), so that its oldest member understands it.
//!
//! The bytes come from a disk or a network. Decoding never panics, allocates no more than the input justifies, and
//! never nests more than one level deep.

mod federation;
mod history;
mod joining;
mod layout;
mod mesh;
mod migration;
mod parts;
pub(crate) mod wire;

use bytes::Bytes;
use quorate_state::{Command, Operation, Record};

pub use quorate_state::{FORMAT_BASELINE, FORMAT_FIRST, FORMAT_NEWEST, Format};
pub use wire::{Malformed, NeedsNewerFormat};
use wire::{Reader, Wire, Writer};

/// What the first record of a snapshot starts with if it names the format. No record has this tag.
const FORMAT_MARK: u8 = 0;

/// The format in which an operation is written: the active one, unless it activates a newer one. So servers that don't
/// know that one stop there instead of continuing without it.
fn format_of(operation: &Operation, active: Format) -> Format {
    match operation {
        Operation::ActivateFormat(format) => active.max(*format),
        _ => active,
    }
}

/// Encodes a command for the log.
pub fn encode_command(command: &Command, active: Format) -> Result<Bytes, NeedsNewerFormat> {
    let format = format_of(&command.operation, active);
    if format > FORMAT_NEWEST {
        return Err(NeedsNewerFormat { needed: format, format: FORMAT_NEWEST });
    }
    // Enough for a small write; a larger one reallocates once.
    let mut bytes = Vec::with_capacity(256);
    bytes.push(format);
    let mut writer = Writer::new(&mut bytes, format);
    command.put(&mut writer);
    writer.finish()?;
    Ok(bytes.into())
}

/// Decodes a command from the log.
pub fn decode_command(bytes: &[u8]) -> Result<Command, Malformed> {
    decode_with_format(bytes)
}

/// Decodes a value whose first byte names its format.
pub(crate) fn decode_with_format<T: Wire>(bytes: &[u8]) -> Result<T, Malformed> {
    let (format, rest) = bytes.split_first().ok_or(Malformed::Short)?;
    Reader::new(rest, known(*format)?).last()
}

/// Appends an encoded record to `out`.
pub fn encode_record(record: &Record, format: Format, out: &mut Vec<u8>) -> Result<(), NeedsNewerFormat> {
    let mut writer = Writer::new(out, format);
    record.put(&mut writer);
    writer.finish()
}

/// Decodes a record in this format.
pub fn decode_record(bytes: &[u8], format: Format) -> Result<Record, Malformed> {
    Reader::new(bytes, known(format)?).last()
}

/// The first record of a snapshot, which names the format; `None` for format 1, which needs no mark.
pub fn encode_format(format: Format) -> Option<[u8; 2]> {
    (format > FORMAT_FIRST).then_some([FORMAT_MARK, format])
}

/// Reads the records of a snapshot, of which the first may name the format.
pub struct SnapshotReader {
    format: Format,
}

impl Default for SnapshotReader {
    fn default() -> Self {
        Self { format: FORMAT_FIRST }
    }
}

impl SnapshotReader {
    /// Decodes the next record; `None` if it only names the format.
    pub fn read(&mut self, bytes: &[u8]) -> Result<Option<Record>, Malformed> {
        if let [FORMAT_MARK, format] = *bytes {
            self.format = known(format)?;
            return Ok(None);
        }
        decode_record(bytes, self.format).map(Some)
    }
}

/// The format, if this Quorate knows it.
pub fn known(format: Format) -> Result<Format, Malformed> {
    match format {
        FORMAT_FIRST..=FORMAT_NEWEST => Ok(format),
        0 => Err(Malformed::Tag(0)),
        found => Err(Malformed::Newer { found }),
    }
}

#[cfg(test)]
pub(crate) mod tests;
