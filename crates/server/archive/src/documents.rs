//! The documents of the failover controller in `state.bin`.
//!
//! Consul has no such thing, and refuses an archive with an unknown kind of entry. So a document is written as a key
//! under `quorate/documents/`, with one more field. Consul ignores that field and restores a plain key. No client can
//! set the field, so no key can pose as a document.

use quorate_base::msgpack::{Value, put_map, put_text, put_unsigned};
use quorate_state::{Index, Key, Record};

use crate::kind::Kind;

/// What comes before the name of a document.
const PREFIX: &[u8] = b"quorate/documents/";

/// The field that marks a key as a document.
const MARK: &str = "QuorateDocument";

/// Appends the entry for a document. `changed` is the index that Consul shows for it.
pub(crate) fn write(out: &mut Vec<u8>, name: &Key, content: &[u8], changed: Index) {
    out.push(Kind::KEY.number());
    put_map(out, 5);
    put_text(out, b"Key");
    put_text(out, &[PREFIX, name.as_bytes()].concat());
    put_text(out, b"Value");
    put_text(out, content);
    for (field, number) in [("CreateIndex", changed), ("ModifyIndex", changed), (MARK, 1)] {
        put_text(out, field.as_bytes());
        put_unsigned(out, number);
    }
}

/// The document in the entry of a key; `None` if it is a plain key.
pub(crate) fn read(entry: &Value<'_>) -> Option<Record> {
    let field = |wanted: &str| entry.fields().find(|(name, _)| *name == wanted.as_bytes()).map(|(_, value)| value);
    field(MARK)?;
    let name = field("Key")?.bytes().strip_prefix(PREFIX)?;
    Some(Record::Document(name.into(), field("Value")?.bytes().into()))
}
