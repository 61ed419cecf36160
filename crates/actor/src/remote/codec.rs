//! Turns values into named bytes and back.

use std::fmt;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::name::Name;
use super::nesting;

/// How the bytes of a payload are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Format {
    /// Protocol Buffers, by prost. Proto.Actor's nodes speak this.
    Protobuf,
    /// JSON, by serde.
    Json,
    /// MessagePack, by serde. Fields are written with their names, so that versions can differ.
    MessagePack,
}

/// A value on its way: the wire name of its type, and its bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Payload {
    /// The name by which both nodes know the type.
    pub type_name: Name,
    /// How `body` is written.
    pub format: Format,
    /// The value.
    pub body: Bytes,
}

/// Why a value did not become a payload, or the reverse. It concerns that one message only.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CodecError {
    /// The payload is of a type that the receiver does not take.
    #[error("expected {expected}, got a payload of type {got}")]
    Unexpected {
        /// The protocol or the payload type that the receiver takes.
        expected: Name,
        /// The payload's type.
        got: Name,
    },
    /// The bytes are not a value of the type.
    #[error("can't decode {0}: {1}")]
    Decode(Name, String),
    /// The format has no way to write the value, such as JSON for a map whose keys are not strings.
    #[error("can't encode {0}: {1}")]
    Encode(Name, String),
    /// The variant is marked `#[protocol(local)]`.
    #[error("{0} is local and can't be sent to another node")]
    Local(&'static str),
}

/// The wire name and the format of one payload type. `#[derive(Protocol)]` makes these for you.
///
/// A serde codec writes one format and reads both, so a running system can change between JSON and MessagePack.
///
/// ```
/// use quorate_actor::remote::Codec;
///
/// let codec = Codec::<Vec<u8>>::json("lottery.Numbers");
/// let payload = codec.encode(&vec![4, 8])?;
/// assert_eq!(payload.body, "[4,8]");
/// assert_eq!(codec.decode(&payload)?, [4, 8]);
/// # Ok::<(), quorate_actor::remote::CodecError>(())
/// ```
pub struct Codec<T> {
    name: Name,
    format: Format,
    write: fn(&T) -> Result<Vec<u8>, String>,
    read: fn(Format, &[u8]) -> Result<T, String>,
}

impl<T: Serialize + DeserializeOwned> Codec<T> {
    /// Writes MessagePack.
    pub fn message_pack(name: impl Into<Name>) -> Self {
        let write = |value: &T| rmp_serde::to_vec_named(value).map_err(|error| error.to_string());
        Self { name: name.into(), format: Format::MessagePack, write, read: read_by_serde }
    }

    /// Writes JSON.
    pub fn json(name: impl Into<Name>) -> Self {
        let write = |value: &T| serde_json::to_vec(value).map_err(|error| error.to_string());
        Self { name: name.into(), format: Format::Json, write, read: read_by_serde }
    }
}

impl<T: prost::Message + Default> Codec<T> {
    /// Writes Protocol Buffers under the message's full name, such as `bank.Deposit`.
    pub fn protobuf() -> Self
    where
        T: prost::Name,
    {
        Self::protobuf_named(T::full_name())
    }

    /// Writes Protocol Buffers under the given name.
    pub fn protobuf_named(name: impl Into<Name>) -> Self {
        let read = |format, body: &[u8]| match format {
            Format::Protobuf => T::decode(body).map_err(|error| error.to_string()),
            other => Err(format!("it is written as {other:?}, and this node reads it as Protobuf")),
        };
        Self { name: name.into(), format: Format::Protobuf, write: |value| Ok(value.encode_to_vec()), read }
    }
}

impl<T> Codec<T> {
    /// The wire name of the type.
    pub fn name(&self) -> &Name {
        &self.name
    }

    /// The format that it writes.
    pub fn format(&self) -> Format {
        self.format
    }

    /// Writes a value.
    pub fn encode(&self, value: &T) -> Result<Payload, CodecError> {
        let body = (self.write)(value).map_err(|why| CodecError::Encode(self.name.clone(), why))?;
        Ok(Payload { type_name: self.name.clone(), format: self.format, body: body.into() })
    }

    /// Reads a value. The payload must have this codec's name.
    pub fn decode(&self, payload: &Payload) -> Result<T, CodecError> {
        if payload.type_name != self.name {
            return Err(CodecError::Unexpected { expected: self.name.clone(), got: payload.type_name.clone() });
        }
        (self.read)(payload.format, &payload.body).map_err(|why| CodecError::Decode(self.name.clone(), why))
    }
}

fn read_by_serde<T: DeserializeOwned>(format: Format, body: &[u8]) -> Result<T, String> {
    match format {
        Format::MessagePack => {
            nesting::check(body)?;
            rmp_serde::from_slice(body).map_err(|error| error.to_string())
        }
        Format::Json => serde_json::from_slice(body).map_err(|error| error.to_string()),
        Format::Protobuf => Err("it is written as Protobuf, and this node reads it as JSON or MessagePack".into()),
    }
}

impl<T> Clone for Codec<T> {
    fn clone(&self) -> Self {
        Self { name: self.name.clone(), ..*self }
    }
}

impl<T> fmt::Debug for Codec<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Codec").field("name", &self.name).field("format", &self.format).finish()
    }
}
