//! Reads an archive as it arrives.

use std::io;
use std::ops::Range;

use quorate_base::msgpack::{Malformed, Value};
use quorate_state::{Header, Record};

use crate::acl::Unfit;
use crate::audit::Audit;
use crate::config;
use crate::container::{Broken, Meta, Part, Unpacker};
use crate::entry::EntryReader;
use crate::extras;
use crate::kind::Kind;

/// Why an archive can't be restored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    /// It is damaged, or not an archive.
    #[error("the snapshot is damaged: {0}")]
    Damaged(String),
    /// It ends early.
    #[error("the snapshot is cut short")]
    CutShort,
    /// It was written by a newer release, in a format that this one does not know.
    #[error("the snapshot is from a newer release: {0}")]
    Newer(String),
    /// Restoring it would change the rights of requests without a token.
    #[error(
        "the snapshot's anonymous token has legacy rules; in Consul, turn them into a policy \
         (acl policy create -from-token, then acl token update -upgrade-legacy), and save a new snapshot"
    )]
    LegacyAnonymous,
}

impl From<Broken> for ArchiveError {
    fn from(broken: Broken) -> Self {
        match broken {
            Broken::Gzip(error) if error.kind() == io::ErrorKind::UnexpectedEof => Self::CutShort,
            other => Self::Damaged(other.to_string()),
        }
    }
}

impl From<Malformed> for ArchiveError {
    fn from(malformed: Malformed) -> Self {
        Broken::Malformed(malformed).into()
    }
}

/// Something read from an archive.
#[derive(Clone, Debug, PartialEq)]
pub enum Next {
    /// What it says about itself. This comes first.
    Meta(Meta),
    /// An entry, whose records were appended.
    Entry {
        kind: Kind,
        /// Its size in bytes.
        bytes: usize,
        /// A description of it, if Quorate has no place for it yet.
        left_out: Option<&'static str>,
    },
    /// A record of about this many bytes was put together from earlier entries, and appended.
    Assembled(usize),
    /// More bytes must be fed first.
    Starved,
    /// The archive is complete and its checksums match.
    End,
}

/// Reads an archive as it arrives: feed it bytes, take records.
#[derive(Default)]
pub struct ArchiveReader {
    unpacker: Unpacker,
    /// Whether all bytes were read, and their checksums match.
    is_verified: bool,
    entries: EntryReader,
    audit: Option<Audit>,
}

impl ArchiveReader {
    /// A slower reader, which also finds the [dropped fields](Self::dropped_fields).
    pub fn auditing() -> Self {
        Self { audit: Some(Audit::default()), ..Self::default() }
    }

    /// The paths of fields that were set in restored entries, but are missing from their records.
    pub fn dropped_fields(&self) -> impl Iterator<Item = &String> {
        self.audit.iter().flat_map(|audit| &audit.dropped)
    }

    /// Adds the next bytes of the archive.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.unpacker.gunzip.feed(bytes);
    }

    /// Says that no more bytes will arrive.
    pub fn end_input(&mut self) {
        self.unpacker.gunzip.end_input();
    }

    /// Reads on, and appends what is restored to `records`.
    pub fn next(&mut self, records: &mut Vec<Record>) -> Result<Next, ArchiveError> {
        while !self.is_verified {
            match self.unpacker.next()? {
                Part::Meta(meta) => return Ok(Next::Meta(meta)),
                Part::Header(at) => {
                    let header = Value::read(&self.unpacker.state[at])?;
                    let last_index = header.fields().find(|(name, _)| *name == b"LastIndex");
                    let index = last_index.map_or(0, |(_, index)| index.unsigned());
                    self.entries.last_index = index;
                    records.push(Record::Header(Header { index, ..Header::default() }));
                }
                Part::Entry(kind, at) => return self.read_entry(kind, at, records),
                Part::Extras(header) => {
                    let damaged = || ArchiveError::Damaged("an extended header of its tar is malformed".to_owned());
                    extras::read(&header, records).ok_or_else(damaged)?;
                }
                Part::Starved => return Ok(Next::Starved),
                Part::End => self.is_verified = true,
            }
        }
        let Some(entry) = self.entries.old_intentions.take(self.entries.last_index) else { return Ok(Next::End) };
        let record = config::read(&mut self.entries.config, &entry);
        records.push(record.map_err(|_| ArchiveError::Damaged("an intention can't be read".to_owned()))?);
        Ok(Next::Assembled(entry.len()))
    }

    fn read_entry(&mut self, kind: Kind, at: Range<usize>, records: &mut Vec<Record>) -> Result<Next, ArchiveError> {
        let value = &self.unpacker.state[at];
        let earlier = records.len();
        let left_out = match kind.left_out() {
            Some(what) => Some(what),
            None => match self.entries.read(kind, &Value::read(value)?, value.len(), records) {
                Ok(()) => None,
                Err(Unfit::LeftOut(what)) => Some(what),
                Err(Unfit::LegacyAnonymous) => return Err(ArchiveError::LegacyAnonymous),
            },
        };
        if let Some(audit) = &mut self.audit {
            audit.add(kind, &Value::read(value)?, &records[earlier..]);
        }
        Ok(Next::Entry { kind, bytes: 1 + value.len(), left_out })
    }
}
