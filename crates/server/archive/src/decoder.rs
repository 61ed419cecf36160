//! Turns an archive into lines of JSON, for `snapshot decode`.
//!
//! Entries are shown as they are stored, including those that a restore leaves out. Go writes texts, bytes and times as
//! one MessagePack type, so the name of a field decides how it is shown.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_api::acl::Time;
use quorate_base::msgpack::Value;
use serde::{Serialize, Serializer};
use serde_json::json;

use crate::container::{Meta, Part, Unpacker};
use crate::json::to_json;
use crate::kind::Kind;
use crate::reader::ArchiveError;
use crate::time;

/// How the names of fields with a time end.
const TIME_SUFFIXES: [&[u8]; 4] = [b"Time", b"At", b"NotBefore", b"NotAfter"];

/// The result of decoding some more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decoded {
    /// A line was appended.
    Line,
    /// More bytes must be fed first.
    Starved,
    /// The archive is complete and its checksums match.
    End,
}

/// Decodes an archive as it arrives, one entry at a time: feed it bytes, take lines.
#[derive(Default)]
pub struct ArchiveDecoder {
    unpacker: Unpacker,
}

impl ArchiveDecoder {
    /// Adds the next bytes of the archive.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.unpacker.gunzip.feed(bytes);
    }

    /// Says that no more bytes will arrive.
    pub fn end_input(&mut self) {
        self.unpacker.gunzip.end_input();
    }

    /// Appends at most one line to `out`. Don't call it again after the end or an error.
    pub fn next(&mut self, out: &mut Vec<u8>) -> Result<Decoded, ArchiveError> {
        loop {
            match self.unpacker.next()? {
                Part::Meta(Meta { version, id, index, term, size, .. }) => {
                    let header = json!({ "Version": version, "ID": id, "Index": index, "Term": term, "Size": size });
                    return put_line(out, "SnapshotHeader", header);
                }
                Part::Entry(kind, at) => {
                    let entry = Value::read(&self.unpacker.state[at])?;
                    let unwrapped = if kind == Kind::CONFIG_ENTRY { config_request(entry.bytes()) } else { None };
                    let entry = unwrapped.unwrap_or(entry);
                    return put_line(out, &type_name(kind), Shown { value: &entry, kind, depth: 0, name: b"" });
                }
                Part::Header(_) | Part::Extras(_) => {}
                Part::Starved => return Ok(Decoded::Starved),
                Part::End => return Ok(Decoded::End),
            }
        }
    }
}

fn type_name(kind: Kind) -> String {
    match kind.name() {
        "Unknown" => format!("Unknown({})", kind.number()),
        name => name.to_owned(),
    }
}

fn put_line(out: &mut Vec<u8>, name: &str, data: impl Serialize) -> Result<Decoded, ArchiveError> {
    #[derive(Serialize)]
    #[serde(rename_all = "PascalCase")]
    struct Line<'a, T> {
        data: T,
        r#type: &'a str,
    }
    let written = serde_json::to_writer(&mut *out, &Line { data, r#type: name });
    written.map_err(|error| ArchiveError::Damaged(format!("an entry can't be shown as JSON: {error}")))?;
    out.push(b'\n');
    Ok(Decoded::Line)
}

/// Unwraps a config entry: its kind, then a request whose `Entry` may be wrapped once more.
fn config_request(mut bytes: &[u8]) -> Option<Value<'_>> {
    let kind = Value::take(&mut bytes).ok()?;
    let Value::Map(mut request) = Value::take(&mut bytes).ok()? else { return None };
    let (_, entry) = request.iter_mut().find(|(name, _)| name.bytes() == b"Entry")?;
    if let Value::Bytes(mut wrapped) = *entry {
        *entry = Value::take(&mut wrapped).ok()?;
    }
    // Some kinds, such as `mesh`, have no such field.
    if let Value::Map(fields) = entry {
        fields.retain(|(name, _)| name.bytes() != b"Kind");
        fields.insert(0, (Value::Bytes(b"Kind"), kind));
    }
    Some(Value::Map(request))
}

/// A value, and where it is in an entry.
#[derive(Clone, Copy)]
struct Shown<'a> {
    value: &'a Value<'a>,
    kind: Kind,
    /// 0 for the entry itself.
    depth: usize,
    /// The name of the field that holds it.
    name: &'a [u8],
}

impl Shown<'_> {
    fn is_binary(&self) -> bool {
        matches!((self.kind, self.depth, self.name), (_, 0, _) | (_, 1, b"Hash") | (Kind::KEY, 1, b"Value"))
    }

    fn time(&self, bytes: &[u8]) -> Option<Time> {
        if bytes.is_empty() || !TIME_SUFFIXES.iter().any(|suffix| self.name.ends_with(suffix)) {
            return None;
        }
        Some(time::read(bytes).ok()?.map(Time::from_ns).unwrap_or_default())
    }
}

impl Serialize for Shown<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let inner = Self { depth: self.depth + 1, ..*self };
        match self.value {
            Value::Bytes(bytes) if self.is_binary() => serializer.serialize_str(&STANDARD.encode(bytes)),
            Value::Bytes(bytes) => match self.time(bytes) {
                Some(time) => time.serialize(serializer),
                None => serializer.serialize_str(&String::from_utf8_lossy(bytes)),
            },
            Value::List(items) => serializer.collect_seq(items.iter().map(|value| Self { value, ..inner })),
            Value::Map(pairs) => serializer.collect_map(
                pairs.iter().map(|(key, value)| (key_text(key), Self { value, name: key.bytes(), ..inner })),
            ),
            scalar => to_json(scalar).serialize(serializer),
        }
    }
}

/// Go's maps can have numbers as keys, but JSON's can't.
fn key_text(key: &Value<'_>) -> String {
    match key {
        Value::Unsigned(number) => number.to_string(),
        Value::Signed(number) => number.to_string(),
        other => other.text(),
    }
}

#[cfg(test)]
mod tests;
