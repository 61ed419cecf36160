//! A key with its entry. It has no table: keys and values are bytes, and there are too many for a detour through JSON.

use quorate_base::msgpack::{Value, put_map, put_text, put_unsigned};
use quorate_state::{Key, KeyEntry};

use crate::kind::Kind;
use crate::tables::session_id;
use crate::wire::Struct as _;

pub(super) fn write_key(out: &mut Vec<u8>, kind: Kind, key: &Key, entry: &KeyEntry) {
    out.push(kind.number());
    put_map(out, 7);
    put_text(out, b"Key");
    put_text(out, key.as_bytes());
    put_text(out, b"Value");
    put_text(out, &entry.value);
    put_text(out, b"Session");
    put_text(out, entry.session.map(|session| session.to_string()).unwrap_or_default().as_bytes());
    let numbers = [
        ("Flags", entry.flags),
        ("LockIndex", entry.lock_index),
        ("CreateIndex", entry.stamp.created),
        ("ModifyIndex", entry.stamp.modified),
    ];
    for (name, number) in numbers {
        put_text(out, name.as_bytes());
        put_unsigned(out, number);
    }
}

/// Reads a key with its entry.
pub fn read_key(entry: &Value<'_>) -> (Key, KeyEntry) {
    let mut key = Key::from("");
    let mut read = KeyEntry::default();
    for (name, value) in entry.fields() {
        match name {
            b"Key" => key = value.bytes().into(),
            b"Value" => read.value = value.bytes().into(),
            b"Flags" => read.flags = value.unsigned(),
            b"Session" => read.session = session_id(value),
            b"LockIndex" => read.lock_index = value.unsigned(),
            _ => _ = read.stamp.read_field(name, value),
        }
    }
    (key, read)
}
