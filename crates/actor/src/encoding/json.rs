//! JSON for the values that it can hold, and the extended form for the others.

#![cfg_attr(not(feature = "cluster"), expect(dead_code, reason = "each feature uses only a part"))]

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::fingerprint::Fingerprint;
use super::likeness::{Compare, by_discriminant};
use super::token::ESCAPE;
use super::{Error, Nesting, Result, check, decode_next};

pub(crate) enum Encoded<T> {
    /// With the value as it was read back.
    Json(String, T),
    Extended(Vec<u8>),
}

pub(crate) fn encode<T: Serialize + DeserializeOwned>(value: &T) -> Result<Encoded<T>> {
    encode_with(by_discriminant, value)
}

pub(crate) fn encode_with<T: Serialize + DeserializeOwned>(compare: Compare<T>, value: &T) -> Result<Encoded<T>> {
    let subject = check::Typed { value, compare };
    // First, because serde_json would overflow the stack on a value that nests too deeply.
    let sent = Fingerprint::of(value)?;
    let read_back = |text: String| Ok((quorate_json::from_slice::<T>(text.as_bytes())?, text));
    let json = serde_json::to_string(value);
    let json = check::reading(|| json.and_then(read_back)).map_err(|panic| Error::unreadable(&panic))?;
    let plain = json.as_ref().map_err(|error| Error::new(error)).and_then(|(copy, _)| subject.inspect(copy));
    match check::replacement(&subject, sent, plain, Nesting::Containers)? {
        Some(bytes) => Ok(Encoded::Extended(bytes)),
        None => json.map(|(copy, text)| Encoded::Json(text, copy)).map_err(|error| Error::new(&error)),
    }
}

pub(crate) fn is_extended(bytes: &[u8]) -> bool {
    bytes.first() == Some(&ESCAPE)
}

/// For gossip, which carries text: JSON, or `#` and the extended form in hexadecimal.
pub(crate) fn to_text<T: Serialize + DeserializeOwned>(value: &T) -> Result<String> {
    Ok(match encode(value)? {
        Encoded::Json(text, _) => text,
        Encoded::Extended(bytes) => hexadecimal(&bytes),
    })
}

pub(crate) fn from_text<T: DeserializeOwned>(text: &str) -> Option<T> {
    let (extended, json) = split(text);
    extended
        .and_then(|bytes| decode_next(&mut &bytes[..]).ok())
        .or_else(|| quorate_json::from_slice(json.as_bytes()).ok())
}

fn hexadecimal(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 0x0f]);
    "#".chars().chain(digits.filter_map(|digit| char::from_digit(digit.into(), 16))).collect()
}

/// The extended form and the JSON in a text. Members of release 0.1 may write both.
fn split(text: &str) -> (Option<Vec<u8>>, &str) {
    let Some(text) = text.strip_prefix('#') else { return (None, text) };
    let (digits, json) = text.split_once(' ').unwrap_or((text, ""));
    ((0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok()).collect(), json)
}
