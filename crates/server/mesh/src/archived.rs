//! Entries in Consul's snapshots: two MessagePack values, the kind and then a request to write the entry.
//!
//! Unlike in JSON, all durations are numbers, times and bytes are binary, and `proxy-defaults` is wrapped in a string.
//! Entries are not validated: Consul has accepted them, and a restore must not lose a denying intention.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_api::acl::Time;
use quorate_base::duration::GoDuration;
use quorate_base::msgpack::{self, Value as Packed};
use quorate_state::{ConfigEntry, Stamp};
use serde_json::{Value, json};

use crate::context::ensure;
use crate::decode::scalar;
use crate::entry::Entry;
use crate::error::InvalidEntry;
use crate::kinds::Kind;
use crate::shape::{Field, Shape, Shown};
use crate::tree::{self, DEFAULT, Tree, is_zero, number};

const NIL: u8 = 0xc0;
const NS_PER_SECOND: i64 = 1_000_000_000;
/// The seconds from the year 1, where Go's times start, to the Unix epoch.
const EPOCH_SECONDS: i64 = 62_135_596_800;

/// Reads an entry; `None` if it is in a different namespace, or of a kind that clients can't write.
pub fn read(bytes: &[u8]) -> Result<Option<ConfigEntry>, InvalidEntry> {
    Reader::default().read(bytes)
}

/// Reads the entries of one snapshot.
///
/// Consul Enterprise has intentions for the destinations `default/*` and `*/*`, which are one entry here. Whichever comes
/// second is returned with the sources of both, and replaces the first.
#[derive(Default)]
pub struct Reader {
    in_default: Vec<Value>,
    in_all: Vec<Value>,
}

impl Reader {
    /// Reads the next entry, like [`read`].
    pub fn read(&mut self, bytes: &[u8]) -> Result<Option<ConfigEntry>, InvalidEntry> {
        let (word, rest) = first(bytes)?;
        self.read_packed(&word.text(), field(&first(rest)?.0, "Entry"))
    }

    /// Reads an entry of this kind that is not wrapped in a request.
    pub fn read_packed(&mut self, kind: &str, packed: &Packed<'_>) -> Result<Option<ConfigEntry>, InvalidEntry> {
        let Ok(kind) = Kind::parse(kind) else { return Ok(None) };
        let packed = match packed {
            Packed::Bytes(wrapped) => first(wrapped)?.0,
            packed => packed.clone(),
        };
        let mut entry = Entry { kind, tree: unpack(&packed, Shape::Record(kind.fields())) };
        entry.tree.set("Kind", kind.word().into());
        ensure!(!entry.name().is_empty(), "a {} entry has no name", kind.word());
        if let Some(Value::Array(sources)) = entry.tree.get_mut("Sources") {
            let mut originals = field(&packed, "Sources").items().iter();
            sources.retain(|_| originals.next().is_some_and(applies_here));
            // `default/*` and `*/*` are the same here. The first has precedence.
            let mut seen = BTreeSet::new();
            sources.retain(|source| seen.insert(caller(source).map(str::to_owned)));
        }
        if !applies_here(&packed) {
            return Ok(None);
        }
        if entry.name() == "*"
            && let Some(Value::Array(sources)) = entry.tree.get_mut("Sources")
        {
            let kept = if field(&packed, "Namespace").text() == "*" { &mut self.in_all } else { &mut self.in_default };
            *kept = std::mem::take(sources);
            *sources = self.joined();
        }
        let stamp = Stamp {
            created: field(&packed, "CreateIndex").unsigned(),
            modified: field(&packed, "ModifyIndex").unsigned(),
        };
        Ok(Some(crate::stored_entry(kind.word().into(), entry.name().into(), entry.to_json(), stamp)))
    }

    /// Every source of `default/*`, even its wildcard, has precedence over those of `*/*`.
    fn joined(&self) -> Vec<Value> {
        let decided: BTreeSet<_> = self.in_default.iter().map(caller).collect();
        let undecided = self.in_all.iter().filter(|source| {
            let [name, peer, group] = caller(source);
            !decided.contains(&[name, peer, group]) && !decided.contains(&["*", peer, group])
        });
        self.in_default.iter().chain(undecided).cloned().collect()
    }
}

/// Who a source of intentions is about.
fn caller(source: &Value) -> [&str; 3] {
    ["Name", "Peer", "SamenessGroup"].map(|name| source.text(name))
}

/// What Consul Enterprise keeps in other namespaces and partitions is about other services with the same names.
fn applies_here(part: &Packed<'_>) -> bool {
    ["Namespace", "Partition"].iter().all(|name| ["", DEFAULT, "*"].contains(&&*field(part, name).text()))
}

/// Writes an entry.
pub fn write(entry: &ConfigEntry) -> Vec<u8> {
    let mut out = Vec::new();
    msgpack::put_text(&mut out, entry.kind.as_bytes());
    msgpack::put_map(&mut out, 1);
    msgpack::put_text(&mut out, b"Entry");
    out.extend(pack_entry(entry));
    out
}

/// An entry without a request around it.
pub(crate) fn pack_entry(entry: &ConfigEntry) -> Vec<u8> {
    let mut tree = tree::stored(&entry.body);
    tree.set("CreateIndex", entry.stamp.created.into());
    tree.set("ModifyIndex", entry.stamp.modified.into());
    pack_tree(Kind::parse(&entry.kind).ok(), tree)
}

/// Packs an entry from the JSON that the API shows, without a request around it.
pub(crate) fn pack_tree(kind: Option<Kind>, mut tree: Value) -> Vec<u8> {
    // Consul 1.13 has a different name for this field. Each release skips the one that it doesn't know.
    for consumer in tree.items_mut("Services").iter_mut().flat_map(|service| service.items_mut("Consumers")) {
        let peer = consumer["Peer"].clone();
        consumer.fill("PeerName", peer);
    }
    let bytes = packed(&tree, kind.map_or(Shape::Any, |kind| Shape::Record(kind.fields())));
    if kind != Some(Kind::ProxyDefaults) {
        return bytes;
    }
    let mut wrapped = Vec::new();
    msgpack::put_text(&mut wrapped, &bytes);
    wrapped
}

/// The first value, and what follows it.
fn first(mut bytes: &[u8]) -> Result<(Packed<'_>, &[u8]), InvalidEntry> {
    match Packed::take(&mut bytes) {
        Ok(value) => Ok((value, bytes)),
        Err(msgpack::Malformed::Short) => Err("a config entry is cut short".into()),
        Err(error) => Err(error.to_string().into()),
    }
}

pub(crate) fn field<'v, 'a>(of: &'v Packed<'a>, name: &str) -> &'v Packed<'a> {
    of.fields().find(|(key, _)| *key == name.as_bytes()).map_or(&Packed::Nil, |(_, value)| value)
}

pub(crate) fn unpack(packed: &Packed<'_>, shape: Shape) -> Value {
    let pairs = |of| {
        Value::Object(
            packed.fields().map(|(key, it)| (String::from_utf8_lossy(key).into_owned(), unpack(it, of))).collect(),
        )
    };
    let items = |of| packed.items().iter().map(|item| unpack(item, of)).collect();
    match (shape, packed) {
        (_, Packed::Nil) => Value::Null,
        (Shape::Record(fields), _) => unpack_record(packed, fields),
        (Shape::List(of), _) => items(*of),
        (Shape::Map(of), _) => pairs(*of),
        (Shape::Time, _) => unpack_time(packed.bytes()).map(|time| time.to_string()).into(),
        (Shape::Bytes, _) => STANDARD.encode(packed.bytes()).into(),
        (Shape::Any, Packed::List(_)) => items(shape),
        (Shape::Any, Packed::Map(_)) => pairs(shape),
        (Shape::Any, Packed::Bool(flag)) => (*flag).into(),
        (Shape::Any, Packed::Unsigned(integer)) => (*integer).into(),
        (Shape::Any, Packed::Signed(integer)) => (*integer).into(),
        (Shape::Any, Packed::Float(float)) => number(*float),
        (Shape::Any, Packed::Bytes(_)) => packed.text().into(),
        _ => {
            let value = unpack(packed, Shape::Any);
            scalar(&value, shape).unwrap_or(value)
        }
    }
}

fn unpack_record(packed: &Packed<'_>, fields: &[Field]) -> Value {
    let mut record = json!({});
    for (key, packed) in packed.fields() {
        let key = String::from_utf8_lossy(key);
        let Some(field) = fields.iter().find(|field| field.is_called(&key)) else { continue };
        let value = unpack(packed, field.shape);
        if field.shown != Shown::IfSet || !is_zero(&value) {
            record.set(field.name, value);
        }
    }
    record
}

/// Go writes a version, seconds, nanoseconds and a zone.
fn unpack_time(bytes: &[u8]) -> Option<Time> {
    let (seconds, rest) = bytes.get(1..)?.split_first_chunk()?;
    let whole_ns = i64::from_be_bytes(*seconds).checked_sub(EPOCH_SECONDS)?.checked_mul(NS_PER_SECOND)?;
    whole_ns.checked_add(u32::from_be_bytes(*rest.first_chunk()?).into()).map(Time::from_ns)
}

fn pack_time(text: &str) -> Vec<u8> {
    let ns = Time::parse(text).and_then(Time::ns).unwrap_or_default();
    let seconds = ns.div_euclid(NS_PER_SECOND) + EPOCH_SECONDS;
    let fraction = ns.rem_euclid(NS_PER_SECOND) as u32;
    [&[1][..], &seconds.to_be_bytes(), &fraction.to_be_bytes(), &(-1_i16).to_be_bytes()].concat()
}

/// A value of this shape as MessagePack.
pub(crate) fn packed(value: &Value, shape: Shape) -> Vec<u8> {
    let mut out = Vec::new();
    pack(&mut out, value, shape);
    out
}

/// Writes any value as MessagePack at the end of `out`. Texts stay texts.
pub fn put(out: &mut Vec<u8>, value: &Value) {
    pack(out, value, Shape::Any);
}

fn pack(out: &mut Vec<u8>, value: &Value, shape: Shape) {
    let inner = |key: &str| match shape {
        Shape::List(of) | Shape::Map(of) => *of,
        Shape::Record(fields) => fields.iter().find(|field| field.name == key).map_or(Shape::Any, |field| field.shape),
        _ => Shape::Any,
    };
    match value {
        Value::Null => out.push(NIL),
        Value::Bool(flag) => msgpack::put_bool(out, *flag),
        Value::Number(number) => match (number.as_u64(), number.as_i64()) {
            (Some(integer), _) => msgpack::put_unsigned(out, integer),
            (None, Some(integer)) => msgpack::put_signed(out, integer),
            (None, None) => msgpack::put_float(out, number.as_f64().unwrap_or_default()),
        },
        Value::String(text) => match shape {
            Shape::Duration => msgpack::put_signed(out, GoDuration::parse(text).unwrap_or_default().0),
            Shape::Time => msgpack::put_text(out, &pack_time(text)),
            Shape::Bytes => msgpack::put_text(out, &STANDARD.decode(text).unwrap_or_default()),
            _ => msgpack::put_text(out, text.as_bytes()),
        },
        Value::Array(items) => {
            msgpack::put_list(out, items.len());
            items.iter().for_each(|item| pack(out, item, inner("")));
        }
        Value::Object(fields) => {
            msgpack::put_map(out, fields.len());
            for (key, item) in fields {
                msgpack::put_text(out, key.as_bytes());
                pack(out, item, inner(key));
            }
        }
    }
}
