//! As much of protobuf as `auto_config` and subscriptions need: messages to and from JSON, by a schema.
//!
//! Fields that a schema lacks are skipped, so it bounds the depth. docs/internals/choices.md says why this is not a library.

use quorate_base::schema::{Field, OBJECT, Shape};
use serde_json::Value as Json;

/// The wire types, in the low three bits of a field's tag.
const VARINT: u64 = 0;
const FIXED_64: u64 = 1;
const DELIMITED: u64 = 2;
const FIXED_32: u64 = 5;

const NS_PER_SECOND: i64 = 1_000_000_000;

/// A message of texts, each with its number.
pub(crate) fn encode_texts(fields: &[(u64, &str)]) -> Vec<u8> {
    let mut out = Vec::new();
    fields.iter().for_each(|(number, text)| put_bytes(&mut out, *number, text.as_bytes()));
    out
}

/// A message with those fields of an object that are not null.
pub(crate) fn encode(message: &Json, schema: &[Field]) -> Vec<u8> {
    let mut out = Vec::new();
    for Field { tag, name, shape, .. } in schema {
        let Some(number) = tag else { continue };
        put(&mut out, *number, shape, if let Shape::Embedded(_) = shape { message } else { &message[name] });
    }
    out
}

fn put(out: &mut Vec<u8>, number: u64, of: &Shape, value: &Json) {
    let signed = value.as_i64().unwrap_or_default();
    match of {
        _ if value.is_null() => {}
        Shape::Bool => put_number(out, number, (*value == true).into()),
        Shape::Int => put_number(out, number, value.as_u64().unwrap_or(signed as u64)),
        Shape::Text => put_bytes(out, number, value.as_str().unwrap_or_default().as_bytes()),
        Shape::Record(schema) | Shape::Embedded(schema) => put_bytes(out, number, &encode(value, schema)),
        Shape::List(of) => value.as_array().into_iter().flatten().for_each(|item| put(out, number, of, item)),
        // Or a timestamp.
        Shape::Duration => put_message(out, number, &|out| {
            put_number(out, 1, (signed / NS_PER_SECOND) as u64);
            put_number(out, 2, (signed % NS_PER_SECOND) as u64);
        }),
        // A `google.protobuf.Struct`.
        &OBJECT => put_message(out, number, &|out| put_map(out, 1, value, &put_any)),
        // A map can't hold lists, so each is the only field of a message.
        Shape::Map(of @ Shape::List(_)) => put_map(out, number, value, &|out, number, list| {
            if !list.is_null() {
                put_message(out, number, &|out| put(out, 1, of, list));
            }
        }),
        Shape::Map(of) => put_map(out, number, value, &|out, number, value| put(out, number, of, value)),
        Shape::Float | Shape::Any | Shape::Sidecar => debug_assert!(false, "no message has a field like {of:?}"),
    }
}

fn put_map(out: &mut Vec<u8>, number: u64, map: &Json, put_value: &dyn Fn(&mut Vec<u8>, u64, &Json)) {
    for (key, value) in map.as_object().into_iter().flatten() {
        put_message(out, number, &|out| {
            put_bytes(out, 1, key.as_bytes());
            put_value(out, 2, value);
        });
    }
}

/// A `google.protobuf.Value`.
fn put_any(out: &mut Vec<u8>, number: u64, value: &Json) {
    put_message(out, number, &|out| match value {
        Json::Null => put_number(out, 1, 0),
        Json::Number(number) => {
            put_varint(out, 2 << 3 | FIXED_64);
            out.extend(number.as_f64().unwrap_or_default().to_le_bytes());
        }
        Json::String(_) => put(out, 3, &Shape::Text, value),
        Json::Bool(_) => put(out, 4, &Shape::Bool, value),
        Json::Object(_) => put(out, 5, &OBJECT, value),
        Json::Array(items) => put_message(out, 6, &|out| items.iter().for_each(|item| put_any(out, 1, item))),
    });
}

fn put_message(out: &mut Vec<u8>, number: u64, put_fields: &dyn Fn(&mut Vec<u8>)) {
    let mut message = Vec::new();
    put_fields(&mut message);
    put_bytes(out, number, &message);
}

/// Appends a field that is an integer, an enum or a flag.
pub(crate) fn put_number(out: &mut Vec<u8>, number: u64, value: u64) {
    put_varint(out, number << 3 | VARINT);
    put_varint(out, value);
}

/// Appends a field that is a text or an encoded message.
pub(crate) fn put_bytes(out: &mut Vec<u8>, number: u64, bytes: &[u8]) {
    put_varint(out, number << 3 | DELIMITED);
    put_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// `None` if the message is malformed.
pub(crate) fn decode(mut bytes: &[u8], schema: &[Field]) -> Option<Json> {
    // A flag that is false is not sent.
    let defaults = schema.iter().map(|Field { name, shape, .. }| match shape {
        Shape::Bool => (*name, Json::Bool(false)),
        Shape::List(_) => (*name, Json::Array(Vec::new())),
        _ => (*name, Json::Null),
    });
    let mut message: Json = defaults.collect();
    while !bytes.is_empty() {
        let (tag, number, content) = take_field(&mut bytes)?;
        let Some(Field { name, shape, .. }) = schema.iter().find(|field| field.tag == Some(tag)) else { continue };
        match (&mut message[*name], value(shape, number, content)?) {
            (Json::Array(items), item) => items.push(item),
            (field, value) => *field = value,
        }
    }
    Some(message)
}

/// The number of the first field that a schema lacks, in a message or in one within it. Empty fields don't count.
pub(crate) fn unknown_field(mut bytes: &[u8], schema: &[Field]) -> Option<u64> {
    std::iter::from_fn(|| take_field(&mut bytes)).find_map(|(tag, number, content)| {
        match schema.iter().find(|field| field.tag == Some(tag)).map(|field| field.shape) {
            Some(Shape::Record(inner)) => unknown_field(content, inner),
            Some(_) => None,
            None => (number != 0 || !content.is_empty()).then_some(tag),
        }
    })
}

/// A field's own number, and its value as an integer or as bytes.
fn take_field<'a>(bytes: &mut &'a [u8]) -> Option<(u64, u64, &'a [u8])> {
    let tag = take_varint(bytes)?;
    let (number, length) = match tag & 7 {
        VARINT => (take_varint(bytes)?, 0),
        DELIMITED => (0, usize::try_from(take_varint(bytes)?).ok()?),
        FIXED_64 => (0, 8),
        FIXED_32 => (0, 4),
        _ => return None,
    };
    Some((tag >> 3, number, bytes.split_off(..length)?))
}

fn value(of: &Shape, number: u64, content: &[u8]) -> Option<Json> {
    match of {
        Shape::Bool => Some((number != 0).into()),
        Shape::Text => str::from_utf8(content).ok().map(Json::from),
        Shape::Record(schema) => decode(content, schema),
        Shape::List(item) => value(item, number, content),
        Shape::Int => Some(number.into()),
        // These are only written.
        _ => None,
    }
}

fn put_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = *bytes.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use quorate_base::schema::{TEXTS, tagged};
    use serde_json::json;

    use super::*;

    const SCHEMA: &[Field] = &[tagged(1, "On", Shape::Bool), tagged(2, "Names", TEXTS)];

    #[test]
    fn unknown_fields_are_skipped_and_damage_is_refused() {
        let long = "x".repeat(300);
        let bytes = encode_texts(&[(2, "a"), (99, "unknown"), (2, &long)]);
        assert_eq!(decode(&bytes, SCHEMA), Some(json!({"On": false, "Names": ["a", long]})));
        assert_eq!([&bytes[..], &[0x18, 0, 0x08, 1]].map(|it| unknown_field(it, SCHEMA)), [Some(99), None]);
        assert_eq!(decode(&[0x1d, 0, 0, 0, 0, 0x08, 1], SCHEMA), Some(json!({"On": true, "Names": []})));
        for damaged in [&bytes[..bytes.len() - 1], &[0xff; 11], &[0x12, 1, 0xff], &[0x0b]] {
            assert_eq!(decode(damaged, SCHEMA), None);
        }
    }
}
