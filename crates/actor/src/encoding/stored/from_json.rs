//! Converts JSON to the extended form, so that one reader watches both.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use serde_json::value::RawValue;

use crate::encoding::DEPTH_MAX;
use crate::encoding::token::{ESCAPE, Header, NIL, VERSION, put, put_signed, put_unsigned};

const FALSE: u8 = 0xc2;
const TRUE: u8 = 0xc3;

/// Whether both have the same entries and items in any order, as two copies of a `HashMap` do.
pub(super) fn is_alike(one: &[u8], other: &[u8]) -> bool {
    let digest = |json: &[u8]| {
        let pieces = json.split(|byte| b",{}[]".contains(byte)).filter(|piece| !piece.is_empty());
        pieces.map(|piece| BuildHasherDefault::<DefaultHasher>::new().hash_one(piece)).fold(0, u64::wrapping_add)
    };
    one.len() == other.len() && (one == other || digest(one) == digest(other))
}

/// `None` unless it is JSON.
pub(super) fn convert(json: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(json.len());
    bytes.extend([ESCAPE, VERSION]);
    put_value(&mut bytes, str::from_utf8(json).ok()?.trim_ascii(), 0)?;
    Some(bytes)
}

fn put_value(bytes: &mut Vec<u8>, json: &str, depth: u32) -> Option<()> {
    match json.as_bytes().first()? {
        b'n' => bytes.push(NIL),
        b'f' => bytes.push(FALSE),
        b't' => bytes.push(TRUE),
        // Only a value that is skipped can be that deep.
        _ if depth > DEPTH_MAX => bytes.push(TRUE),
        b'"' if !json.contains('\\') => put_text(bytes, json.get(1..json.len() - 1)?)?,
        b'"' => put_text(bytes, &quorate_json::from_str::<String>(json).ok()?)?,
        b'[' => {
            let items = quorate_json::from_str::<Vec<&RawValue>>(json).ok()?;
            Header::Array.put(bytes, items.len()).ok()?;
            items.into_iter().try_for_each(|item| put_value(bytes, item.get(), depth + 1))?;
        }
        b'{' => {
            let mut entries = Vec::from_iter(quorate_json::from_str::<BTreeMap<String, &RawValue>>(json).ok()?);
            // Back into the order of the text.
            entries.sort_unstable_by_key(|(_, value)| value.get().as_ptr());
            Header::Map.put(bytes, entries.len()).ok()?;
            for (name, value) in entries {
                put_text(bytes, &name)?;
                put_value(bytes, value.get(), depth + 1)?;
            }
        }
        _ => put_number(bytes, json)?,
    }
    Some(())
}

fn put_text(bytes: &mut Vec<u8>, text: &str) -> Option<()> {
    Header::Text.put(bytes, text.len()).ok()?;
    bytes.extend(text.as_bytes());
    Some(())
}

fn put_number(bytes: &mut Vec<u8>, text: &str) -> Option<()> {
    if let Ok(number) = text.parse() {
        put_unsigned(bytes, number);
    } else if let Ok(number) = text.parse() {
        put_signed(bytes, number);
    } else if let Ok(number) = text.parse().or_else(|_| text.parse().map(u128::cast_signed)) {
        Header::Bytes.put(bytes, 16).ok()?;
        bytes.extend(i128::to_be_bytes(number));
    } else {
        // JSON doesn't say which kind of float it has. One counts as an `f32` if that is written with the same digits.
        let number: f64 = text.parse().ok()?;
        if serde_json::to_string(&(number as f32)).ok()?.parse() == Ok(number) {
            put(bytes, 0xca, (number as f32).to_be_bytes());
        } else {
            put(bytes, 0xcb, number.to_be_bytes());
        }
    }
    Some(())
}
