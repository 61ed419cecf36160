//! Quorate's earlier archive format, which can still be read.
//!
//! A stream of frames (`base::framing::stream`) that begins with `QUORATE\n`. Its version is the format of the records,
//! which `codec` describes. The fields of its head are the index (u64), the time in ms (u64) and the writer's version
//! as text. The first release framed the same content differently: see [`first_framing`](super::first_framing).

use quorate_archive::{ArchiveError, Kind, Meta, Next};
use quorate_base::framing::Broken;
use quorate_base::framing::head::{BadHead, FileKind};
use quorate_base::framing::stream::{Part, StreamKind, StreamReader, Unreadable};
use quorate_state::{AclEntry, FORMAT_FIRST, Header, Record};

use super::first_framing::LegacyReader;
use crate::codec::{self, FORMAT_NEWEST, Format};

/// The files of these archives.
pub(crate) const KIND: StreamKind = StreamKind {
    file: FileKind { magic: *b"QUORATE\n", newest_version: FORMAT_NEWEST as u32, fields_bytes_max: HEADER_BYTES_MAX },
    record_bytes_max: RECORD_BYTES_MAX,
};
/// Two numbers and the name of a version, however long that gets.
const HEADER_BYTES_MAX: usize = 4096;
/// The maximum number of bytes in one record. No registration or value that servers accept is larger.
const RECORD_BYTES_MAX: usize = 64 << 20;

/// Reads such an archive as it arrives.
pub(crate) struct NativeReader {
    stream: Stream,
    /// From the head, which comes before all records.
    format: Format,
    has_input_ended: bool,
}

impl Default for NativeReader {
    fn default() -> Self {
        Self { stream: Stream::Undecided(Vec::new()), format: Format::default(), has_input_ended: false }
    }
}

impl NativeReader {
    pub(crate) fn feed(&mut self, bytes: &[u8]) {
        self.stream.feed(bytes);
    }

    pub(crate) fn end_input(&mut self) {
        self.has_input_ended = true;
    }

    /// Continues reading, like [`ArchiveReader::next`](super::ArchiveReader::next).
    pub(crate) fn next(&mut self, records: &mut Vec<Record>) -> Result<Next, ArchiveError> {
        loop {
            match self.stream.next_part().map_err(archive_error)? {
                Some(Part::Head { version, fields }) => {
                    let known = Format::try_from(version).ok().and_then(|format| codec::known(format).ok());
                    self.format = known.ok_or_else(|| newer(version))?;
                    let damaged = || ArchiveError::Damaged("it has no header".to_owned());
                    return read_header(fields).map(Next::Meta).ok_or_else(damaged);
                }
                Some(Part::Record(bytes)) => {
                    let damaged = |error| ArchiveError::Damaged(format!("a record: {error}"));
                    let record = codec::decode_record(bytes, self.format).map_err(damaged)?;
                    let kind = kind_of(&record);
                    let bytes = bytes.len();
                    records.push(match record {
                        // The cluster that restores the archive decides which format is active.
                        Record::Header(header) => Record::Header(Header { format: FORMAT_FIRST, ..header }),
                        record => record,
                    });
                    return Ok(Next::Entry { kind, bytes, left_out: None });
                }
                // More bytes after this are an error.
                Some(Part::End(_)) => {}
                None if !self.has_input_ended => return Ok(Next::Starved),
                None => return self.stream.finish().map(|()| Next::End).map_err(archive_error),
            }
        }
    }
}

/// The frames of an archive.
enum Stream {
    /// The bytes so far, until the whole head is there: only its checksum tells the framings apart.
    Undecided(Vec<u8>),
    Current(StreamReader),
    Legacy(LegacyReader),
}

impl Stream {
    fn feed(&mut self, bytes: &[u8]) {
        match self {
            Self::Current(reader) => reader.feed(bytes),
            Self::Legacy(reader) => reader.feed(bytes),
            Self::Undecided(fed) => {
                fed.extend_from_slice(bytes);
                let legacy = match KIND.file.read_head(fed) {
                    Err(BadHead::Broken(Broken::Torn)) => return,
                    Err(BadHead::Broken(Broken::Damaged)) => LegacyReader::recognise(&KIND, fed),
                    Ok(_) | Err(_) => None,
                };
                let current = || {
                    let mut reader = StreamReader::new(KIND);
                    reader.feed(fed);
                    Self::Current(reader)
                };
                *self = legacy.map_or_else(current, Self::Legacy);
            }
        }
    }

    fn next_part(&mut self) -> Result<Option<Part<'_>>, Unreadable> {
        match self {
            Self::Undecided(_) => Ok(None),
            Self::Current(reader) => reader.next_part(),
            Self::Legacy(reader) => reader.next_part(),
        }
    }

    fn finish(&self) -> Result<(), Unreadable> {
        match self {
            Self::Undecided(fed) => Err(Unreadable::CutShort(fed.len() as u64)),
            Self::Current(reader) => reader.finish(),
            Self::Legacy(reader) => reader.finish(),
        }
    }
}

/// The kind of entry that holds such a record in Consul's format.
fn kind_of(record: &Record) -> Kind {
    match record {
        Record::Node(_) | Record::Service(_) | Record::Check(_) => Kind::REGISTRATION,
        Record::Key(..) | Record::Document(..) => Kind::KEY,
        Record::Tombstone(..) => Kind::TOMBSTONE,
        Record::Session(_) => Kind::SESSION,
        Record::Coordinate(_) => Kind::COORDINATES,
        Record::Autopilot(_) => Kind::AUTOPILOT,
        Record::Query(_) => Kind::QUERY,
        Record::Config(_) => Kind::CONFIG_ENTRY,
        Record::VirtualIp(_) | Record::LastVirtualIp(_) => Kind::VIRTUAL_IP,
        Record::ServiceCa(_) => Kind::CA_CONFIG,
        Record::Acl(AclEntry::Token(_)) => Kind::TOKEN,
        Record::Acl(AclEntry::Policy(_)) => Kind::POLICY,
        Record::Acl(AclEntry::Role(_)) => Kind::ROLE,
        Record::Acl(AclEntry::AuthMethod(_)) => Kind::AUTH_METHOD,
        Record::Acl(AclEntry::BindingRule(_)) => Kind::BINDING_RULE,
        // Bookkeeping. It counts too, or an archive could bring any amount of it.
        Record::Header(_)
        | Record::AclBootstrap(_)
        | Record::DocumentsChanged(_)
        | Record::Migration(_)
        | Record::History(_)
        | Record::LockDelay(..)
        | Record::Mark(..)
        | Record::Staging(..)
        | Record::Staged(_)
        | Record::Kept(_)
        | Record::Tokens(_)
        | Record::Ca(_)
        | Record::Roster(_)
        | Record::Federation(_) => Kind::INDEX,
    }
}

fn newer(version: u32) -> ArchiveError {
    ArchiveError::Newer(format!("it is of format {version}; this Quorate reads formats up to {FORMAT_NEWEST}"))
}

fn archive_error(unreadable: Unreadable) -> ArchiveError {
    match unreadable {
        Unreadable::Foreign => ArchiveError::Damaged("it does not start like one".to_owned()),
        Unreadable::Version(version) => newer(version),
        Unreadable::Damaged { offset, what } => ArchiveError::Damaged(format!("at byte {offset}: {what}")),
        Unreadable::CutShort(_) => ArchiveError::CutShort,
    }
}

fn read_header(bytes: &[u8]) -> Option<Meta> {
    let (index, rest) = bytes.split_first_chunk()?;
    let (created_ms, _) = rest.split_first_chunk()?;
    let index = u64::from_le_bytes(*index);
    let created_ms = u64::from_le_bytes(*created_ms);
    Some(Meta { id: format!("{index}-{created_ms}"), index, ..Meta::default() })
}
