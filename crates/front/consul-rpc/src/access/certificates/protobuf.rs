//! As much of protobuf as `auto_config` needs: it writes texts, and reads a message into JSON.

use serde_json::Value as Json;

/// The fields that are read, each with its number and name. Others are skipped, so the schema bounds the depth.
pub(super) type Schema = &'static [(u64, &'static str, Type)];

pub(super) enum Type {
    Flag,
    Text,
    Message(Schema),
    Repeated(&'static Type),
}

/// The wire types, in the low three bits of a field's tag.
const VARINT: u64 = 0;
const FIXED_64: u64 = 1;
const DELIMITED: u64 = 2;
const FIXED_32: u64 = 5;

/// A message of texts, each with its number.
pub(super) fn encode(fields: &[(u64, &str)]) -> Vec<u8> {
    let mut out = Vec::new();
    for (number, text) in fields {
        put_varint(&mut out, number << 3 | DELIMITED);
        put_varint(&mut out, text.len() as u64);
        out.extend_from_slice(text.as_bytes());
    }
    out
}

/// `None` if the message is malformed.
pub(super) fn decode(mut bytes: &[u8], schema: Schema) -> Option<Json> {
    // A flag that is false is not sent.
    let defaults = schema.iter().map(|(_, name, of)| match of {
        Type::Flag => (*name, Json::Bool(false)),
        Type::Repeated(_) => (*name, Json::Array(Vec::new())),
        Type::Text | Type::Message(_) => (*name, Json::Null),
    });
    let mut message: Json = defaults.collect();
    while !bytes.is_empty() {
        let tag = take_varint(&mut bytes)?;
        let (number, length) = match tag & 7 {
            VARINT => (take_varint(&mut bytes)?, 0),
            DELIMITED => (0, usize::try_from(take_varint(&mut bytes)?).ok()?),
            FIXED_64 => (0, 8),
            FIXED_32 => (0, 4),
            _ => return None,
        };
        let content = bytes.split_off(..length)?;
        let Some((_, name, of)) = schema.iter().find(|field| field.0 == tag >> 3) else { continue };
        match (&mut message[*name], value(of, number, content)?) {
            (Json::Array(items), item) => items.push(item),
            (field, value) => *field = value,
        }
    }
    Some(message)
}

fn value(of: &Type, number: u64, content: &[u8]) -> Option<Json> {
    match of {
        Type::Flag => Some((number != 0).into()),
        Type::Text => str::from_utf8(content).ok().map(Json::from),
        Type::Message(schema) => decode(content, schema),
        Type::Repeated(item) => value(item, number, content),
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
    use serde_json::json;

    use super::*;

    const SCHEMA: Schema = &[(1, "On", Type::Flag), (2, "Names", Type::Repeated(&Type::Text))];

    #[test]
    fn unknown_fields_are_skipped_and_damage_is_refused() {
        let long = "x".repeat(300);
        let bytes = encode(&[(2, "a"), (99, "unknown"), (2, &long)]);
        assert_eq!(decode(&bytes, SCHEMA), Some(json!({"On": false, "Names": ["a", long]})));
        assert_eq!(decode(&[0x1d, 0, 0, 0, 0, 0x08, 1], SCHEMA), Some(json!({"On": true, "Names": []})));
        for damaged in [&bytes[..bytes.len() - 1], &[0xff; 11], &[0x12, 1, 0xff], &[0x0b]] {
            assert_eq!(decode(damaged, SCHEMA), None);
        }
    }
}
