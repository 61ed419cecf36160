//! Go's structs as MessagePack maps: how their fields are read and written.
//!
//! Releases add fields, so unknown ones are ignored, and missing ones have Go's zero value. Writers sort the fields by
//! name, because Go does. Empty bytes are nil.

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use quorate_base::msgpack::{self, Value, put_bool, put_map, put_text, put_unsigned};

use super::message::{META_BYTES_MAX, Name, Versions};

/// The longest name of a member, in bytes. Names are in each datagram that is about the member, and in tables. Serf
/// allows 128 characters, and a host name can't be longer than this.
pub const NAME_BYTES_MAX: usize = 255;

/// Why a message can't be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The input is too short.
    #[error("it is cut short")]
    Short,
    /// No message, or none that is allowed in this place, starts with this byte.
    #[error("messages of type {0} are not expected here")]
    Kind(u8),
    /// The content is not MessagePack.
    #[error(transparent)]
    MessagePack(#[from] msgpack::Malformed),
    /// The content is MessagePack, but not a map of fields.
    #[error("it has no fields")]
    NoFields,
    /// A field has the wrong type, or a value that makes no sense.
    #[error("its field {0} has a value that is not allowed")]
    Field(&'static str),
    /// The content can't be decompressed, or would be larger than a sender can have meant.
    #[error("its compressed content is damaged or too large")]
    Compressed,
    /// It is longer than what is ever sent.
    #[error("it is longer than {0} bytes")]
    TooLong(usize),
}

/// The fields of a struct that was received.
pub(super) struct Fields<'a>(Vec<(Value<'a>, Value<'a>)>);

impl<'a> Fields<'a> {
    /// Reads the struct at the start of `bytes`.
    pub(super) fn read(mut bytes: &'a [u8]) -> Result<Self, Malformed> {
        Self::next(&mut bytes)
    }

    /// Reads the struct that follows the byte `kind`.
    pub(super) fn after(kind: u8, bytes: &'a [u8]) -> Result<Self, Malformed> {
        let (&first, rest) = bytes.split_first().ok_or(Malformed::Short)?;
        if first == kind { Self::read(rest) } else { Err(Malformed::Kind(first)) }
    }

    /// Reads the struct at the start of `rest` and leaves what follows it.
    pub(super) fn next(rest: &mut &'a [u8]) -> Result<Self, Malformed> {
        Self::of(next_value(rest)?)
    }

    pub(super) fn of(value: Value<'a>) -> Result<Self, Malformed> {
        if let Value::Map(fields) = value { Ok(Self(fields)) } else { Err(Malformed::NoFields) }
    }

    /// Of two fields with the same name, Go takes the last.
    pub(super) fn value(&self, name: &str) -> &Value<'a> {
        let field = self.0.iter().rfind(|(key, _)| key.bytes() == name.as_bytes());
        field.map_or(&Value::Nil, |(_, value)| value)
    }

    /// Takes a list, or a struct inside this one, out of its field.
    pub(super) fn take(&mut self, name: &str) -> Value<'a> {
        let field = self.0.iter_mut().rfind(|(key, _)| key.bytes() == name.as_bytes());
        field.map_or(Value::Nil, |(_, value)| std::mem::replace(value, Value::Nil))
    }

    pub(super) fn list(&mut self, name: &'static str) -> Result<Vec<Value<'a>>, Malformed> {
        match self.take(name) {
            Value::Nil => Ok(Vec::new()),
            Value::List(items) => Ok(items),
            _ => Err(Malformed::Field(name)),
        }
    }

    pub(super) fn number<T: TryFrom<u64>>(&self, name: &'static str) -> Result<T, Malformed> {
        number(self.value(name)).ok_or(Malformed::Field(name))
    }

    pub(super) fn is_true(&self, name: &'static str) -> Result<bool, Malformed> {
        match self.value(name) {
            Value::Nil => Ok(false),
            Value::Bool(flag) => Ok(*flag),
            _ => Err(Malformed::Field(name)),
        }
    }

    pub(super) fn bytes(&self, name: &'static str) -> Result<&'a [u8], Malformed> {
        bytes(self.value(name)).ok_or(Malformed::Field(name))
    }

    /// A copy, because the rest of a packet must not stay in memory with a part of it.
    pub(super) fn payload(&self, name: &'static str) -> Result<Bytes, Malformed> {
        self.bytes(name).map(Bytes::copy_from_slice)
    }

    pub(super) fn text(&self, name: &'static str) -> Result<&'a str, Malformed> {
        text(self.value(name)).ok_or(Malformed::Field(name))
    }

    /// The name of a member, which may be empty.
    pub(super) fn name(&self, name: &'static str) -> Result<Name, Malformed> {
        member(self.value(name)).ok_or(Malformed::Field(name))
    }

    /// The name of a member that a message is about.
    pub(super) fn subject(&self, name: &'static str) -> Result<Name, Malformed> {
        let subject = self.name(name)?;
        if subject.is_empty() { Err(Malformed::Field(name)) } else { Ok(subject) }
    }

    /// An address in two fields.
    pub(super) fn address(&self, host: &'static str, port: &'static str) -> Result<SocketAddr, Malformed> {
        let bytes = self.bytes(host)?;
        let ip = match (<[u8; 4]>::try_from(bytes), <[u8; 16]>::try_from(bytes)) {
            (Ok(bytes), _) => IpAddr::from(bytes),
            // Go may write an IPv4 address like this, too.
            (_, Ok(bytes)) => IpAddr::from(bytes).to_canonical(),
            _ => return Err(Malformed::Field(host)),
        };
        Ok(SocketAddr::new(ip, self.number(port)?))
    }

    pub(super) fn meta(&self) -> Result<Bytes, Malformed> {
        let meta = self.payload("Meta")?;
        if meta.len() > META_BYTES_MAX { Err(Malformed::Field("Meta")) } else { Ok(meta) }
    }

    pub(super) fn versions(&self) -> Result<Versions, Malformed> {
        self.bytes("Vsn")?.try_into().map_err(|_| Malformed::Field("Vsn"))
    }
}

/// Reads the value at the start of `rest` and leaves what follows it.
pub(super) fn next_value<'a>(rest: &mut &'a [u8]) -> Result<Value<'a>, Malformed> {
    Value::take(rest).map_err(|error| if error == msgpack::Malformed::Short { Malformed::Short } else { error.into() })
}

/// Nil is Go's zero value in all of these.
pub(super) fn number<T: TryFrom<u64>>(value: &Value<'_>) -> Option<T> {
    let number = match value {
        Value::Nil => 0,
        Value::Unsigned(number) => *number,
        Value::Signed(number) => u64::try_from(*number).ok()?,
        _ => return None,
    };
    T::try_from(number).ok()
}

pub(super) fn bytes<'a>(value: &Value<'a>) -> Option<&'a [u8]> {
    match value {
        Value::Nil => Some(&[]),
        Value::Bytes(bytes) => Some(bytes),
        _ => None,
    }
}

pub(super) fn text<'a>(value: &Value<'a>) -> Option<&'a str> {
    bytes(value).and_then(|bytes| std::str::from_utf8(bytes).ok())
}

pub(super) fn member(value: &Value<'_>) -> Option<Name> {
    text(value).filter(|name| name.len() <= NAME_BYTES_MAX).map(Name::from)
}

/// The entries of a map whose keys are not field names.
pub(super) fn entries<'v, 'a>(value: &'v Value<'a>) -> Option<&'v [(Value<'a>, Value<'a>)]> {
    match value {
        Value::Nil => Some(&[]),
        Value::Map(entries) => Some(entries),
        _ => None,
    }
}

/// Writes the kind of a message, and how many fields follow.
pub(super) fn put_head(out: &mut Vec<u8>, kind: u8, fields: usize) {
    out.push(kind);
    put_map(out, fields);
}

/// Writes the name of a field. Its value must follow.
pub(super) fn put_name(out: &mut Vec<u8>, name: &str) {
    put_text(out, name.as_bytes());
}

pub(super) fn put_number_field(out: &mut Vec<u8>, name: &str, number: impl Into<u64>) {
    put_name(out, name);
    put_unsigned(out, number.into());
}

pub(super) fn put_flag_field(out: &mut Vec<u8>, name: &str, flag: bool) {
    put_name(out, name);
    put_bool(out, flag);
}

pub(super) fn put_text_field(out: &mut Vec<u8>, name: &str, text: &str) {
    put_name(out, name);
    put_text(out, text.as_bytes());
}

pub(super) fn put_bytes_field(out: &mut Vec<u8>, name: &str, bytes: &[u8]) {
    put_name(out, name);
    put_bytes(out, bytes);
}

pub(super) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    if bytes.is_empty() { put_nil(out) } else { put_text(out, bytes) }
}

pub(super) fn put_host_field(out: &mut Vec<u8>, name: &str, host: IpAddr) {
    match host {
        IpAddr::V4(host) => put_bytes_field(out, name, &host.octets()),
        IpAddr::V6(host) => put_bytes_field(out, name, &host.octets()),
    }
}

/// MessagePack's marker for nil.
pub(super) const NIL: u8 = 0xc0;

pub(super) fn put_nil(out: &mut Vec<u8>) {
    out.push(NIL);
}
