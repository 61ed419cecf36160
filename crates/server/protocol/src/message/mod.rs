//! How requests and replies between servers are encoded.
//!
//! A message starts with [`MESSAGE_VERSION`] and the format of its values, which are encoded as in commands. A reply
//! has the format of its request. An error in a reply keeps everything that the caller acts on: whether a write may
//! have been carried out, who leads, whether to try again.
//!
//! No message is written in a format before [`FORMAT_BASELINE`]. Release 0.1.3 sends some requests in older ones,
//! down to the first, but it reads a reply in any format that it knows.

mod doctor;
mod federation;
mod feed;
mod history;
mod inspect;
mod mesh;
mod placement;
mod plain;
mod query;
mod refusal;
mod reply;
mod request;
mod restore;

use bytes::Bytes;
use quorate_state::FORMAT_OF_REFUSAL_KINDS;

use crate::codec::wire::{Malformed, NeedsNewerFormat, Reader, Wire, Writer, tagged};
use crate::codec::{FORMAT_BASELINE, FORMAT_NEWEST, Format, known};
use crate::error::Refusal;
use crate::query::Query;
use crate::request::{Reply, Request};
use crate::upgrade;

/// The version of everything in a message except its values. There is only one so far.
const MESSAGE_VERSION: u8 = 1;
/// The longest message in bytes, which limits how much a server buffers. It is well above the largest transaction and
/// most answers. A longer list can only be requested from the leader directly.
pub const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// Why a value can't be sent as a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unsendable {
    #[error("it takes {bytes} bytes to send, and the limit is {MESSAGE_BYTES_MAX}")]
    TooLong { bytes: usize },
    /// It contains something that the format can't express.
    #[error(transparent)]
    NeedsNewerFormat(#[from] NeedsNewerFormat),
}

impl From<Unsendable> for Refusal {
    fn from(error: Unsendable) -> Self {
        match error {
            Unsendable::NeedsNewerFormat(lack) => lack.into(),
            Unsendable::TooLong { .. } => Self::Rejected(error.to_string()),
        }
    }
}

/// Encodes a request for a server that knows this format.
pub fn encode_request(request: &Request, format: Format) -> Result<Bytes, Unsendable> {
    encode(format, |out| request.put(out))
}

/// Decodes a request. Also returns the format for its reply.
pub fn decode_request(bytes: &[u8]) -> Result<(Request, Format), Malformed> {
    /// A request is decoded before its token is checked.
    const MEMORY_BYTES_MAX: usize = MESSAGE_BYTES_MAX;
    let (reader, format) = begin(bytes)?;
    Ok((reader.with_memory_max(MEMORY_BYTES_MAX).last()?, format.max(FORMAT_BASELINE)))
}

/// Encodes a reply, leaving out an archive's bytes. If the reply is too long, it becomes an error that says so.
pub fn encode_reply(reply: &Result<Reply, Refusal>, format: Format) -> Bytes {
    let refusal = match reply {
        Ok(reply) => match encode(format, |out| tagged(REPLY, reply, out)) {
            Ok(bytes) => return bytes,
            Err(error) => {
                &Refusal::Unsendable(format!("the leader's answer can't be sent to the server that asked: {error}"))
            }
        },
        Err(refusal) => refusal,
    };
    let put = if format >= FORMAT_OF_REFUSAL_KINDS { Refusal::put } else { upgrade::refusals::put };
    // An error is short, and every format can express at least its text.
    let encoded = encode(format, |out| {
        out.push(REFUSAL);
        put(refusal, out);
    });
    encoded.unwrap_or_default()
}

pub fn decode_reply(bytes: &[u8]) -> Result<Result<Reply, Refusal>, Malformed> {
    let (mut reader, format) = begin(bytes)?;
    match reader.byte()? {
        REPLY => Ok(Ok(reader.last()?)),
        REFUSAL if format >= FORMAT_OF_REFUSAL_KINDS => Ok(Err(reader.last()?)),
        REFUSAL => Ok(Err(upgrade::refusals::take(reader)?)),
        tag => Err(Malformed::Tag(tag)),
    }
}

/// How many bytes a query takes when sent, as an estimate of its size in memory.
pub fn query_bytes(query: &Query) -> usize {
    let mut bytes = Vec::new();
    query.put(&mut Writer::new(&mut bytes, FORMAT_NEWEST));
    bytes.len()
}

const REPLY: u8 = 1;
const REFUSAL: u8 = 2;

fn encode(format: Format, put: impl FnOnce(&mut Writer<'_>)) -> Result<Bytes, Unsendable> {
    let mut bytes = Vec::with_capacity(256);
    bytes.extend([MESSAGE_VERSION, format]);
    let mut writer = Writer::new(&mut bytes, format);
    put(&mut writer);
    writer.finish()?;
    if bytes.len() > MESSAGE_BYTES_MAX { Err(Unsendable::TooLong { bytes: bytes.len() }) } else { Ok(bytes.into()) }
}

/// The values of a message, and their format.
fn begin(bytes: &[u8]) -> Result<(Reader<'_>, Format), Malformed> {
    let [version, format, values @ ..] = bytes else { return Err(Malformed::Short) };
    if *version != MESSAGE_VERSION {
        return Err(Malformed::Message(*version));
    }
    Ok((Reader::new(values, known(*format)?), *format))
}

#[cfg(test)]
mod tests;
