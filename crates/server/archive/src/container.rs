//! The outer layers of an archive: the tar in the gzip, the checksums, and where the entries of `state.bin` end.

use std::io;
use std::ops::Range;

use quorate_base::hex;
use quorate_base::msgpack::{Malformed, Scan};
use ring::digest::{Context, SHA256, digest};
use serde::Deserialize;
use tar::{EntryType, Header};

use crate::extras::EXTRAS_BYTES_MAX;
use crate::gunzip::{Gunzip, Unpacked};
use crate::kind::Kind;

/// The files of an archive.
pub(crate) const META: &str = "meta.json";
pub(crate) const STATE: &str = "state.bin";
pub(crate) const SUMS: &str = "SHA256SUMS";

/// Tar works in blocks of this size.
pub(crate) const BLOCK_BYTES: usize = 512;

/// The most bytes in any file except the state, and in all extended headers together. Most have a few hundred.
const SMALL_BYTES_MAX: usize = 2 * EXTRAS_BYTES_MAX;

/// The most bytes in one entry. No registration or value that servers accept is larger.
pub(crate) const ENTRY_BYTES_MAX: usize = 64 << 20;

/// What an archive says about itself, in `meta.json`. The names are those of HashiCorp's Raft.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Meta {
    /// The version of its format; 1.
    pub version: u64,
    /// A name for the archive.
    #[serde(rename = "ID")]
    pub id: String,
    /// The index at which it was taken.
    pub index: u64,
    /// The term at that time.
    pub term: u64,
    /// The size of `state.bin`.
    pub size: u64,
    /// The id of the cluster that saved it, or nothing. Consul neither writes nor reads this.
    pub cluster: String,
    /// That cluster's datacenter, or nothing. Consul neither writes nor reads this.
    pub datacenter: String,
}

impl Meta {
    /// When it was saved, in milliseconds since the Unix epoch. Consul's ids end with that too.
    pub fn saved_ms(&self) -> Option<u64> {
        self.id.splitn(3, '-').nth(2)?.parse().ok()
    }
}

/// What can be wrong with the outer layers.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Broken {
    #[error("gzip: {0}")]
    Gzip(#[from] io::Error),
    #[error("its tar is damaged")]
    Tar,
    #[error("it contains the unexpected file {0:?}")]
    UnknownFile(String),
    #[error("it contains {0} twice")]
    Twice(&'static str),
    #[error("{0} is too large")]
    TooLarge(String),
    #[error("{0} is missing")]
    Missing(&'static str),
    #[error("{META}: {0}")]
    Meta(#[from] serde_json::Error),
    #[error("the checksum of {0} is wrong")]
    Checksum(&'static str),
    #[error("{STATE}: {0}")]
    Malformed(#[from] Malformed),
    #[error("an entry has more than {ENTRY_BYTES_MAX} bytes")]
    EntryTooLarge,
    #[error("{STATE} ends within an entry")]
    EntryCutShort,
}

/// A piece of an archive.
pub(crate) enum Part {
    /// `meta.json`, which comes first.
    Meta(Meta),
    /// The first value of `state.bin`. It is at this range of [`Unpacker::state`] until the next part is taken.
    Header(Range<usize>),
    /// An entry of `state.bin`, with the range of its value.
    Entry(Kind, Range<usize>),
    /// An extended header of the tar.
    Extras(Vec<u8>),
    /// More bytes must be fed first.
    Starved,
    /// The archive is complete and its checksums match.
    End,
}

/// Where in the tar the reader is.
#[derive(Clone, Copy, Default)]
enum TarPosition {
    /// Before the header of a file.
    #[default]
    Head,
    /// Before the content of a small file of this size.
    Small(File, usize),
    /// In `state.bin`: how many bytes of it are left, and how much padding follows.
    State(u64, usize),
    /// After the last file.
    End,
}

#[derive(Clone, Copy)]
enum File {
    Meta,
    Sums,
    Extras,
}

/// Takes an archive apart as it arrives.
#[derive(Default)]
pub(crate) struct Unpacker {
    pub(crate) gunzip: Gunzip,
    at: TarPosition,
    meta_sum: Option<String>,
    state_sum: Option<Context>,
    sums: Option<String>,
    /// How many bytes of extended headers were read.
    extras_bytes: usize,
    /// A part of `state.bin`, which was read up to `read`.
    pub(crate) state: Vec<u8>,
    read: usize,
    /// Looks for the end of the value at `read`.
    scan: Scan,
    has_header: bool,
}

impl Unpacker {
    pub(crate) fn next(&mut self) -> Result<Part, Broken> {
        loop {
            if let Some(part) = self.read()? {
                return Ok(part);
            }
            match self.gunzip.unpack()? {
                Unpacked::More => {}
                Unpacked::Starved => return Ok(Part::Starved),
                Unpacked::End => return self.verify().map(|()| Part::End),
            }
        }
    }

    /// The next part of what is unpacked so far; `None` if more must be unpacked first.
    fn read(&mut self) -> Result<Option<Part>, Broken> {
        loop {
            if let Some(part) = self.next_value()? {
                return Ok(Some(part));
            }
            self.state.drain(..std::mem::take(&mut self.read));
            if self.state.len() > ENTRY_BYTES_MAX {
                return Err(Broken::EntryTooLarge);
            }
            match self.at {
                TarPosition::Head => {
                    let Some(head) = self.gunzip.take(BLOCK_BYTES) else { return Ok(None) };
                    let at = open(Header::from_byte_slice(head))?;
                    self.admit(at)?;
                    self.at = at;
                }
                TarPosition::Small(file, size) => {
                    let Some(content) = self.gunzip.take(size + padding(size as u64)) else { return Ok(None) };
                    let content = content[..size].to_vec();
                    self.at = TarPosition::Head;
                    match file {
                        File::Meta => {
                            self.meta_sum = Some(hex(digest(&SHA256, &content).as_ref()));
                            return Ok(Some(Part::Meta(quorate_json::from_slice(&content)?)));
                        }
                        File::Sums => self.sums = Some(String::from_utf8_lossy(&content).into_owned()),
                        File::Extras => return Ok(Some(Part::Extras(content))),
                    }
                }
                TarPosition::State(0, padding) => {
                    if self.gunzip.take(padding).is_none() {
                        return Ok(None);
                    }
                    self.at = TarPosition::Head;
                }
                TarPosition::State(left, padding) => {
                    let length = usize::try_from(left).unwrap_or(usize::MAX).min(self.gunzip.available());
                    let Some(bytes) = self.gunzip.take(length).filter(|bytes| !bytes.is_empty()) else {
                        return Ok(None);
                    };
                    self.state.extend_from_slice(bytes);
                    if let Some(sum) = &mut self.state_sum {
                        sum.update(bytes);
                    }
                    self.at = TarPosition::State(left - length as u64, padding);
                }
                TarPosition::End => {
                    let rest = self.gunzip.take(self.gunzip.available()).unwrap_or_default();
                    return if rest.iter().all(|byte| *byte == 0) { Ok(None) } else { Err(Broken::Tar) };
                }
            }
        }
    }

    /// The header or the next entry of `state.bin`; `None` if it is incomplete.
    fn next_value(&mut self) -> Result<Option<Part>, Malformed> {
        // Each value but the header follows a byte with its kind.
        let start = self.read + usize::from(self.has_header);
        let Some(rest) = self.state.get(start..) else { return Ok(None) };
        let Some(length) = self.scan.end(rest)? else { return Ok(None) };
        self.read = start + length;
        self.scan = Scan::default();
        Ok(Some(match std::mem::replace(&mut self.has_header, true) {
            false => Part::Header(start..self.read),
            true => Part::Entry(Kind::from_number(self.state[start - 1]), start..self.read),
        }))
    }

    /// Refuses a file that can't come here. A second `state.bin` would escape the checksum of the first.
    fn admit(&mut self, at: TarPosition) -> Result<(), Broken> {
        let (name, is_known) = match at {
            TarPosition::State(..) if self.meta_sum.is_none() => return Err(Broken::Missing(META)),
            TarPosition::State(..) => (STATE, self.state_sum.replace(Context::new(&SHA256)).is_some()),
            TarPosition::Small(File::Meta, _) => (META, self.meta_sum.is_some()),
            TarPosition::Small(File::Sums, _) => (SUMS, self.sums.is_some()),
            TarPosition::Small(File::Extras, size) => {
                self.extras_bytes += size;
                let is_allowed = self.extras_bytes <= SMALL_BYTES_MAX;
                return if is_allowed { Ok(()) } else { Err(Broken::TooLarge("an extended header".to_owned())) };
            }
            TarPosition::Head | TarPosition::End => return Ok(()),
        };
        if is_known { Err(Broken::Twice(name)) } else { Ok(()) }
    }

    /// Compares the checksums at the end of the archive, and checks that nothing is left over.
    fn verify(&mut self) -> Result<(), Broken> {
        if !matches!(self.at, TarPosition::Head | TarPosition::End) || self.gunzip.available() > 0 {
            return Err(Broken::Tar);
        }
        let meta_sum = self.meta_sum.take().ok_or(Broken::Missing(META))?;
        let state_sum = self.state_sum.take().ok_or(Broken::Missing(STATE))?;
        let sums = self.sums.take().ok_or(Broken::Missing(SUMS))?;
        for (name, sum) in [(META, meta_sum), (STATE, hex(state_sum.finish().as_ref()))] {
            let mut lines = sums.lines().filter_map(|line| line.split_once("  "));
            if !lines.any(|(listed, file)| file == name && listed == sum) {
                return Err(Broken::Checksum(name));
            }
        }
        if self.state.is_empty() && self.has_header { Ok(()) } else { Err(Broken::EntryCutShort) }
    }
}

/// Where the reader is after the header of a file.
fn open(head: &Header) -> Result<TarPosition, Broken> {
    let bytes = head.as_bytes();
    if bytes.iter().all(|byte| *byte == 0) {
        return Ok(TarPosition::End);
    }
    // The checksum is the sum of all bytes, with spaces in its own place.
    const CHECKSUM: Range<usize> = 148..156;
    let is_summed = |at: &usize| !CHECKSUM.contains(at);
    let sum: u32 = bytes.iter().enumerate().filter(|(at, _)| is_summed(at)).map(|(_, byte)| u32::from(*byte)).sum();
    if head.cksum().map_err(|_| Broken::Tar)? != sum + 8 * u32::from(b' ') {
        return Err(Broken::Tar);
    }
    let size = head.entry_size().map_err(|_| Broken::Tar)?;
    let name = String::from_utf8_lossy(&head.path_bytes()).into_owned();
    let file = match (head.entry_type(), &*name) {
        (EntryType::XHeader, _) => File::Extras,
        (EntryType::Regular, META) => File::Meta,
        (EntryType::Regular, SUMS) => File::Sums,
        (EntryType::Regular, STATE) => return Ok(TarPosition::State(size, padding(size))),
        _ => return Err(Broken::UnknownFile(name)),
    };
    if size > SMALL_BYTES_MAX as u64 {
        Err(Broken::TooLarge(name))
    } else {
        Ok(TarPosition::Small(file, size as usize))
    }
}

/// How many zeroes fill up the last block of a file of this size.
pub(crate) fn padding(size: u64) -> usize {
    let used = (size % BLOCK_BYTES as u64) as usize;
    (BLOCK_BYTES - used) % BLOCK_BYTES
}
