//! Batches of messages as bytes, in both dialects.
//!
//! A batch has three tables, of types, targets and senders, and a list of envelopes that point into them. A broken
//! table spoils the batch. A broken envelope spoils only itself.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;

use super::messages::{self, MessageBatch, MessageEnvelope, MessageHeader};
use crate::remote::{Format, Name, Payload};

/// The most entries in a batch, its tables included. An entry of two bytes takes about a hundred in memory. Proto.Actor
/// puts 1,000 messages into a batch by default.
const ENTRIES_MAX: usize = 200_000;

/// The longest type name, target, sender's address and sender's id. Each letter that points to one may copy it.
const NAME_BYTES_MAX: usize = 2 << 10;

/// The most bytes that the headers of one letter take on the wire. Short ones take many times as much in memory.
const HEADER_BYTES_MAX: usize = 64 << 10;

/// The first byte of a PID with an address: field 1, with a length. As text it is a line feed, which starts no name.
const PID_START: u8 = 0x0A;

const PROTOBUF: i32 = 0;
const JSON: i32 = 1;

/// One of the two forms of Proto.Actor's wire. The handshake does not say which one a node speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// protoactor-go until August 2025. A batch names its targets by whole PIDs. A protobuf message of a type that the
    /// program does not know ends its process.
    Old,
    /// Later protoactor-go, and Proto.Actor for .NET since July 2022. A batch names its targets by their ids.
    New,
}

/// A PID, cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Who {
    pub address: Name,
    pub id: Name,
    pub request_id: u32,
}

impl From<messages::Pid> for Who {
    fn from(pid: messages::Pid) -> Self {
        Self { address: pid.address.into(), id: pid.id.into(), request_id: pid.request_id }
    }
}

impl From<&Who> for messages::Pid {
    fn from(who: &Who) -> Self {
        Self { address: who.address.to_string(), id: who.id.to_string(), request_id: who.request_id }
    }
}

/// One message, without the batch around it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Letter {
    pub target: Name,
    pub target_request_id: u32,
    pub sender: Option<Who>,
    /// Protobuf or JSON.
    pub payload: Payload,
    pub headers: Vec<(Name, Name)>,
}

impl Letter {
    /// A protobuf message from nobody.
    pub(super) fn new(target: Name, type_name: &'static str, message: &impl Message) -> Self {
        Self::with(target, messages::payload(type_name, message))
    }

    pub(super) fn with(target: Name, payload: Payload) -> Self {
        Self { target, target_request_id: 0, sender: None, payload, headers: Vec::new() }
    }
}

/// Why a whole batch can't be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum BatchError {
    #[error("a batch is not valid protobuf: {0}")]
    Protobuf(#[from] prost::DecodeError),
    #[error("a batch is cut short or has a field that is no list")]
    Shape,
    #[error("a batch has more than {ENTRIES_MAX} entries")]
    TooLong,
    #[error("a batch has a target that is not UTF-8")]
    Target,
}

/// An envelope that can't be read, and as much of it as could.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Spoiled {
    pub target: Option<Name>,
    pub type_name: Option<Name>,
    pub sender: Option<Who>,
    pub why: String,
}

/// A batch that has arrived. It yields its letters in order. An entry of its tables that is too long is `None`.
#[derive(Default)]
pub(super) struct Batch {
    /// Unknown only if the batch is empty.
    pub dialect: Option<Dialect>,
    pub type_names: Vec<Option<Name>>,
    targets: Vec<Option<Name>>,
    senders: Vec<Option<Who>>,
    envelopes: std::vec::IntoIter<MessageEnvelope>,
}

impl Batch {
    /// Reads either dialect.
    pub(super) fn read(bytes: Bytes) -> Result<Self, BatchError> {
        check_length(&bytes)?;
        let batch = MessageBatch::decode(bytes)?;
        let fits = |name: &str| name.len() <= NAME_BYTES_MAX;
        let target = |target: &Bytes| read_target(target).map(|id| fits(&id).then_some(id));
        let sender = |pid: messages::Pid| (fits(&pid.address) && fits(&pid.id)).then(|| pid.into());
        Ok(Self {
            dialect: batch.targets.first().map(|target| dialect_of(target)),
            type_names: batch.type_names.into_iter().map(|name| fits(&name).then(|| name.into())).collect(),
            targets: batch.targets.iter().map(target).collect::<Result<_, _>>()?,
            senders: batch.senders.into_iter().map(sender).collect(),
            envelopes: batch.envelopes.into_iter(),
        })
    }

    fn open(&self, envelope: MessageEnvelope) -> Result<Letter, Box<Spoiled>> {
        let target = entry(&self.targets, envelope.target);
        let type_name = entry(&self.type_names, envelope.type_id);
        let sender = entry(&self.senders, envelope.sender.saturating_sub(1));
        let sender = sender.map(|sender| Who { request_id: envelope.sender_request_id, ..sender });
        let missing = |what| format!("its {what} is not in the batch, or is over {NAME_BYTES_MAX} bytes");
        let format = match envelope.serializer_id {
            _ if envelope.sender != 0 && sender.is_none() => Err(missing("sender")),
            PROTOBUF => Ok(Format::Protobuf),
            JSON => Ok(Format::Json),
            other => Err(format!("it is written by serializer {other}; this node has 0 (protobuf) and 1 (JSON)")),
        };
        match (target, type_name, format.and_then(|format| Ok((format, read_headers(envelope.header)?)))) {
            (Some(target), Some(type_name), Ok((format, headers))) => {
                let payload = Payload { type_name, format, body: envelope.data };
                Ok(Letter { target, target_request_id: envelope.target_request_id, sender, payload, headers })
            }
            (target, type_name, rest) => {
                let why = rest.err().unwrap_or_else(|| missing("target or type"));
                Err(Box::new(Spoiled { target, type_name, sender, why }))
            }
        }
    }
}

impl Iterator for Batch {
    type Item = Result<Letter, Box<Spoiled>>;

    fn next(&mut self) -> Option<Self::Item> {
        self.envelopes.next().map(|envelope| self.open(envelope))
    }
}

fn entry<T: Clone>(table: &[Option<T>], index: i32) -> Option<T> {
    table.get(usize::try_from(index).ok()?)?.clone()
}

fn read_headers(header: Bytes) -> Result<Vec<(Name, Name)>, String> {
    if header.len() > HEADER_BYTES_MAX {
        return Err(format!("its headers are over {HEADER_BYTES_MAX} bytes"));
    }
    let header = MessageHeader::decode(header).map_err(|error| format!("its headers are broken: {error}"))?;
    Ok(header.entries.into_iter().map(|(key, value)| (key.into(), value.into())).collect())
}

fn dialect_of(target: &[u8]) -> Dialect {
    if target.first() == Some(&PID_START) { Dialect::Old } else { Dialect::New }
}

/// The address in an old target is the one that the peer has dialled, so it says nothing new.
fn read_target(target: &[u8]) -> Result<Name, BatchError> {
    match dialect_of(target) {
        Dialect::Old => Ok(messages::Pid::decode(target)?.id.into()),
        Dialect::New => str::from_utf8(target).map(Name::from).map_err(|_| BatchError::Target),
    }
}

/// Counts the fields of a batch without reading them. A number in a field of a later version is passed over.
fn check_length(mut batch: &[u8]) -> Result<(), BatchError> {
    const VARINT: usize = 0;
    const WITH_LENGTH: usize = 2;
    for _ in 0..=ENTRIES_MAX {
        if batch.is_empty() {
            return Ok(());
        }
        let key = prost::decode_length_delimiter(&mut batch)?;
        let value = prost::decode_length_delimiter(&mut batch)?;
        match key & 0b111 {
            VARINT => {}
            WITH_LENGTH => batch = batch.get(value..).ok_or(BatchError::Shape)?,
            _ => return Err(BatchError::Shape),
        }
    }
    Err(BatchError::TooLong)
}

/// Writes letters for the node at `address` as one batch.
pub(super) fn write(dialect: Dialect, address: &str, letters: impl IntoIterator<Item = Letter>) -> Bytes {
    let mut type_names = Table::new();
    let mut targets = Table::new();
    let mut senders = Table::new();
    let envelopes = letters.into_iter().map(|letter| {
        let entries = letter.headers.iter().map(|(key, value)| (key.to_string(), value.to_string()));
        MessageEnvelope {
            type_id: type_names.index(letter.payload.type_name),
            data: letter.payload.body,
            target: targets.index(letter.target),
            serializer_id: if letter.payload.format == Format::Json { JSON } else { PROTOBUF },
            header: MessageHeader { entries: entries.collect() }.encode_to_vec().into(),
            target_request_id: letter.target_request_id,
            sender_request_id: letter.sender.as_ref().map_or(0, |sender| sender.request_id),
            sender: letter.sender.map_or(0, |sender| senders.index((sender.id, sender.address)) + 1),
        }
    });
    let envelopes = envelopes.collect();
    let pid = |address: &str, id: &str| messages::Pid { address: address.into(), id: id.into(), request_id: 0 };
    let target = |id: &Name| match dialect {
        Dialect::Old => Bytes::from(pid(address, id).encode_to_vec()),
        Dialect::New => Bytes::copy_from_slice(id.as_bytes()),
    };
    let batch = MessageBatch {
        type_names: type_names.entries.iter().map(Name::to_string).collect(),
        targets: targets.entries.iter().map(target).collect(),
        envelopes,
        senders: senders.entries.iter().map(|(id, address)| pid(address, id)).collect(),
    };
    batch.encode_to_vec().into()
}

/// Whether a batch can name this target in both dialects.
pub(super) fn can_name(target: &str) -> bool {
    dialect_of(target.as_bytes()) == Dialect::New
}

/// Numbers its entries in the order in which they first come.
struct Table<T> {
    entries: Vec<T>,
    indexes: BTreeMap<T, i32>,
}

impl<T: Clone + Ord> Table<T> {
    fn new() -> Self {
        Self { entries: Vec::new(), indexes: BTreeMap::new() }
    }

    fn index(&mut self, entry: T) -> i32 {
        *self.indexes.entry(entry).or_insert_with_key(|entry| {
            self.entries.push(entry.clone());
            self.entries.len() as i32 - 1
        })
    }
}
